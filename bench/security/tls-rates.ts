/**
 * Measures the cost of TLS for clients: SET and GET per second on one node as `quoin init` configures it, which accepts
 * connections with and without TLS on the same port. Both take turns, so that a change of the machine's speed affects both.
 */
import { join } from 'node:path';
import { type Table, thousands } from '../compare/table.js';
import { QUOIN } from '../support/checkout.js';
import { freeBasePort, quoinPortOffsets } from '../support/ports.js';
import { runProcess, startProcess } from '../support/processes.js';
import { parseRedisBenchmark, redisBenchmarkArgs } from '../support/redis-benchmark.js';
import { summarize } from '../support/statistics.js';
import { temporaryDirectory } from '../support/temporary-directory.js';

const OPERATIONS = ['set', 'get'] as const;
const VARIANTS = ['without TLS', 'with TLS'] as const;
const WORKLOAD = { clients: 64, keys: 100_000, valueBytes: 64, mode: 'plain' } as const;
/** With one request in each TLS record, and with many. */
const PIPELINES = [1, 16] as const;

const READY_TIMEOUT_MS = 60_000;

/** Requests per second, one value for each round. */
export interface TlsRates {
  readonly way: (typeof VARIANTS)[number];
  readonly operation: (typeof OPERATIONS)[number];
  readonly pipeline: number;
  readonly ratesPerSecond: number[];
}

interface InitOutput {
  readonly ca: string;
  readonly url: string;
  readonly password: string;
  readonly nodes: readonly [{ readonly configuration: string }];
}

/** `requests` is the number for each run without a pipeline. Pipelined runs have more. */
export async function measureTlsRates(
  rounds: number,
  requests: number,
  say: (line: string) => void,
): Promise<readonly TlsRates[]> {
  const directory = temporaryDirectory('quoin-bench-tls-');
  const port = await freeBasePort(quoinPortOffsets(1));
  const quoin = (...args: string[]): string[] => [QUOIN, ...args];
  const files = ['--dir', join(directory.path, 'cluster'), '--base-port', String(port)];
  const init = quoin('init', '--json', '--hosts', '127.0.0.1', ...files);
  const { ca, url, password, nodes } = JSON.parse(await runProcess(process.execPath, init)) as InitOutput;
  const start = quoin('start', '--config', nodes[0].configuration, '--set', 'security.tls.optional=true');
  const node = await startProcess(process.execPath, start);
  const figures = PIPELINES.flatMap((pipeline) =>
    OPERATIONS.flatMap((operation) =>
      VARIANTS.map((way): TlsRates => ({ way, operation, pipeline, ratesPerSecond: [] })),
    ),
  );
  const measureRate = async ({ way, operation, pipeline }: TlsRates): Promise<number> => {
    const tls = way === 'with TLS' ? ['--tls', '--cacert', ca] : [];
    const workload = { ...WORKLOAD, operation, pipeline, requests: requests * Math.ceil(pipeline / 4) };
    const args = ['--user', 'admin', '-a', password, ...tls, ...redisBenchmarkArgs(port, workload)];
    return parseRedisBenchmark(await runProcess('redis-benchmark', args)).ratePerSecond;
  };
  try {
    await node.line((line) => line.includes(' ready: '), READY_TIMEOUT_MS);
    // The ports are open. This request waits until the node serves.
    const put = quoin('put', 'ready', 'yes', '--url', url, '--ca', ca, '--timeout', '60s');
    await runProcess(process.execPath, put, { environment: { QUOIN_PASSWORD: password } });
    for (const figure of figures) await measureRate(figure);
    for (let round = 1; round <= rounds; round++)
      for (const figure of figures) {
        const rate = await measureRate(figure);
        const { way, operation, pipeline } = figure;
        say(
          `round ${round}/${rounds}  ${way.padEnd(11)}  ${operation} by ${pipeline}  ${Math.round(rate)}/s`,
        );
        figure.ratesPerSecond.push(rate);
      }
    return figures;
  } finally {
    await node.stop();
    await directory.remove();
  }
}

export function tlsRatesTable(rates: readonly TlsRates[]): Table[] {
  if (rates.length === 0) return [];
  const columns = PIPELINES.flatMap((pipeline) => OPERATIONS.map((operation) => ({ pipeline, operation })));
  const cell = (way: string, column: (typeof columns)[number]): string => {
    const found = rates.find(
      (one) => one.way === way && one.operation === column.operation && one.pipeline === column.pipeline,
    );
    return found === undefined ? '–' : thousands(summarize(found.ratesPerSecond).median);
  };
  return [
    {
      title: 'Requests a second of one node, with and without TLS',
      rows: [
        [
          '',
          ...columns.map(
            ({ pipeline, operation }) =>
              `${operation.toUpperCase()}${pipeline === 1 ? '' : `, pipelined by ${pipeline}`}`,
          ),
        ],
        ...VARIANTS.map((way) => [way, ...columns.map((column) => cell(way, column))]),
      ],
    },
  ];
}
