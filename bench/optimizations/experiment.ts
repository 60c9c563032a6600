/**
 * Runs one experiment: a few clusters that differ in one setting each, and the loads that its comparisons need. All clusters run at
 * the same time. In each round every load runs once while the other clusters are idle, so a change of the machine's speed affects
 * both sides of a comparison. Comparisons that name the same cluster and load share their samples.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { Run } from '../compare/part.js';
import { fill } from '../load/fill.js';
import { runLoad } from '../load/generator.js';
import type { MachineCluster } from '../load/machine-cluster.js';
import type { LoadOptions } from '../load/options.js';
import { processorSeconds } from '../support/single-node.js';
import { slowDownNodes } from '../support/slow-nodes.js';
import { type Setup, waitForLeaders, withSetups } from './clusters.js';
import type { ComparisonFigures, Quantity } from './figures.js';

export interface Load
  extends Partial<
    Pick<LoadOptions, 'pipeline' | 'keys' | 'valueBytes' | 'readRatio' | 'ratePerSecond' | 'route'>
  > {
  readonly clients: number;
  /** Whether the last node is stopped during the load. Clients use the first node, and error replies are expected. */
  readonly hangs?: boolean;
}

interface Side {
  readonly setup: Setup;
  readonly load: Load;
}

interface Comparison extends Omit<ComparisonFigures, 'off' | 'on'> {
  readonly off: Side;
  readonly on: Side;
}

export interface Experiment {
  readonly name: string;
  /** Whether each node is held to a share of a core after the warm-up. */
  readonly isSlow?: boolean;
  /** The round-trip time between the nodes. Absent: they are connected directly. */
  readonly roundTripMs?: number;
  readonly comparisons: readonly Comparison[];
}

type Sample = Readonly<Record<Quantity, number>>;

/** A load on a running cluster, with its samples. */
interface Series extends Side {
  readonly cluster: MachineCluster;
  readonly samples: Sample[];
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

/** Nodes at full speed answer more requests than slow ones, so their loads last only this share of the time. */
const FULL_SPEED_DURATION_SHARE = 2 / 3;
/** Slow nodes would take minutes to compile their code, so they first run at full speed for this many load durations. */
const SLOW_WARM_UP_LOADS = 2;
const FILL_CLIENTS = 32;
/** How long a node has hung when the load begins. */
export const HANG_MS = 3000;
/** A leader change fails a few requests, which does not spoil a sample. */
const MAX_ERROR_SHARE = 0.05;

function toLoadOptions({ cluster, load }: Series): LoadOptions {
  const targets = cluster.nodes.slice(0, load.hangs === true ? 1 : undefined).map(({ resp }) => resp);
  return { ...DEFAULT_LOAD, ...load, targets };
}

async function takeSample(series: Series, durationMs: number): Promise<Sample> {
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
    const { requests, errors, seconds, latencyMs } = await runLoad({
      ...toLoadOptions(series),
      durationMs,
    });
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

async function warmUp(series: Series, durationMs: number): Promise<void> {
  const options = toLoadOptions(series);
  await waitForLeaders(series.cluster, series.setup);
  if (options.readRatio > 0) await fill({ ...options, clients: FILL_CLIENTS }, { say: () => {} });
  await runLoad({ ...options, durationMs });
}

async function measureRounds(
  { options: { rounds, loadMs }, say, attempt }: Run,
  { name, isSlow = false }: Experiment,
  all: readonly Series[],
): Promise<void> {
  const durationMs = isSlow ? loadMs : loadMs * FULL_SPEED_DURATION_SHARE;
  say(`${name}: warm-up ...`);
  for (const series of all) await warmUp(series, isSlow ? durationMs * SLOW_WARM_UP_LOADS : durationMs);
  if (isSlow) {
    for (const cluster of new Set(all.map((series) => series.cluster))) await slowDownNodes(cluster);
    // Slow nodes take other paths through the code, which they compile during this uncounted round.
    for (const series of all) await runLoad({ ...toLoadOptions(series), durationMs });
  }
  for (let round = 1; round <= rounds; round++)
    for (const [index, series] of all.entries()) {
      const step = `${name}, round ${round}/${rounds}, load ${index + 1}/${all.length}`;
      await attempt(step, async () => {
        const sample = await takeSample(series, durationMs);
        series.samples.push(sample);
        say(`${step}: ${Math.round(sample.rate)}/s, ${sample.latency.toFixed(2)} ms`);
      });
    }
}

/** A sample that fails is reported and left out, and so is a comparison with a side that has no sample. */
export function measureExperiment(run: Run, experiment: Experiment): Promise<ComparisonFigures[]> {
  const { comparisons, roundTripMs } = experiment;
  const sides = comparisons.flatMap(({ off, on }) => [off, on]);
  const setups = [...new Set(sides.map(({ setup }) => setup))];
  return withSetups(setups, { roundTripMs, say: run.say }, async (clusters) => {
    const all: Series[] = [];
    const findSeries = (side: Side): Series | undefined =>
      all.find(({ setup, load }) => setup === side.setup && load === side.load);
    for (const side of sides)
      if (findSeries(side) === undefined)
        all.push({ ...side, cluster: clusters[setups.indexOf(side.setup)]!, samples: [] });
    await measureRounds(run, experiment, all);
    return comparisons.flatMap(({ off, on, ...text }) => {
      const listValues = (side: Side): number[] =>
        findSeries(side)!.samples.map((sample) => sample[text.quantity]);
      const values = { off: listValues(off), on: listValues(on) };
      return values.off.length === 0 || values.on.length === 0 ? [] : [{ ...text, ...values }];
    });
  });
}
