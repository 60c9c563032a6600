/**
 * Runs one experiment: a few clusters that differ in one setting each, and the loads that its comparisons need. All clusters run at
 * the same time, so a change of the machine's speed affects both sides of a comparison. Comparisons that name the same cluster and
 * load share their samples.
 */
import type { Run } from '../compare/part.js';
import type { MachineCluster } from '../load/machine-cluster.js';
import { type Setup, withSetups } from './clusters.js';
import type { ComparisonFigures, Quantity } from './figures.js';

interface Side<Load> {
  readonly setup: Setup;
  readonly load: Load;
}

export interface Comparison<Load> extends Omit<ComparisonFigures, 'off' | 'on'> {
  readonly off: Side<Load>;
  readonly on: Side<Load>;
}

export type Sample = Readonly<Record<Quantity, number>>;

/** A load on a running cluster, with its samples. */
export interface Series<Load> extends Side<Load> {
  readonly cluster: MachineCluster;
  readonly samples: Sample[];
}

export interface Experiment<Load> {
  readonly name: string;
  /** The round-trip time between the nodes. Absent: they are connected directly. */
  readonly roundTripMs?: number;
  /** Adds a sample for each round to each series. */
  takeSamples(run: Run, series: readonly Series<Load>[]): Promise<void>;
  readonly comparisons: readonly Comparison<Load>[];
}

/** A comparison is left out if one of its sides has no sample. */
export function measureExperiment<Load>(
  run: Run,
  experiment: Experiment<Load>,
): Promise<ComparisonFigures[]> {
  const { name, comparisons, roundTripMs } = experiment;
  const sides = comparisons.flatMap(({ off, on }) => [off, on]);
  const setups = [...new Set(sides.map(({ setup }) => setup))];
  return withSetups(setups, { roundTripMs, say: run.say }, async (clusters) => {
    const all: Series<Load>[] = [];
    const findSeries = (side: Side<Load>): Series<Load> | undefined =>
      all.find(({ setup, load }) => setup === side.setup && load === side.load);
    for (const side of sides)
      if (findSeries(side) === undefined)
        all.push({ ...side, cluster: clusters[setups.indexOf(side.setup)]!, samples: [] });
    run.say(`${name} ...`);
    await experiment.takeSamples(run, all);
    return comparisons.flatMap(({ off, on, ...text }) => {
      const listValues = (side: Side<Load>): number[] =>
        findSeries(side)!.samples.map((sample) => sample[text.quantity]);
      const values = { off: listValues(off), on: listValues(on) };
      return values.off.length === 0 || values.on.length === 0 ? [] : [{ ...text, ...values }];
    });
  });
}
