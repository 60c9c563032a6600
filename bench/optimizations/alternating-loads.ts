/** Samples of nodes at full speed. They would compete for the cores, so each load runs while the other clusters are idle. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Run } from '../compare/part.js';
import { fill } from '../load/fill.js';
import { runLoad } from '../load/generator.js';
import type { LoadOptions } from '../load/options.js';
import { processorSeconds } from '../support/single-node.js';
import { waitForLeaders } from './clusters.js';
import type { Sample, Series } from './experiment.js';

export interface AlternatingLoad
  extends Partial<Pick<LoadOptions, 'keys' | 'valueBytes' | 'readRatio' | 'ratePerSecond' | 'route'>> {
  readonly clients: number;
  /** Whether the last node is stopped during the load. Clients use the first node, and error replies are expected. */
  readonly hangs?: boolean;
}

const DEFAULT_LOAD = {
  bucket: undefined,
  pipeline: 1,
  requests: Number.POSITIVE_INFINITY,
  keys: 20_000,
  valueBytes: 64,
  readRatio: 0,
  ratePerSecond: 0,
  seed: 1,
  json: false,
} as const;

/** A load can invalidate code that V8 compiled for an earlier one, so the warm-up goes through all loads more than once. */
const WARM_UP_PASSES = 2;
const FILL_CLIENTS = 32;
/** How long a node has hung when the load begins. */
export const HANG_MS = 3000;
/** A leader change fails a few requests, which does not spoil a sample. */
const MAX_ERROR_SHARE = 0.05;

function toLoadOptions({ cluster, load }: Series<AlternatingLoad>): LoadOptions {
  const targets = cluster.nodes.slice(0, load.hangs === true ? 1 : undefined).map(({ resp }) => resp);
  return { ...DEFAULT_LOAD, ...load, targets };
}

async function takeSample(series: Series<AlternatingLoad>, durationMs: number): Promise<Sample> {
  const { cluster, setup, load } = series;
  await waitForLeaders(cluster, setup);
  const lastPid = await cluster.fetchPid(cluster.nodes.at(-1)!);
  if (lastPid === undefined) throw new Error('a node has ended');
  const hangs = load.hangs === true;
  try {
    if (hangs) {
      process.kill(lastPid, 'SIGSTOP');
      await delay(HANG_MS);
    }
    const secondsBefore = processorSeconds(lastPid);
    const { requests, errors, seconds, latencyMs } = await runLoad({ ...toLoadOptions(series), durationMs });
    const usedSeconds = processorSeconds(lastPid) - secondsBefore;
    if (!hangs && errors > requests * MAX_ERROR_SHARE)
      throw new Error(`${errors} of ${requests} requests failed`);
    return {
      rate: (requests - errors) / seconds,
      latency: latencyMs.mean,
      processor: (usedSeconds * 1e6) / requests,
      utilization: (usedSeconds * 100) / seconds,
    };
  } finally {
    if (hangs) process.kill(lastPid, 'SIGCONT');
  }
}

async function warmUp(all: readonly Series<AlternatingLoad>[], durationMs: number): Promise<void> {
  for (const series of all) {
    const options = toLoadOptions(series);
    await waitForLeaders(series.cluster, series.setup);
    if (options.readRatio > 0) await fill({ ...options, clients: FILL_CLIENTS }, { say: () => {} });
  }
  for (let pass = 0; pass < WARM_UP_PASSES; pass++)
    for (const series of all) await runLoad({ ...toLoadOptions(series), durationMs });
}

/** A sample that fails is reported and left out. */
export async function sampleAlternately(
  { options: { rounds, loadMs }, say, attempt }: Run,
  all: readonly Series<AlternatingLoad>[],
): Promise<void> {
  await warmUp(all, loadMs);
  for (let round = 1; round <= rounds; round++)
    for (const [index, series] of all.entries()) {
      const step = `round ${round}/${rounds}, load ${index + 1}/${all.length}`;
      await attempt(step, async () => {
        const sample = await takeSample(series, loadMs);
        series.samples.push(sample);
        say(`  ${step}: ${Math.round(sample.rate)}/s, ${sample.latency.toFixed(2)} ms`);
      });
    }
}
