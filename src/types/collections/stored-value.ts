/**
 * What a bucket stores under a user's key: a plain string, the metadata of a collection or of a large string, whose
 * elements or chunks are separate records, or a small collection with its elements inline.
 *
 *   meta   = mark, type u8 (1 hash, 2 list, 3 set, 4 sorted set, 5 stream), id 10 bytes, count varint, details
 *   inline = mark, 64 + type u8, count varint, records (`inline-records.ts`)
 *   chunks = mark, 128, id 10 bytes, length varint, bytes of each chunk varint
 *   string = its bytes; one that begins with the mark has a zero byte after the mark
 *
 * Invariant: only the mark distinguishes metadata from strings. Buckets without collections (eventual ones) store strings as they
 * are.
 */
import { ByteReader, ByteWriter, DecodeError, varintBytes, writeVarint } from '../../base/encoding/bytes.js';
import { copyBytes, countSharedBytes } from '../../base/encoding/short-bytes.js';
import { invariant } from '../../base/errors.js';
import { type CollectionId, ID_BYTES } from '../../keyspace/element-keys.js';
import { WRONG_TYPE } from './command-rejection.js';

/** Random bytes, which no value of an earlier version begins with. */
const MARK = Buffer.from('46b5023eae61e2f6227003dff469cec5', 'hex');
const STRING = 0;
const ESCAPE = Buffer.concat([MARK, Buffer.from([STRING])]);
const CHUNKS = 128;
/** An inline collection has this number added to its type. @level 2 */
const INLINE = 64;
const COUNT_AT = MARK.length + 1 + ID_BYTES;
const NO_DETAILS = Buffer.alloc(0);

/** The type names, as `TYPE` returns them. Their indexes are part of the stored format. */
const TYPES = ['string', 'hash', 'list', 'set', 'zset', 'stream'] as const;

export type ValueType = (typeof TYPES)[number];
export type StoredCollectionType = Exclude<ValueType, 'string'>;
export type InlineType = Exclude<StoredCollectionType, 'stream'>;

export interface CollectionMetadata {
  readonly type: StoredCollectionType;
  /** The id in the keys of the element records. */
  readonly id: CollectionId;
  /** Number of elements, as clients count them. */
  readonly count: number;
  /** Type-specific metadata. */
  readonly details: Buffer;
}

export interface InlineMetadata {
  readonly type: InlineType;
  readonly id?: undefined;
  readonly count: number;
  readonly records: Buffer;
}

export type AnyMetadata = CollectionMetadata | InlineMetadata;

export interface ChunksMetadata {
  /** The id in the keys of the chunk records. */
  readonly id: CollectionId;
  /** The length of the whole string, in bytes. */
  readonly length: number;
  readonly chunkBytes: number;
}

/**
 * The metadata of chunked strings that was passed to a command in place of a value. Object identity distinguishes it from a
 * client's bytes.
 */
const PLACEHOLDERS = new WeakSet<Buffer>();

/** Returns whether the value begins with the mark. If not, it is a plain string. */
export function isMarked(stored: Buffer): boolean {
  return stored.length > MARK.length && countSharedBytes(stored, MARK) === MARK.length;
}

/** Returns undefined unless the marked value is an inline collection. */
function findInlineType(stored: Buffer): InlineType | undefined {
  const position = stored[MARK.length]! - INLINE;
  const type = position > STRING ? TYPES[position] : undefined;
  return type === 'string' || type === 'stream' ? undefined : type;
}

export function isInline(stored: Buffer): boolean {
  return isMarked(stored) && findInlineType(stored) !== undefined;
}

export function getStoredType(stored: Buffer): ValueType {
  if (!isMarked(stored) || stored[MARK.length] === CHUNKS) return 'string';
  const type = findInlineType(stored) ?? TYPES[stored[MARK.length]!];
  if (type === undefined) throw new DecodeError('a key has a value of an unknown type');
  return type;
}

/** Decodes the metadata of a collection. Returns undefined if the value is a string. */
export function decodeMetadata(stored: Buffer): AnyMetadata | undefined {
  const type = getStoredType(stored);
  if (type === 'string') return undefined;
  const reader = new ByteReader(stored, MARK.length + 1);
  const inlineType = findInlineType(stored);
  if (inlineType !== undefined)
    return { type: inlineType, count: reader.varint(), records: reader.raw(reader.remainingBytes) };
  const id = reader.raw(ID_BYTES);
  if (hasNegativeCount(stored)) return { type, id, count: 0, details: NO_DETAILS };
  const count = reader.varint();
  return {
    type,
    id,
    count,
    details: reader.remainingBytes === 0 ? NO_DETAILS : reader.raw(reader.remainingBytes),
  };
}

/** Earlier versions stored a count that fell below zero as one byte, which is an incomplete varint. */
export function hasNegativeCount(stored: Buffer): boolean {
  if (stored.length !== COUNT_AT + 1 || stored[COUNT_AT]! < 0x80) return false;
  return getStoredType(stored) !== 'string' && !isInline(stored);
}

export function encodeMetadata({ type, id, count, details }: CollectionMetadata): Buffer {
  const stored = Buffer.allocUnsafe(COUNT_AT + varintBytes(count) + details.length);
  copyBytes(MARK, 0, MARK.length, stored, 0);
  stored[MARK.length] = TYPES.indexOf(type);
  copyBytes(id, 0, ID_BYTES, stored, MARK.length + 1);
  copyBytes(details, 0, details.length, stored, writeVarint(stored, COUNT_AT, count));
  return stored;
}

export function encodeInline(type: StoredCollectionType, count: number, records: Buffer): Buffer {
  const stored = Buffer.allocUnsafe(MARK.length + 1 + varintBytes(count) + records.length);
  copyBytes(MARK, 0, MARK.length, stored, 0);
  stored[MARK.length] = INLINE + TYPES.indexOf(type);
  copyBytes(records, 0, records.length, stored, writeVarint(stored, MARK.length + 1, count));
  return stored;
}

/** Decodes the metadata of a chunked string. Returns undefined for any other value. */
export function decodeChunksMetadata(stored: Buffer): ChunksMetadata | undefined {
  if (!isMarked(stored) || stored[MARK.length] !== CHUNKS) return undefined;
  const reader = new ByteReader(stored, MARK.length + 1);
  const metadata = { id: reader.raw(ID_BYTES), length: reader.varint(), chunkBytes: reader.varint() };
  if (metadata.chunkBytes === 0) throw new DecodeError('pieces have no size');
  return metadata;
}

/** Returns the id in the keys of a value's elements or chunks, or undefined if the value is a single record. */
export function findElementsId(stored: Buffer): CollectionId | undefined {
  return (decodeMetadata(stored) ?? decodeChunksMetadata(stored))?.id;
}

export function encodeChunksMetadata({ id, length, chunkBytes }: ChunksMetadata): Buffer {
  const writer = new ByteWriter(40);
  writer.raw(MARK);
  writer.u8(CHUNKS);
  writer.raw(id);
  writer.varint(length);
  writer.varint(chunkBytes);
  return writer.take();
}

/** Returns a placeholder value that `encodeString` stores unescaped, as this metadata. */
export function createPlaceholder(metadata: ChunksMetadata): Buffer {
  const stored = encodeChunksMetadata(metadata);
  PLACEHOLDERS.add(stored);
  return stored;
}

export function encodeString(value: Buffer): Buffer {
  const isAmbiguous = value[0] === MARK[0] && value.subarray(0, MARK.length).equals(MARK);
  return isAmbiguous && !PLACEHOLDERS.has(value)
    ? Buffer.concat([ESCAPE, value.subarray(MARK.length)])
    : value;
}

/** Decodes a stored string. Throws `CommandRejection` if the value is a collection. For a string that may be chunked, see `readString`. */
export function decodeString(stored: Buffer): Buffer {
  if (!isMarked(stored)) return stored;
  if (getStoredType(stored) !== 'string') throw WRONG_TYPE;
  invariant(stored[MARK.length] === STRING, 'the metadata of chunks is read as a string');
  return Buffer.concat([MARK, stored.subarray(ESCAPE.length)]);
}

/** Returns what listings and watches show for a value: the string, or the type and size of a collection as JSON. */
export function toDisplayValue(stored: Buffer): Buffer {
  const metadata = decodeMetadata(stored);
  if (metadata === undefined) return decodeString(stored);
  return Buffer.from(JSON.stringify({ type: metadata.type, size: metadata.count }));
}
