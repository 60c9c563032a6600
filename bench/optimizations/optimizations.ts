/**
 * Each optimization, and each safeguard, switched off and on: the same load, which is one that shows it, on a cluster without it and on one
 * with it. All nodes run on this machine.
 */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Part, Run } from '../compare/part.js';
import type { Table } from '../compare/table.js';
import {
  formatEstimate,
  type LineSample,
  measureLines,
  QUANTITIES,
  type Quantity,
  toSample,
} from '../evaluation/lines.js';
import { type MachineCluster, type MachinesLoad, NO_SLOTS, type Settings } from '../load/machine-cluster.js';
import { formatUrls } from '../load/machines.js';
import { ROOT } from '../support/checkout.js';
import { withCluster } from '../support/local-machine.js';
import { estimate } from '../support/statistics.js';
import { temporaryDirectory } from '../support/temporary-directory.js';

const PRELOADED = join(ROOT, 'dist', 'bench', 'without.js');
/** The environment variable that passes the mirror directory to the nodes. */
const MIRROR_VARIABLE = 'QUOIN_BENCH_MIRROR';

interface Setup {
  /** The settings of each node. Absent: three nodes with the defaults. */
  readonly nodes?: readonly (() => Settings)[];
  /** A switch of `bench/without.ts`. */
  readonly without?: string;
  /** Other options of `quoin bench`. */
  readonly options?: MachinesLoad['options'];
  /**
   * Whether the last node hangs from the first second of each load. Clients use the other nodes, which reject requests that need
   * it.
   */
  readonly hangs?: boolean;
}

interface Optimization {
  readonly name: string;
  /** A description of the client load. */
  readonly load: string;
  readonly clients: number;
  readonly options: MachinesLoad['options'];
  readonly quantity: Quantity;
  readonly off: Setup;
  readonly on: Setup;
}

const WRITES = { 'read-ratio': 0, route: 'leaders' };
const READS = { 'read-ratio': 1, route: 'leaders' };
/** Writes go to all groups. */
const BUCKETS = [{ name: 'default', keys: 'spread' }];
const settings = (value: Settings) => (): Settings => ({ buckets: BUCKETS, ...value });
const DATA = settings({});
const FOLLOWER = settings({ node: { weight: NO_SLOTS } });
const ONE_GROUP = [DATA, FOLLOWER, FOLLOWER];
const eventual = (switches: Readonly<Record<string, boolean | number>> = {}) =>
  settings({ buckets: [{ name: 'default', replication: 'quorum', engine: 'memory', ...switches }] });
const EVENTUAL = [eventual(), eventual(), eventual()];
const ALL_REPLICAS = [eventual({ w: 3 }), eventual({ w: 3 }), eventual({ w: 3 })];
const WITHOUT_REPAIR = eventual({ readRepair: false, hintedHandoff: false, antiEntropy: false });

const manyWrites = { load: 'writes, 256 clients', clients: 256, options: WRITES, quantity: 'rate' } as const;
const writesToOne = { ...manyWrites, load: 'writes to one node, 64 clients', clients: 64 } as const;
const storage = (value: Settings[string]): Setup => ({ nodes: [settings({ storage: value })] });

const OPTIMIZATIONS: readonly Optimization[] = [
  { name: 'several groups', ...manyWrites, off: { nodes: ONE_GROUP }, on: {} },
  { name: 'batching', ...manyWrites, off: { without: 'batching' }, on: {} },
  { name: 'pipelined appends', ...manyWrites, off: { without: 'pipelining' }, on: {} },
  {
    name: 'a log replica instead of a third data node',
    ...manyWrites,
    off: {},
    on: { nodes: [DATA, DATA, settings({ node: { roles: ['log'] } })] },
  },
  {
    name: 'lease reads',
    ...{ load: 'reads, 1 client', clients: 1, options: READS, quantity: 'latency' },
    off: {},
    on: { nodes: Array.from({ length: 3 }, () => settings({ cluster: { leaseReads: true } })) },
  },
  {
    name: 'reads from replicas',
    ...{ load: 'reads of one group, 256 clients', clients: 256, options: READS, quantity: 'rate' },
    off: { nodes: ONE_GROUP },
    on: { nodes: ONE_GROUP, options: { route: 'members' } },
  },
  {
    name: 'gossip',
    load: 'writes to all replicas, one of which begins to hang, 16 clients',
    ...{ clients: 16, options: { 'read-ratio': 0 }, quantity: 'rate' },
    off: { nodes: ALL_REPLICAS, hangs: true, without: 'gossip' },
    on: { nodes: ALL_REPLICAS, hangs: true },
  },
  {
    name: 'all three repairs, while nothing is to repair',
    ...{ load: 'eventual writes, 256 clients', clients: 256, options: { 'read-ratio': 0 }, quantity: 'rate' },
    off: { nodes: [WITHOUT_REPAIR, WITHOUT_REPAIR, WITHOUT_REPAIR] },
    on: { nodes: EVENTUAL },
  },
  { name: 'syncing the log', ...writesToOne, off: storage({ sync: 'never' }), on: storage({}) },
  { name: 'checksums', ...writesToOne, off: { ...storage({}), without: 'checksums' }, on: storage({}) },
  {
    name: 'a mirror of the log',
    ...writesToOne,
    off: storage({}),
    on: storage({ mirrorDir: `$${MIRROR_VARIABLE}` }),
  },
  {
    name: 'scrubbing all the time',
    ...writesToOne,
    off: storage({ scrubInterval: 'never' }),
    on: storage({ scrubInterval: '1m' }),
  },
];

export interface OptimizationFigures {
  readonly name: string;
  readonly load: string;
  readonly quantity: Quantity;
  readonly off: readonly LineSample[];
  readonly on: readonly LineSample[];
}

async function measureHanging(
  cluster: MachineCluster,
  load: MachinesLoad,
  rounds: number,
): Promise<readonly LineSample[]> {
  const pid = (await cluster.fetchPid(cluster.nodes.at(-1)!))!;
  const samples: LineSample[] = [];
  for (let round = 0; round < rounds; round++)
    try {
      samples.push(toSample(await cluster.load({ ...load, onSecond: () => process.kill(pid, 'SIGSTOP') })));
    } finally {
      process.kill(pid, 'SIGCONT');
    }
  return samples;
}

async function measureSetup(
  { options: { rounds, loadMs: durationMs }, say }: Run,
  { clients, options }: Optimization,
  { nodes = [DATA, DATA, DATA], without = '', options: more, hangs = false }: Setup,
): Promise<readonly LineSample[]> {
  const mirror = temporaryDirectory('quoin-bench-mirror-');
  const environment = {
    NODE_OPTIONS: `--import=${pathToFileURL(PRELOADED).href}`,
    QUOIN_BENCH_WITHOUT: without,
    [MIRROR_VARIABLE]: join(mirror.path, 'log'),
  };
  const plan = () => nodes.map((each) => ({ machine: 0, settings: each }));
  try {
    return await withCluster({ plan, environment, say }, async (cluster) => {
      const targets = hangs ? cluster.nodes.slice(0, -1) : cluster.nodes;
      const load = { url: formatUrls(targets), ...options, ...more };
      // Writes the keys first, so that the reads find them.
      if (options === READS)
        await cluster.load({ clients, options: { ...load, 'read-ratio': 0 }, durationMs });
      if (hangs)
        return await measureHanging(cluster, { clients, options: load, durationMs: durationMs * 2 }, rounds);
      return (await measureLines(cluster, { all: { clients, options: load } }, { rounds, durationMs })).all!;
    });
  } finally {
    await mirror.remove();
  }
}

export const optimizations: Part<OptimizationFigures[]> = {
  name: 'optimizations',
  measure: async (run) => {
    const figures: OptimizationFigures[] = [];
    for (const optimization of OPTIMIZATIONS) {
      const { name, load, quantity, off, on } = optimization;
      await run.attempt(name, async () => {
        run.say(`${name}, off and on ...`);
        const without = await measureSetup(run, optimization, off);
        figures.push({ name, load, quantity, off: without, on: await measureSetup(run, optimization, on) });
      });
    }
    return figures;
  },
  tables: (figures) => [optimizationsTable(figures)],
};

function optimizationsTable(figures: readonly OptimizationFigures[]): Table {
  return {
    title: 'Optimizations and safeguards, off and on',
    rows: [
      ['', 'load', '', 'off', 'on', 'on to off'],
      ...figures.map(({ name, load, quantity, off, on }) => {
        const { unit, of } = QUANTITIES[quantity];
        const [before, after] = [estimate(off.map(of)), estimate(on.map(of))];
        const ratio = (after.mean / before.mean).toFixed(2);
        return [name, load, unit, formatEstimate(before, quantity), formatEstimate(after, quantity), ratio];
      }),
    ],
  };
}
