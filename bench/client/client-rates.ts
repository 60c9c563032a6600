/**
 * Measures the calls per second of one application in Node.js: with `quoin/client` and with node-redis on a cluster of three
 * nodes, and with node-redis on a single Redis in memory without replication. This process is the application. The variants take
 * turns, so that a change of the machine's speed affects all of them.
 */
import { createClient } from 'redis';
import { connect } from '../../src/client/index.js';
import type { Table } from '../compare/table.js';
import { thousands } from '../compare/table.js';
import { freeBasePort } from '../support/ports.js';
import { startProcess } from '../support/processes.js';
import { QuoinCluster, SPREAD_KEYS } from '../support/quoin-cluster.js';
import { respondsToPing } from '../support/redis-cli.js';
import { summarize } from '../support/statistics.js';
import { temporaryDirectory } from '../support/temporary-directory.js';
import { waitFor } from '../support/wait.js';

const IN_FLIGHT = [1, 64, 256] as const;
const OPERATIONS = ['set', 'get'] as const;
const KEYS = 100_000;
const VALUE = 'x'.repeat(64);
const START_TIMEOUT_MS = 30_000;
/** Length of the warm-up for connections and just-in-time compilation, as a multiple of one measurement's duration. */
const WARM_UP_FACTOR = 2;

type Operation = (typeof OPERATIONS)[number];

interface Variant {
  readonly name: string;
  readonly set: (key: string) => Promise<unknown>;
  readonly get: (key: string) => Promise<unknown>;
  close(): void;
}

/** Calls per second, one value for each round. */
export interface ClientRates {
  readonly name: string;
  readonly inFlight: number;
  readonly operation: Operation;
  readonly ratesPerSecond: number[];
}

async function connectRedisClient(name: string, port: number): Promise<Variant> {
  const client = createClient({ url: `redis://127.0.0.1:${port}` });
  // The servers end before their clients here. Failed calls reject in any case.
  client.on('error', () => undefined);
  await client.connect();
  return {
    name,
    set: (key) => client.set(key, VALUE),
    get: (key) => client.get(key),
    close: () => client.destroy(),
  };
}

function connectQuoinClient(cluster: QuoinCluster): Variant {
  const client = connect({ nodes: cluster.nodes.map(({ http }) => `http://${http}`) });
  const bucket = client.bucket();
  return {
    name: 'quoin/client',
    set: (key) => bucket.set(key, VALUE),
    get: (key) => bucket.get(key),
    close: () => client.close(),
  };
}

/** `callers` is the number of concurrent callers. Each waits for its answer before the next call. */
async function measureRate(
  call: (key: string) => Promise<unknown>,
  callers: number,
  ms: number,
): Promise<number> {
  const startedAtMs = performance.now();
  let calls = 0;
  const runCaller = async (caller: number): Promise<void> => {
    let key = Math.floor((caller * KEYS) / callers);
    while (performance.now() - startedAtMs < ms) {
      key = (key + 1) % KEYS;
      await call(`key:${key}`);
      calls++;
    }
  };
  await Promise.all(Array.from({ length: callers }, (_, caller) => runCaller(caller)));
  return (calls * 1000) / (performance.now() - startedAtMs);
}

async function withVariants(measure: (variants: readonly Variant[]) => Promise<void>): Promise<void> {
  const directory = temporaryDirectory('quoin-bench-client-');
  const cluster = await QuoinCluster.start({ args: SPREAD_KEYS });
  const port = await freeBasePort([0]);
  const serverArgs = ['--port', String(port), '--bind', '127.0.0.1', '--dir', directory.path];
  const redis = await startProcess('redis-server', [...serverArgs, '--save', '', '--appendonly', 'no']);
  const variants: Variant[] = [];
  try {
    await waitFor(
      'redis-server answers',
      START_TIMEOUT_MS,
      async () => (await respondsToPing(port)) || undefined,
    );
    variants.push(connectQuoinClient(cluster));
    variants.push(await connectRedisClient('node-redis to Quoin', cluster.respPorts()[0]!));
    variants.push(await connectRedisClient('node-redis to one Redis in memory', port));
    await measure(variants);
  } finally {
    for (const variant of variants) variant.close();
    await Promise.all([cluster.stop(), redis.stop()]);
    await directory.remove();
  }
}

/** `durationMs` is the duration of each measurement. */
export async function measureClientRates(
  rounds: number,
  durationMs: number,
  say: (line: string) => void,
): Promise<readonly ClientRates[]> {
  const figures: ClientRates[] = [];
  await withVariants(async (variants) => {
    for (const variant of variants)
      for (const operation of OPERATIONS)
        await measureRate(variant[operation], 64, durationMs * WARM_UP_FACTOR);
    for (let round = 1; round <= rounds; round++)
      for (const inFlight of IN_FLIGHT)
        for (const operation of OPERATIONS)
          for (const variant of variants) {
            const { name } = variant;
            const rate = await measureRate(variant[operation], inFlight, durationMs);
            say(
              `round ${round}/${rounds}  ${name.padEnd(34)}  ${operation}, ${inFlight} in flight  ${Math.round(rate)}/s`,
            );
            const known = figures.find(
              (one) => one.name === name && one.inFlight === inFlight && one.operation === operation,
            );
            if (known === undefined) figures.push({ name, inFlight, operation, ratesPerSecond: [rate] });
            else known.ratesPerSecond.push(rate);
          }
  });
  return figures;
}

export function clientRatesTable(rates: readonly ClientRates[]): Table[] {
  if (rates.length === 0) return [];
  const names = [...new Set(rates.map(({ name }) => name))];
  const cell = (name: string, inFlight: number): string =>
    OPERATIONS.map((operation) => {
      const found = rates.find(
        (one) => one.name === name && one.inFlight === inFlight && one.operation === operation,
      );
      return found === undefined ? '–' : thousands(summarize(found.ratesPerSecond).median);
    }).join(', ');
  return [
    {
      title: 'Calls a second of one application in Node.js, by calls in flight: set, get',
      rows: [
        ['', ...IN_FLIGHT.map(String)],
        ...names.map((name) => [name, ...IN_FLIGHT.map((inFlight) => cell(name, inFlight))]),
      ],
    },
  ];
}
