/**
 * A table of a disk engine that orders keys by their bytes: verified reads, based on the engine's own functions for finding a key
 * and for walking along the keys.
 */
import { invariant } from '../base/errors.js';
import { compareBytes } from '../base/short-bytes.js';
import { TOKEN_END } from '../base/slots.js';
import { RecordDamaged } from './damage.js';
import type { EngineRecord } from './record.js';
import {
  decodeKeyAndSummary,
  decodeRecord,
  decodeSummary,
  diskKey,
  MAX_HEAD_BYTES,
  type StoredRecord,
  tokenKey,
  tokenOfDiskKey,
} from './record-codec.js';
import type { DamageVisitor, DiskTable, RecordSummary, ScanVisitor } from './types.js';

/** Gets a stored key and its bytes, which then belong to the visitor; returns false to stop. */
export type StoredVisitor = (storedKey: Buffer, bytes: Buffer) => boolean;

/** Like `StoredVisitor`, but `bytes` may end where the value begins. `sizeBytes` is the size of the whole record. */
export type HeadVisitor = (storedKey: Buffer, bytes: Buffer, sizeBytes: number) => boolean;

export abstract class StoredTable implements DiskTable {
  readonly name: string;

  constructor(name: string) {
    this.name = name;
  }

  /** The returned bytes belong to the caller. */
  protected abstract read(storedKey: Buffer): Buffer | undefined;

  /** `read` for bytes that are used only until the next read: large ones need not be copied. */
  protected look(storedKey: Buffer): Uint8Array | undefined {
    return this.read(storedKey);
  }

  /** Visits the keys in [start, end) in byte order. An undefined `end` means no upper bound. */
  protected abstract walk(start: Buffer, end: Buffer | undefined, visit: StoredVisitor): void;

  /** `walk` for callers that need no values: large ones need not be copied. */
  protected walkHeads(start: Buffer, end: Buffer | undefined, visit: HeadVisitor): void {
    this.walk(start, end, (storedKey, bytes) => visit(storedKey, bytes, bytes.length));
  }

  get(token: number, key: Buffer): EngineRecord | undefined {
    const storedKey = diskKey(token, key);
    const bytes = this.read(storedKey);
    if (bytes === undefined) return undefined;
    try {
      const stored = decodeRecord(this.name, storedKey, bytes);
      invariant(compareBytes(stored.key, key) === 0, 'two keys have the same SHA-256');
      return stored.record;
    } catch (error) {
      throw withKey(error, key);
    }
  }

  summary(token: number, key: Buffer): RecordSummary | undefined {
    const storedKey = diskKey(token, key);
    const bytes = this.look(storedKey);
    if (bytes === undefined) return undefined;
    const head = Buffer.from(bytes.buffer, bytes.byteOffset, Math.min(bytes.length, MAX_HEAD_BYTES));
    try {
      return decodeSummary(this.name, storedKey, head, bytes.length);
    } catch (error) {
      throw withKey(error, key);
    }
  }

  scan(fromToken: number, toToken: number, visitor: ScanVisitor, onDamaged?: DamageVisitor): void {
    this.#scan<StoredRecord>(
      fromToken,
      toToken,
      (start, end, visit) =>
        this.walk(start, end, (storedKey, bytes) => visit(storedKey, bytes, bytes.length)),
      (storedKey, value) => decodeRecord(this.name, storedKey, value),
      (token, { key, record }) => visitor(token, key, record),
      onDamaged,
    );
  }

  scanSummaries(
    fromToken: number,
    toToken: number,
    visitor: (token: number, key: Buffer, summary: RecordSummary) => boolean,
    onDamaged?: DamageVisitor,
  ): void {
    this.#scan(
      fromToken,
      toToken,
      (start, end, visit) => this.walkHeads(start, end, visit),
      (storedKey, bytes, sizeBytes) => decodeKeyAndSummary(this.name, storedKey, bytes, sizeBytes),
      (token, { key, summary }) => visitor(token, key, summary),
      onDamaged,
    );
  }

  #scan<Entry extends { readonly key: Buffer }>(
    fromToken: number,
    toToken: number,
    walk: (start: Buffer, end: Buffer | undefined, visit: HeadVisitor) => void,
    decode: (storedKey: Buffer, bytes: Buffer, sizeBytes: number) => Entry,
    visit: (token: number, entry: Entry) => boolean,
    onDamaged: DamageVisitor | undefined,
  ): void {
    if (fromToken >= toToken || fromToken >= TOKEN_END) return;
    // The records with one key hash are collected and sorted: long keys are stored only in the order of their beginnings and
    // hashes.
    let group: Entry[] = [];
    let groupToken = -1;
    const visitGroup = (): boolean => {
      if (group.length > 1) group.sort((a, b) => a.key.compare(b.key));
      for (const entry of group) if (!visit(groupToken, entry)) return false;
      group = [];
      return true;
    };
    let stopped = false;
    walk(
      tokenKey(Math.max(0, Math.ceil(fromToken))),
      toToken >= TOKEN_END ? undefined : tokenKey(Math.max(0, Math.ceil(toToken))),
      (storedKey, bytes, sizeBytes) => {
        const token = tokenOfDiskKey(storedKey);
        if (token !== groupToken) {
          if (!visitGroup()) {
            stopped = true;
            return false;
          }
          groupToken = token;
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
  return new RecordDamaged(error.message, { token: error.token, key, version: error.version });
}
