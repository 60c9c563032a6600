/**
 * Buckets that were merged into another one, because both sides of a partitioned masterless ring created a bucket with the same
 * name (`topology/chord/ring-changes.ts`). Each node moves its records of such a bucket to the target bucket in batches.
 *
 * Invariants:
 * - a record is in one of the two buckets at any time. Both change only in the engines, which the next checkpoint writes back
 *   together: after a crash the records are back in the source and are moved again, which is idempotent;
 * - a merged bucket gets no further records: its id refers to the target (`quorum-store.ts`).
 */
import { KEY_HASH_END } from '../../base/slots.js';
import type { JoinedBucket } from '../../keyspace/types.js';
import type { StoredBucket } from './stored-bucket.js';

/** The number of records moved per tick, small enough to delay a request by a few milliseconds at most. */
const RECORDS_PER_TICK = 1000;
const BYTES_PER_TICK = 1024 ** 2;

interface Waiting {
  readonly into: number;
  readonly source: StoredBucket;
  /** The key hash at which the next scan starts. */
  position: number;
}

interface FoundRecord {
  readonly keyHash: number;
  readonly key: Buffer;
  readonly value: Buffer;
  readonly version: number;
  readonly expiresAtMs: number;
}

export class JoinedBuckets {
  /** Maps the id of each merged bucket to the id of its target. */
  readonly #targets = new Map<number, number>();
  /** Joined buckets that still have records here. */
  readonly #waiting = new Map<number, Waiting>();

  /** Whether all records have been moved. */
  get isDone(): boolean {
    return this.#waiting.size === 0;
  }

  has(id: number): boolean {
    return this.#targets.has(id);
  }

  /** Returns the id under which a bucket's records are stored. */
  resolveId(id: number): number {
    return this.#targets.get(id) ?? id;
  }

  /** Joined buckets that still have records here. */
  *stored(): Generator<readonly [id: number, bucket: StoredBucket]> {
    for (const [id, { source }] of this.#waiting) yield [id, source];
  }

  /** Registers a merged bucket. `source` holds this node's records of it. */
  add({ bucket, into }: JoinedBucket, source: StoredBucket): void {
    this.#targets.set(bucket.id, into);
    this.#waiting.set(bucket.id, { into, source, position: 0 });
  }

  /** Forgets the merged buckets that are not in `joined`, and returns this node's records of them. */
  keep(joined: readonly JoinedBucket[]): StoredBucket[] {
    const gone: StoredBucket[] = [];
    for (const id of this.#targets.keys()) {
      if (joined.some(({ bucket }) => bucket.id === id)) continue;
      this.#targets.delete(id);
      const waiting = this.#waiting.get(id);
      if (waiting !== undefined) gone.push(waiting.source);
      this.#waiting.delete(id);
    }
    return gone;
  }

  /** Moves some records. Returns the buckets that have none left here. */
  moveRecords(stored: ReadonlyMap<number, StoredBucket>, nowMs: number): StoredBucket[] {
    const empty: StoredBucket[] = [];
    for (const [id, waiting] of this.#waiting) {
      const target = stored.get(waiting.into);
      if (target !== undefined) moveBatch(waiting, target, nowMs);
      if (waiting.source.engine.keyCount() > 0) continue;
      this.#waiting.delete(id);
      empty.push(waiting.source);
    }
    return empty;
  }
}

function moveBatch(waiting: Waiting, target: StoredBucket, nowMs: number): void {
  const { engine, flushed } = waiting.source;
  const found: FoundRecord[] = [];
  let bytes = 0;
  let next = 0;
  engine.scan(waiting.position, KEY_HASH_END, (keyHash, key, { value, version, expiresAtMs }) => {
    next = keyHash;
    if (found.length >= RECORDS_PER_TICK || bytes >= BYTES_PER_TICK) return false;
    next = 0;
    found.push({ keyHash, key: Buffer.from(key), value: Buffer.from(value), version, expiresAtMs });
    bytes += key.length + value.length;
    return true;
  });
  waiting.position = next;
  for (const { keyHash, key, value, version, expiresAtMs } of found) {
    if (flushed.sweepKey(keyHash, key)) continue;
    const result = target.mergeRepaired(key, value, version, expiresAtMs, nowMs, Number.POSITIVE_INFINITY);
    // If the target is full, the record stays in the source and is retried later.
    const isKept = result === 'refused' && !target.flushed.covers(version);
    if (!isKept) engine.remove(keyHash, key);
  }
}
