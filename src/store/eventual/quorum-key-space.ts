/**
 * This node's records of one eventual bucket, for commands that read many keys (SCAN, KEYS, DBSIZE, RANDOMKEY, lists): the live
 * records of some slots, without asking other replicas. The key space is read-only, and its reads do not count as uses. Keys that
 * were idle for too long are not shown, but counted until they are removed. Throws `RecordDamaged` when some records cannot be
 * read.
 */
import { invariant } from '../../base/errors.js';
import { computeKeyHash, KEY_HASH_END, keyHashToSlot } from '../../base/slots.js';
import type { EngineRecord } from '../../engine/record.js';
import type { DeadKeyVisitor, KeySpace, KeyVisitor } from '../../keyspace/key-space.js';
import { encodeString } from '../../types/collections/stored-value.js';
import type { SlotSet } from '../slots/slot-ranges.js';
import type { StoredBucket } from './stored-bucket.js';

/** The common part of read-only key spaces. */
export abstract class ReadOnlyKeySpace implements KeySpace {
  readonly version = 0;

  abstract get(key: Buffer): EngineRecord | undefined;

  /** Eventual buckets store strings raw, so the value is converted to the stored form that callers of `find` expect. */
  find(key: Buffer): EngineRecord | undefined {
    const record = this.get(key);
    return record === undefined ? undefined : { ...record, value: encodeString(record.value) };
  }

  abstract scan(fromKeyHash: number, toKeyHash: number, visitor: KeyVisitor): void;
  abstract keyCount(): number;
  abstract keyCountInSlot(slot: number): number;

  put(): void {
    rejectWrite();
  }

  putStored(): void {
    rejectWrite();
  }

  rename(): void {
    rejectWrite();
  }

  remove(): boolean {
    return rejectWrite();
  }

  setExpiry(): boolean {
    return rejectWrite();
  }

  defaultExpiryMs(): number {
    return 0;
  }

  clear(): void {
    rejectWrite();
  }
}

function rejectWrite(): never {
  invariant(false, 'a command that reads tries to write');
}

export class QuorumKeySpace extends ReadOnlyKeySpace {
  /** Undefined if the bucket is not open, and therefore empty. */
  readonly #bucket: StoredBucket | undefined;
  readonly #slots: SlotSet;
  readonly #nowMs: number;

  constructor(bucket: StoredBucket | undefined, slots: SlotSet, nowMs: number) {
    super();
    this.#bucket = bucket;
    this.#slots = slots;
    this.#nowMs = nowMs;
  }

  get(key: Buffer): EngineRecord | undefined {
    if (!this.#slots.owns(keyHashToSlot(computeKeyHash(key)))) return undefined;
    return this.#bucket?.peek(key, this.#nowMs);
  }

  scan(fromKeyHash: number, toKeyHash: number, visitor: KeyVisitor, onDead?: DeadKeyVisitor): void {
    const bucket = this.#bucket;
    if (bucket === undefined) return;
    let shouldContinue = true;
    this.#slots.forEachPart(fromKeyHash, toKeyHash, (start, end) => {
      let reached = end;
      bucket.engine.scanVersions(start, end, (keyHash, key, version, expiresAtMs) => {
        shouldContinue = bucket.isVisible(keyHash, key, version, expiresAtMs, this.#nowMs)
          ? visitor(keyHash, key, version, expiresAtMs)
          : (onDead?.(keyHash) ?? true);
        if (!shouldContinue) reached = keyHash;
        return shouldContinue;
      });
      bucket.engine.damage.requireComplete(start, reached);
      return shouldContinue;
    });
  }

  findRunEnd(keyHash: number): number {
    return this.#slots.findRunEnd(keyHash);
  }

  keyCount(): number {
    this.#slots.forEachPart(0, KEY_HASH_END, (start, end) => {
      this.#bucket?.engine.damage.requireComplete(start, end);
      return true;
    });
    let count = 0;
    this.#slots.forEachSlot((slot) => {
      count += this.#bucket?.liveCountInSlot(slot, this.#nowMs) ?? 0;
    });
    return count;
  }

  keyCountInSlot(slot: number): number {
    return this.#slots.owns(slot) ? (this.#bucket?.liveCountInSlot(slot, this.#nowMs) ?? 0) : 0;
  }
}
