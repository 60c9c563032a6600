/**
 * The part `optimizations`: each optimization and each safeguard, off and on, under a load that is limited by what it changes. Nodes
 * that share the cores of one machine hide most effects, so those that spread work run on slow nodes, and those that save round trips
 * run on links with latency.
 */
import type { Part } from '../compare/part.js';
import { attemptTwice } from '../evaluation/repeat.js';
import { NO_SLOTS, type Settings } from '../load/machine-cluster.js';
import { type AlternatingLoad, HANG_MS, sampleAlternately } from './alternating-loads.js';
import { MIRROR_VARIABLE, type Setup } from './clusters.js';
import { type Comparison, type Experiment, measureExperiment } from './experiment.js';
import { type ComparisonFigures, tabulateComparisons } from './figures.js';
import { SLOW_IN_FLIGHT, type SlowLoad, sampleSlowNodes } from './slow-loads.js';

export const ROUND_TRIP_MS = 100;

/** A checkpoint would fall into a few of the short loads only, or into those of another cluster. */
const STORAGE = { checkpointInterval: '24h' };
const LEADER: Settings = { buckets: [{ name: 'default', keys: 'spread' }], storage: STORAGE };
const FOLLOWER: Settings = { ...LEADER, node: { weight: NO_SLOTS } };

const ONE_GROUP: Setup = { nodes: [LEADER, FOLLOWER, FOLLOWER], leaders: 1 };
const THREE_GROUPS: Setup = { nodes: [LEADER, LEADER, LEADER], leaders: 3 };
const LOG_REPLICA: Setup = { nodes: [LEADER, FOLLOWER, { ...LEADER, node: { roles: ['log'] } }], leaders: 1 };
const LEASES: Setup = {
  ...ONE_GROUP,
  nodes: ONE_GROUP.nodes.map((node) => ({ ...node, cluster: { leaseReads: true } })),
};
const NO_PIPELINING: Setup = { ...ONE_GROUP, without: 'pipelining' };

function planEventual(options: Readonly<Record<string, boolean | number>>): Setup {
  const bucket = { name: 'default', replication: 'quorum', engine: 'memory', ...options };
  const node = { buckets: [bucket], storage: STORAGE };
  return { nodes: [node, node, node] };
}

const planSingleNode = (storage: Readonly<Record<string, string>>): Setup => ({
  nodes: [{ storage: { ...STORAGE, ...storage } }],
});

const ALL_REPLICAS = planEventual({ w: 3 });
const SINGLE_NODE = planSingleNode({});
const NO_SYNC = planSingleNode({ sync: 'never' });
const MIRROR = planSingleNode({ mirrorDir: `$${MIRROR_VARIABLE}` });

const WRITES: SlowLoad = { commands: ['SET'], route: 'leaders' };
const MANY_IN_FLIGHT = `${SLOW_IN_FLIGHT} in flight`;
const ONE_WRITER: AlternatingLoad = { clients: 1 };
const MANY_WRITERS: AlternatingLoad = { clients: 64 };
/** Few keys keep the data of the nodes small. */
const LARGE_VALUES = { valueBytes: 64 * 1024, keys: 100 };

function compareSetups<const Load>(off: Setup, on: Setup, load: Load) {
  return { off: { setup: off, load }, on: { setup: on, load } };
}

const SLOW_WRITES: Experiment<SlowLoad> = {
  name: 'writes to slow nodes',
  takeSamples: sampleSlowNodes,
  comparisons: [
    {
      subject: 'optimization',
      name: 'batching',
      load: `slow nodes, writes, ${MANY_IN_FLIGHT}`,
      quantity: 'rate',
      ...compareSetups({ ...ONE_GROUP, without: 'batching' }, ONE_GROUP, WRITES),
    },
    {
      subject: 'optimization',
      name: 'three groups instead of one',
      load: `slow nodes, writes, ${MANY_IN_FLIGHT}`,
      quantity: 'rate',
      ...compareSetups(ONE_GROUP, THREE_GROUPS, WRITES),
    },
    {
      subject: 'optimization',
      name: 'a log replica as the third node',
      load: `slow nodes, writes, ${MANY_IN_FLIGHT}`,
      quantity: 'rate',
      ...compareSetups(ONE_GROUP, LOG_REPLICA, WRITES),
    },
    {
      subject: 'optimization',
      name: 'a log replica as the third node',
      load: 'the same load, on the third node alone',
      quantity: 'processor',
      ...compareSetups(ONE_GROUP, LOG_REPLICA, WRITES),
    },
  ],
};

const SLOW_READS: Experiment<SlowLoad> = {
  name: 'reads from slow nodes',
  takeSamples: sampleSlowNodes,
  comparisons: [
    {
      subject: 'optimization',
      name: 'reads from replicas',
      load: `slow nodes, linearizable reads, ${MANY_IN_FLIGHT}`,
      quantity: 'rate',
      off: { setup: ONE_GROUP, load: { commands: ['GET'], route: 'leaders' } },
      on: { setup: { ...ONE_GROUP }, load: { commands: ['GET'], route: 'members' } },
    },
  ],
};

const DISTANT_NODES: Experiment<AlternatingLoad> = {
  name: 'distant nodes',
  takeSamples: sampleAlternately,
  roundTripMs: ROUND_TRIP_MS,
  comparisons: [
    {
      subject: 'optimization',
      name: 'lease reads',
      load: 'distant nodes, reads, 1 client',
      quantity: 'latency',
      ...compareSetups(ONE_GROUP, LEASES, { clients: 1, readRatio: 1, keys: 100, route: 'leaders' }),
    },
    {
      subject: 'optimization',
      name: 'pipelined appends',
      load: 'distant nodes, 500 writes a second',
      quantity: 'latency',
      ...compareSetups(NO_PIPELINING, ONE_GROUP, { clients: 128, ratePerSecond: 500, route: 'leaders' }),
    },
    {
      subject: 'optimization',
      name: 'pipelined appends',
      load: 'distant nodes, writes of 64 KiB, 64 clients',
      quantity: 'rate',
      ...compareSetups(NO_PIPELINING, ONE_GROUP, { clients: 64, ...LARGE_VALUES, route: 'leaders' }),
    },
  ],
};

const HANGING_NODE: Experiment<AlternatingLoad> = {
  name: 'a hanging node',
  takeSamples: sampleAlternately,
  comparisons: [
    {
      subject: 'optimization',
      name: 'failure detection by gossip',
      load: `rejected writes with w = 3, while a replica has hung for ${HANG_MS / 1000} s`,
      quantity: 'latency',
      ...compareSetups({ ...ALL_REPLICAS, without: 'gossip' }, ALL_REPLICAS, { clients: 1, hangs: true }),
    },
  ],
};

const compareLogs = (name: string, off: Setup, on: Setup): Comparison<AlternatingLoad>[] => [
  {
    subject: 'safeguard',
    name,
    load: 'one node, writes, 1 client',
    quantity: 'latency',
    ...compareSetups(off, on, ONE_WRITER),
  },
  {
    subject: 'safeguard',
    name,
    load: 'one node, writes, 64 clients',
    quantity: 'rate',
    ...compareSetups(off, on, MANY_WRITERS),
  },
];

const LOG: Experiment<AlternatingLoad> = {
  name: 'the log',
  takeSamples: sampleAlternately,
  comparisons: [
    ...compareLogs('syncing the log', NO_SYNC, SINGLE_NODE),
    ...compareLogs('a mirror of the log', SINGLE_NODE, MIRROR),
  ],
};

const DAMAGE_CHECKS: Experiment<AlternatingLoad> = {
  name: 'checks for damage',
  takeSamples: sampleAlternately,
  comparisons: [
    {
      subject: 'safeguard',
      name: 'checksums',
      load: 'one node, 200 writes of 64 KiB a second',
      quantity: 'processor',
      ...compareSetups({ ...SINGLE_NODE, without: 'checksums' }, SINGLE_NODE, {
        clients: 16,
        ratePerSecond: 200,
        ...LARGE_VALUES,
      }),
    },
    {
      subject: 'safeguard',
      name: 'scrubbing without a pause',
      load: 'one node, 100 reads a second',
      quantity: 'utilization',
      // The scrubber reads what checkpoints have stored.
      ...compareSetups(
        planSingleNode({ checkpointInterval: '1s', scrubInterval: 'never' }),
        planSingleNode({ checkpointInterval: '1s', scrubInterval: '1s' }),
        { clients: 1, readRatio: 1, ratePerSecond: 100 },
      ),
    },
  ],
};

const IDLE_REPAIR: Experiment<SlowLoad> = {
  name: 'repair with nothing to repair',
  takeSamples: sampleSlowNodes,
  comparisons: [
    {
      subject: 'safeguard',
      name: 'all three kinds of repair',
      load: 'slow nodes, eventual reads and writes, nothing to repair',
      quantity: 'rate',
      ...compareSetups(
        planEventual({ readRepair: false, hintedHandoff: false, antiEntropy: false }),
        planEventual({}),
        { commands: ['SET', 'GET'], route: 'leaders' },
      ),
    },
  ],
};

export const EXPERIMENTS: readonly Experiment<unknown>[] = [
  SLOW_WRITES,
  SLOW_READS,
  DISTANT_NODES,
  HANGING_NODE,
  LOG,
  DAMAGE_CHECKS,
  IDLE_REPAIR,
];

export const optimizations: Part<ComparisonFigures[]> = {
  name: 'optimizations',
  measure: async (run) => {
    const figures: ComparisonFigures[] = [];
    for (const experiment of EXPERIMENTS)
      await attemptTwice(run, experiment.name, async () => {
        figures.push(...(await measureExperiment(run, experiment)));
      });
    return figures;
  },
  tables: (figures) => [
    ...tabulateComparisons(figures, 'optimization'),
    ...tabulateComparisons(figures, 'safeguard'),
  ],
};
