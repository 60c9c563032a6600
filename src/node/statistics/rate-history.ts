/**
 * The requests of this node's clients in the last hour, in steps of a few seconds: reads and writes by duration, and the errors
 * that the cluster caused. The steps begin at the same cluster time on all nodes, so they can be summed.
 *
 * The history takes about 100 kB regardless of the load, and does no work within a step.
 */
import type { ClusterMap } from '../../cluster/map.js';
import { type ClientTraffic, REQUEST_SOURCES } from './client-traffic.js';
import { DURATION_BOUNDS_MS } from './durations.js';

export const STEP_MS = 5000;
export const KEPT_STEPS = 720;

/** Number of histogram classes: one for each duration bound, and one for all longer durations. */
const CLASSES = DURATION_BOUNDS_MS.length + 1;
/** Number of counters per step: reads by duration, writes by duration, and errors. */
const WIDTH = 2 * CLASSES + 1;

/** The part of the node's interface that the history needs. */
export interface MeteredNode {
  readonly traffic: ClientTraffic;
  clusterTimeMs(): number;
  map(): Pick<ClusterMap, 'buckets'> | undefined;
}

interface BucketRates {
  readonly reads: number;
  readonly writes: number;
}

/** One step. `reads` and `writes` are histograms with the bounds `DURATION_BOUNDS_MS`. */
export interface RateStep {
  /** The cluster time at the start of the step, divided by `STEP_MS`. */
  readonly step: number;
  readonly reads: readonly number[];
  readonly writes: readonly number[];
  readonly errors: number;
}

export class RateHistory {
  readonly #node: MeteredNode;
  readonly #counts = new Uint32Array(KEPT_STEPS * WIDTH);
  /** The step stored in each row of `#counts`, or 0 for an unused row. */
  readonly #steps = new Float64Array(KEPT_STEPS);
  /** The totals since startup, as of the beginning of the current step. */
  #sums: readonly number[] = [];
  /** The current step, or 0 before the first tick. */
  #step = 0;
  /** Like `#sums`, by bucket id. */
  #bucketSums: ReadonlyMap<number, BucketRates> = new Map();
  #latestBuckets: ReadonlyMap<number, BucketRates> = new Map();

  constructor(node: MeteredNode) {
    this.#node = node;
  }

  /** Must be called regularly, so that requests are attributed to the right step. */
  tick(): void {
    const step = Math.floor(this.#node.clusterTimeMs() / STEP_MS);
    if (step === this.#step) return;
    const sums = this.#read();
    const bucketSums = this.#readBuckets();
    if (this.#step !== 0) {
      this.#keep(this.#step, sums);
      this.#latestBuckets = this.#bucketRates(bucketSums, step - this.#step);
    }
    this.#sums = sums;
    this.#bucketSums = bucketSums;
    this.#step = step;
  }

  /** Returns the completed steps from `first` on. Steps without requests are omitted. */
  from(first: number): readonly RateStep[] {
    this.tick();
    const rows = [...this.#steps.keys()].filter((row) => {
      const step = this.#steps[row]!;
      return step >= first && step > this.#step - KEPT_STEPS && step < this.#step;
    });
    return rows
      .map((row) => this.#stepAt(row))
      .filter(({ reads, writes, errors }) => errors > 0 || [...reads, ...writes].some((count) => count > 0))
      .sort((left, right) => left.step - right.step);
  }

  /** Requests per second in the latest completed step, by bucket id. */
  get latestBuckets(): ReadonlyMap<number, BucketRates> {
    this.tick();
    return this.#latestBuckets;
  }

  #stepAt(row: number): RateStep {
    const counts = [...this.#counts.subarray(row * WIDTH, (row + 1) * WIDTH)];
    return {
      step: this.#steps[row]!,
      reads: counts.slice(0, CLASSES),
      writes: counts.slice(CLASSES, 2 * CLASSES),
      errors: counts[2 * CLASSES]!,
    };
  }

  #keep(step: number, sums: readonly number[]): void {
    const row = step % KEPT_STEPS;
    this.#steps[row] = step;
    this.#counts.set(
      sums.map((sum, index) => sum - this.#sums[index]!),
      row * WIDTH,
    );
  }

  #read(): readonly number[] {
    const servers = REQUEST_SOURCES.map((source) => this.#node.traffic[source]);
    const sumCounts = (kind: 'reads' | 'writes'): number[] =>
      Array.from({ length: CLASSES }, (_, index) =>
        servers.reduce((sum, server) => sum + server[kind].counts[index]!, 0),
      );
    return [
      ...sumCounts('reads'),
      ...sumCounts('writes'),
      servers.reduce((sum, { clusterFaults }) => sum + clusterFaults, 0),
    ];
  }

  #readBuckets(): ReadonlyMap<number, BucketRates> {
    const { traffic } = this.#node;
    return new Map(
      (this.#node.map()?.buckets ?? []).map(({ id }) => {
        const { reads, writes } = traffic.ofBucket(id);
        return [id, { reads, writes }];
      }),
    );
  }

  #bucketRates(sums: ReadonlyMap<number, BucketRates>, steps: number): ReadonlyMap<number, BucketRates> {
    const rate = (sum: number, before = 0): number => (Math.max(0, sum - before) * 1000) / (steps * STEP_MS);
    return new Map(
      [...sums].map(([id, { reads, writes }]) => {
        const before = this.#bucketSums.get(id);
        return [id, { reads: rate(reads, before?.reads), writes: rate(writes, before?.writes) }];
      }),
    );
  }
}
