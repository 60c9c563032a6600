/**
 * Versions of quorum buckets, and the clock that assigns them: hybrid logical time (Kulkarni, Demirbas, Madappa, Avva and Leone,
 * "Logical Physical Clocks", OPODIS 2014) and the node that assigned it.
 *
 *   version = milliseconds since 2024-01-01T00:00Z (40 bits), counter (6 bits), ordinal of the node (7 bits)
 *
 * A large cluster uses wide ordinals: their two high bits take the two low bits of the counter, so a node assigns only every fourth
 * counter value. The order of versions and their format stay the same.
 *
 * Invariants:
 * - a clock never assigns a version twice, nor one below any that it has assigned or observed; except for `nextOrLatest`, whose
 *   callers make sure that no key gets one twice. After a crash, and after its time was set back, it may assign earlier versions
 *   again: the replicas that have them say so, and the write gets a higher version (`../quorum/participant.ts`);
 * - neither assigning nor observing moves a clock further ahead of cluster time, as this node knows it, than the allowed drift. A
 *   clock that would have to go further assigns nothing: one machine whose time is wrong must not affect all others.
 *
 * Departures from the source: a full counter advances the milliseconds instead of waiting for the next one, so a node that
 * assigns more than 64 versions a millisecond runs ahead for a while; and the bound on the drift is enforced, not derived.
 * Versions are plain numbers below 2^53, split by arithmetic: shifts would cut them to 32 bits.
 */
import { invariant } from '../../base/errors.js';
import { VERSION_EPOCH_MS, VERSIONS_PER_MS } from '../../base/eventual-version.js';

/** Node ordinals are below this, unless they are wide. */
export const MAX_ORDINALS = 128;
/** Wide ordinals are below this. They exist from level 2 on. */
export const MAX_WIDE_ORDINALS = 512;

export const COUNTERS_PER_MS = 64;
invariant(COUNTERS_PER_MS * MAX_ORDINALS === VERSIONS_PER_MS, 'counter and ordinal do not fill the low bits');
/** Once a clock is this far ahead of real time, because it has assigned many versions, it lets different keys share a version. */
const SHARING_AHEAD_MS = 20;
/** The first millisecond that does not fit into a version: in 2058. */
const END_MS = 2 ** 40;

export function composeVersion(ms: number, counter: number, ordinal: number): number {
  return ((ms - VERSION_EPOCH_MS) * COUNTERS_PER_MS + counter) * MAX_ORDINALS + ordinal;
}

/** Milliseconds since 1970. */
export function versionMs(version: number): number {
  return Math.floor(version / VERSIONS_PER_MS) + VERSION_EPOCH_MS;
}

export function versionCounter(version: number): number {
  return Math.floor(version / MAX_ORDINALS) % COUNTERS_PER_MS;
}

/** The ordinal of the node that assigned the version. */
export function versionOrdinal(version: number): number {
  return version % MAX_ORDINALS;
}

/** A machine whose clock is before the epoch counts from the epoch. */
function sinceEpochMs(timeMs: number): number {
  return Math.max(0, Math.floor(timeMs) - VERSION_EPOCH_MS);
}

/** The highest version that a node may assign or accept at `timeMs`. */
export function highestVersionAt(timeMs: number, maxDriftMs: number): number {
  return (sinceEpochMs(timeMs) + maxDriftMs + 1) * VERSIONS_PER_MS - 1;
}

function checkedOrdinal(ordinal: number): number {
  invariant(
    Number.isInteger(ordinal) && ordinal >= 0 && ordinal < MAX_WIDE_ORDINALS,
    'a node ordinal exceeds nine bits',
  );
  return ordinal;
}

export class HybridClock {
  #ordinal: number;
  #isWide: boolean;
  readonly #maxDriftMs: number;
  /** The highest assigned or observed version without ordinal: milliseconds and counter. */
  #latest: number;
  /** The highest logical time that was observed, or assigned to exceed a stored version. */
  #observed: number;

  /** `lastVersion` is the highest version known from before, or 0 if there is none. */
  constructor(ordinal: number, maxDriftMs: number, lastVersion = 0) {
    this.#ordinal = checkedOrdinal(ordinal);
    this.#isWide = ordinal >= MAX_ORDINALS;
    this.#maxDriftMs = maxDriftMs;
    this.#latest = Math.floor(lastVersion / MAX_ORDINALS);
    this.#observed = this.#latest;
  }

  /** Sets the ordinal for later versions, and whether the cluster uses wide ordinals. */
  setOrdinal(ordinal: number, isWide = false): void {
    this.#ordinal = checkedOrdinal(ordinal);
    this.#isWide = isWide || ordinal >= MAX_ORDINALS;
  }

  /** Returns the first logical time from `logical` on that this node may assign. */
  #roundUp(logical: number): number {
    if (!this.#isWide) return logical;
    const stride = MAX_WIDE_ORDINALS / MAX_ORDINALS;
    return logical + ((Math.floor(this.#ordinal / MAX_ORDINALS) - (logical % stride) + stride) % stride);
  }

  /**
   * Returns a new version of this node, above all assigned and observed ones and above `atLeastAbove`. Returns 0 if the clock
   * would have to run ahead of cluster time by more than the drift.
   */
  next(timeMs: number, atLeastAbove = 0): number {
    let logical = Math.max(sinceEpochMs(timeMs) * COUNTERS_PER_MS, this.#latest + 1);
    if (atLeastAbove > 0) logical = Math.max(logical, Math.floor(atLeastAbove / MAX_ORDINALS) + 1);
    logical = this.#roundUp(logical);
    const version = logical * MAX_ORDINALS + (this.#ordinal % MAX_ORDINALS);
    if (version > highestVersionAt(timeMs, this.#maxDriftMs)) return 0;
    invariant(logical < END_MS * COUNTERS_PER_MS, 'the current time does not fit into a version');
    this.#latest = logical;
    if (atLeastAbove > 0) this.#observed = logical;
    return version;
  }

  /**
   * Like `next`, but when versions are requested faster than time provides them it returns the latest one again, which is
   * sufficient for writes to different keys. So the rate of writes is not limited by that of versions.
   */
  nextOrLatest(timeMs: number): number {
    const timeLogical = Math.floor(timeMs - VERSION_EPOCH_MS) * COUNTERS_PER_MS;
    // The clock is ahead because of its own versions: observed ones are lower, and so below the repeated one.
    const startedAt = Math.max(timeLogical, this.#observed);
    if (this.#latest <= startedAt + SHARING_AHEAD_MS * COUNTERS_PER_MS) return this.next(timeMs);
    // The latest version may be from before the switch to wide ordinals.
    if (this.#roundUp(this.#latest) !== this.#latest) return this.next(timeMs);
    const version = this.#latest * MAX_ORDINALS + (this.#ordinal % MAX_ORDINALS);
    return version > highestVersionAt(timeMs, this.#maxDriftMs) ? 0 : version;
  }

  /**
   * This node's time was ahead of the cluster's and is now `timeMs`. Versions too far ahead of that no longer bind the clock:
   * otherwise it would assign nothing until that time is reached.
   */
  setBack(timeMs: number): void {
    const highest = Math.floor(highestVersionAt(timeMs, this.#maxDriftMs) / MAX_ORDINALS);
    if (this.#latest > highest) this.#latest = sinceEpochMs(timeMs) * COUNTERS_PER_MS;
    this.#observed = this.#latest;
  }

  /**
   * Advances the clock past a version seen elsewhere. Returns false, and leaves the clock unchanged, if the version is too far
   * ahead.
   */
  observe(version: number, timeMs: number): boolean {
    const logical = Math.floor(version / MAX_ORDINALS);
    if (logical <= this.#latest) {
      this.#observed = Math.max(this.#observed, logical);
      return true;
    }
    if (version > highestVersionAt(timeMs, this.#maxDriftMs)) return false;
    this.#latest = logical;
    this.#observed = logical;
    return true;
  }
}
