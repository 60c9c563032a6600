/**
 * Measures the reads per second that one process serves from a near cache. One caller waits for each reply, while another client
 * writes to the same bucket. It runs both over the network and in a process that embeds the cluster.
 */
import type { Bucket } from '../../src/client/bucket/bucket.js';
import { connect } from '../../src/client/index.js';
import { startCluster } from '../../src/index.js';
import { type Table, thousands } from '../compare/table.js';
import { QuoinCluster } from '../support/quoin-cluster.js';
import { summarize } from '../support/statistics.js';

const KEYS = Array.from({ length: 10_000 }, (_, number) => `key:${number}`);
const VALUE = 'x'.repeat(64);
const WRITE_EVERY_MS = 10;
const NEAR = { nearCache: { maxStalenessMs: 1000 } };
const METHODS = ['get', 'getText'] as const;

/** Reads per second, one value for each round. */
export interface NearRates {
  readonly name: string;
  readonly method: (typeof METHODS)[number];
  readonly ratesPerSecond: number[];
}

async function measureRate(bucket: Bucket, method: NearRates['method'], durationMs: number): Promise<number> {
  const startedAtMs = performance.now();
  let reads = 0;
  while (performance.now() - startedAtMs < durationMs) {
    for (let n = 0; n < 1000; n++) await bucket[method](KEYS[reads++ % KEYS.length]!);
    // Yields to the event loop, as a server with other work would.
    await new Promise((resolve) => setImmediate(resolve));
  }
  return (reads * 1000) / (performance.now() - startedAtMs);
}

async function measureVariant(
  name: string,
  near: Bucket,
  far: Bucket,
  measure: (name: string, bucket: Bucket) => Promise<void>,
): Promise<void> {
  await far.setMany(KEYS.map((key) => [key, VALUE]));
  await near.getMany(KEYS);
  const writing = setInterval(() => {
    const key = KEYS[Math.floor(Math.random() * KEYS.length)]!;
    // Only reads are measured, so a failed write is ignored.
    far.set(key, VALUE).catch(() => undefined);
  }, WRITE_EVERY_MS);
  try {
    await measure(name, near);
  } finally {
    clearInterval(writing);
  }
}

/** `durationMs` is the duration of each measurement. */
export async function measureNearRates(
  rounds: number,
  durationMs: number,
  say: (line: string) => void,
): Promise<readonly NearRates[]> {
  const figures: NearRates[] = [];
  const measure = async (name: string, bucket: Bucket): Promise<void> => {
    for (const method of METHODS) {
      await measureRate(bucket, method, durationMs);
      const ratesPerSecond: number[] = [];
      for (let round = 1; round <= rounds; round++) {
        const rate = await measureRate(bucket, method, durationMs);
        say(`round ${round}/${rounds}  near cache, ${name}  ${method}  ${Math.round(rate)}/s`);
        ratesPerSecond.push(rate);
      }
      figures.push({ name, method, ratesPerSecond });
    }
  };
  const cluster = await QuoinCluster.start();
  const nodes = cluster.nodes.map(({ http }) => `http://${http}`);
  const [near, far] = [connect({ nodes }), connect({ nodes })];
  try {
    await measureVariant('quoin/client', near.bucket('default', NEAR), far.bucket(), measure);
  } finally {
    near.close();
    far.close();
    await cluster.stop();
  }
  const embedded = await startCluster({ nodes: 3 });
  try {
    await measureVariant('embedded', embedded.bucket('default', NEAR), embedded.bucket(), measure);
  } finally {
    await embedded.close();
  }
  return figures;
}

export function nearRatesTable(rates: readonly NearRates[]): Table[] {
  if (rates.length === 0) return [];
  const names = [...new Set(rates.map(({ name }) => name))];
  const cell = (name: string, method: NearRates['method']): string => {
    const found = rates.find((one) => one.name === name && one.method === method);
    return found === undefined ? '–' : thousands(summarize(found.ratesPerSecond).median);
  };
  return [
    {
      title: 'Reads a second from a near cache in one process, while another client writes',
      rows: [
        ['', ...METHODS],
        ...names.map((name) => [name, ...METHODS.map((method) => cell(name, method))]),
      ],
    },
  ];
}
