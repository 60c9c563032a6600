/** What a load has measured: for each kind of operation its number, errors and latencies. The figures of several loads can be added. */
import {
  build,
  decodeFromCompressedBase64,
  encodeIntoCompressedBase64,
  type Histogram,
} from 'hdr-histogram-js';
import type { OperationKind } from './workload.js';

const MAX_MICROS = 600_000_000;

/** Latencies, in microseconds. */
function buildLatencies(): Histogram {
  return build({ highestTrackableValue: MAX_MICROS, numberOfSignificantValueDigits: 3 });
}

export interface Latencies {
  readonly mean: number;
  readonly p50: number;
  readonly p90: number;
  readonly p99: number;
  readonly p999: number;
  readonly max: number;
}

export interface Figures {
  /** Number of operations that got a reply or were abandoned. */
  readonly requests: number;
  readonly errors: number;
  readonly latencyMs: Latencies;
}

function computeFigures(latencies: Histogram, errors: number): Figures {
  // The library gives the upper end of a range of values, which may lie above the greatest of them.
  const at = (share: number): number =>
    Math.min(latencies.getValueAtPercentile(share), latencies.maxValue) / 1000;
  return {
    requests: latencies.totalCount,
    errors,
    latencyMs: {
      mean: latencies.mean / 1000,
      p50: at(50),
      p90: at(90),
      p99: at(99),
      p999: at(99.9),
      max: latencies.maxValue / 1000,
    },
  };
}

/** The statistics of one kind of operation, as sent between processes. */
export interface Measured {
  readonly kind: string;
  readonly errors: number;
  /** A histogram in microseconds, compressed (HdrHistogram, V2). */
  readonly latencies: Uint8Array;
}

export class LoadStatistics {
  readonly #kinds = new Map<OperationKind, { errors: number; readonly latencies: Histogram }>();

  record(kind: OperationKind, latencyMs: number, isError: boolean): void {
    const measured = this.#getOrCreate(kind);
    measured.latencies.recordValue(Math.min(Math.max(Math.round(latencyMs * 1000), 1), MAX_MICROS));
    if (isError) measured.errors++;
  }

  add(other: LoadStatistics): void {
    for (const [kind, { errors, latencies }] of other.#kinds) {
      const measured = this.#getOrCreate(kind);
      measured.errors += errors;
      measured.latencies.add(latencies);
    }
  }

  /** Returns the difference to `earlier`, which is an earlier snapshot of these statistics. */
  since(earlier: LoadStatistics): LoadStatistics {
    const later = new LoadStatistics();
    later.add(this);
    for (const [kind, { errors, latencies }] of earlier.#kinds) {
      const measured = later.#getOrCreate(kind);
      measured.errors -= errors;
      measured.latencies.subtract(latencies);
    }
    return later;
  }

  encode(): readonly Measured[] {
    return [...this.#kinds].map(([kind, { errors, latencies }]) => ({
      kind,
      errors,
      latencies: Buffer.from(encodeIntoCompressedBase64(latencies), 'base64'),
    }));
  }

  static decode(all: readonly Measured[]): LoadStatistics {
    const statistics = new LoadStatistics();
    for (const { kind, errors, latencies } of all) {
      const measured = statistics.#getOrCreate(kind as OperationKind);
      measured.errors = errors;
      measured.latencies.add(decodeFromCompressedBase64(Buffer.from(latencies).toString('base64')));
    }
    return statistics;
  }

  /** All kinds together. */
  total(): Figures {
    const all = buildLatencies();
    let errors = 0;
    for (const measured of this.#kinds.values()) {
      all.add(measured.latencies);
      errors += measured.errors;
    }
    return computeFigures(all, errors);
  }

  byKind(): Partial<Record<OperationKind, Figures>> {
    const kinds = [...this.#kinds].map(([kind, { errors, latencies }]) => [
      kind,
      computeFigures(latencies, errors),
    ]);
    return Object.fromEntries(kinds);
  }

  #getOrCreate(kind: OperationKind): { errors: number; readonly latencies: Histogram } {
    let measured = this.#kinds.get(kind);
    if (measured === undefined) {
      measured = { errors: 0, latencies: buildLatencies() };
      this.#kinds.set(kind, measured);
    }
    return measured;
  }
}
