/**
 * Compares the metadata of a collection with its elements, and corrects it. Restores of earlier versions could lose elements and leave
 * the count as it was. Lost elements cannot be brought back here: the collection becomes a consistent one of those that are left.
 */

import type { KeySpace } from '../../keyspace/key-space.js';
import { SortedSet } from '../sorted-set.js';
import { Stream } from '../stream/stream.js';
import { Collection } from './collection.js';
import type { CollectionSizes } from './collection-sizes.js';
import { decodeMetadata, type StoredCollectionType } from './stored-value.js';

export interface Miscount {
  readonly type: StoredCollectionType;
  /** The count in the metadata. */
  readonly count: number;
  /** Equal to `count` if only the order of a sorted set, or a group of a stream, is inconsistent. */
  readonly foundCount: number;
}

function findAnyCollection(keyspace: KeySpace, key: Buffer): Collection | undefined {
  const record = keyspace.find(key);
  const metadata = record && decodeMetadata(record.value);
  return record && metadata && new Collection(keyspace, key, metadata, record.expiresAtMs);
}

/** Returns undefined if the key has a consistent collection, or none. It compares ranks, and reads no elements. */
export function findMiscount(keyspace: KeySpace, key: Buffer): Miscount | undefined {
  const collection = findAnyCollection(keyspace, key);
  if (collection === undefined) return undefined;
  const { type, count } = collection;
  const foundCount = collection.countElements();
  const miscount = { type, count, foundCount };
  if (count !== foundCount) return miscount;
  if (type === 'stream')
    return Stream.find(keyspace, key)
      ?.groups()
      .every((group) => group.isConsistent) === false
      ? miscount
      : undefined;
  return count === 0 || (type === 'zset' && SortedSet.find(keyspace, key)?.isOrderComplete === false)
    ? miscount
    : undefined;
}

/** Returns whether damage has destroyed elements in the slot of a collection. */
export function mayHaveLostElements(keyspace: KeySpace, key: Buffer): boolean {
  const collection = findAnyCollection(keyspace, key);
  return collection?.id !== undefined && collection.elements.hasLoss(collection.slot);
}

/** Compares the records that exist in pairs one by one. Returns whether any was wrong. */
function repairPairs(keyspace: KeySpace, key: Buffer, type: StoredCollectionType): boolean {
  if (type === 'zset') return SortedSet.find(keyspace, key)?.rebuildOrder() === true;
  const groups = type === 'stream' ? (Stream.find(keyspace, key)?.groups() ?? []) : [];
  return groups.filter((group) => group.repair()).length > 0;
}

/** Estimates the number of records that `recount` compares one by one. */
export function estimateRecount({ keyspace }: CollectionSizes, key: Buffer): number {
  const collection = findAnyCollection(keyspace, key);
  if (collection?.type !== 'stream') return collection?.type === 'zset' ? collection.count : 0;
  return Stream.find(keyspace, key)?.pendingCount ?? 0;
}

/** Returns whether anything was corrected. A collection without elements is removed, unless it is a stream. */
export function recount(keyspace: KeySpace, key: Buffer): boolean {
  const collection = findAnyCollection(keyspace, key);
  if (collection === undefined) return false;
  if (!repairPairs(keyspace, key, collection.type) && findMiscount(keyspace, key) === undefined) return false;
  // Without this record, fields that expire would make the count wrong again.
  if (collection.type === 'hash' && collection.details.length > 0) collection.noteOwner();
  collection.count = collection.countElements();
  collection.save();
  return true;
}
