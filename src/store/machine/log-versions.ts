/**
 * The versions that a group's log assigns to the writes of its commands. An entry's first version is its time, in milliseconds
 * since 2024 times 8192, or one above all earlier versions, whichever is greater; each command takes the next one. So a new
 * cluster with the addresses of an earlier one does not repeat its versions, and neither does a bucket that is created again with
 * another replication.
 *
 * Assumption: the clocks of the new cluster are not behind the times that the old one has recorded, and the old one assigned
 * fewer than 8192 versions a millisecond on average.
 *
 * Invariants:
 * - versions grow along the log, and depend only on it;
 * - they stay below 2^53: from `LAST_TIMED_MS` on they grow by one with each command, whatever the clocks show;
 * - one version between two entries stays unused: it separates earlier writes from later ones.
 *
 * Entries of format 1 (`batch.ts`) are counted: index * 4096 + position, on a base that is raised when slots come from a group
 * with higher versions. A log may begin with such entries.
 */
import type { ByteReader, ByteWriter } from '../../base/encoding/bytes.js';
import { VERSION_EPOCH_MS, VERSIONS_PER_MS } from '../../base/eventual-version.js';
import { LIMITS } from '../../base/limits.js';

const VERSIONS_PER_COUNTED_ENTRY = LIMITS.maxCommandsPerEntry;
/**
 * The last time that versions are derived from, in milliseconds since 2024: August 2056. Above it there are 2^49 versions, enough
 * for 17 years at a million writes a second.
 */
const LAST_TIMED_MS = 2 ** 40 - 2 ** 36;
/** Number of entries whose versions are remembered. It is more than the log retains before a checkpoint. */
const MAX_REMEMBERED = 4096;

/**
 * A recovery skips the versions of an hour. They follow the time, so they then exceed those of the lost writes also when the clock
 * of the machine is behind.
 */
export const SKIPPED_VERSIONS = 3_600_000 * VERSIONS_PER_MS;

/** The position of a command in the log. */
export interface CommandLogPosition {
  readonly index: number;
  readonly position: number;
}

export function firstVersionAt(timeMs: number): number {
  return Math.min(Math.max(0, timeMs - VERSION_EPOCH_MS), LAST_TIMED_MS) * VERSIONS_PER_MS;
}

/** Returns the version of the first command of an entry that follows the version `latest`. */
export function nextFirstVersion(latest: number, logTimeMs: number): number {
  return Math.max(latest + 1, firstVersionAt(logTimeMs));
}

/** In all methods, `latest` is the version that the log has reached; all assigned versions are below it. */
export class LogVersions {
  /** For counted entries: the version that index 0 would have. */
  #countedBase = 0;
  /** The first time-based version, or 0 if there has been none. */
  #timedFrom = 0;
  /** The latest entries with commands, and the first version of each; both ascend. */
  #indexes: number[] = [];
  #firstVersions: number[] = [];

  /** The version of an entry's first command. */
  assignFirstVersion(index: number, latest: number, logTimeMs: number): number {
    const first = nextFirstVersion(latest, logTimeMs);
    if (this.#timedFrom === 0) this.#timedFrom = first;
    this.#remember(index, first);
    return first;
  }

  /** `assignFirstVersion` for an entry of format 1, and for one that migrates slots. */
  assignFirstCountedVersion(index: number, latest: number): number {
    const counted = this.#countedBase + index * VERSIONS_PER_COUNTED_ENTRY;
    // Where all members propose (Mencius), an entry of format 1 may follow one with time-based versions.
    return this.#timedFrom === 0 ? counted : Math.max(latest + 1, counted);
  }

  /**
   * Makes this log continue from `reached`, the version of the source of a migration or a restore. Returns the version that
   * this log has reached now.
   */
  raise(latest: number, reached: number): number {
    if (reached <= latest) return latest;
    if (this.#timedFrom !== 0) return reached;
    const raisedBy = Math.ceil((reached - latest) / VERSIONS_PER_COUNTED_ENTRY) * VERSIONS_PER_COUNTED_ENTRY;
    this.#countedBase += raisedBy;
    return latest + raisedBy;
  }

  #remember(index: number, firstVersion: number): void {
    if (this.#indexes.length >= 2 * MAX_REMEMBERED) {
      this.#indexes = this.#indexes.slice(-MAX_REMEMBERED);
      this.#firstVersions = this.#firstVersions.slice(-MAX_REMEMBERED);
    }
    this.#indexes.push(index);
    this.#firstVersions.push(firstVersion);
  }

  /** Returns the log position of the command with this version, or undefined if it is no longer known. */
  findCommand(version: number): CommandLogPosition | undefined {
    if (this.#timedFrom === 0 || version < this.#timedFrom) {
      if (this.#countedBase !== 0) return undefined;
      const position = version % VERSIONS_PER_COUNTED_ENTRY;
      return { index: (version - position) / VERSIONS_PER_COUNTED_ENTRY, position };
    }
    const at = this.#firstVersions.findLastIndex((first) => first <= version);
    return at < 0 ? undefined : { index: this.#indexes[at]!, position: version - this.#firstVersions[at]! };
  }

  clear(): void {
    this.#countedBase = 0;
    this.#timedFrom = 0;
    this.#indexes = [];
    this.#firstVersions = [];
  }

  write(writer: ByteWriter): void {
    writer.varint(this.#countedBase);
    writer.varint(this.#timedFrom);
    const from = Math.max(0, this.#indexes.length - MAX_REMEMBERED);
    writer.varint(this.#indexes.length - from);
    let index = 0;
    let firstVersion = 0;
    for (let at = from; at < this.#indexes.length; at++) {
      writer.varint(this.#indexes[at]! - index);
      writer.varint(this.#firstVersions[at]! - firstVersion);
      index = this.#indexes[at]!;
      firstVersion = this.#firstVersions[at]!;
    }
  }

  /** Restores the state that `write` has written. */
  read(reader: ByteReader): void {
    this.restoreCounted(reader.varint());
    this.#timedFrom = reader.varint();
    let index = 0;
    let firstVersion = 0;
    for (let left = reader.varint(); left > 0; left--) {
      index += reader.varint();
      firstVersion += reader.varint();
      this.#indexes.push(index);
      this.#firstVersions.push(firstVersion);
    }
  }

  /** Restores the state of a log that has had only counted entries. */
  restoreCounted(base: number): void {
    this.clear();
    this.#countedBase = base;
  }
}
