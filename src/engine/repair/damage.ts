/**
 * Keeps track of what an engine cannot read from its disk: single records, ranges of key hashes with unknown content, and ranges in
 * which the records are right, but a key without one is *in doubt*, because the list of damage was lost.
 *
 * A damaged record is not an absent one. A read of a key that may have been there fails with `RecordDamaged`, until the record
 * has been fetched from another replica, written again, or removed.
 *
 * Invariants:
 * - a damaged key is never reported as absent;
 * - the known damage becomes durable (`encode`) with the same checkpoint that removes the damaged data from the disk.
 */

import { isUtf8 } from 'node:buffer';
import { ByteReader, ByteWriter } from '../../base/encoding/bytes.js';
import { QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { KEY_HASH_END, keyHashToSlot, slotToFirstKeyHash } from '../../base/slots.js';
import type { EngineRecord, KeyHashRange } from '../record.js';
import { type DamagedPart, DamagedRanges } from './damaged-ranges.js';
import type { DoubtReplay } from './doubt-replay.js';

export type { DamagedPart };

/** The note with an engine's damage. */
export const DAMAGE_NOTE = 'damage';

/** Maximum number of key bytes shown in messages. */
const SHOWN_BYTES = 64;
const WHOLE_KEY_BYTES = 1024;
const FORMAT = 1;
/** Marks a doubt, on disk and in a placeholder. @level 5 */
const DOUBT_FLAG = 4;
const NO_KEY = Buffer.alloc(0);
/** Marks a record that no replica can read any more, when it is sent to other replicas. */
export const LOST_VERSION = 0;

export function formatKey(key: Uint8Array): string {
  return JSON.stringify(Buffer.from(key.subarray(0, SHOWN_BYTES)).toString('latin1'));
}

/** Formats a key that an operator must type: as UTF-8 if it is that, and cut only if it is very long. */
export function formatWholeKey(key: Buffer): string {
  const text = JSON.stringify(key.toString(isUtf8(key) ? 'utf8' : 'latin1', 0, WHOLE_KEY_BYTES));
  return key.length > WHOLE_KEY_BYTES ? `${text}... (${key.length} bytes)` : text;
}

/** Returns a human-readable description of the damaged part. */
export function describePart({ key, fromKeyHash, toKeyHash }: DamagedPart): string {
  return key === undefined ? `from token ${fromKeyHash} to ${toKeyHash}` : formatWholeKey(key);
}

/**
 * If the record is a placeholder for a lost range (`DamageTracker.describe`), returns the range's first key hash. Returns undefined for an
 * ordinary record.
 */
export function startOfLostRange({
  value,
  version,
}: Pick<EngineRecord, 'value' | 'version'>): number | undefined {
  return version === LOST_VERSION && value.length > 0 ? new ByteReader(value).varint() : undefined;
}

/** Thrown for a record that fails its checksum, or may be among unreadable ones. */
export class RecordDamaged extends QuoinError {
  readonly keyHash: number;
  override readonly key: Buffer;
  readonly version: number;
  /** No replica has the record. */
  readonly isLost: boolean;

  constructor(
    message: string,
    damaged: {
      readonly keyHash: number;
      readonly key: Buffer;
      readonly version: number;
      readonly isLost?: boolean;
    },
  ) {
    super('VALUE_DAMAGED', message);
    this.keyHash = damaged.keyHash;
    this.key = damaged.key;
    this.version = damaged.version;
    this.isLost = damaged.isLost ?? false;
  }
}

function doubtError({ isLost }: DamagedPart, keyHash: number, key?: Buffer): RecordDamaged {
  const what = key === undefined ? 'which keys exist' : `whether key ${formatKey(key)} exists`;
  return new RecordDamaged(
    `the store's metadata was damaged, so it is unknown ${what}; see \`quoin recover --accept-loss\``,
    { keyHash, key: Buffer.from(key ?? NO_KEY), version: 0, isLost },
  );
}

function unreadableError({ fromKeyHash, key, version, isLost }: DamagedPart): RecordDamaged {
  const what = key === undefined ? 'records' : `the record of key ${formatKey(key)}`;
  return new RecordDamaged(`${what} cannot be read from this node's disk, and is not repaired yet`, {
    keyHash: fromKeyHash,
    key: key ?? NO_KEY,
    version,
    isLost,
  });
}

/** Returns the result of `read`, or undefined if it throws `RecordDamaged`. */
export function unlessDamaged<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof RecordDamaged) return undefined;
    throw error;
  }
}

interface RecordSource {
  get(keyHash: number, key: Buffer): EngineRecord | undefined;
}

/** Returns the key's record, or undefined if it is absent or damaged. */
export function getIntactRecord(
  engine: RecordSource,
  keyHash: number,
  key: Buffer,
): EngineRecord | undefined {
  return unlessDamaged(() => engine.get(keyHash, key));
}

export class DamageTracker {
  /** Damaged records by key hash. Two damaged records with the same key hash become a range. */
  readonly #records = new Map<number, DamagedPart>();
  #ranges = new DamagedRanges();
  #doubts = new DamagedRanges();
  readonly #hasRecord: (keyHash: number, key: Buffer) => boolean;
  readonly #getSalvagedVersion: ((keyHash: number, key: Buffer) => number) | undefined;
  #isChanged = false;
  /** Number of damaged records and ranges. While it is 0, checks return immediately. */
  size = 0;
  /** See `EngineHost.withoutDoubts`. */
  replay: DoubtReplay | undefined;
  /** Called when damage is found, and when it is repaired. */
  onChange: (() => void) | undefined;

  /**
   * Both functions look at the engine's records, whatever this tracker says. Only an engine that keeps the records of salvaged files
   * has the second one, which returns 0 for a key without a record.
   */
  constructor(
    hasRecord: (keyHash: number, key: Buffer) => boolean = () => false,
    getSalvagedVersion?: (keyHash: number, key: Buffer) => number,
  ) {
    this.#hasRecord = hasRecord;
    this.#getSalvagedVersion = getSalvagedVersion;
  }

  static decode(note: Buffer | undefined): DamageTracker {
    const damage = new DamageTracker();
    if (note !== undefined) damage.restore(note);
    return damage;
  }

  /** Adds a damaged record. Returns false if it was already known. */
  add(keyHash: number, key: Buffer, version: number): boolean {
    const existing = this.#records.get(keyHash);
    if (existing?.key?.equals(key) === true) return false;
    if (existing === undefined)
      this.#records.set(keyHash, {
        fromKeyHash: keyHash,
        toKeyHash: keyHash + 1,
        key: Buffer.from(key),
        version,
        isLost: false,
      });
    else this.addRange(keyHash, keyHash + 1);
    this.#changed();
    return true;
  }

  /** Notes that no replica has the key's record any more. */
  addLost(keyHash: number, key: Buffer): void {
    this.add(keyHash, key, 0);
    const part = this.find(keyHash, key);
    if (part !== undefined) this.markLost(part);
  }

  /**
   * Encodes the lost parts in this key hash range as placeholder records for other replicas: a lost record as its key, and a lost
   * range with its bounds in the value.
   */
  *describe(from: number, to: number): Generator<{ readonly key: Buffer; readonly value: Buffer }> {
    for (const { key, fromKeyHash, toKeyHash, isDoubt } of this.listParts(from, to)) {
      if (key !== undefined) yield { key, value: NO_KEY };
      else {
        const writer = new ByteWriter(16);
        writer.varint(Math.max(from, fromKeyHash));
        writer.varint(Math.min(to, toKeyHash));
        if (isDoubt) writer.u8(DOUBT_FLAG);
        yield { key: NO_KEY, value: writer.take() };
      }
    }
  }

  /** Imports a placeholder that `describe` produced on another node, and marks that record or range as lost on all replicas. */
  addDescribed(keyHash: number, key: Buffer, value: Buffer): void {
    if (value.length === 0) {
      this.addLost(keyHash, key);
      return;
    }
    const reader = new ByteReader(value);
    const [fromKeyHash, toKeyHash] = [reader.varint(), reader.varint()];
    if (reader.remainingBytes > 0) this.addDoubt({ fromKeyHash, toKeyHash }, true);
    else this.addRange(fromKeyHash, toKeyHash, true);
  }

  /** Returns whether all that a placeholder of `describe` names is damaged or in doubt here too. */
  coversDescribed(keyHash: number, key: Buffer, value: Buffer): boolean {
    if (value.length === 0) return this.find(keyHash, key) !== undefined;
    const reader = new ByteReader(value);
    let next = reader.varint();
    for (const end = reader.varint(); next < end;) {
      const part = this.#ranges.find(next) ?? this.#doubts.find(next);
      if (part === undefined) return false;
      next = part.toKeyHash;
    }
    return true;
  }

  /** Keeps the damaged ranges between these key hashes only where `other` is damaged too. */
  restrictTo(other: DamageTracker, from: number, to: number): void {
    for (const part of [...this.listParts(from, to)]) {
      if (part.key !== undefined) continue;
      let next = Math.max(from, part.fromKeyHash);
      const end = Math.min(to, part.toKeyHash);
      const others = [...other.listParts(next, end)].sort((a, b) => a.fromKeyHash - b.fromKeyHash);
      for (const { fromKeyHash, toKeyHash } of others) {
        if (fromKeyHash > next) this.clearRange(next, fromKeyHash);
        next = Math.max(next, toKeyHash);
      }
      if (next < end) this.clearRange(next, end);
    }
  }

  /** Adds a range with unknown content. `isLost` means that no replica knows its content. */
  addRange(fromKeyHash: number, toKeyHash: number, isLost = false): void {
    this.clearDamage(fromKeyHash, toKeyHash);
    this.#ranges.add({ fromKeyHash, toKeyHash, key: undefined, version: 0, isLost });
    this.#changed();
  }

  /** Puts the absent keys of a range in doubt. Other damage in it stays. */
  addDoubt({ fromKeyHash, toKeyHash }: KeyHashRange, isLost = false): void {
    this.#doubts.add({ fromKeyHash, toKeyHash, key: undefined, version: 0, isLost, isDoubt: true });
    this.#changed();
  }

  /** Notes that a range may lack records, and that those in it may be wrong. */
  distrust(range: KeyHashRange): void {
    this.addRange(range.fromKeyHash, range.toKeyHash);
    this.addDoubt(range);
  }

  /** Returns whether a record that a scan has found is covered by `distrust`. */
  distrusts(keyHash: number, key: Buffer): boolean {
    return this.hasDoubt(keyHash) && this.#findDamage(keyHash, key) !== undefined;
  }

  hasDoubt(from: number, to = from + 1): boolean {
    return this.size > 0 && this.#doubts.find(from, to) !== undefined;
  }

  /** Called when a key was deleted, and so is known to be absent. */
  noteDeleted(keyHash: number): void {
    if (!this.hasDoubt(keyHash) || this.replay?.hasReadSalvaged === true) return;
    // The limit applies to each slot, because all replicas of a slot must decide alike.
    const slot = keyHashToSlot(keyHash);
    const deletions = this.#doubts.countEnds(slotToFirstKeyHash(slot), slotToFirstKeyHash(slot + 1));
    if (deletions < LIMITS.maxDeletionsInDoubt) this.clearDoubts(keyHash, keyHash + 1);
  }

  #changed(): void {
    this.onChange?.();
    this.#isChanged = true;
    this.size = this.#records.size + this.#ranges.size + this.#doubts.size;
  }

  /** Returns the damaged part that may have held the key's record, or undefined if the key is readable or certainly absent. */
  find(keyHash: number, key: Buffer): DamagedPart | undefined {
    const damaged = this.#findDamage(keyHash, key);
    if (damaged !== undefined) return this.#isReadByReplay(damaged, keyHash, key) ? undefined : damaged;
    if (this.replay !== undefined) return undefined;
    const doubt = this.#doubts.find(keyHash);
    return doubt === undefined || this.#hasRecord(keyHash, key) ? undefined : doubt;
  }

  #isReadByReplay(part: DamagedPart, keyHash: number, key: Buffer): boolean {
    if (this.replay === undefined || part.key !== undefined || !this.hasDoubt(keyHash)) return false;
    const version = this.#getSalvagedVersion?.(keyHash, key);
    return version !== undefined && this.replay.admitRead(keyHash, version);
  }

  #findDamage(keyHash: number, key: Buffer): DamagedPart | undefined {
    const record = this.#records.get(keyHash);
    if (record?.key?.equals(key) === true) return record;
    return this.#ranges.find(keyHash);
  }

  /** Throws `RecordDamaged` when the key's record may be damaged. */
  check(keyHash: number, key: Buffer): void {
    const part = this.find(keyHash, key);
    if (part === undefined) return;
    if (part.isDoubt) throw doubtError(part, keyHash, key);
    const { version, isLost } = part;
    throw new RecordDamaged(
      isLost
        ? `the record of key ${formatKey(key)} is damaged on every replica`
        : `the record of key ${formatKey(key)} is damaged on this node's disk, and not repaired yet`,
      { keyHash, key: Buffer.from(key), version, isLost },
    );
  }

  /** Yields all parts that overlap a range of key hashes. */
  *listParts(from: number, to: number): Generator<DamagedPart> {
    yield* this.#listRecords(from, to);
    yield* this.#ranges.list(from, to);
    yield* this.#doubts.list(from, to);
  }

  *#listRecords(from: number, to: number): Generator<DamagedPart> {
    for (const part of this.#records.values()) if (part.fromKeyHash < to && part.toKeyHash > from) yield part;
  }

  *#listWithoutLostRanges(from: number, to: number): Generator<DamagedPart> {
    yield* this.#listRecords(from, to);
    yield* this.#ranges.listRepairable(from, to);
    yield* this.#doubts.listRepairable(from, to);
  }

  /** Yields all parts, but only a sample of the lost ranges, whose number grows with each write. */
  *listForRepair(isHeld: (slot: number) => boolean = () => true): Generator<DamagedPart> {
    yield* this.#listWithoutLostRanges(0, KEY_HASH_END);
    yield* this.#ranges.sampleLost(isHeld);
    yield* this.#doubts.sampleLost(isHeld);
  }

  /** Throws `RecordDamaged` when a scan of these key hashes has skipped a part that may still be repaired. */
  requireIntact(from: number, to: number): void {
    if (this.size === 0) return;
    for (const part of this.#listWithoutLostRanges(from, to))
      if (!part.isLost && !(part.isDoubt && this.replay !== undefined)) throw unreadableError(part);
  }

  /** Like `requireIntact`, for the scans and counts of clients. These also fail on a doubt, where any number of keys may be missing. */
  requireComplete(from: number, to: number): void {
    if (this.size === 0) return;
    this.requireIntact(from, to);
    const doubt = this.replay === undefined ? this.#doubts.find(from, to) : undefined;
    if (doubt !== undefined) throw doubtError(doubt, Math.max(from, doubt.fromKeyHash));
  }

  /** Called when the key was written or removed, which makes the damage irrelevant. */
  heal(keyHash: number, key: Buffer): void {
    if (this.#records.get(keyHash)?.key?.equals(key) === true) {
      this.#records.delete(keyHash);
      this.#changed();
    }
    if (this.replay?.hasReadSalvaged === true) {
      this.replay.noteWritten(keyHash);
      if (this.hasDoubt(keyHash)) this.addRange(keyHash, keyHash + 1, true);
    } else if (this.#ranges.clear(keyHash, keyHash + 1)) this.#changed();
  }

  /** Called when a record was merged. In a lost range it counts as the newest, since no replica can bring another. */
  healLostRange(keyHash: number, key: Buffer): void {
    const part = this.#findDamage(keyHash, key);
    if (part?.isLost === true && part.key === undefined) this.heal(keyHash, key);
  }

  /** Notes that no replica has this part. */
  markLost(part: DamagedPart): void {
    if (part.key === undefined) (part.isDoubt ? this.#doubts : this.#ranges).markLost(part);
    else part.isLost = true;
    this.#changed();
  }

  /** Called when the content of the whole range is known again. */
  clearRange(from: number, to: number): void {
    if (this.size === 0) return;
    this.clearDoubts(from, to);
    this.clearDamage(from, to);
  }

  clearDoubts(from: number, to: number): void {
    if (this.#doubts.clear(from, to)) this.#changed();
  }

  /** Clears everything but the doubts. */
  clearDamage(from: number, to: number): void {
    if (this.size === 0) return;
    for (const [keyHash, part] of this.#records)
      if (part.fromKeyHash >= from && part.toKeyHash <= to) this.#records.delete(keyHash);
    this.#ranges.clear(from, to);
    this.#changed();
  }

  clear(): void {
    if (this.size === 0) return;
    this.#records.clear();
    this.forgetRanges();
  }

  /** Forgets all damage except that of records with known keys. */
  forgetRanges(): void {
    this.#ranges = new DamagedRanges();
    this.#doubts = new DamagedRanges();
    this.#changed();
  }

  /**
   * Returns the encoded damage to store with a checkpoint: undefined if nothing has changed since the last call, and empty if
   * nothing is damaged.
   */
  takeChanged(): Buffer | undefined {
    if (!this.#isChanged) return undefined;
    this.#isChanged = false;
    return this.encode();
  }

  encode(): Buffer {
    if (this.size === 0) return NO_KEY;
    const writer = new ByteWriter(256);
    writer.u8(FORMAT);
    // The doubts come last and are not counted, so earlier versions skip them.
    writer.varint(this.size - this.#doubts.size);
    for (const { fromKeyHash, toKeyHash, key, version, isLost, isDoubt } of this.listParts(
      0,
      Number.POSITIVE_INFINITY,
    )) {
      writer.u8((key === undefined ? 0 : 1) + (isLost ? 2 : 0) + (isDoubt ? DOUBT_FLAG : 0));
      writer.varint(fromKeyHash);
      writer.varint(toKeyHash);
      writer.bytes(key ?? NO_KEY);
      writer.varint(version);
    }
    return writer.take();
  }

  /** Restores the result of `encode`. Malformed bytes throw `DecodeError`. */
  restore(bytes: Buffer): void {
    if (bytes.length === 0) return;
    const reader = new ByteReader(bytes);
    reader.u8();
    // The count omits doubts, and earlier versions counted empty ranges without writing them.
    reader.varint();
    while (reader.remainingBytes > 0) {
      const flags = reader.u8();
      const fromKeyHash = reader.varint();
      const toKeyHash = reader.varint();
      const key = Buffer.from(reader.bytes());
      const version = reader.varint();
      const isLost = (flags & 2) !== 0;
      const range = { fromKeyHash, toKeyHash, key: undefined, version, isLost };
      if ((flags & DOUBT_FLAG) !== 0) this.#doubts.add({ ...range, isDoubt: true });
      else if ((flags & 1) === 0) this.#ranges.add(range);
      else this.#records.set(fromKeyHash, { fromKeyHash, toKeyHash, key, version, isLost });
    }
    this.size = this.#records.size + this.#ranges.size + this.#doubts.size;
  }
}
