/** Defines which records the count in the metadata of a collection stands for. Restores, `quoin verify` and QUOIN.RECOUNT share it. */
import { isInRange, type KeyRange } from '../../base/key-range.js';
import { SECTION_AT } from '../../keyspace/element-keys.js';
import { findLiveEntries } from '../stream/stream-details.js';
import type { CollectionMetadata } from './stored-value.js';

/** Every type keeps its elements in this section. */
export const ELEMENTS = 1;

/** Returns the range of the counted records. Its bounds are a section and a name, without the slot and the id. */
export function findCountedRange({
  type,
  details,
}: Pick<CollectionMetadata, 'type' | 'details'>): KeyRange & { readonly to: Buffer } {
  if (type !== 'stream') return { from: Buffer.of(ELEMENTS), to: Buffer.of(ELEMENTS + 1) };
  const { from, to } = findLiveEntries(details);
  return { from: Buffer.concat([Buffer.of(ELEMENTS), from]), to: Buffer.concat([Buffer.of(ELEMENTS), to]) };
}

export function isCounted(range: KeyRange, elementKey: Buffer): boolean {
  return isInRange(range, elementKey.subarray(SECTION_AT));
}
