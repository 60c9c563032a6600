/** The samples of the part `soak`, and their table and plots. */
import type { Table } from '../compare/table.js';
import type { Line, Plot } from '../support/plot.js';
import { median } from '../support/statistics.js';
import type { OrderAudit } from './workload.js';

export interface SoakSample {
  /** The end of the sample's interval, counted from the start of the load. */
  readonly seconds: number;
  readonly operationsPerSecond: number;
  readonly p99Ms: number;
  readonly errors: number;
  readonly jobs: number;
  readonly events: number;
  /** The highest private memory and disk use of each node during the interval. */
  readonly memoryMb: readonly number[];
  readonly diskMb: readonly number[];
}

export interface SoakFigures {
  readonly faults: number;
  /** A run that was interrupted has no audit. */
  readonly orders?: OrderAudit;
  readonly samples: readonly SoakSample[];
}

const QUANTITIES: Readonly<Record<string, (sample: SoakSample) => number>> = {
  'memory of the largest node, MB': ({ memoryMb }) => Math.max(...memoryMb),
  'disk of the largest node, MB': ({ diskMb }) => Math.max(...diskMb),
  'p99 of an operation, ms': ({ p99Ms }) => p99Ms,
  'operations a second': ({ operationsPerSecond }) => operationsPerSecond,
  'jobs in the queue': ({ jobs }) => jobs,
  'changes that the watcher received': ({ events }) => events,
};

const toMinutes = (seconds: number): number => Math.round(seconds / 0.6) / 100;

export function tabulateSoak({ faults, orders, samples }: SoakFigures): Table[] {
  const thirds = [0, 1, 2].map((third) =>
    samples.filter((_, index) => Math.floor((3 * index) / samples.length) === third),
  );
  const buildRow = (name: string, summarize: (some: readonly SoakSample[]) => number): string[] => [
    name,
    ...thirds.map((some) => (some.length === 0 ? '–' : Math.round(summarize(some)).toLocaleString('en-US'))),
  ];
  return [
    {
      title: `${toMinutes(samples.at(-1)?.seconds ?? 0)} min with ${faults} faults: medians of the samples`,
      rows: [
        ['', 'first third', 'second third', 'last third'],
        ...Object.entries(QUANTITIES).map(([name, read]) => buildRow(name, (some) => median(some.map(read)))),
        buildRow('errors, in all', (some) => some.reduce((sum, { errors }) => sum + errors, 0)),
      ],
    },
    ...(orders === undefined
      ? []
      : [
          {
            title: 'Orders beside their shipments',
            rows: [Object.keys(orders), Object.values(orders).map(String)],
          },
        ]),
  ];
}

export function plotSoak({ samples }: SoakFigures): Record<string, Plot> {
  if (samples.length < 2) return {};
  const buildLine = (name: string, read: (sample: SoakSample) => number): Line => ({
    name,
    points: samples.map((sample) => [toMinutes(sample.seconds), read(sample)]),
  });
  const buildNodeLines = (quantity: 'memoryMb' | 'diskMb'): Line[] =>
    samples[0]![quantity].map((_, node) => buildLine(`n${node + 1}`, (sample) => sample[quantity][node]!));
  const x = 'minutes';
  return {
    'bench-soak-memory': {
      title: 'Private memory under a steady load, MB',
      x,
      lines: buildNodeLines('memoryMb'),
    },
    'bench-soak-disk': { title: 'Disk use under a steady load, MB', x, lines: buildNodeLines('diskMb') },
    'bench-soak-p99': {
      title: 'Latency under a steady load, ms',
      x,
      lines: [buildLine('p99', ({ p99Ms }) => p99Ms)],
    },
  };
}
