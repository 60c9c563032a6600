/**
 * Lets slots catch up from the log after their content has come from another replica. A late slot reflects an older entry than
 * the last one that this replica has applied. Each command that it missed is replayed with the version, the time and the
 * bucket's policy of its entry, and the reply that the session remembers is corrected.
 *
 * Some facts are not in the log. This class notes them while slots are missing: the version and time at each entry, the commands
 * that were rejected or were duplicates, and the policies of buckets.
 *
 * Invariant: the log still has every entry that has a note.
 */
import { LIMITS } from '../../base/limits.js';
import type { BucketCommand, CommandDefinition } from '../../commands/definition.js';
import { commandById } from '../../commands/registry.js';
import { unlessDamaged } from '../../engine/repair/damage.js';
import type { Reply } from '../../keyspace/reply.js';
import type { BucketDescription } from '../../keyspace/types.js';
import type { OpenBuckets } from '../buckets/open-buckets.js';
import { BatchCursor } from '../machine/batch.js';
import { NO_SLOT, type SessionTable } from '../sessions/sessions.js';
import type { LateCommands, MissingSlots } from './missing-slots.js';

/** A command that a late slot has missed. */
export interface LateCommand {
  readonly version: number;
  /** Log time at its entry. */
  readonly timeMs: number;
  readonly level: number;
  /** `NO_SLOT` if the command changes keys of many slots. */
  readonly slot: number;
  readonly bucketId: number;
  readonly definition: CommandDefinition;
  readonly args: readonly Buffer[];
}

/** An entry that was applied while slots were missing. */
interface EntryNote {
  readonly index: number;
  /** Version of its first command. Each further command has the next version. */
  readonly version: number;
  readonly timeMs: number;
}

/** Records that the command with this version has opened the bucket or changed its policy. */
interface BucketNote {
  readonly version: number;
  readonly bucket: BucketDescription;
}

/** Reads the payload of an applied entry. Returns undefined if the log no longer has the entry. */
export type PayloadReader = (index: number) => Buffer | undefined;

export interface LateSlotsHost {
  readonly missing: MissingSlots;
  readonly buckets: OpenBuckets;
  readonly sessions: SessionTable;
  /** Returns the slot whose keys the command changes, `NO_SLOT` for many slots, or undefined if it changes no keys. */
  findChangedSlot(command: BucketCommand): number | undefined;
  /** Executes a command with the version and time of its entry. */
  execute(command: LateCommand): Reply;
}

export class LateSlots implements LateCommands {
  readonly #host: LateSlotsHost;
  /** The command that is being replayed. */
  #current = { index: 0, version: 0 };
  #notes: EntryNote[] = [];
  /** Versions of commands that were rejected, or were duplicates of earlier ones. */
  readonly #refused = new Set<number>();
  /** The buckets as of the first note, and their changes since then. */
  #bucketsBefore: readonly BucketDescription[] = [];
  #bucketNotes: BucketNote[] = [];
  /** Number of bucket notes that the slots catching up have passed. */
  #followedNotes = 0;
  #isNoting = false;

  constructor(host: LateSlotsHost) {
    this.#host = host;
  }

  /**
   * Starts to take notes, because slots are missing. `buckets` are the current buckets. `current` is the entry that is being
   * applied, if a slot lacks some of its commands.
   */
  begin(buckets: Iterable<BucketDescription>, current?: EntryNote): void {
    if (this.#isNoting) return;
    this.#isNoting = true;
    this.#bucketsBefore = [...buckets];
    if (current !== undefined) this.#notes.push(current);
  }

  end(): void {
    this.#isNoting = false;
    const { missing } = this.#host;
    for (const slot of missing.behind.keys()) missing.abandon(slot);
    this.#notes = [];
    this.#refused.clear();
    this.#bucketNotes = [];
  }

  noteEntry(index: number, version: number, timeMs: number): void {
    if (!this.#isNoting) return;
    if (this.#notes.length >= LIMITS.retainedForMissingEntries) {
      // The log does not keep more entries either, so the missing slots must be fetched again.
      for (const slot of this.#host.missing.slots) this.#host.missing.resetSince(slot);
      this.end();
      return;
    }
    this.#notes.push({ index, version, timeMs });
  }

  noteBucket(version: number, bucket: BucketDescription): void {
    if (this.#isNoting) this.#bucketNotes.push({ version, bucket });
  }

  noteRefused(version: number): void {
    if (this.#isNoting) this.#refused.add(version);
  }

  /** Adds a slot whose content has arrived, and reflects all commands before the one with this version. */
  addBefore(slot: number, version: number): void {
    const later = this.#findNotePosition((note) => note.version > version);
    const next = this.#notes[Math.max(0, later - 1)];
    // Without a note the slot has missed nothing yet, but it misses every entry that is applied before it catches up.
    this.#host.missing.refill(slot, next === undefined ? 0 : next.index - 1, version);
  }

  isMissedBy(slot: number): boolean {
    const { index, version } = this.#current;
    const copy = this.#host.missing.behind.get(slot);
    return copy !== undefined && copy.index < index && version >= (copy.firstMissed ?? 0);
  }

  /**
   * Replays missed commands, up to `maxBytes` of the log. Returns the slots that have caught up completely. If an entry is
   * not in the log any more, the slots need newer content.
   */
  catchUp(readPayload: PayloadReader, maxBytes: number): number[] {
    const { missing, buckets } = this.#host;
    for (const [slot, { index, firstMissed }] of missing.behind) {
      const since = missing.getSince(slot);
      // The slot may have moved meanwhile, or its content may have become too old.
      if (since === undefined || (since > index && firstMissed === undefined)) missing.abandon(slot);
    }
    if (missing.behind.size === 0) return [];
    for (const bucket of this.#bucketsBefore) buckets.describeFor(bucket);
    this.#followedNotes = 0;
    const isOver = this.#replay(readPayload, maxBytes);
    for (const bucket of buckets.descriptions.values()) buckets.describeFor(bucket);
    return isOver ? [...missing.behind.keys()] : [];
  }

  /** Replays up to `maxBytes` of the log. Returns whether the late slots now reflect everything that has been applied. */
  #replay(readPayload: PayloadReader, maxBytes: number): boolean {
    const { missing } = this.#host;
    let first = Number.POSITIVE_INFINITY;
    for (const { index } of missing.behind.values()) first = Math.min(first, index);
    let leftBytes = maxBytes;
    for (let at = this.#findNotePosition(({ index }) => index > first); at < this.#notes.length; at++) {
      if (leftBytes <= 0) return false;
      const note = this.#notes[at]!;
      const payload = readPayload(note.index);
      if (payload === undefined) {
        this.#abandon([...missing.behind.keys()]);
        return true;
      }
      leftBytes -= payload.length;
      missing.catchUp(this, () => this.#replayEntry(note, payload));
      for (const copy of missing.behind.values()) copy.index = Math.max(copy.index, note.index);
    }
    return true;
  }

  /** Position of the first note that is late enough: `isLater` is false for all before it, and true from there on. */
  #findNotePosition(isLater: (note: EntryNote) => boolean): number {
    let [low, high] = [0, this.#notes.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (isLater(this.#notes[middle]!)) high = middle;
      else low = middle + 1;
    }
    return low;
  }

  #replayEntry({ index, version: firstVersion, timeMs }: EntryNote, payload: Buffer): void {
    const { buckets, sessions, missing } = this.#host;
    const cursor = new BatchCursor(payload);
    for (let version = firstVersion; cursor.next(); version++) {
      const { bucketId, args } = cursor;
      const definition = commandById(cursor.commandId);
      // The effects on a bucket that has been dropped since then do not matter any more.
      if (definition?.isWrite !== true || this.#refused.has(version) || !buckets.has(bucketId)) continue;
      const slot = this.#host.findChangedSlot({ bucketId, definition, args });
      this.#current = { index, version };
      if (slot === undefined || (slot !== NO_SLOT && !this.isMissedBy(slot))) continue;
      this.#followBuckets(version);
      const command = { version, timeMs, level: cursor.level, slot, bucketId, definition, args };
      const reply = unlessDamaged(() => this.#host.execute(command));
      if (reply === undefined) this.#abandon(slot === NO_SLOT ? [...missing.behind.keys()] : [slot]);
      else if (slot !== NO_SLOT && cursor.hasSession)
        sessions.amend(cursor.sessionKey, cursor.sequence, slot, reply);
    }
  }

  /** Abandons the catch-up of these slots, which need newer content and must be fetched again. */
  #abandon(slots: Iterable<number>): void {
    for (const slot of slots) {
      this.#host.missing.setAge(slot, undefined);
      this.#host.missing.resetSince(slot);
      this.#host.missing.abandon(slot);
    }
  }

  /** Restores the policies that the buckets had when the command with this version was applied. */
  #followBuckets(version: number): void {
    for (let note = this.#bucketNotes[this.#followedNotes]; note !== undefined && note.version < version; ) {
      this.#host.buckets.describeFor(note.bucket);
      note = this.#bucketNotes[++this.#followedNotes];
    }
  }
}
