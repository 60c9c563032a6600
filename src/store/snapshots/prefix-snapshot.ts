/**
 * The keys with some prefixes as of one moment, read in their order while writes go on. It copies on write: a record that is replaced
 * or removed ahead of the reader is saved first, and a newer record is recognized by its version.
 *
 * Invariants:
 * - the records from a key on depend only on the moment, so a request may be repeated;
 * - saving never fails a write, and is not charged to it. The snapshot fails instead.
 */
import { asError } from '../../base/errors.js';
import { isInRange, type KeyRange, restOfRange, toKeyRange } from '../../base/key-range.js';
import { LIMITS } from '../../base/limits.js';
import type { EngineRecord } from '../../engine/record.js';
import type { Engine } from '../../engine/types.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import type { PrefixPage } from '../../keyspace/prefix-reads.js';
import type { BucketDescription } from '../../keyspace/types.js';
import { getStoredType, isMarked } from '../../types/collections/stored-value.js';
import { readString } from '../../types/large-strings/chunked-string.js';

/** A saved key takes about this much memory besides its bytes and its value. */
const SAVED_OVERHEAD_BYTES = 256;
const NOTHING = Buffer.alloc(0);

export interface SnapshotKeySpace extends KeySpace {
  readonly bucket: BucketDescription;
  readonly engine: Engine;
  readonly logNumber: number | undefined;
  readonly nowMs: number;
  clockBehind: boolean;
  getKeyHash(key: Buffer): number;
  noteClock(expiresAtMs: number): void;
  walkOrder(range: KeyRange, isReverse: boolean, visitor: (key: Buffer) => boolean): boolean;
}

/** A short value is a view of a pooled buffer, all of which it would keep alive. */
function copyUnpooled(value: Buffer): Buffer {
  return Buffer.from(new Uint8Array(value).buffer);
}

function measureSaved(name: string, record: EngineRecord | undefined): number {
  return SAVED_OVERHEAD_BYTES + name.length + (record?.value.length ?? 0);
}

export class PrefixSnapshot {
  /** The key space of the last read. The bucket's slot may move to another group of this node. */
  keyspace: SnapshotKeySpace;
  savedBytes = 0;
  failure: string | undefined;
  readonly #version: number;
  readonly #timeMs: number;
  /** The parts of the prefixes that the reader has yet to confirm. */
  #ranges: readonly KeyRange[];
  #from: Buffer = NOTHING;
  /** The records of the moment by their keys in Latin-1, which sorts as bytes do. Undefined stands for an absent key. */
  readonly #saved = new Map<string, EngineRecord | undefined>();
  readonly #savedNames: string[] = [];
  #isSorted = true;

  constructor(keyspace: SnapshotKeySpace, prefixes: readonly Buffer[]) {
    this.keyspace = keyspace;
    this.#version = keyspace.version;
    this.#timeMs = keyspace.nowMs;
    this.#ranges = prefixes.map((prefix) => toKeyRange({ prefix: Buffer.from(prefix) }));
  }

  /** Returns whether the snapshot still has all keys from this one on. */
  reaches(from: Buffer): boolean {
    return this.#from.compare(from) <= 0;
  }

  /** Must be called before a record changes, or loses its chunks. */
  changing(key: Buffer): void {
    if (!this.#isUnsaved(key)) return;
    const undo = this.keyspace.keepUndo?.(undefined);
    try {
      const record = this.#readUnchanged(key);
      if (record !== undefined) this.#save(key, { ...record, value: copyUnpooled(record.value) });
    } catch (error) {
      this.fail(asError(error).message);
    } finally {
      this.keyspace.keepUndo?.(undo);
    }
  }

  /** A rollback or a repair writes a record with an old version, which must not pass for one of the moment. */
  written(key: Buffer, { version }: EngineRecord): void {
    if (version <= this.#version && this.#isUnsaved(key)) this.#save(key, undefined);
  }

  fail(reason: string): void {
    this.failure ??= reason;
    this.#ranges = [];
    this.#saved.clear();
    this.#savedNames.length = 0;
    this.savedBytes = 0;
  }

  #isUnsaved(key: Buffer): boolean {
    return this.#ranges.some((range) => isInRange(range, key)) && !this.#saved.has(key.toString('latin1'));
  }

  #save(key: Buffer, record: EngineRecord | undefined): void {
    const name = key.toString('latin1');
    this.#saved.set(name, record);
    this.#savedNames.push(name);
    this.#isSorted = false;
    this.savedBytes += measureSaved(name, record);
  }

  /** Unlike `find`, it returns a record that has expired since the moment, and removes none. */
  #readUnchanged(key: Buffer): EngineRecord | undefined {
    const { keyspace } = this;
    const record = keyspace.engine.get(keyspace.getKeyHash(key), key);
    if (record === undefined || record.version > this.#version) return undefined;
    if (!isMarked(record.value)) return record;
    const isString = getStoredType(record.value) === 'string';
    return { ...record, value: isString ? readString(keyspace, key, record) : NOTHING };
  }

  #forgetBefore(from: Buffer): void {
    this.#from = Buffer.from(from);
    this.#ranges = this.#ranges
      .filter(({ to }) => to === undefined || from.compare(to) < 0)
      .map((range) => restOfRange(range, this.#from, false));
    const names = this.#savedNames;
    if (!this.#isSorted) names.sort();
    this.#isSorted = true;
    const first = from.toString('latin1');
    const kept = names.findIndex((name) => name >= first);
    for (const name of names.splice(0, kept < 0 ? names.length : kept)) {
      this.savedBytes -= measureSaved(name, this.#saved.get(name));
      this.#saved.delete(name);
    }
  }

  /** Returns one stored key more than a page visits. Returns undefined while the order of the keys is being built. */
  #listStoredKeys(): Buffer[] | undefined {
    const keys: Buffer[] = [];
    for (const range of this.#ranges) {
      if (!this.keyspace.walkOrder(range, false, (key) => keys.push(key) <= LIMITS.maxSnapshotPageRows))
        return undefined;
      if (keys.length > LIMITS.maxSnapshotPageRows) break;
    }
    return keys;
  }

  /** Adds the first saved keys, of which the removed ones have left the order. */
  #mergeSaved(stored: Buffer[]): Buffer[] {
    if (this.#savedNames.length === 0) return stored;
    const saved = this.#savedNames.slice(0, LIMITS.maxSnapshotPageRows + 1);
    const names = new Set([...stored.map((key) => key.toString('latin1')), ...saved]);
    return [...names].sort().map((name) => Buffer.from(name, 'latin1'));
  }

  readPage(from: Buffer): Omit<PrefixPage, 'name'> {
    this.#forgetBefore(from);
    const stored = this.#listStoredKeys();
    if (stored === undefined) return { records: [], next: this.#ranges[0]?.from };
    const records: [Buffer, EngineRecord][] = [];
    let sizeBytes = 0;
    for (const [at, key] of this.#mergeSaved(stored).entries()) {
      if (at === LIMITS.maxSnapshotPageRows || sizeBytes >= LIMITS.maxKeyPageBytes)
        return { records, next: key };
      const name = this.#saved.size === 0 ? '' : key.toString('latin1');
      const record = this.#saved.has(name) ? this.#saved.get(name) : this.#readUnchanged(key);
      if (record === undefined) continue;
      sizeBytes += key.length + record.value.length;
      if (record.expiresAtMs === 0 || record.expiresAtMs > this.#timeMs) records.push([key, record]);
      else this.keyspace.noteClock(record.expiresAtMs);
    }
    return { records, next: undefined };
  }
}
