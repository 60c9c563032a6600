/**
 * COPY of a collection. All elements are copied in one log entry, so level 1, which has no notices of long work, has a low
 * limit on their number.
 */

import { SPREAD } from '../../base/key-mapping.js';
import { toKeyRange } from '../../base/key-range.js';
import { copiesLargeCollections } from '../../base/legacy/entry-rules.js';
import { collectionPrefix, ownerKey } from '../../keyspace/element-keys.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { NO_COLLECTIONS } from './command-rejection.js';
import { type CollectionMetadata, encodeMetadata } from './stored-value.js';

const MAX_ELEMENTS_AT_LEVEL_1 = 65_536;

const TOO_MANY = ErrorReply.of(
  'VALUE_TOO_LARGE',
  `COPY copies up to ${MAX_ELEMENTS_AT_LEVEL_1} elements of a collection`,
);

/** Copies the elements and returns the value to store under the new key, which must be empty and in the same slot. */
export function copyElements(
  keyspace: KeySpace,
  metadata: CollectionMetadata,
  newKey: Buffer,
  level: number,
): Buffer | ErrorReply {
  const elements = keyspace.openElements?.();
  if (elements === undefined) throw NO_COLLECTIONS;
  const slot = (keyspace.keyMapping ?? SPREAD).computeSlot(newKey);
  const prefix = collectionPrefix(slot, metadata.id);
  const limit = copiesLargeCollections(level) ? Number.POSITIVE_INFINITY : MAX_ELEMENTS_AT_LEVEL_1;
  const names: Buffer[] = [];
  const note = (key: Buffer): boolean => names.push(key.subarray(prefix.length)) <= limit;
  let from = prefix;
  for (const discarded of elements.discardedRanges(slot, metadata.id)) {
    if (from.compare(discarded.from) < 0) elements.walkKeys(slot, from, discarded.from, false, note);
    if (discarded.to !== undefined && from.compare(discarded.to) < 0) from = discarded.to;
  }
  elements.walkKeys(slot, from, toKeyRange({ prefix }).to, false, note);
  if (names.length > limit) return TOO_MANY;
  return elements.batch(() => {
    const copy = { ...metadata, id: elements.newId(slot) };
    const newPrefix = collectionPrefix(slot, copy.id);
    for (const name of names) {
      const record = elements.read(Buffer.concat([prefix, name]));
      if (record !== undefined)
        elements.write(Buffer.concat([newPrefix, name]), record.value, record.expiresAtMs);
    }
    const owner = ownerKey(slot, copy.id);
    if (elements.has(owner)) elements.write(owner, newKey, 0);
    return encodeMetadata(copy);
  });
}
