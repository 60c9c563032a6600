/** Tables of the measures about repair: its effect, and reads with a slow replica. */
import type { Table } from '../compare/table.js';
import type { RepairFigures } from './repair.js';
import type { SlowReplicaFigures } from './slow-replica.js';

const share = (value: number): string => `${(value * 100).toFixed(value > 0 && value < 0.1 ? 1 : 0)} %`;
const megabytes = (bytes: number): string => `${(bytes / 1e6).toFixed(2)} MB`;

function movedCell({ counters, differingBytes, bytesPerRecord }: RepairFigures): string {
  const bytes = counters.antiEntropyBytes + (counters.hintsReplayed + counters.readRepairs) * bytesPerRecord;
  return `${megabytes(bytes)} (${(bytes / differingBytes).toFixed(2)})`;
}

const formatConvergence = ({ convergedMs, limitMs }: RepairFigures): string =>
  convergedMs === null ? `never within ${limitMs / 1000} s` : String(Math.round(convergedMs));

/** Returns the main columns of `repairTables`, for at least one kind of repair. */
export function summarizeRepair(repair: readonly RepairFigures[]): Table {
  return {
    title: `A replica has missed ${megabytes(repair[0]!.differingBytes)}`,
    rows: [
      ['repaired by', 'stale after reads at r = 3', 'ms until replicas are equal', 'traffic'],
      ...repair.map((figures) => [
        figures.mode,
        share(figures.staleAfterThree),
        formatConvergence(figures),
        megabytes(figures.counters.peerBytes),
      ]),
    ],
  };
}

/** The effect of each kind of repair after a node has returned. */
export function repairTables(repair: readonly RepairFigures[]): Table[] {
  const [first] = repair;
  if (first === undefined) return [];
  return [
    {
      title: `A node misses ${megabytes(first.differingBytes)} of keys and values: stale answers at r = 1 once it is back`,
      rows: [
        ['repaired by', 'at once', 'after reads at r = 2', 'after reads at r = 3'],
        ...repair.map(({ mode, staleAtOnce, staleAfterTwo, staleAfterThree }) => [
          mode,
          share(staleAtOnce),
          share(staleAfterTwo),
          share(staleAfterThree),
        ]),
      ],
    },
    {
      title: 'Until all replicas are equal',
      rows: [
        [
          'repaired by',
          'ms',
          'moved for it (to what differs)',
          'hints',
          'read repairs',
          'records in comparisons',
          'all between nodes',
        ],
        ...repair.map((figures) => [
          figures.mode,
          formatConvergence(figures),
          movedCell(figures),
          String(figures.counters.hintsReplayed),
          String(figures.counters.readRepairs),
          String(figures.counters.antiEntropyKeys),
          megabytes(figures.counters.peerBytes),
        ]),
      ],
    },
  ];
}

/** Latencies of reads with and without a slow replica. */
export function slowReplicaTable(figures: readonly SlowReplicaFigures[]): Table[] {
  if (figures.length === 0) return [];
  return [
    {
      title: 'Reads through two nodes, the third replica stopped for 50 ms every 200 ms: latency in ms',
      rows: [
        ['', 'p50', 'p99', 'greatest', 'speculative reads'],
        ...figures.map(({ slowed, r, p50Ms, p99Ms, maxMs, reads, speculative }) => [
          `r = ${r}, ${slowed ? 'one replica slowed' : 'none slowed'}`,
          p50Ms.toFixed(1),
          p99Ms.toFixed(1),
          maxMs.toFixed(1),
          `${speculative} of ${reads}`,
        ]),
      ],
    },
  ];
}
