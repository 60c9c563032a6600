/**
 * Tracks, for each slot, the newest version of the records removed from it. With it a transaction finds out whether a key that
 * was absent under WATCH has been written and removed again.
 *
 * A key that was absent at some version and is absent now existed in between if and only if a record of it, written since, has
 * been removed. The table knows slots, not keys: another key of the slot that was written and removed in the same time counts as
 * well, so a transaction may fail needlessly, but never passes when it must not. For a `together` bucket, whose keys all share
 * one slot, that would be too coarse, so the table divides the slot into thousands of parts by key hash.
 *
 * Invariants:
 * - the table is a function of the log: which records are removed, and when, follows only from the log;
 * - the versions of a slot move with its keys, in snapshots and checkpoints.
 */
import type { ByteReader, ByteWriter } from '../../base/encoding/bytes.js';
import { invariant } from '../../base/errors.js';
import { KEY_HASHES_PER_SLOT, SLOT_COUNT } from '../../base/slots.js';

/** The number of parts in the slot of a `together` bucket. They take 32 KiB per slot. */
const PARTS = 4096;
const PAGE_BITS = 6;
/** Written before the versions of a slot with parts; no version is as high. */
const WITH_PARTS = Number.MAX_SAFE_INTEGER;

/** The low bits of the key's hash. */
function toPart(keyHash: number): number {
  return ((keyHash % KEY_HASHES_PER_SLOT) / 4) % PARTS;
}

/** The newest removed version of a slot, or of a part of one. */
export interface Removal {
  /** A slot number or, from `SLOT_COUNT` on, a part of a slot (`toPosition`). */
  readonly position: number;
  readonly version: number;
}

function toPosition(slot: number, keyHash: number): number {
  return SLOT_COUNT + slot * PARTS + toPart(keyHash);
}

/** What commands use of the table. */
export type RemovalNotes = Pick<
  RemovedVersions,
  'note' | 'noteNow' | 'noteKey' | 'getNewest' | 'getNewestForKey' | 'forgetKeys'
>;

/** The table as a trial sees it: the stored one, and the notes of the trial's commands. */
export class TrialRemovals implements RemovalNotes {
  readonly #stored: RemovedVersions;
  readonly #newest = new Map<number, number>();
  /** The positions whose version the running command has noted. */
  readonly #noted = new Set<number>();

  constructor(stored: RemovedVersions) {
    this.#stored = stored;
  }

  note(position: number, version: number): void {
    if (version <= (this.#newest.get(position) ?? 0)) return;
    this.#newest.set(position, version);
    this.#noted.add(position);
  }

  noteKey(slot: number, keyHash: number, version: number): void {
    this.note(toPosition(slot, keyHash), version);
  }

  getNewest(slot: number): number {
    return Math.max(this.#stored.getNewest(slot), this.#newest.get(slot) ?? 0);
  }

  getNewestForKey(slot: number, keyHash: number): number {
    const noted = this.#newest.get(toPosition(slot, keyHash)) ?? 0;
    return Math.max(this.#stored.getNewestForKey(slot, keyHash), this.getNewest(slot), noted);
  }

  noteNow(): void {
    invariant(false, 'a trial empties no bucket');
  }

  forgetKeys(): void {
    invariant(false, 'a trial drops no bucket');
  }

  /** Returns the notes of the running command, and begins the next command. */
  take(): Removal[] {
    const removals = Array.from(this.#noted, (position) => ({
      position,
      version: this.#newest.get(position)!,
    }));
    if (removals.length > 0) this.#noted.clear();
    return removals;
  }
}

export class RemovedVersions {
  readonly #newest = new Float64Array(SLOT_COUNT);
  /** The versions of the parts, by slot. Only slots of `together` buckets from which single keys were removed have them. */
  readonly #parts = new Map<number, Float64Array>();
  /** Has a 1 for each page of slots that has ever had a version, so that checkpoints skip the others. */
  readonly #usedPages = new Uint8Array(SLOT_COUNT >>> PAGE_BITS);
  readonly #currentVersion: () => number;

  /** `currentVersion` returns the version of the running command. */
  constructor(currentVersion: () => number) {
    this.#currentVersion = currentVersion;
  }

  /** Notes that a record of the slot, or several, have been removed. */
  note(slot: number, version: number): void {
    if (version > this.#newest[slot]!) {
      this.#newest[slot] = version;
      this.#usedPages[slot >>> PAGE_BITS] = 1;
    }
  }

  /** Notes that records of any version up to the current one have been removed. */
  noteNow(slot: number): void {
    this.note(slot, this.#currentVersion());
  }

  /** Returns the newest version removed from the slot, or 0 if no record has been removed. */
  getNewest(slot: number): number {
    return this.#newest[slot]!;
  }

  /** Like `note`, for a key of a `together` bucket. */
  noteKey(slot: number, keyHash: number, version: number): void {
    this.#notePart(slot, toPart(keyHash), version);
  }

  getNewestForKey(slot: number, keyHash: number): number {
    return Math.max(this.#newest[slot]!, this.#parts.get(slot)?.[toPart(keyHash)] ?? 0);
  }

  #notePart(slot: number, part: number, version: number): void {
    let parts = this.#parts.get(slot);
    if (parts === undefined) {
      parts = new Float64Array(PARTS);
      this.#parts.set(slot, parts);
      this.#usedPages[slot >>> PAGE_BITS] = 1;
    }
    if (version > parts[part]!) parts[part] = version;
  }

  /** Repeats a note that a command has made in a trial. */
  noteRemoval({ position, version }: Removal): void {
    const part = position - SLOT_COUNT;
    if (part < 0) this.note(position, version);
    else this.#notePart(Math.floor(part / PARTS), part % PARTS, version);
  }

  /** Drops the parts of a slot whose `together` bucket's keys are gone. */
  forgetKeys(slot: number): void {
    this.#parts.delete(slot);
  }

  clear(): void {
    this.#newest.fill(0);
    this.#parts.clear();
  }

  /** Writes the versions of one slot. */
  writeSlot(writer: ByteWriter, slot: number): void {
    const parts = this.#parts.get(slot);
    if (parts !== undefined) writer.varint(WITH_PARTS);
    writer.varint(this.#newest[slot]!);
    if (parts === undefined) return;
    writer.varint(parts.reduce((count, version) => count + Math.sign(version), 0));
    for (const [part, version] of parts.entries()) {
      if (version === 0) continue;
      writer.u16(part);
      writer.varint(version);
    }
  }

  /** Notes what another replica or group knows of a slot. */
  readSlot(reader: ByteReader, slot: number): void {
    const first = reader.varint();
    this.note(slot, first === WITH_PARTS ? reader.varint() : first);
    if (first !== WITH_PARTS) return;
    for (let left = reader.varint(); left > 0; left--) this.#notePart(slot, reader.u16(), reader.varint());
  }

  /** Takes over what another replica knows of a slot. */
  replaceSlot(reader: ByteReader, slot: number): void {
    this.#newest[slot] = 0;
    this.#parts.delete(slot);
    this.readSlot(reader, slot);
  }

  write(writer: ByteWriter): void {
    const slots: number[] = [];
    for (let page = 0; page < this.#usedPages.length; page++) {
      if (this.#usedPages[page] === 0) continue;
      for (let slot = page << PAGE_BITS; slot >>> PAGE_BITS === page; slot++)
        if (this.#newest[slot] !== 0 || this.#parts.has(slot)) slots.push(slot);
    }
    writer.varint(slots.length);
    for (const slot of slots) {
      writer.u16(slot);
      this.writeSlot(writer, slot);
    }
  }

  /** Restores the state that `write` has written. */
  read(reader: ByteReader): void {
    this.clear();
    for (let left = reader.varint(); left > 0; left--) this.readSlot(reader, reader.u16());
  }
}
