/**
 * The states that one writer gives a bucket, one after the other. A read must show one state, which is not older than any that was
 * acknowledged or seen before the read began. Times are those of the machine's monotonic clock.
 */

export interface ModelRecord {
  readonly value: string;
  /** The record expires between these times, if it has a time to live. */
  expiry?: { earliestMs: number; latestMs: number };
}

/** The field of a hash counts as a key of its own. */
export type ModelState = ReadonlyMap<string, ModelRecord>;

export interface ObservedRead {
  /** What `LocalReadModel.floor` was when the read began. */
  readonly floor: number;
  readonly beganMs: number;
  readonly endedMs: number;
  /** This is undefined if the read found no key. */
  readonly values: ReadonlyMap<string, string | undefined>;
  /** When the reply says that its only record expires. */
  readonly expiresAtMs?: number | undefined;
}

/** The log's clock has whole milliseconds. */
const ROUNDING_MS = 2;
/** A node gives expiry by the wall clock only this exactly. */
const WALL_TOLERANCE_MS = 200;

function matches(state: ModelState, { values, beganMs, endedMs, expiresAtMs }: ObservedRead): boolean {
  return [...values].every(([key, value]) => {
    const record = state.get(key);
    if (record === undefined) return value === undefined;
    const { earliestMs = Number.POSITIVE_INFINITY, latestMs = Number.POSITIVE_INFINITY } =
      record.expiry ?? {};
    if (value === undefined) return endedMs + ROUNDING_MS >= earliestMs;
    const isExpiryRight =
      expiresAtMs === undefined ||
      (expiresAtMs > earliestMs - WALL_TOLERANCE_MS && expiresAtMs < latestMs + WALL_TOLERANCE_MS);
    return value === record.value && beganMs - ROUNDING_MS < latestMs && isExpiryRight;
  });
}

export class LocalReadModel {
  /** The index of the oldest state that a read may show from now on. */
  floor = 0;
  readonly #states: ModelState[] = [new Map()];

  /** Adds the state after a write that is about to be sent. The returned function is for its acknowledgement. */
  begin(change: (state: Map<string, ModelRecord>) => void): () => void {
    const state = new Map(this.#states.at(-1));
    change(state);
    const index = this.#states.push(state) - 1;
    return () => {
      this.floor = Math.max(this.floor, index);
    };
  }

  /** A start counts the downtime by the wall clock, which may have been stepped. */
  forgetExpiry(): void {
    for (const state of this.#states.slice(this.floor))
      for (const record of state.values())
        if (record.expiry !== undefined)
          record.expiry = { earliestMs: Number.NEGATIVE_INFINITY, latestMs: Number.POSITIVE_INFINITY };
  }

  /** Returns a description of the violation, if there is one. */
  check(read: ObservedRead): string | undefined {
    const index = this.#states.findIndex((state, at) => at >= read.floor && matches(state, read));
    this.floor = Math.max(this.floor, index);
    if (index >= 0) return undefined;
    const expected = [...read.values.keys()].map((key) => [key, this.#states[read.floor]!.get(key)]);
    return `a read has shown ${JSON.stringify({ ...read, values: [...read.values] })}, when the bucket had ${JSON.stringify(expected)}`;
  }
}
