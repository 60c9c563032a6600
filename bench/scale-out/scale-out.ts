/**
 * Throughput by the number of nodes, each of which is a slow machine of its own (`support/slow-nodes.ts`). Clients and keys grow with
 * the cluster, so every node has the same work at every size, and the ideal rate is proportional to the number of nodes.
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
import { SLOW_CORE_SHARE, SLOW_NODE_ENVIRONMENT, slowDownNodes } from '../support/slow-nodes.js';
import { waitFor } from '../support/wait.js';
import { buildScaleOutPlots, buildScaleOutTable, type LoadFigures, type ScaleOutSample } from './figures.js';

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
/** The uncounted start of a load, in which the pipelines fill. */
const RAMP_MS = 500;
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
  await delay(RAMP_MS);
  const before = readCounters(pids, countReplies());
  await delay(durationMs);
  const after = readCounters(pids, countReplies());
  const grown = (counter: keyof typeof after): number => after[counter] - before[counter];
  return {
    ratePerSecond: grown('replies') / grown('seconds'),
    processorMicros: (grown('nodeSeconds') * 1e6) / grown('replies'),
    nodeUtilization: grown('nodeSeconds') / grown('seconds') / pids.length / SLOW_CORE_SHARE,
    machineUtilization: 1 - grown('idleSeconds') / grown('seconds'),
  };
}

async function measureCluster(cluster: MachineCluster, { options, say }: Run): Promise<LoadFigures[]> {
  const { keysPerNode, warmUpRequests, onlyLoad } = options.scaleOut;
  const loads = LOADS.filter(({ name }) => onlyLoad === undefined || name === onlyLoad);
  const nodes = cluster.nodes.length;
  // The leaders do not change, so the requests are encoded once, and the nodes are hardly idle between two loads.
  const requests = new Map<Load, readonly NodeRequests[]>();
  for (const load of loads)
    requests.set(
      load,
      encodePipelines(await findTargets(cluster, load.route), [load.command], keysPerNode * nodes),
    );
  const runLoad = async <T>(load: Load, observe: (countReplies: () => number) => Promise<T>): Promise<T> => {
    await findTargets(cluster);
    return await withPipelinedLoad(requests.get(load)!, load, observe);
  };

  say(`  warming up ${nodes} nodes`);
  for (let pass = 0; pass < WARM_UP_PASSES; pass++)
    for (const load of loads)
      await runLoad(load, async (countReplies) => {
        while (countReplies() < (warmUpRequests * nodes) / WARM_UP_PASSES) await delay(WARM_UP_POLL_MS);
      });

  const pids = await slowDownNodes(cluster);
  const samples = new Map(loads.map((load) => [load, [] as ScaleOutSample[]]));
  for (let round = 1; round <= options.rounds; round++)
    for (const [load, taken] of samples) {
      const sample = await runLoad(load, (countReplies) => takeSample(pids, options.loadMs, countReplies));
      taken.push(sample);
      const figures = `${Math.round(sample.ratePerSecond)} a second, ${sample.processorMicros.toFixed(1)} µs`;
      say(`  ${nodes} nodes, round ${round}: ${load.command} ${load.name}: ${figures}`);
    }
  return [...samples].map(([{ name, command }, taken]) => ({ name, command, nodes, samples: taken }));
}

export const scaleOut: Part<LoadFigures[]> = {
  name: 'scale-out',
  measure: async (run) => {
    const figures: LoadFigures[] = [];
    for (const length of run.options.scaleOut.nodeCounts)
      await run.attempt(`scale-out with ${length} nodes`, async () => {
        const plan = () => Array.from({ length }, () => ({ machine: 0, settings: () => SETTINGS }));
        const setup = { plan, environment: SLOW_NODE_ENVIRONMENT, say: run.say };
        figures.push(...(await withCluster(setup, (cluster) => measureCluster(cluster, run))));
      });
    return figures;
  },
  tables: (figures) => (figures.length === 0 ? [] : [buildScaleOutTable(figures)]),
  plots: (figures) => (figures.length === 0 ? {} : buildScaleOutPlots(figures)),
};
