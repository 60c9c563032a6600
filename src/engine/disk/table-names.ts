/**
 * Names of tables. A bucket's table is named by the bucket's id and, when its keys live together, their slot: `5-1234`. So a store
 * that is rebuilt without a cluster map knows which key hash each key must have. The elements of its collections are in a table
 * named by their own id (`toElementsBucketId`). Tables of the node itself have words as names.
 */
import { getKeyMapping, type KeyMapping } from '../../base/key-mapping.js';
import { KEY_HASH_END, slotToFirstKeyHash } from '../../base/slots.js';
import type { KeyHashRange } from '../record.js';

const BUCKET_TABLE_NAME = /^(\d+)(?:-(\d+))?$/;

export function formatTableName({ id, slot }: { readonly id: number; readonly slot?: number }): string {
  return slot === undefined ? String(id) : `${id}-${slot}`;
}

/** The node's own table with the order of a bucket's keys (`key-order/`). */
export function formatOrderTableName(bucketId: number): string {
  return `order-${bucketId}`;
}

/** Returns the id of the table's bucket, or undefined if the table belongs to the node itself. */
export function parseBucketId(name: string): number | undefined {
  const id = BUCKET_TABLE_NAME.exec(name)?.[1];
  return id === undefined ? undefined : Number(id);
}

/**
 * Returns the mapping from the table's keys to key hashes, or undefined for a table of the node itself, whose key hashes are not
 * derived from its keys.
 */
export function getTableKeyMapping(name: string): KeyMapping | undefined {
  const [isOfBucket, id, slot] = BUCKET_TABLE_NAME.exec(name) ?? [];
  if (isOfBucket === undefined) return undefined;
  return getKeyMapping({ id: Number(id), ...(slot === undefined ? {} : { slot: Number(slot) }) });
}

/** Returns the key hashes that a table can have. */
export function getTableRange(name: string): KeyHashRange {
  const slot = BUCKET_TABLE_NAME.exec(name)?.[2];
  if (slot === undefined) return { fromKeyHash: 0, toKeyHash: KEY_HASH_END };
  return { fromKeyHash: slotToFirstKeyHash(Number(slot)), toKeyHash: slotToFirstKeyHash(Number(slot) + 1) };
}
