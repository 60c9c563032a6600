/**
 * A table of a disk engine that orders keys by their bytes: verified reads, based on the engine's own functions for finding a key
 * and for walking along the keys.
 */

import { MAX_SCRATCH_BYTES, ScratchBuffer } from '../../base/encoding/scratch-buffer.js';
import { compareBytes, sliceBytes } from '../../base/encoding/short-bytes.js';
import { invariant } from '../../base/errors.js';
import { KEY_HASH_END } from '../../base/slots.js';
import type { EngineRecord } from '../record.js';
import { RecordDamaged } from '../repair/damage.js';
import type { DamageVisitor, DiskTable, RecordSummary, ScanVisitor } from '../types.js';
import {
  type DecodedRecord,
  decodeKeyAndSummary,
  decodeKeyHash,
  decodePlainRecord,
  decodeRecord,
  decodeSummary,
  diskKey,
  encodeKeyHash,
  MAX_RECORD_HEADER_BYTES,
  readStoredChecksum,
} from './record-codec.js';

const KEY_SCRATCH = new ScratchBuffer();
const VALUE_SCRATCH = new ScratchBuffer();
const HEADER_SCRATCH = new ScratchBuffer();

/** Gets a stored key and its bytes, which then belong to the visitor; returns false to stop. */
export type StoredVisitor = (storedKey: Buffer, bytes: Buffer) => boolean;

/** Like `StoredVisitor`, but `bytes` may end where the value begins. `sizeBytes` is the size of the whole record. */
export type HeaderVisitor = (storedKey: Buffer, bytes: Buffer, sizeBytes: number) => boolean;

export abstract class StoredTable<Found extends Uint8Array = Uint8Array> implements DiskTable {
  readonly name: string;
  lastChecksum = 0;

  constructor(name: string) {
    this.name = name;
  }

  /** The returned bytes are valid until the next read, and `storedKey` only during the call. */
  protected abstract peek(storedKey: Buffer): Found | undefined;

  /** Returns what `peek` has just found as bytes that belong to the caller. */
  protected abstract retain(found: Found, storedKey: Buffer): Buffer;

  /** Visits the keys in [start, end) in byte order. An undefined `end` means no upper bound. */
  protected abstract walk(start: Buffer, end: Buffer | undefined, visit: StoredVisitor): void;

  /** `walk` for callers that need no values: large ones need not be copied. */
  protected walkHeaders(start: Buffer, end: Buffer | undefined, visit: HeaderVisitor): void {
    this.walk(start, end, (storedKey, bytes) => visit(storedKey, bytes, bytes.length));
  }

  get(keyHash: number, key: Buffer, scratch?: ScratchBuffer): EngineRecord | undefined {
    const storedKey = diskKey(keyHash, key, KEY_SCRATCH);
    const found = this.peek(storedKey);
    if (found === undefined) return undefined;
    this.lastChecksum = readStoredChecksum(found);
    const record =
      found.length > MAX_SCRATCH_BYTES
        ? undefined
        : decodePlainRecord(storedKey, key, found, scratch ?? VALUE_SCRATCH);
    if (record === undefined) return this.#decode(storedKey, key, this.retain(found, storedKey));
    if (scratch !== undefined) return record;
    return { value: sliceBytes(record.value), version: record.version, expiresAtMs: record.expiresAtMs };
  }

  #decode(storedKey: Buffer, key: Buffer, bytes: Buffer): EngineRecord {
    try {
      const stored = decodeRecord(this.name, storedKey, bytes);
      invariant(compareBytes(stored.key, key) === 0, 'two keys have the same SHA-256');
      return stored.record;
    } catch (error) {
      throw withKey(error, key);
    }
  }

  summary(keyHash: number, key: Buffer): RecordSummary | undefined {
    const storedKey = diskKey(keyHash, key, KEY_SCRATCH);
    const bytes = this.peek(storedKey);
    if (bytes === undefined) return undefined;
    const header = HEADER_SCRATCH.take(Math.min(bytes.length, MAX_RECORD_HEADER_BYTES));
    for (let i = 0; i < header.length; i++) header[i] = bytes[i]!;
    try {
      return decodeSummary(this.name, storedKey, header, bytes.length);
    } catch (error) {
      throw withKey(error, key);
    }
  }

  scan(fromKeyHash: number, toKeyHash: number, visitor: ScanVisitor, onDamaged?: DamageVisitor): void {
    this.#scan<DecodedRecord>(
      fromKeyHash,
      toKeyHash,
      (start, end, visit) =>
        this.walk(start, end, (storedKey, bytes) => visit(storedKey, bytes, bytes.length)),
      (storedKey, value) => decodeRecord(this.name, storedKey, value),
      (keyHash, { key, record }) => visitor(keyHash, key, record),
      onDamaged,
    );
  }

  scanSummaries(
    fromKeyHash: number,
    toKeyHash: number,
    visitor: (keyHash: number, key: Buffer, summary: RecordSummary) => boolean,
    onDamaged?: DamageVisitor,
  ): void {
    this.#scan(
      fromKeyHash,
      toKeyHash,
      (start, end, visit) => this.walkHeaders(start, end, visit),
      (storedKey, bytes, sizeBytes) => decodeKeyAndSummary(this.name, storedKey, bytes, sizeBytes),
      (keyHash, { key, summary }) => visitor(keyHash, key, summary),
      onDamaged,
    );
  }

  #scan<Entry extends { readonly key: Buffer }>(
    fromKeyHash: number,
    toKeyHash: number,
    walk: (start: Buffer, end: Buffer | undefined, visit: HeaderVisitor) => void,
    decode: (storedKey: Buffer, bytes: Buffer, sizeBytes: number) => Entry,
    visit: (keyHash: number, entry: Entry) => boolean,
    onDamaged: DamageVisitor | undefined,
  ): void {
    if (fromKeyHash >= toKeyHash || fromKeyHash >= KEY_HASH_END) return;
    // The records with one key hash are collected and sorted: long keys are stored only in the order of their beginnings and
    // hashes.
    let group: Entry[] = [];
    let groupKeyHash = -1;
    const visitGroup = (): boolean => {
      if (group.length > 1) group.sort((a, b) => a.key.compare(b.key));
      for (const entry of group) if (!visit(groupKeyHash, entry)) return false;
      group = [];
      return true;
    };
    let stopped = false;
    walk(
      encodeKeyHash(Math.max(0, Math.ceil(fromKeyHash))),
      toKeyHash >= KEY_HASH_END ? undefined : encodeKeyHash(Math.max(0, Math.ceil(toKeyHash))),
      (storedKey, bytes, sizeBytes) => {
        const keyHash = decodeKeyHash(storedKey);
        if (keyHash !== groupKeyHash) {
          if (!visitGroup()) {
            stopped = true;
            return false;
          }
          groupKeyHash = keyHash;
        }
        try {
          group.push(decode(storedKey, bytes, sizeBytes));
        } catch (error) {
          if (onDamaged === undefined || !(error instanceof RecordDamaged)) throw error;
          onDamaged(error);
        }
        return true;
      },
    );
    if (!stopped) visitGroup();
  }
}

/** Returns the error with the full requested key, because the database has only the prefix of a long key. */
function withKey(error: unknown, key: Buffer): unknown {
  if (!(error instanceof RecordDamaged) || error.key.equals(key)) return error;
  return new RecordDamaged(error.message, { keyHash: error.keyHash, key, version: error.version });
}
