/**
 * Mutations and messages of the quorum cores as bytes, written by hand for speed (`src/base/encoding/codec.ts`). Numbers without a type are
 * varints.
 *
 *   version   7 bytes: u32 low, u24 high
 *   expiry    two bits of the header byte before it (0 never, 1 deleted, 2 given), then the milliseconds when given
 *
 *   mutation  u8 header (expiry), version, [expiry], bucketId, key (length and bytes), value (length and bytes)
 *   batch     mutations one after the other; messages, the journal and hints have the same bytes
 *
 *   mutate    u8 1 | purpose << 4 | 0x40 when durable; id, count, batch (length and bytes)
 *   mutated   u8 2; id, count, for each note: (position - previous position) * 4 + kind, the version when `newer`
 *   read      u8 3; id, count, for each query: u8 (0 nothing held, 1 version alone, 2 held), [version], bucketId, key
 *   records   u8 4; id, count, for each response: u8 kind | expiry << 4, then version, [expiry], [value] as the kind has them
 *
 * Numbers of kinds and purposes are append-only. A message ends with its last field; the caller checks that no bytes are left
 * over. Decoded keys, values and batches are views of the input. Decoding checks the whole batch, so that a later walk over it
 * never fails in the middle.
 */
import { ByteReader, ByteWriter, DecodeError } from '../../base/encoding/bytes.js';
import { buffer, type Codec, checked, record, varint } from '../../base/encoding/codec.js';
import {
  DELETED_MS,
  type Mutation,
  type MutationBatch,
  type MutationNote,
  type MutationPurpose,
  type QuorumMessage,
  type ReadQuery,
  type ReadResponse,
} from './types.js';

const TWO_32 = 2 ** 32;
/** Versions are below 2^53, so their part above 32 bits is below this. */
const HIGH_END = 2 ** 21;

const EXPIRY_NEVER = 0;
const EXPIRY_DELETED = 1;
const EXPIRY_GIVEN = 2;

function expiryKind(expiresAtMs: number): number {
  if (expiresAtMs === 0) return EXPIRY_NEVER;
  return expiresAtMs === DELETED_MS ? EXPIRY_DELETED : EXPIRY_GIVEN;
}

function readExpiry(reader: ByteReader, kind: number): number {
  if (kind === EXPIRY_NEVER) return 0;
  if (kind === EXPIRY_DELETED) return DELETED_MS;
  if (kind !== EXPIRY_GIVEN) throw new DecodeError(`no such kind of expiry: ${kind}`);
  return reader.varint();
}

export const VERSION_BYTES = 7;

export function writeVersion(writer: ByteWriter, version: number): void {
  writer.u32(version >>> 0);
  const high = Math.floor(version / TWO_32);
  writer.u16(high & 0xffff);
  writer.u8(high >>> 16);
}

export function readVersion(reader: ByteReader): number {
  const low = reader.u32();
  const middle = reader.u16();
  const high = reader.u8() * 65536 + middle;
  if (high >= HIGH_END) throw new DecodeError('version too great');
  return high * TWO_32 + low;
}

/** Encodes mutations one after the other; one encoder makes one batch at a time. */
export class MutationEncoder {
  readonly #writer = new ByteWriter();
  #count = 0;

  get count(): number {
    return this.#count;
  }

  get sizeBytes(): number {
    return this.#writer.lengthBytes;
  }

  /** Begins a batch, and drops mutations that were added but not taken. */
  begin(): void {
    this.#writer.reset();
    this.#count = 0;
  }

  add(bucketId: number, key: Buffer, value: Buffer, version: number, expiresAtMs: number): void {
    const writer = this.#writer;
    const expiry = expiryKind(expiresAtMs);
    writer.u8(expiry);
    writeVersion(writer, version);
    if (expiry === EXPIRY_GIVEN) writer.varint(expiresAtMs);
    writer.varint(bucketId);
    writer.bytes(key);
    writer.bytes(value);
    this.#count++;
  }

  /** Returns the batch and begins the next one. */
  take(): MutationBatch {
    const batch = { count: this.#count, bytes: this.#writer.take() };
    this.#count = 0;
    return batch;
  }
}

/** Keys and values are views of the batch. */
export type MutationVisitor = (
  bucketId: number,
  key: Buffer,
  value: Buffer,
  version: number,
  expiresAtMs: number,
  position: number,
) => void;

/** Visits the mutations of a batch in order and returns how many there are. Throws `DecodeError` when the bytes are not a batch. */
export function forEachMutation(bytes: Buffer, visitor: MutationVisitor): number {
  const reader = new ByteReader(bytes);
  let position = 0;
  while (reader.remainingBytes > 0) {
    const expiry = reader.u8();
    const version = readVersion(reader);
    const expiresAtMs = readExpiry(reader, expiry);
    const bucketId = reader.varint();
    const key = reader.bytes();
    visitor(bucketId, key, reader.bytes(), version, expiresAtMs, position);
    position++;
  }
  return position;
}

/** The mutations of a batch, in order. */
export function decodeMutations(batch: MutationBatch): Mutation[] {
  const mutations: Mutation[] = [];
  forEachMutation(batch.bytes, (bucketId, key, value, version, expiresAtMs) => {
    mutations.push({ bucketId, key, value, version, expiresAtMs });
  });
  return mutations;
}

/** Counts without creating views of keys and values. */
function countMutations(bytes: Buffer): number {
  const reader = new ByteReader(bytes);
  let count = 0;
  while (reader.remainingBytes > 0) {
    const expiry = reader.u8();
    readVersion(reader);
    readExpiry(reader, expiry);
    reader.varint();
    reader.skip(reader.varint());
    reader.skip(reader.varint());
    count++;
  }
  return count;
}

/** A batch as a field of other messages. */
export const mutationBatch: Codec<MutationBatch> = checked(
  record({ count: varint, bytes: buffer }),
  ({ count, bytes }) => countMutations(bytes) === count,
  'a batch of another count',
);

const MUTATE = 1;
const MUTATED = 2;
const READ = 3;
const RECORDS = 4;

const KIND_MASK = 0x0f;
const DURABLE = 0x40;

const PURPOSES: readonly MutationPurpose[] = ['write', 'repair', 'hint', 'anti-entropy'];
const NOTES: readonly MutationNote['what'][] = ['newer', 'lived', 'refused', 'ahead'];
const NEWER = 0;
const LIVED = 1;

const HOLDS_NOTHING = 0;
const VERSION_ALONE = 1;
const HOLDS = 2;

const RESPONSE_NONE = 0;
const RESPONSE_SAME = 1;
const RESPONSE_VERSION = 2;
const RESPONSE_RECORD = 3;
const RESPONSE_UNKNOWN_BUCKET = 4;
const RESPONSE_FILLING = 5;
const RESPONSE_REMOVED = 6;
const RESPONSE_DAMAGED = 7;

/** Most writes replace a live record, so these notes are shared objects: none is created for each write. */
const LIVED_NOTES: MutationNote[] = [];
const MAX_SHARED_NOTES = 4096;

/** The note that a live record was replaced. */
export function livedNote(position: number): MutationNote {
  if (position >= MAX_SHARED_NOTES) return { position, what: 'lived', version: 0 };
  for (let next = LIVED_NOTES.length; next <= position; next++)
    LIVED_NOTES.push({ position: next, what: 'lived', version: 0 });
  return LIVED_NOTES[position]!;
}

const NONE: ReadResponse = { what: 'none' };
const SAME: ReadResponse = { what: 'same' };
const UNKNOWN_BUCKET: ReadResponse = { what: 'unknown-bucket' };
const FILLING: ReadResponse = { what: 'filling' };
const DAMAGED: ReadResponse = { what: 'damaged' };

export function encodeQuorumMessage(writer: ByteWriter, message: QuorumMessage): void {
  switch (message.kind) {
    case 'mutate':
      writer.u8(MUTATE | (PURPOSES.indexOf(message.purpose) << 4) | (message.durable ? DURABLE : 0));
      writer.varint(message.id);
      writer.varint(message.batch.count);
      writer.bytes(message.batch.bytes);
      return;
    case 'mutated':
      writer.u8(MUTATED);
      writer.varint(message.id);
      encodeNotes(writer, message.notes);
      return;
    case 'read':
      writer.u8(READ);
      writer.varint(message.id);
      writer.varint(message.queries.length);
      for (const query of message.queries) encodeQuery(writer, query);
      return;
    case 'records':
      writer.u8(RECORDS);
      writer.varint(message.id);
      writer.varint(message.responses.length);
      for (const response of message.responses) encodeResponse(writer, response);
      return;
  }
}

/** Positions ascend: each mutation has at most one note. */
function encodeNotes(writer: ByteWriter, notes: readonly MutationNote[]): void {
  writer.varint(notes.length);
  let previous = 0;
  for (const note of notes) {
    const kind = NOTES.indexOf(note.what);
    writer.varint((note.position - previous) * 4 + kind);
    if (kind === NEWER) writeVersion(writer, note.version);
    previous = note.position;
  }
}

function encodeQuery(writer: ByteWriter, query: ReadQuery): void {
  if (query.knownVersion > 0) {
    writer.u8(HOLDS);
    writeVersion(writer, query.knownVersion);
  } else writer.u8(query.knownVersion === 0 ? HOLDS_NOTHING : VERSION_ALONE);
  writer.varint(query.bucketId);
  writer.bytes(query.key);
}

function encodeResponse(writer: ByteWriter, response: ReadResponse): void {
  switch (response.what) {
    case 'none':
      writer.u8(RESPONSE_NONE);
      return;
    case 'same':
      writer.u8(RESPONSE_SAME);
      return;
    case 'unknown-bucket':
      writer.u8(RESPONSE_UNKNOWN_BUCKET);
      return;
    case 'filling':
      writer.u8(RESPONSE_FILLING);
      return;
    case 'damaged':
      writer.u8(RESPONSE_DAMAGED);
      return;
    case 'removed':
      writer.u8(RESPONSE_REMOVED);
      writeVersion(writer, response.version);
      return;
    case 'version':
      encodeResponseHeader(writer, RESPONSE_VERSION, response.version, response.expiresAtMs);
      return;
    case 'record':
      encodeResponseHeader(writer, RESPONSE_RECORD, response.record.version, response.record.expiresAtMs);
      writer.bytes(response.record.value);
      return;
  }
}

function encodeResponseHeader(writer: ByteWriter, kind: number, version: number, expiresAtMs: number): void {
  const expiry = expiryKind(expiresAtMs);
  writer.u8(kind | (expiry << 4));
  writeVersion(writer, version);
  if (expiry === EXPIRY_GIVEN) writer.varint(expiresAtMs);
}

/** Throws `DecodeError` on anything that `encodeQuorumMessage` does not write. */
export function decodeQuorumMessage(reader: ByteReader): QuorumMessage {
  const header = reader.u8();
  const kind = header & KIND_MASK;
  if (kind !== MUTATE && header !== kind) throw new DecodeError(`no such quorum message: ${header}`);
  const id = reader.varint();
  const count = reader.varint();
  switch (kind) {
    case MUTATE: {
      if (header > (DURABLE | 0x3f)) throw new DecodeError(`no such quorum message: ${header}`);
      const bytes = reader.bytes();
      if (countMutations(bytes) !== count) throw new DecodeError('a batch of another count');
      return {
        kind: 'mutate',
        id,
        purpose: PURPOSES[(header >>> 4) & 3]!,
        durable: (header & DURABLE) !== 0,
        batch: { count, bytes },
      };
    }
    case MUTATED:
      return { kind: 'mutated', id, notes: decodeNotes(reader, count) };
    case READ: {
      const queries: ReadQuery[] = [];
      for (let i = 0; i < count; i++) queries.push(decodeQuery(reader));
      return { kind: 'read', id, queries };
    }
    case RECORDS: {
      const responses: ReadResponse[] = [];
      for (let i = 0; i < count; i++) responses.push(decodeResponse(reader));
      return { kind: 'records', id, responses };
    }
    default:
      throw new DecodeError(`no such quorum message: ${header}`);
  }
}

function decodeNotes(reader: ByteReader, count: number): MutationNote[] {
  const notes: MutationNote[] = [];
  let position = 0;
  for (let i = 0; i < count; i++) {
    const header = reader.varint();
    const kind = header % 4;
    const step = Math.floor(header / 4);
    if (i > 0 && step === 0) throw new DecodeError('two notes on one position');
    position += step;
    if (kind === LIVED) notes.push(livedNote(position));
    else {
      const version = kind === NEWER ? readVersion(reader) : 0;
      notes.push({ position, what: NOTES[kind]!, version });
    }
  }
  return notes;
}

function decodeQuery(reader: ByteReader): ReadQuery {
  const holds = reader.u8();
  if (holds > HOLDS) throw new DecodeError(`no such query: ${holds}`);
  let knownVersion = holds === VERSION_ALONE ? -1 : 0;
  if (holds === HOLDS) {
    knownVersion = readVersion(reader);
    if (knownVersion === 0) throw new DecodeError('a version of nothing');
  }
  const bucketId = reader.varint();
  return { bucketId, key: reader.bytes(), knownVersion };
}

function decodeResponse(reader: ByteReader): ReadResponse {
  const header = reader.u8();
  switch (header) {
    case RESPONSE_NONE:
      return NONE;
    case RESPONSE_SAME:
      return SAME;
    case RESPONSE_UNKNOWN_BUCKET:
      return UNKNOWN_BUCKET;
    case RESPONSE_FILLING:
      return FILLING;
    case RESPONSE_DAMAGED:
      return DAMAGED;
    case RESPONSE_REMOVED:
      return { what: 'removed', version: readVersion(reader) };
  }
  const kind = header & KIND_MASK;
  if (kind !== RESPONSE_VERSION && kind !== RESPONSE_RECORD)
    throw new DecodeError(`no such response: ${header}`);
  const version = readVersion(reader);
  const expiresAtMs = readExpiry(reader, header >>> 4);
  if (kind === RESPONSE_VERSION) return { what: 'version', version, expiresAtMs };
  return { what: 'record', record: { value: reader.bytes(), version, expiresAtMs } };
}
