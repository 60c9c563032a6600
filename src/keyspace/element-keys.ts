/**
 * The keys of elements that are not inline. These are records in a hidden bucket that accompanies the bucket of their collection:
 *
 *   slot u16 | id of the collection, 10 bytes | section u8 | name
 *
 * A section holds one kind of a collection's records, sorted by the bytes of their names. Each type's file lists its sections;
 * section 0 is common to all types.
 *
 *   owner     section 0 without a name: holds the key of a collection whose elements expire on their own
 *   removal   a removal marker: id 0, section 0, named by the id of a removed collection that still has (invisible) elements.
 *             If a section and a name follow the id, it marks a range of elements: from there to the section and name in the value
 *
 * No name or value contains the slot, because a restore may put the records into another one.
 *
 * An id is the version of the command that has created the collection, and a number among those that the same command has
 * created. The chunks of a large string (`types/large-strings/chunked-string.ts`) have an id whose highest bit is set, which no version
 * reaches. A restored collection has a random id with the next bit set. From level 2 on, a command sets the third bit, which
 * clusters the elements on disk (`base/key-mapping.ts`).
 */

import { copyBytes, sliceBytes } from '../base/encoding/short-bytes.js';
import { CLUSTERED_ID, COLLECTION_PREFIX_BYTES } from '../base/key-mapping.js';
import { type KeyRange, toKeyRange } from '../base/key-range.js';

/** 10 bytes. */
export type CollectionId = Buffer;

export const ID_BYTES = 10;
const ID_AT = 2;
export const SECTION_AT = COLLECTION_PREFIX_BYTES;
export const NAME_AT = SECTION_AT + 1;

const COMMON_SECTION = 0;
const REMOVAL_MARKER_ID: CollectionId = Buffer.alloc(ID_BYTES);

/** The 24 bits of a number, divided among the slots. */
const NUMBERS_PER_SLOT = 1024;

/**
 * `number` counts the collections that the command has created. Different groups assign the same versions, and a restore may put
 * their collections into one slot, so each slot starts counting at a different offset.
 */
export function newCollectionId(version: number, slot: number, number: number): CollectionId {
  const id = Buffer.allocUnsafe(ID_BYTES);
  id.writeUIntBE(Math.floor(version / 2 ** 32), 0, 3);
  id.writeUInt32BE(version % 2 ** 32, 3);
  id.writeUIntBE((slot * NUMBERS_PER_SLOT + number) % 2 ** 24, 7, 3);
  return id;
}

/** Returns a copy of the id with the flag that gives neighbouring elements adjacent key hashes. */
export function toClusteredId(id: CollectionId): CollectionId {
  const clustered = sliceBytes(id);
  clustered[0]! |= CLUSTERED_ID;
  return clustered;
}

const CHUNKS_FLAG = 0x80;

/** Returns the id with the flag that marks the chunks of a large string. */
export function toChunksId(id: CollectionId): CollectionId {
  return Buffer.concat([Buffer.from([id[0]! | CHUNKS_FLAG]), id.subarray(1)]);
}

const RESTORED = 0x40;

/** Turns random bytes into an id that no command assigns. */
export function toRestoredId(random: Buffer): CollectionId {
  return Buffer.concat([Buffer.of(RESTORED | (random[0]! % RESTORED)), random.subarray(1, ID_BYTES)]);
}

export function isRestoredId(id: CollectionId): boolean {
  return (id[0]! & (CHUNKS_FLAG | RESTORED)) === RESTORED;
}

/** Returns whether this is the key of a chunk of a large string, or of the removal marker for such chunks. */
export function isChunkKey(elementKey: Buffer): boolean {
  return (elementKey[isRemovalMarkerKey(elementKey) ? NAME_AT : ID_AT] ?? 0) >= CHUNKS_FLAG;
}

/** Returns `length` bytes that begin with a slot and an id. The caller fills the rest. */
function beginKey(slot: number, id: CollectionId, length: number): Buffer {
  const key = Buffer.allocUnsafe(length);
  key[0] = slot >>> 8;
  key[1] = slot;
  copyBytes(id, 0, ID_BYTES, key, ID_AT);
  return key;
}

/** Returns the key prefix of all elements of a collection. */
export function collectionPrefix(slot: number, id: CollectionId): Buffer {
  return beginKey(slot, id, SECTION_AT);
}

/** Returns the key prefix of a section. `section` is from 0 to 254. */
export function sectionPrefix(slot: number, id: CollectionId, section: number): Buffer {
  const prefix = beginKey(slot, id, NAME_AT);
  prefix[SECTION_AT] = section;
  return prefix;
}

export function toElementKey(slot: number, id: CollectionId, section: number, name: Buffer): Buffer {
  const key = beginKey(slot, id, NAME_AT + name.length);
  key[SECTION_AT] = section;
  copyBytes(name, 0, name.length, key, NAME_AT);
  return key;
}

export function ownerKey(slot: number, id: CollectionId): Buffer {
  return sectionPrefix(slot, id, COMMON_SECTION);
}

/** Returns the key of a removal marker. `from` is the prefix of a collection, or the first key of a range. */
export function removalMarkerKey(from: Buffer): Buffer {
  return Buffer.concat([
    from.subarray(0, ID_AT),
    REMOVAL_MARKER_ID,
    Buffer.of(COMMON_SECTION),
    from.subarray(ID_AT),
  ]);
}

/** Returns the key of a collection's removal marker without its slot, as QUOIN.PLACE takes it. */
export function toPlacedRemovalMarker(id: CollectionId): Buffer {
  return removalMarkerKey(collectionPrefix(0, id)).subarray(ID_AT);
}

export function getCollectionId(elementKey: Buffer): CollectionId {
  return elementKey.subarray(ID_AT, SECTION_AT);
}

export function isRemovalMarkerKey(elementKey: Buffer): boolean {
  for (let at = ID_AT; at < SECTION_AT; at++) if (elementKey[at] !== 0) return false;
  return true;
}

/** Returns the value of a removal marker for a range that ends before the key `to`. */
export function encodeRemovalEnd(to: Buffer): Buffer {
  return to.subarray(SECTION_AT);
}

/** Returns the key range that a removal marker covers, or undefined if the record is an element. */
export function decodeRemovalMarker(elementKey: Buffer, value: Buffer): KeyRange | undefined {
  if (!isRemovalMarkerKey(elementKey)) return undefined;
  const from = Buffer.concat([elementKey.subarray(0, ID_AT), elementKey.subarray(NAME_AT)]);
  if (value.length === 0) return toKeyRange({ prefix: from });
  return { from, to: Buffer.concat([from.subarray(0, SECTION_AT), value]) };
}
