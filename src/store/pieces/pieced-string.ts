/**
 * A large string that is stored in chunks (`docs/decisions/strings-in-pieces.md`). Its metadata (`PiecesHead`) is under the
 * user's key, and each chunk is an element (`collections/element-keys.ts`) in section 1, named by its offset in the string (u32).
 *
 * Invariants:
 * - all chunks that a key's metadata refers to are present, and all but the last have `pieceBytes` bytes;
 * - chunks that no key refers to have a cleanup marker (`leftOverKey`), and are removed when it expires.
 */
import { SPREAD } from '../../base/key-places.js';
import {
  asIdOfPieces,
  type CollectionId,
  collectionPrefix,
  leftOverKey,
  sectionPrefix,
} from '../collections/element-keys.js';
import type { Elements } from '../collections/elements.js';
import { NO_COLLECTIONS, Refusal } from '../collections/refusal.js';
import {
  type PiecesHead,
  piecesIn,
  shownValue,
  storedPieces,
  stringIn,
} from '../collections/stored-value.js';
import type { KeySpace } from '../key-space-contract.js';
import { ErrorReply } from '../reply.js';

const SECTION = 1;
const OFFSET_BYTES = 4;
const NOTHING = Buffer.alloc(0);

const PIECE_MISSING = new Refusal(ErrorReply.of('VALUE_DAMAGED', 'a piece of the value is missing'));

/** Returns the offset in its string of the chunk with this key. */
export function offsetOfPiece(elementKey: Buffer): number {
  return elementKey.readUInt32BE(elementKey.length - OFFSET_BYTES);
}

export class PiecedString implements PiecesHead {
  readonly id: CollectionId;
  length: number;
  readonly pieceBytes: number;
  readonly #elements: Elements;
  readonly #slot: number;

  constructor(elements: Elements, slot: number, { id, length, pieceBytes }: PiecesHead) {
    this.#elements = elements;
    this.#slot = slot;
    this.id = id;
    this.length = length;
    this.pieceBytes = pieceBytes;
  }

  /** Opens the chunked string that `head` describes, in the slot of this key. */
  static of(keyspace: KeySpace, key: Buffer, head: PiecesHead): PiecedString {
    const elements = keyspace.openElements?.();
    if (elements === undefined) throw NO_COLLECTIONS;
    return new PiecedString(elements, (keyspace.places ?? SPREAD).slotOf(key), head);
  }

  /** Writes a value as new chunks in the slot of this key, and returns their encoded metadata. */
  static cut(keyspace: KeySpace, key: Buffer, value: Buffer, pieceBytes: number): Buffer {
    const id = keyspace.openElements?.().newId((keyspace.places ?? SPREAD).slotOf(key));
    if (id === undefined) throw NO_COLLECTIONS;
    const string = PiecedString.of(keyspace, key, { id: asIdOfPieces(id), length: 0, pieceBytes });
    string.write(0, value);
    return storedPieces(string);
  }

  #keyAt(offset: number): Buffer {
    const name = Buffer.allocUnsafe(OFFSET_BYTES);
    name.writeUInt32BE(offset);
    return Buffer.concat([sectionPrefix(this.#slot, this.id, SECTION), name]);
  }

  #pieceAt(offset: number): Buffer {
    const piece = this.#elements.read(this.#keyAt(offset))?.value;
    if (piece?.length !== Math.min(this.pieceBytes, this.length - offset)) throw PIECE_MISSING;
    return piece;
  }

  /** Returns the bytes in [from, to), reading only the chunks that contain them. */
  subarray(from: number, to: number): Buffer {
    const end = Math.min(to, this.length);
    if (from >= end) return NOTHING;
    const bytes = Buffer.allocUnsafe(end - from);
    for (let at = from - (from % this.pieceBytes); at < end; at += this.pieceBytes)
      this.#pieceAt(at).copy(bytes, Math.max(0, at - from), Math.max(0, from - at));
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
    for (let at = from - (from % this.pieceBytes); at < end; at += this.pieceBytes) {
      const sizeBytes = Math.min(this.pieceBytes, length - at);
      let piece: Buffer;
      if (offset <= at && at + sizeBytes <= end) piece = bytes.subarray(at - offset, at - offset + sizeBytes);
      else {
        piece = Buffer.alloc(sizeBytes);
        if (at < this.length) this.#pieceAt(at).copy(piece);
        if (offset < at + sizeBytes) bytes.copy(piece, Math.max(0, offset - at), Math.max(0, at - offset));
      }
      this.#elements.write(this.#keyAt(at), piece, 0);
    }
    this.length = length;
  }

  /** Removes all chunks without reading them. Even the longest string has only a few hundred. */
  erase(): void {
    for (let at = 0; at < this.length; at += this.pieceBytes) this.#elements.erase(this.#keyAt(at));
  }

  // Chunks that are still arriving through the log and do not belong to a key yet

  get #noteKey(): Buffer {
    return leftOverKey(collectionPrefix(this.#slot, this.id));
  }

  /** Adds a chunk. All chunks are removed unless a key takes ownership of them by `keptUntilMs`. */
  receive(offset: number, piece: Buffer, keptUntilMs: number): void {
    const key = this.#keyAt(offset);
    // A late duplicate of a chunk must not restore the cleanup marker of a string that a key already owns.
    if (this.#elements.has(key)) return;
    this.#elements.write(this.#noteKey, NOTHING, keptUntilMs);
    this.#elements.write(key, piece, 0);
  }

  /** Returns whether all chunks have arrived and no key owns them yet. */
  isReceived(): boolean {
    for (let at = 0; at < this.length; at += this.pieceBytes)
      if (!this.#elements.has(this.#keyAt(at))) return false;
    return this.#elements.has(this.#noteKey);
  }

  /** Removes the cleanup marker, because a key now owns the chunks. */
  keep(): void {
    this.#elements.erase(this.#noteKey);
  }

  /** Removes the chunks, unless a key owns them. */
  discard(): void {
    if (this.#elements.erase(this.#noteKey)) this.erase();
  }
}

interface StoredValue {
  readonly value: Buffer;
  readonly version: number;
}

/** Returns the whole string of a key's record. Throws `Refusal` when the key has a collection. */
export function stringUnder(keyspace: KeySpace, key: Buffer, { value, version }: StoredValue): Buffer {
  const head = piecesIn(value);
  return head === undefined ? stringIn(value) : PiecedString.of(keyspace, key, head).whole(version);
}

/** Returns the value that listings and watches show for a key's record. */
export function shownUnder(keyspace: KeySpace, key: Buffer, record: StoredValue): Buffer {
  const head = piecesIn(record.value);
  if (head === undefined) return shownValue(record.value);
  try {
    return PiecedString.of(keyspace, key, head).whole(record.version);
  } catch (error) {
    if (error !== PIECE_MISSING) throw error;
    return Buffer.from(JSON.stringify({ type: 'string', size: head.length }));
  }
}

/** A string of which a command reads or writes only a part. */
export interface FoundString {
  readonly value: Buffer | PiecedString;
  readonly expiresAtMs: number;
}

/** Like `KeySpace.get`, but does not read the chunks of a large string. */
export function findString(keyspace: KeySpace, key: Buffer): FoundString | undefined {
  const record = keyspace.find(key);
  if (record === undefined) return undefined;
  const head = piecesIn(record.value);
  const value = head === undefined ? stringIn(record.value) : PiecedString.of(keyspace, key, head);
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
  const { value: present = NOTHING, expiresAtMs = keyspace.defaultExpiryMs() } = found ?? {};
  if (present instanceof PiecedString) {
    present.write(offset, bytes);
    keyspace.putStored(key, storedPieces(present), expiresAtMs);
    return present.length;
  }
  const value = Buffer.allocUnsafe(Math.max(present.length, offset + bytes.length));
  present.copy(value);
  if (offset > present.length) value.fill(0, present.length, offset);
  bytes.copy(value, offset);
  keyspace.put(key, value, expiresAtMs);
  return value.length;
}
