/**
 * Throughput by the number of nodes, each of which is a slow machine of its own (`support/slow-nodes.ts`). Clients and keys grow with
 * the cluster, so every node has the same work at every size, and the ideal rate is proportional to the number of nodes.
 *
 * Each size is loaded at the same time as a cluster of the smallest size, and its ratio is to that one. A request costs less CPU time on
 * cores that never go idle, so sizes that run one after the other would give ratios above the ideal.
 */
import { cpus } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import type { Part, Run } from '../compare/part.js';
import type { MachineCluster } from '../load/machine-cluster.js';
import {
  type Command,
  encodePipelines,
  type NodeRequests,
  withPipelinedLoad,
} from '../load/pipelined-load.js';
import { fetchRoutedTargets, type Route, type RoutedTarget } from '../load/routes.js';
import { withCluster } from '../support/local-machine.js';
import { processorSeconds } from '../support/single-node.js';
import { SLOW_NODE_ENVIRONMENT, slowDownNodes } from '../support/slow-nodes.js';
import { waitFor } from '../support/wait.js';
import {
  buildScaleOutPlots,
  buildScaleOutTable,
  type LoadFigures,
  SCALE_OUT_CORE_SHARE,
  type ScaleOutSample,
} from './figures.js';

interface Load {
  readonly name: string;
  readonly bucket: string;
  readonly command: Command;
  /** Absent: clients ask any node for any key. */
  readonly route?: Route;
}

/** Writes come first, so that reads find their keys. Every member of a group serves `mencius`. */
const LOADS: readonly Load[] = [
  { name: 'raft', bucket: 'default', command: 'SET', route: 'leaders' },
  { name: 'raft, through any node', bucket: 'default', command: 'SET' },
  { name: 'mencius', bucket: 'mencius', command: 'SET', route: 'members' },
  { name: 'quorum', bucket: 'quorum', command: 'SET', route: 'leaders' },
  { name: 'raft', bucket: 'default', command: 'GET', route: 'leaders' },
  { name: 'mencius', bucket: 'mencius', command: 'GET', route: 'members' },
  { name: 'quorum', bucket: 'quorum', command: 'GET', route: 'leaders' },
];

const SETTINGS = {
  buckets: [
    { name: 'default', replication: 'raft', keys: 'spread' },
    { name: 'mencius', replication: 'mencius' },
    { name: 'quorum', replication: 'quorum' },
  ],
  // A checkpoint costs a node the same at every size, and would fall into a few of the short loads only.
  storage: { checkpointInterval: '24h' },
};

/** A load can invalidate code that V8 compiled for an earlier one, so the warm-up goes through all loads more than once. */
const WARM_UP_PASSES = 2;
const WARM_UP_POLL_MS = 50;
const LEADERS_TIMEOUT_MS = 120_000;

/** Returns the nodes with the slots that their clients ask for, once every node leads a group. */
async function findTargets({ nodes }: MachineCluster, route?: Route): Promise<readonly RoutedTarget[]> {
  const first = nodes[0]!.resp;
  await waitFor('every node leads a group', LEADERS_TIMEOUT_MS, async () =>
    (await fetchRoutedTargets(first, 'leaders')).length === nodes.length ? true : undefined,
  );
  return route === undefined ? nodes.map(({ resp }) => resp) : await fetchRoutedTargets(first, route);
}

function readCounters(pids: readonly number[], replies: number) {
  const times = cpus().map((core) => core.times);
  return {
    replies,
    seconds: performance.now() / 1000,
    nodeSeconds: pids.reduce((sum, pid) => sum + processorSeconds(pid), 0),
    idleSeconds: times.reduce((sum, { idle }) => sum + idle, 0) / 1000 / times.length,
  };
}

async function takeSample(
  pids: readonly number[],
  durationMs: number,
  countReplies: () => number,
): Promise<ScaleOutSample> {
  const before = readCounters(pids, countReplies());
  await delay(durationMs);
  const after = readCounters(pids, countReplies());
  const grown = (counter: keyof typeof after): number => after[counter] - before[counter];
  return {
    ratePerSecond: grown('replies') / grown('seconds'),
    processorMicros: (grown('nodeSeconds') * 1e6) / grown('replies'),
    nodeUtilization: grown('nodeSeconds') / grown('seconds') / pids.length / SCALE_OUT_CORE_SHARE,
    machineUtilization: 1 - grown('idleSeconds') / grown('seconds'),
  };
}

type LoadRunner = <T>(load: Load, observe: (countReplies: () => number) => Promise<T>) => Promise<T>;

/** Warms a cluster up at full speed, and returns the function that loads it. */
async function prepareCluster(
  cluster: MachineCluster,
  loads: readonly Load[],
  { options, say }: Run,
): Promise<LoadRunner> {
  const { keysPerNode, warmUpRequests } = options.scaleOut;
  const nodes = cluster.nodes.length;
  // The leaders do not change, so the requests are encoded once, and the nodes are hardly idle between two loads.
  const requests = new Map<Load, readonly NodeRequests[]>();
  for (const load of loads)
    requests.set(
      load,
      encodePipelines(await findTargets(cluster, load.route), [load.command], keysPerNode * nodes),
    );
  const runLoad: LoadRunner = async (load, observe) => {
    await findTargets(cluster);
    return await withPipelinedLoad(requests.get(load)!, load, observe);
  };
  say(`  warming up ${nodes} nodes`);
  for (let pass = 0; pass < WARM_UP_PASSES; pass++)
    for (const load of loads)
      await runLoad(load, async (countReplies) => {
        while (countReplies() < (warmUpRequests * nodes) / WARM_UP_PASSES) await delay(WARM_UP_POLL_MS);
      });
  return runLoad;
}

async function measurePair(large: MachineCluster, small: MachineCluster, run: Run): Promise<LoadFigures[]> {
  const {
    rounds,
    loadMs,
    scaleOut: { onlyLoad },
  } = run.options;
  const loads = LOADS.filter(({ name }) => onlyLoad === undefined || name === onlyLoad);
  // Both warm up at once, so that their nodes have equally long to compile code.
  const [loadLarge, loadSmall] = await Promise.all([
    prepareCluster(large, loads, run),
    prepareCluster(small, loads, run),
  ]);
  const [largePids, smallPids] = [await slowDownNodes(large), await slowDownNodes(small)];
  const pairs = new Map(loads.map((load) => [load, [] as [ScaleOutSample, ScaleOutSample][]]));
  for (const [load, taken] of pairs)
    await loadLarge(load, (countLarge) =>
      loadSmall(load, async (countSmall) => {
        // A slow node needs seconds to accept its connections, so the first half of a load does not count.
        await delay(rounds * loadMs);
        while (taken.length < rounds) {
          const pair = await Promise.all([
            takeSample(largePids, loadMs, countLarge),
            takeSample(smallPids, loadMs, countSmall),
          ]);
          taken.push(pair);
          const rates = pair.map(({ ratePerSecond }) => Math.round(ratePerSecond)).join(' beside ');
          run.say(`  ${large.nodes.length} nodes, ${load.command} ${load.name}: ${rates}`);
        }
      }),
    );
  return [...pairs].flatMap(([{ name, command }, taken]) => {
    const baseline = { name, command, nodes: small.nodes.length, samples: taken.map(([, sample]) => sample) };
    return [
      baseline,
      { name, command, nodes: large.nodes.length, samples: taken.map(([sample]) => sample), baseline },
    ];
  });
}

export const scaleOut: Part<LoadFigures[]> = {
  name: 'scale-out',
  measure: async (run) => {
    const [smallest = 0, ...larger] = run.options.scaleOut.nodeCounts;
    if (larger.length === 0) throw new Error('--nodes needs at least two sizes');
    const toSetup = (length: number) => ({
      plan: () => Array.from({ length }, () => ({ machine: 0, settings: () => SETTINGS })),
      environment: { ...SLOW_NODE_ENVIRONMENT, QUOIN_BENCH_CORE_SHARE: String(SCALE_OUT_CORE_SHARE) },
      say: run.say,
    });
    const figures: LoadFigures[] = [];
    for (const size of larger)
      await run.attempt(`scale-out with ${size} nodes`, async () => {
        const pair = await withCluster(toSetup(size), (large) =>
          withCluster(toSetup(smallest), (small) => measurePair(large, small, run)),
        );
        figures.push(...pair.filter(({ nodes }) => figures.length === 0 || nodes === size));
      });
    return figures;
  },
  tables: (figures) => (figures.length === 0 ? [] : [buildScaleOutTable(figures)]),
  plots: (figures) => (figures.length === 0 ? {} : buildScaleOutPlots(figures)),
};
