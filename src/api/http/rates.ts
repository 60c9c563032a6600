/** Adds up what the nodes report about the requests of their clients (`src/node/statistics`), as rates and durations for people. */
import { asList, asObject, type JsonObject } from '../../base/encoding/json-values.js';
import { DURATION_BOUNDS_MS } from '../../node/statistics/durations.js';
import { KEPT_STEPS, type RateStep, STEP_MS } from '../../node/statistics/rate-history.js';
import type { DurationSeries, RateSeries } from '../status/rate-series.js';

const CLASSES = DURATION_BOUNDS_MS.length + 1;

/** Returns the duration that this fraction of the requests did not exceed, interpolating linearly within a histogram bucket. */
export function quantileMs(counts: ArrayLike<number>, fraction: number): number | null {
  const total = Array.from(counts).reduce((sum, count) => sum + count, 0);
  if (total === 0) return null;
  let left = fraction * total;
  for (let index = 0; index < counts.length; index++) {
    const count = counts[index]!;
    if (left > count) {
      left -= count;
      continue;
    }
    const fromMs = DURATION_BOUNDS_MS[index - 1] ?? 0;
    const toMs = DURATION_BOUNDS_MS[index] ?? 2 * fromMs;
    return Number((fromMs + ((toMs - fromMs) * left) / count).toPrecision(3));
  }
  return null;
}

/** Sums the requests of all nodes over the steps from `first` (inclusive) to `end` (exclusive). */
export class RateSum {
  readonly #first: number;
  readonly #end: number;
  readonly #reads: Float64Array;
  readonly #writes: Float64Array;
  readonly #errors: Float64Array;

  constructor(first: number, end: number) {
    this.#first = Math.max(first, end - KEPT_STEPS + 1);
    this.#end = end;
    const steps = Math.max(0, end - this.#first);
    this.#reads = new Float64Array(steps * CLASSES);
    this.#writes = new Float64Array(steps * CLASSES);
    this.#errors = new Float64Array(steps);
  }

  add({ step, reads, writes, errors }: RateStep): void {
    if (!(step >= this.#first && step < this.#end)) return;
    const offset = step - this.#first;
    for (let index = 0; index < CLASSES; index++) {
      this.#reads[offset * CLASSES + index]! += reads[index] ?? 0;
      this.#writes[offset * CLASSES + index]! += writes[index] ?? 0;
    }
    this.#errors[offset]! += errors;
  }

  get series(): RateSeries {
    const offsets = Array.from(this.#errors.keys());
    const classesAt = (counts: Float64Array, offset: number): Float64Array =>
      counts.subarray(offset * CLASSES, (offset + 1) * CLASSES);
    const rate = (count: number): number => (count * 1000) / STEP_MS;
    const rates = (counts: Float64Array): number[] =>
      offsets.map((offset) => rate(classesAt(counts, offset).reduce((sum, count) => sum + count, 0)));
    const durations = (counts: Float64Array): DurationSeries => ({
      p50: offsets.map((offset) => quantileMs(classesAt(counts, offset), 0.5)),
      p99: offsets.map((offset) => quantileMs(classesAt(counts, offset), 0.99)),
    });
    return {
      stepMs: STEP_MS,
      fromMs: this.#first * STEP_MS,
      toMs: Math.max(this.#first, this.#end) * STEP_MS,
      reads: rates(this.#reads),
      writes: rates(this.#writes),
      errors: Array.from(this.#errors, rate),
      readMs: durations(this.#reads),
      writeMs: durations(this.#writes),
    };
  }
}

const toNumbers = (value: unknown): readonly number[] => asList(value).map(Number);

/** Reads a step from a report, which may come from a node of another version. */
export function parseRateStep(value: unknown): RateStep {
  const { step, reads, writes, errors }: JsonObject = asObject(value);
  return {
    step: Number(step),
    reads: toNumbers(reads),
    writes: toNumbers(writes),
    errors: Number(errors ?? 0),
  };
}
