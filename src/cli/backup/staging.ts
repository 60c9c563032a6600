/**
 * Reduces the records of a backup or an archive to their final state, and groups them by collection.
 *
 * A backup has the metadata of a collection and its elements in any order, and an archive has every state that they went through.
 * None of this may reach a cluster as it is: the cluster would act on a TTL that was extended later, or on a removal marker, while
 * the elements are still arriving. Large strings are stored like collections, with their chunks as elements.
 *
 * Invariant: `groups` yields the metadata of a collection directly before its elements, and no element that was already removed.
 */
import { getKeyMapping, isElementsBucket, toOwnerBucketId } from '../../base/key-mapping.js';
import type { KeyRange } from '../../base/key-range.js';
import {
  collectionPrefix,
  decodeRemovalMarker,
  ID_BYTES,
  isRemovalMarkerKey,
  NAME_AT,
  SECTION_AT,
} from '../../keyspace/element-keys.js';
import { getReplication } from '../../keyspace/replication-kinds/index.js';
import type { BucketDescription } from '../../keyspace/types.js';
import type { BackupRecord } from '../../services/backup/format.js';
import { decodeChunksMetadata, decodeMetadata } from '../../types/collections/stored-value.js';
import { SortedSpool, type SpooledRecord } from './sorted-spool.js';

/** The sort order of the kinds of records within one collection. */
const METADATA = 0;
const REMOVED_RANGE = 1;
const ELEMENT = 2;

/** A key with the elements of its collection, or with the chunks of its string, in the order of their keys. */
export interface RecordGroup {
  readonly metadata: SpooledRecord;
  /** Can be iterated once, before the next group is requested. */
  readonly elements: Iterable<SpooledRecord>;
}

/** Returns the slot and id of the elements of a key, or undefined for a plain string or an inline collection. */
function findPrefix({ key, value }: SpooledRecord, bucket: BucketDescription): Buffer | undefined {
  const id = (decodeChunksMetadata(value) ?? decodeMetadata(value))?.id;
  return id && collectionPrefix(getKeyMapping(bucket).computeSlot(key), id);
}

export function toSortName(bucketId: number, ...parts: readonly Buffer[]): Buffer {
  const name = Buffer.concat([Buffer.allocUnsafe(4), ...parts]);
  name.writeUInt32BE(toOwnerBucketId(bucketId));
  return name;
}

export class Staging {
  readonly #buckets: ReadonlyMap<number, BucketDescription>;
  readonly #isArchive: boolean;
  readonly #keys: SortedSpool;
  readonly #elements: SortedSpool;

  /** `buckets` are those to restore. */
  constructor(buckets: readonly BucketDescription[], isArchive: boolean, maxMemoryBytes?: number) {
    this.#buckets = new Map(buckets.map((bucket) => [bucket.id, bucket]));
    this.#isArchive = isArchive;
    this.#keys = new SortedSpool(maxMemoryBytes);
    this.#elements = new SortedSpool(maxMemoryBytes);
  }

  get pendingBytes(): number {
    return this.#keys.pendingBytes + this.#elements.pendingBytes;
  }

  /** Returns whether the record holds a whole value that no later record changes, so that it can be written at once. */
  isDirect(record: BackupRecord): boolean {
    const bucket = this.#buckets.get(record.bucketId);
    if (bucket === undefined) return false;
    if (!getReplication(bucket).linearizable) return true;
    return !this.#isArchive && record.moment === 0 && findPrefix(record, bucket) === undefined;
  }

  /** Stages a record for which `isDirect` is false. Records of buckets that are not restored are ignored. */
  add(record: SpooledRecord): void {
    const { bucketId, key } = record;
    if (!this.#buckets.has(toOwnerBucketId(bucketId))) return;
    if (!isElementsBucket(bucketId)) this.#keys.put(toSortName(bucketId, key), record);
    else if (!isRemovalMarkerKey(key)) this.#addToGroup(key, ELEMENT, key.subarray(SECTION_AT), record);
    else if (key.length > NAME_AT + ID_BYTES) {
      // The marker of a whole collection is not needed, because elements without metadata are left out anyway.
      const { from } = decodeRemovalMarker(key, record.value)!;
      this.#addToGroup(from, REMOVED_RANGE, from.subarray(SECTION_AT), record);
    }
  }

  #addToGroup(prefix: Buffer, kind: number, name: Buffer, record: SpooledRecord): void {
    const parts = [prefix.subarray(0, SECTION_AT), Buffer.of(kind), name];
    this.#elements.put(toSortName(record.bucketId, ...parts), record);
  }

  /** Yields the final record of each key. Call it once, after the last `add` and before `groups`. */
  *keys(): Generator<{ readonly record: SpooledRecord; readonly hasElements: boolean }, void> {
    for (const record of this.#keys.drain()) {
      const prefix = findPrefix(record, this.#buckets.get(record.bucketId)!);
      if (prefix !== undefined) this.#addToGroup(prefix, METADATA, record.key, record);
      yield { record, hasElements: prefix !== undefined };
    }
  }

  /** Yields the keys that have elements. */
  *groups(): Generator<RecordGroup, void> {
    const records = this.#elements.drain();
    let next = records.next();
    function* takeElements(bucketId: number, prefix: Buffer): Generator<SpooledRecord, void> {
      for (; next.done !== true; next = records.next()) {
        const record = next.value;
        if (!isElementsBucket(record.bucketId) || toOwnerBucketId(record.bucketId) !== bucketId) return;
        const key = decodeRemovalMarker(record.key, record.value)?.from ?? record.key;
        if (prefix.compare(key, 0, SECTION_AT) !== 0) return;
        yield record;
      }
    }
    while (next.done !== true) {
      const metadata = next.value;
      next = records.next();
      if (isElementsBucket(metadata.bucketId)) continue;
      const prefix = findPrefix(metadata, this.#buckets.get(metadata.bucketId)!)!;
      yield { metadata, elements: skipRemoved(takeElements(metadata.bucketId, prefix)) };
    }
  }

  async close(): Promise<void> {
    await this.#keys.close();
    await this.#elements.close();
  }
}

/** `records` are the markers of removed ranges, then the elements, both in the order of their keys. */
function* skipRemoved(records: Iterable<SpooledRecord>): Generator<SpooledRecord, void> {
  const ranges: KeyRange[] = [];
  let passed = 0;
  let removedUntil: Buffer = Buffer.alloc(0);
  for (const record of records) {
    const range = decodeRemovalMarker(record.key, record.value);
    if (range !== undefined) {
      ranges.push(range);
      continue;
    }
    for (; passed < ranges.length && ranges[passed]!.from.compare(record.key) <= 0; passed++) {
      const { to } = ranges[passed]!;
      if (to !== undefined && to.compare(removedUntil) > 0) removedUntil = to;
    }
    if (record.key.compare(removedUntil) >= 0) yield record;
  }
}
