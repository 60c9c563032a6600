/**
 * Lets slots catch up from the log after their content has come from another replica. A late slot reflects an older entry than
 * the last one that this replica has applied. Each command that it missed is replayed with the version, the time and the
 * bucket's policy of its entry, and the reply that the session remembers is corrected.
 *
 * Some facts are not in the log. This class notes them while slots are missing: the version and time at each entry, the commands
 * that were rejected or were duplicates, and the policies of buckets.
 *
 * Invariants:
 * - the log still has every entry that has a note;
 * - a checkpoint that lacks commands on a slot has the age of its records and the notes, since every replica may be in that state.
 */
import { ByteReader, ByteWriter } from '../../base/encoding/bytes.js';
import { LIMITS } from '../../base/limits.js';
import type { BucketCommand, CommandDefinition } from '../../commands/definition.js';
import { commandById } from '../../commands/registry.js';
import { unlessDamaged } from '../../engine/repair/damage.js';
import { readBucket, writeBucket } from '../../keyspace/bucket-codec.js';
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

const ZERO_NOTE: EntryNote = { index: 0, version: 0, timeMs: 0 };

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
  /** Provides the version of the next command. */
  readonly runner: { readonly version: number };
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
  /** The notes cover all commands from this version on. */
  #firstVersion = 0;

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
    this.#firstVersion = this.#host.runner.version;
    this.#bucketsBefore = [...buckets];
    if (current !== undefined) this.#notes.push(current);
  }

  /** Returns whether the commands from this version on can be replayed. */
  canReplayFrom(version: number): boolean {
    return this.#isNoting && version >= this.#firstVersion;
  }

  /** Encodes what a salvage needs after a restart. It is empty unless usable records lack commands. */
  encode(): Buffer {
    const { missing } = this.#host;
    const slots = missing.listOutdated().filter((slot) => this.canReplayFrom(missing.getAge(slot)!.to));
    if (slots.length === 0) return Buffer.alloc(0);
    const writer = new ByteWriter(1024);
    writer.varint(slots.length);
    for (const slot of slots) {
      const { from, to } = missing.getAge(slot)!;
      for (const number of [slot, from, to]) writer.varint(number);
    }
    writer.varint(this.#firstVersion);
    writer.varint(this.#notes.length);
    let last = ZERO_NOTE;
    for (const note of this.#notes) {
      writer.varint(note.index - last.index);
      writer.varint(note.version - last.version);
      writer.varint(note.timeMs - last.timeMs);
      last = note;
    }
    writer.varint(this.#refused.size);
    for (const version of this.#refused) writer.varint(version);
    writer.varint(this.#bucketsBefore.length);
    for (const bucket of this.#bucketsBefore) writeBucket(writer, bucket);
    writer.varint(this.#bucketNotes.length);
    for (const { version, bucket } of this.#bucketNotes) {
      writer.varint(version);
      writeBucket(writer, bucket);
    }
    return writer.take();
  }

  /** Restores the result of `encode`, after `end`. */
  restore(bytes: Buffer): void {
    if (bytes.length === 0) return;
    const { missing } = this.#host;
    const reader = new ByteReader(bytes);
    const readList = <Item>(read: () => Item): Item[] => Array.from({ length: reader.varint() }, read);
    for (let left = reader.varint(); left > 0; left--) {
      const [slot, from, to] = [reader.varint(), reader.varint(), reader.varint()];
      if (missing.has(slot)) missing.setAge(slot, { from, to });
    }
    if (missing.isEmpty) return;
    this.#isNoting = true;
    this.#firstVersion = reader.varint();
    let last = ZERO_NOTE;
    this.#notes = readList(() => {
      last = {
        index: last.index + reader.varint(),
        version: last.version + reader.varint(),
        timeMs: last.timeMs + reader.varint(),
      };
      return last;
    });
    for (const version of readList(() => reader.varint())) this.#refused.add(version);
    this.#bucketsBefore = readList(() => readBucket(reader));
    this.#bucketNotes = readList(() => ({ version: reader.varint(), bucket: readBucket(reader) }));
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
        this.#dropNotesThrough(at);
        return true;
      }
      leftBytes -= payload.length;
      missing.catchUp(this, () => this.#replayEntry(note, payload));
      for (const copy of missing.behind.values()) copy.index = Math.max(copy.index, note.index);
    }
    return true;
  }

  /** Called when the log lacks the entry of the note at this position. Older content of any slot cannot catch up then. */
  #dropNotesThrough(position: number): void {
    const { missing, runner } = this.#host;
    const { index } = this.#notes[position]!;
    this.#notes = this.#notes.slice(position + 1);
    this.#firstVersion = this.#notes[0]?.version ?? runner.version;
    for (const slot of missing.slots) {
      const isTooOld = !this.canReplayFrom(missing.getAge(slot)?.to ?? runner.version);
      if (isTooOld || (missing.getSince(slot) ?? index) < index) missing.resetSince(slot);
    }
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
      const slots = slot === NO_SLOT ? [...missing.behind.keys()] : [slot];
      if (reply === undefined) this.#abandon(slots);
      else if (slot !== NO_SLOT && cursor.hasSession)
        sessions.amend(cursor.sessionKey, cursor.sequence, slot, reply);
      // A checkpoint or another leader may take the records before they have caught up.
      for (const each of slots) if (this.isMissedBy(each)) missing.advanceAge(each, version);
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
    for (let note = this.#bucketNotes[this.#followedNotes]; note !== undefined && note.version < version;) {
      this.#host.buckets.describeFor(note.bucket);
      note = this.#bucketNotes[++this.#followedNotes];
    }
  }
}
