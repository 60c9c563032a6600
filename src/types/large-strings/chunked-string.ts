/**
 * A large string that is stored in chunks (`docs/internals/decisions/storage/strings-in-chunks.md`). Its metadata
 * (`ChunksMetadata`) is under the user's key, and each chunk is an element (`keyspace/element-keys.ts`) in section 1, named by its
 * offset in the string (u32).
 *
 * Invariants:
 * - all chunks that a key's metadata refers to are present, and all but the last have `chunkBytes` bytes;
 * - chunks that no key refers to have a cleanup marker (`removalMarkerKey`), and are removed when it expires.
 */
import { SPREAD } from '../../base/key-mapping.js';
import {
  type CollectionId,
  collectionPrefix,
  removalMarkerKey,
  sectionPrefix,
  toChunksId,
} from '../../keyspace/element-keys.js';
import type { Elements } from '../../keyspace/elements.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { CommandRejection, NO_COLLECTIONS } from '../collections/command-rejection.js';
import {
  type ChunksMetadata,
  decodeChunksMetadata,
  decodeString,
  encodeChunksMetadata,
  toDisplayValue,
} from '../collections/stored-value.js';

const SECTION = 1;
const OFFSET_BYTES = 4;
const NOTHING = Buffer.alloc(0);

const CHUNK_MISSING = new CommandRejection(ErrorReply.of('VALUE_DAMAGED', 'a piece of the value is missing'));

/** Returns the offset in its string of the chunk with this key. */
export function getChunkOffset(elementKey: Buffer): number {
  return elementKey.readUInt32BE(elementKey.length - OFFSET_BYTES);
}

export class ChunkedString implements ChunksMetadata {
  readonly id: CollectionId;
  length: number;
  readonly chunkBytes: number;
  readonly #elements: Elements;
  readonly #slot: number;

  constructor(elements: Elements, slot: number, { id, length, chunkBytes }: ChunksMetadata) {
    this.#elements = elements;
    this.#slot = slot;
    this.id = id;
    this.length = length;
    this.chunkBytes = chunkBytes;
  }

  /** Opens the chunked string that `metadata` describes, in the slot of this key. */
  static of(keyspace: KeySpace, key: Buffer, metadata: ChunksMetadata): ChunkedString {
    const elements = keyspace.openElements?.();
    if (elements === undefined) throw NO_COLLECTIONS;
    return new ChunkedString(elements, (keyspace.keyMapping ?? SPREAD).computeSlot(key), metadata);
  }

  /** Writes a value as new chunks in the slot of this key, and returns their encoded metadata. */
  static writeChunks(keyspace: KeySpace, key: Buffer, value: Buffer, chunkBytes: number): Buffer {
    const id = keyspace.openElements?.().newId((keyspace.keyMapping ?? SPREAD).computeSlot(key));
    if (id === undefined) throw NO_COLLECTIONS;
    const string = ChunkedString.of(keyspace, key, { id: toChunksId(id), length: 0, chunkBytes });
    string.write(0, value);
    return encodeChunksMetadata(string);
  }

  #keyAt(offset: number): Buffer {
    const name = Buffer.allocUnsafe(OFFSET_BYTES);
    name.writeUInt32BE(offset);
    return Buffer.concat([sectionPrefix(this.#slot, this.id, SECTION), name]);
  }

  #chunkAt(offset: number): Buffer {
    const chunk = this.#elements.read(this.#keyAt(offset))?.value;
    if (chunk?.length !== Math.min(this.chunkBytes, this.length - offset)) throw CHUNK_MISSING;
    return chunk;
  }

  /** Returns the bytes in [from, to), reading only the chunks that contain them. */
  subarray(from: number, to: number): Buffer {
    const end = Math.min(to, this.length);
    if (from >= end) return NOTHING;
    const bytes = Buffer.allocUnsafe(end - from);
    for (let at = from - (from % this.chunkBytes); at < end; at += this.chunkBytes)
      this.#chunkAt(at).copy(bytes, Math.max(0, at - from), Math.max(0, from - at));
    return bytes;
  }

  /** Returns the whole string, from the cache if possible. `version` is that of the metadata record. */
  whole(version: number): Buffer {
    const { joined, isMetered } = this.#elements;
    // Scripts bypass the cache: they are charged for each chunk read, and the charge must be the same on every replica.
    if (isMetered) return this.subarray(0, this.length);
    let value = joined.find(this.#name, version);
    if (value === undefined) {
      value = this.subarray(0, this.length);
      joined.keep(this.#name, version, value);
    }
    return value;
  }

  get #name(): string {
    return collectionPrefix(this.#slot, this.id).toString('latin1');
  }

  /** Overwrites or appends bytes; a gap before them is filled with zeros. The caller stores the metadata afterwards. */
  write(offset: number, bytes: Buffer): void {
    this.#elements.joined.forget(this.#name);
    const end = offset + bytes.length;
    const length = Math.max(this.length, end);
    const from = Math.min(offset, this.length);
    for (let at = from - (from % this.chunkBytes); at < end; at += this.chunkBytes) {
      const sizeBytes = Math.min(this.chunkBytes, length - at);
      let chunk: Buffer;
      if (offset <= at && at + sizeBytes <= end) chunk = bytes.subarray(at - offset, at - offset + sizeBytes);
      else {
        chunk = Buffer.alloc(sizeBytes);
        if (at < this.length) this.#chunkAt(at).copy(chunk);
        if (offset < at + sizeBytes) bytes.copy(chunk, Math.max(0, offset - at), Math.max(0, at - offset));
      }
      this.#elements.write(this.#keyAt(at), chunk, 0);
    }
    this.length = length;
  }

  /** Removes all chunks without reading them. Even the longest string has only a few hundred. */
  erase(): void {
    for (let at = 0; at < this.length; at += this.chunkBytes) this.#elements.erase(this.#keyAt(at));
  }

  // Chunks that are still arriving through the log and do not belong to a key yet

  get #markerKey(): Buffer {
    return removalMarkerKey(collectionPrefix(this.#slot, this.id));
  }

  /** Adds a chunk. All chunks are removed unless a key takes ownership of them by `keptUntilMs`. */
  receive(offset: number, chunk: Buffer, keptUntilMs: number): void {
    const key = this.#keyAt(offset);
    // A late duplicate of a chunk must not restore the cleanup marker of a string that a key already owns.
    if (this.#elements.has(key)) return;
    this.#elements.write(this.#markerKey, NOTHING, keptUntilMs);
    this.#elements.write(key, chunk, 0);
  }

  /** Returns whether all chunks have arrived and no key owns them yet. */
  isReceived(): boolean {
    for (let at = 0; at < this.length; at += this.chunkBytes)
      if (!this.#elements.has(this.#keyAt(at))) return false;
    return this.#elements.has(this.#markerKey);
  }

  /** Removes the cleanup marker, because a key now owns the chunks. */
  keep(): void {
    this.#elements.erase(this.#markerKey);
  }

  /** Removes the chunks, unless a key owns them. */
  discard(): void {
    if (this.#elements.erase(this.#markerKey)) this.erase();
  }
}

interface StoredValue {
  readonly value: Buffer;
  readonly version: number;
}

/** Returns the whole string of a key's record. Throws `CommandRejection` when the key has a collection. */
export function readString(keyspace: KeySpace, key: Buffer, { value, version }: StoredValue): Buffer {
  const metadata = decodeChunksMetadata(value);
  return metadata === undefined
    ? decodeString(value)
    : ChunkedString.of(keyspace, key, metadata).whole(version);
}

/** Returns the value that listings and watches show for a key's record. */
export function readDisplayValue(keyspace: KeySpace, key: Buffer, record: StoredValue): Buffer {
  const metadata = decodeChunksMetadata(record.value);
  if (metadata === undefined) return toDisplayValue(record.value);
  try {
    return ChunkedString.of(keyspace, key, metadata).whole(record.version);
  } catch (error) {
    if (error !== CHUNK_MISSING) throw error;
    return Buffer.from(JSON.stringify({ type: 'string', size: metadata.length }));
  }
}

/** A string of which a command reads or writes only a part. */
export interface FoundString {
  readonly value: Buffer | ChunkedString;
  readonly expiresAtMs: number;
}

/** Like `KeySpace.get`, but does not read the chunks of a large string. */
export function findString(keyspace: KeySpace, key: Buffer): FoundString | undefined {
  const record = keyspace.find(key);
  if (record === undefined) return undefined;
  const metadata = decodeChunksMetadata(record.value);
  const value =
    metadata === undefined ? decodeString(record.value) : ChunkedString.of(keyspace, key, metadata);
  return { value, expiresAtMs: record.expiresAtMs };
}

/** Writes bytes at an offset of the string that `findString` has returned, and returns its new length. A gap is filled with zeros. */
export function writeInto(
  keyspace: KeySpace,
  key: Buffer,
  found: FoundString | undefined,
  offset: number,
  bytes: Buffer,
): number {
  const { value: current = NOTHING, expiresAtMs = keyspace.defaultExpiryMs() } = found ?? {};
  if (current instanceof ChunkedString) {
    current.write(offset, bytes);
    keyspace.putStored(key, encodeChunksMetadata(current), expiresAtMs);
    return current.length;
  }
  const value = Buffer.allocUnsafe(Math.max(current.length, offset + bytes.length));
  current.copy(value);
  if (offset > current.length) value.fill(0, current.length, offset);
  bytes.copy(value, offset);
  keyspace.put(key, value, expiresAtMs);
  return value.length;
}
