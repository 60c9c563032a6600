/**
 * The part `groups`: the rate of Mencius by the number of groups, each of which has three slow nodes to itself. As in `scale-out`,
 * clients and keys grow with the cluster, and each size is loaded at the same time as the single group that it is compared with.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { Part, Run } from '../compare/part.js';
import { type MachineCluster, NO_SLOTS } from '../load/machine-cluster.js';
import { encodePipelines, type NodeRequests, withPipelinedLoad } from '../load/pipelined-load.js';
import { fetchRoutedTargets } from '../load/routes.js';
import { SCALE_OUT_CORE_SHARE } from '../scale-out/figures.js';
import { type ClusterOptions, withCluster } from '../support/local-machine.js';
import type { Point } from '../support/plot.js';
import { processorSeconds } from '../support/single-node.js';
import { SLOW_NODE_ENVIRONMENT, slowDownNodes } from '../support/slow-nodes.js';
import { type Estimate, estimate } from '../support/statistics.js';
import { waitFor } from '../support/wait.js';
import { formatEstimate } from './lines.js';
import { attemptTwice } from './repeat.js';

const MEMBERS = 3;
const GROUP_COUNTS = [2, 3, 4];
const CLIENTS = { bucket: 'mencius' };
const MEMBERS_TIMEOUT_MS = 60_000;
const WARM_UP_POLL_MS = 50;
/** The durations of the phases, as multiples of the duration of a load. */
const PHASES = { ramp: 4, round: 2 } as const;

interface GroupSample {
  readonly ratePerSecond: number;
  /** The rate of the single group during the same seconds. */
  readonly baselinePerSecond: number;
  /** How much of their share of a core the nodes have used, from 0 to 1. */
  readonly utilization: number;
}

export interface GroupFigures {
  readonly groups: number;
  readonly samples: readonly GroupSample[];
}

/** A group consists of a node with slots and the two nodes after it, so no node serves two groups. */
function planGroups(count: number, { say }: Run): ClusterOptions {
  return {
    plan: () =>
      Array.from({ length: count * MEMBERS }, (_, index) => ({
        machine: 0,
        settings: () => ({
          node: { weight: index % MEMBERS === 0 ? 1 : NO_SLOTS },
          buckets: [{ name: CLIENTS.bucket, replication: 'mencius', keys: 'spread' }],
          // A checkpoint would fall into the rounds of only one of the two clusters.
          storage: { checkpointInterval: '24h' },
        }),
      })),
    environment: { ...SLOW_NODE_ENVIRONMENT, QUOIN_BENCH_CORE_SHARE: String(SCALE_OUT_CORE_SHARE) },
    say,
  };
}

/** Sends the same number of writes for each node at every size, and returns the encoded requests. */
async function warmUp({ nodes }: MachineCluster, { options }: Run): Promise<NodeRequests[]> {
  const { keysPerNode, warmUpRequests } = options.scaleOut;
  const targets = await waitFor('every node serves a group', MEMBERS_TIMEOUT_MS, async () => {
    const members = await fetchRoutedTargets(nodes[0]!.resp, 'members', CLIENTS.bucket);
    return members.length === nodes.length ? members : undefined;
  });
  const requests = encodePipelines(targets, ['SET'], keysPerNode * nodes.length);
  await withPipelinedLoad(requests, CLIENTS, async (countReplies) => {
    while (countReplies() < warmUpRequests * nodes.length) await delay(WARM_UP_POLL_MS);
  });
  return requests;
}

async function measurePair(large: MachineCluster, single: MachineCluster, run: Run): Promise<GroupSample[]> {
  const { rounds, loadMs } = run.options;
  const takeSamples = async (countLarge: () => number, countSingle: () => number): Promise<GroupSample[]> => {
    const [pids] = await Promise.all([slowDownNodes(large), slowDownNodes(single)]);
    const readCounters = () => ({
      large: countLarge(),
      single: countSingle(),
      cpuSeconds: pids.reduce((sum, pid) => sum + processorSeconds(pid), 0),
      seconds: performance.now() / 1000,
    });
    await delay(loadMs * PHASES.ramp);
    const samples: GroupSample[] = [];
    while (samples.length < rounds) {
      const before = readCounters();
      await delay(loadMs * PHASES.round);
      const after = readCounters();
      const toRate = (counter: keyof typeof after): number =>
        (after[counter] - before[counter]) / (after.seconds - before.seconds);
      if (toRate('single') === 0) throw new Error('the single group has stalled');
      samples.push({
        ratePerSecond: toRate('large'),
        baselinePerSecond: toRate('single'),
        utilization: toRate('cpuSeconds') / pids.length / SCALE_OUT_CORE_SHARE,
      });
      run.say(`  ${Math.round(toRate('large'))}/s beside ${Math.round(toRate('single'))}/s`);
    }
    return samples;
  };
  // Both warm up at once, so that their nodes have equally long to compile code.
  const [largeRequests, singleRequests] = await Promise.all([warmUp(large, run), warmUp(single, run)]);
  return await withPipelinedLoad(largeRequests, CLIENTS, (countLarge) =>
    withPipelinedLoad(singleRequests, CLIENTS, (countSingle) => takeSamples(countLarge, countSingle)),
  );
}

export const estimateSpeedup = ({ samples }: GroupFigures): Estimate =>
  estimate(samples.map(({ ratePerSecond, baselinePerSecond }) => ratePerSecond / baselinePerSecond));

function toPlotPoint(size: GroupFigures): Point {
  const { mean, margin } = estimateSpeedup(size);
  return [size.groups, mean, Number.isFinite(margin) ? margin : 0];
}

export const groupScaling: Part<GroupFigures[]> = {
  name: 'groups',
  measure: async (run) => {
    const figures: GroupFigures[] = [];
    for (const groups of GROUP_COUNTS)
      await attemptTwice(run, `${groups} groups`, async () => {
        const samples = await withCluster(planGroups(groups, run), (large) =>
          withCluster(planGroups(1, run), (single) => measurePair(large, single, run)),
        );
        figures.push({ groups, samples });
      });
    return figures;
  },
  tables: (figures) => [
    {
      title: 'Writes with Mencius',
      rows: [
        ['groups', 'requests a second', 'ratio to one group', 'CPU share used, %'],
        ...figures.map((size) => [
          String(size.groups),
          formatEstimate(estimate(size.samples.map(({ ratePerSecond }) => ratePerSecond)), 0),
          formatEstimate(estimateSpeedup(size), 2),
          estimate(size.samples.map(({ utilization }) => 100 * utilization)).mean.toFixed(0),
        ]),
      ],
    },
  ],
  plots: (figures) => ({
    'bench-groups': {
      title: 'Write rate relative to one group',
      x: `groups of three nodes, each node with ${SCALE_OUT_CORE_SHARE} of a core`,
      lines: [
        { name: 'mencius', points: [[1, 1], ...figures.map(toPlotPoint)] },
        { name: 'ideal', isDashed: true, points: [1, ...GROUP_COUNTS].map((count) => [count, count]) },
      ],
    },
  }),
};
