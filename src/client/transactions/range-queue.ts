/**
 * Orders the reruns that read ranges and the commits that write into them, within one process. Otherwise a steady flow of inserts
 * starves a long read. Like `ConflictQueue`, it only saves work.
 *
 * Invariant: a run joins once, when it waits for no more keys, and waits only for earlier reservations, so there is no deadlock.
 */
import { isInRange, type KeyRange } from '../../base/key-range.js';
import { LIMITS } from '../../base/limits.js';
import type { StartTimer } from '../timers.js';
import { type KeyReservation, startReservation } from './conflict-queue.js';

interface RangeAccess {
  readonly bucketName: string;
  /** The ranges that the run has read, or will likely read. */
  readonly ranges: readonly KeyRange[];
  readonly writes: readonly Buffer[];
  /** The writes are sorted only when they meet a range. */
  sortedWrites?: readonly Buffer[];
}

function writesInto(writer: RangeAccess, ranges: readonly KeyRange[]): boolean {
  return ranges.some((range) => {
    writer.sortedWrites ??= writer.writes.toSorted((one, other) => one.compare(other));
    const keys = writer.sortedWrites;
    let [low, high] = [0, keys.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (keys[middle]!.compare(range.from) < 0) low = middle + 1;
      else high = middle;
    }
    return low < keys.length && isInRange(range, keys[low]!);
  });
}

function shareAnEnd(one: KeyRange, other: KeyRange): boolean {
  return one.from.equals(other.from) || (other.to !== undefined && one.to?.equals(other.to) === true);
}

/** Runs that read from the same end of a range compete for its first keys, also for those that follow what the reader has read. */
function disturbs(writer: RangeAccess, reader: RangeAccess): boolean {
  if (writer.bucketName !== reader.bucketName) return false;
  const contested = writer.ranges.filter((own) => reader.ranges.some((range) => shareAnEnd(own, range)));
  return writesInto(writer, reader.ranges) || writesInto(writer, contested);
}

export class RangeQueue {
  /** Both maps hold the end of each reservation. */
  readonly #readers = new Map<RangeAccess, Promise<boolean>>();
  readonly #writers = new Map<RangeAccess, Promise<boolean>>();
  readonly #startTimer: StartTimer;

  constructor(startTimer: StartTimer) {
    this.#startTimer = startTimer;
  }

  /** With `hasRead`, the run is about to commit, so its ranges hold up no others. */
  reserve(
    bucketName: string,
    ranges: readonly KeyRange[],
    writes: readonly Buffer[],
    hasRead = false,
  ): KeyReservation {
    const access = { bucketName, ranges, writes };
    const isReader = !hasRead && ranges.length > 0 && this.#readers.size < LIMITS.maxRangeReservations;
    const earlier: Promise<boolean>[] = [];
    for (const [reader, ended] of this.#readers) if (disturbs(access, reader)) earlier.push(ended);
    if (isReader)
      for (const [writer, ended] of this.#writers) if (disturbs(writer, access)) earlier.push(ended);
    const reservation = startReservation(earlier, this.#startTimer, () => {
      this.#readers.delete(access);
      this.#writers.delete(access);
    });
    if (isReader) this.#readers.set(access, reservation.ended);
    if (writes.length > 0) this.#writers.set(access, reservation.ended);
    return reservation;
  }
}
