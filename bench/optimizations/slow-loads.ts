/**
 * Samples of slow nodes. Each load has a cluster of its own, and all run at once and without a pause. A slow node needs seconds to
 * accept its connections and to compile what has changed, so loads that restarted in each round would measure mostly that.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { Run } from '../compare/part.js';
import {
  type Command,
  encodePipelines,
  IN_FLIGHT_PER_NODE,
  type NodeRequests,
  withPipelinedLoad,
} from '../load/pipelined-load.js';
import { fetchRoutedTargets, type Route } from '../load/routes.js';
import { processorSeconds } from '../support/single-node.js';
import { slowDownNodes } from '../support/slow-nodes.js';
import { waitForLeaders } from './clusters.js';
import type { Sample, Series } from './experiment.js';

export interface SlowLoad {
  /** Each client sends these in rotation. */
  readonly commands: readonly Command[];
  readonly route: Route;
}

/** Every cluster gets the clients of this many nodes, however many of its nodes serve them. */
const CLIENT_GROUPS = 3;
export const SLOW_IN_FLIGHT = CLIENT_GROUPS * IN_FLIGHT_PER_NODE;
const KEYS = 20_000;

/** The durations of the phases, as multiples of the duration of a load. */
const PHASES = { fillPerCluster: 1, warmUpPerCluster: 4, ramp: 4, round: 2 } as const;

type Counter = () => number;

async function encodeLoad({ cluster, setup, load }: Series<SlowLoad>): Promise<NodeRequests[]> {
  await waitForLeaders(cluster, setup);
  const routed = await fetchRoutedTargets(cluster.nodes[0]!.resp, load.route);
  const targets = Array.from({ length: CLIENT_GROUPS }, (_, index) => routed[index % routed.length]!);
  return encodePipelines(targets, load.commands, KEYS);
}

/** Keeps all loads running for as long as `observe` takes, which receives their counters of replies in the same order. */
async function withLoads(
  [first, ...rest]: readonly Series<SlowLoad>[],
  observe: (counters: readonly Counter[]) => Promise<void>,
): Promise<void> {
  if (first === undefined) return await observe([]);
  const connection = { bucket: 'default', readsFromReplicas: first.load.route === 'members' };
  await withPipelinedLoad(await encodeLoad(first), connection, (counter) =>
    withLoads(rest, (others) => observe([counter, ...others])),
  );
}

async function takeSample(countReplies: Counter, lastPid: number, durationMs: number): Promise<Sample> {
  const [repliesBefore, usedBefore, startedAtMs] = [
    countReplies(),
    processorSeconds(lastPid),
    performance.now(),
  ];
  await delay(durationMs);
  const replies = countReplies() - repliesBefore;
  const usedSeconds = processorSeconds(lastPid) - usedBefore;
  const seconds = (performance.now() - startedAtMs) / 1000;
  return {
    rate: replies / seconds,
    // The number of requests in flight is constant, so Little's law gives their mean latency.
    latency: (SLOW_IN_FLIGHT * seconds * 1000) / replies,
    processor: (usedSeconds * 1e6) / replies,
    utilization: (usedSeconds * 100) / seconds,
  };
}

export async function sampleSlowNodes(
  { options: { rounds, loadMs }, say }: Run,
  all: readonly Series<SlowLoad>[],
): Promise<void> {
  if (new Set(all.map(({ cluster }) => cluster)).size < all.length)
    throw new Error('two loads on slow nodes share a cluster');
  const writes = all.map((series) => ({ ...series, load: { commands: ['SET'], route: 'leaders' } }) as const);
  await withLoads(writes, () => delay(loadMs * PHASES.fillPerCluster * all.length));
  await withLoads(all, async (counters) => {
    await delay(loadMs * PHASES.warmUpPerCluster * all.length);
    const lastPids: number[] = [];
    for (const { cluster } of all) lastPids.push((await slowDownNodes(cluster)).at(-1)!);
    await delay(loadMs * PHASES.ramp);
    for (let round = 1; round <= rounds; round++) {
      for (const { cluster, setup } of all) await waitForLeaders(cluster, setup);
      const samples = await Promise.all(
        counters.map((counter, index) => takeSample(counter, lastPids[index]!, loadMs * PHASES.round)),
      );
      for (const [index, sample] of samples.entries()) all[index]!.samples.push(sample);
      say(`  round ${round}/${rounds}: ${samples.map(({ rate }) => `${Math.round(rate)}/s`).join(', ')}`);
    }
  });
}
