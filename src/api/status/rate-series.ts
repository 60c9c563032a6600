/** Rates and durations over time, as `GET /v1/cluster/rates` gives them. */

/** The median and 99th percentile latency of each step, in milliseconds, or null for a step without requests. */
export interface DurationSeries {
  readonly p50: readonly (number | null)[];
  readonly p99: readonly (number | null)[];
}

/** All lists have one entry for each step. */
export interface RateSeries {
  readonly stepMs: number;
  /** Cluster time at the beginning of the first step, and at the end of the last one. */
  readonly fromMs: number;
  readonly toMs: number;
  /** Reads per second. `writes` and `errors` have the same unit. */
  readonly reads: readonly number[];
  readonly writes: readonly number[];
  readonly errors: readonly number[];
  readonly readMs: DurationSeries;
  readonly writeMs: DurationSeries;
}

/** What a node reports of itself beside its state. */
export interface NodeFigures {
  readonly id: string;
  /** Requests per second. */
  readonly requests: number;
  readonly version?: string;
  readonly startedAtMs?: number;
  /** The memory that the storage engines hold. */
  readonly memoryBytes?: number;
  /** The resident memory of the whole process. Nodes of older releases do not report it. */
  readonly rssBytes?: number;
  readonly dataBytes?: number;
  readonly connections?: number;
  readonly disk?: { readonly freeBytes?: number; readonly totalBytes?: number };
}

export interface BucketRates {
  readonly name: string;
  readonly reads: number;
  readonly writes: number;
}

export interface Rates extends RateSeries {
  readonly nodes: readonly NodeFigures[];
  readonly buckets: readonly BucketRates[];
}

/** Returns the number of leading steps from before the first node started, which charts leave out. */
export function countStepsBeforeStart({ fromMs, stepMs, reads, writes, nodes }: Rates): number {
  const startedAtMs = Math.min(...nodes.map((node) => node.startedAtMs ?? fromMs));
  const steps = Math.max(0, Math.min(reads.length - 1, Math.floor((startedAtMs - fromMs) / stepMs)));
  // A page that stayed open while the nodes restarted still has their earlier requests.
  const firstBusy = reads.findIndex((count, step) => count + (writes[step] ?? 0) > 0);
  return firstBusy < 0 ? steps : Math.min(steps, firstBusy);
}

const KEPT_MS = 3_600_000;

/** Appends newer steps to the known ones, and drops those that are older than an hour. */
export function joinRates(before: Rates | undefined, latest: Rates): Rates {
  if (before === undefined || before.toMs !== latest.fromMs) return latest;
  const surplus = Math.max(0, (latest.toMs - before.fromMs - KEPT_MS) / latest.stepMs);
  const join = <Value>(older: readonly Value[], newer: readonly Value[]): Value[] =>
    [...older, ...newer].slice(surplus);
  const durations = (older: DurationSeries, newer: DurationSeries): DurationSeries => ({
    p50: join(older.p50, newer.p50),
    p99: join(older.p99, newer.p99),
  });
  return {
    ...latest,
    fromMs: before.fromMs + surplus * latest.stepMs,
    reads: join(before.reads, latest.reads),
    writes: join(before.writes, latest.writes),
    errors: join(before.errors, latest.errors),
    readMs: durations(before.readMs, latest.readMs),
    writeMs: durations(before.writeMs, latest.writeMs),
  };
}
