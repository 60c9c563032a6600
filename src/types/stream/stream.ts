/**
 * A stream: entries in the order of their ids, and consumer groups (`stream-group.ts`). Its key stays when it has no entries.
 *
 *   section 1   generation u32 | id -> block varint | (field bytes | value bytes)*
 *   section 2   name of a group -> its state
 *   section 3   number of a group u32 | ... -> its consumers and pending entries
 *   details     last id | greatest deleted id | last trimmed id | entries added i64
 *               | generation, groups created, last block, its entries, its bytes: varints
 *
 * A trim moves the last trimmed id, and discards the entries up to it. When XSETID makes such ids usable again, a new
 * *generation* begins.
 *
 * Redis keeps entries in blocks, and an approximate trim (`~`) removes only whole blocks. Each entry stores the number of its
 * block, so that these trims remove about the same entries here.
 *
 * Invariant: no record of the current generation up to the last trimmed id is read or written.
 */
import { ByteSpan } from '../../base/encoding/byte-span.js';
import { ByteReader, ByteWriter } from '../../base/encoding/bytes.js';
import { invariant } from '../../base/errors.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import { type Collection, findCollection, openOrCreateCollection } from '../collections/collection.js';
import { DEFAULT_LIMITS } from '../collections/encoding-limits.js';
import type { RecordVisitor, Section, WalkOptions } from '../collections/section.js';
import { numberBytes, readCounter, StreamGroup, writeCounter } from './stream-group.js';
import {
  bytesAfterId,
  decodeStreamId,
  encodeStreamId,
  MAX_ID,
  STREAM_ID_BYTES,
  type StreamId,
} from './stream-id.js';

const ENTRIES = 1;
const GROUPS = 2;
export const GROUP_RECORDS = 3;

/** The default of Redis's `stream-node-max-bytes`. */
const BLOCK_BYTES = 4096;

export interface StoredStreamEntry {
  readonly id: StreamId;
  /** Alternating fields and values. */
  readonly fields: readonly Buffer[];
}

/** Gets an entry as it is stored. */
type EntryVisitor = (encodedId: ByteSpan, fields: readonly ByteSpan[]) => void;

function decodeFields({ bytes, start, end }: ByteSpan): ByteSpan[] {
  const reader = new ByteReader(bytes, start, end);
  reader.varint();
  const fields: ByteSpan[] = [];
  while (reader.remainingBytes > 0) fields.push(reader.span());
  return fields;
}

const toBuffers = (spans: readonly ByteSpan[]): Buffer[] => spans.map((span) => span.toBuffer());

export class Stream {
  /** The next entry gets a greater id. */
  #lastId: StreamId = 0n;
  /** The greatest id that XDEL has removed. */
  maxDeletedId: StreamId = 0n;
  /** The number of entries that were ever added. */
  entriesAdded = 0n;
  #trimmedId: StreamId = 0n;
  #generation = 0;
  #groupsCreated = 0;
  /** The block that gets the next entry, unless it is full. */
  #block = { number: 0, entries: 0, sizeBytes: 0 };
  #entries: Section;
  readonly #collection: Collection;

  /** Returns undefined if the key does not exist. */
  static find(keyspace: KeySpace, key: Buffer): Stream | undefined {
    const collection = findCollection(keyspace, key, 'stream');
    return collection && new Stream(collection);
  }

  /** Returns the existing stream, or a new one. */
  static open(keyspace: KeySpace, key: Buffer): Stream {
    return new Stream(openOrCreateCollection(keyspace, key, 'stream'));
  }

  private constructor(collection: Collection) {
    this.#collection = collection;
    if (collection.details.length > 0) {
      const reader = new ByteReader(collection.details);
      this.#lastId = decodeStreamId(reader.raw(STREAM_ID_BYTES));
      this.maxDeletedId = decodeStreamId(reader.raw(STREAM_ID_BYTES));
      this.#trimmedId = decodeStreamId(reader.raw(STREAM_ID_BYTES));
      this.entriesAdded = readCounter(reader);
      this.#generation = reader.varint();
      this.#groupsCreated = reader.varint();
      this.#block = { number: reader.varint(), entries: reader.varint(), sizeBytes: reader.varint() };
    }
    this.#entries = this.#entriesOfGeneration();
  }

  #entriesOfGeneration(): Section {
    return this.#collection.section(ENTRIES).part(numberBytes(this.#generation));
  }

  /** To be called once, after all changes of entries, ids or the list of groups. */
  save(): void {
    const writer = new ByteWriter(96);
    for (const id of [this.#lastId, this.maxDeletedId, this.#trimmedId]) writer.raw(encodeStreamId(id));
    writeCounter(writer, this.entriesAdded);
    const { number, entries, sizeBytes } = this.#block;
    for (const each of [this.#generation, this.#groupsCreated, number, entries, sizeBytes])
      writer.varint(each);
    this.#collection.details = writer.take();
    this.#collection.save();
  }

  get length(): number {
    return this.#collection.count;
  }

  /** Equals `length`, unless the stream has lost entries. */
  countEntries(): number {
    return this.#collection.countElements();
  }

  get lastId(): StreamId {
    return this.#lastId;
  }

  /** The id must not be below that of an entry. */
  set lastId(id: StreamId) {
    this.#lastId = id;
    if (id >= this.#trimmedId) return;
    // There are no entries, even if a count that was wrong says so.
    this.#collection.count = 0;
    this.#trimmedId = 0n;
    this.#generation++;
    this.#entries = this.#entriesOfGeneration();
  }

  // Reading entries

  /** Up to `limit` ids from `start` through `end`. */
  ids(start: StreamId, end: StreamId, limit: number, isReverse = false): StreamId[] {
    const range = this.#findRange(start, end, isReverse);
    return range === undefined ? [] : Array.from(this.#entries.iterateNames(limit, range), decodeStreamId);
  }

  #findRange(start: StreamId, end: StreamId, isReverse: boolean): WalkOptions | undefined {
    const first = start > this.#trimmedId ? start : this.#trimmedId + 1n;
    return first > end ? undefined : { from: encodeStreamId(first), to: bytesAfterId(end), isReverse };
  }

  range(start: StreamId, end: StreamId, limit: number, isReverse = false): StoredStreamEntry[] {
    const entries: StoredStreamEntry[] = [];
    this.forEachInRange(start, end, limit, isReverse, (encodedId, fields) =>
      entries.push({ id: decodeStreamId(encodedId.toBuffer()), fields: toBuffers(fields) }),
    );
    return entries;
  }

  forEachInRange(
    start: StreamId,
    end: StreamId,
    limit: number,
    isReverse: boolean,
    visit: EntryVisitor,
  ): void {
    const range = this.#findRange(start, end, isReverse);
    const visitRecord: RecordVisitor = (name, value) => {
      invariant(value !== undefined, 'the order of a stream has an entry that is not there');
      visit(name, decodeFields(value));
    };
    if (range !== undefined) this.#entries.forEachRecord(visitRecord, limit, range);
  }

  /** The id of the first entry, or 0 if the stream is empty. */
  get firstId(): StreamId {
    return this.ids(0n, MAX_ID, 1)[0] ?? 0n;
  }

  /** The id of the last entry, or 0 if the stream is empty. */
  get topId(): StreamId {
    return this.ids(0n, MAX_ID, 1, true)[0] ?? 0n;
  }

  has(id: StreamId): boolean {
    return id > this.#trimmedId && this.#entries.has(encodeStreamId(id));
  }

  /** Returns undefined if the entry does not exist. */
  readFields(id: StreamId): Buffer[] | undefined {
    const record = id > this.#trimmedId ? this.#entries.get(encodeStreamId(id)) : undefined;
    return record && toBuffers(decodeFields(new ByteSpan(record.value)));
  }

  /** Number of entries with a lower id. */
  countBefore(id: StreamId): number {
    return id > this.#trimmedId ? this.#entries.findRank(encodeStreamId(id)) - this.#trimmedCount : 0;
  }

  /** The number of trimmed entries that are not deleted yet. */
  get #trimmedCount(): number {
    return this.#entries.findRank(bytesAfterId(this.#trimmedId));
  }

  /** Returns undefined if the stream has lost entries, so that it has fewer than its count says. */
  #idAt(rank: number): StreamId | undefined {
    const name = this.#entries.nameAt(rank, bytesAfterId(this.#trimmedId));
    return name && decodeStreamId(name);
  }

  #readBlockNumber(id: StreamId): number {
    const record = this.#entries.get(encodeStreamId(id));
    invariant(record !== undefined, 'the order of a stream has an entry that is not there');
    return new ByteReader(record.value).varint();
  }

  /** The number of blocks, from that of the first entry through that of the last one. */
  get blockCount(): number {
    const firstId = this.length === 0 ? 0n : this.firstId;
    return firstId === 0n ? 0 : this.#readBlockNumber(this.topId) - this.#readBlockNumber(firstId) + 1;
  }

  // Changing entries

  /** The id must be greater than the last one. `blockEntries` is the maximum number of entries in a block; 0 means no limit. */
  add({ id, fields }: StoredStreamEntry, blockEntries = DEFAULT_LIMITS.streamBlockEntries): void {
    const sizeBytes = fields.reduce((sum, { length }) => sum + length + 1, 0);
    const isFull =
      (blockEntries > 0 && this.#block.entries >= blockEntries) ||
      this.#block.sizeBytes + sizeBytes >= BLOCK_BYTES;
    if (isFull || this.length === 0) this.#beginBlock();
    this.#block.entries++;
    this.#block.sizeBytes += sizeBytes;
    const writer = new ByteWriter(16 + sizeBytes + 4 * fields.length);
    writer.varint(this.#block.number);
    for (const field of fields) writer.bytes(field);
    this.#entries.put(encodeStreamId(id), writer.take());
    this.#lastId = id;
    this.entriesAdded++;
    this.#collection.count++;
  }

  #beginBlock(): void {
    this.#block = { number: this.#block.number + 1, entries: 0, sizeBytes: 0 };
  }

  /** Returns whether the entry existed. */
  remove(id: StreamId): boolean {
    if (id <= this.#trimmedId || !this.#entries.remove(encodeStreamId(id))) return false;
    this.#collection.count--;
    if (id > this.maxDeletedId) this.maxDeletedId = id;
    return true;
  }

  /** How many of the first `count` entries fill whole blocks. */
  inWholeBlocks(count: number): number {
    if (count === 0 || count === this.length) return count;
    const kept = this.#idAt(count);
    if (kept === undefined) return count;
    const block = this.#readBlockNumber(kept);
    if (this.#readBlockNumber(this.firstId) === block) return 0;
    let whole = count;
    this.#entries.walk((name) => this.#readBlockNumber(decodeStreamId(name)) === block && --whole > 0, {
      to: encodeStreamId(kept),
      isReverse: true,
    });
    return whole;
  }

  /** Removes the first entries, in a time that does not grow with their number. */
  trim(count: number): void {
    if (count === 0) return;
    const last = this.#idAt(count - 1);
    if (last === undefined) {
      const keptCount = Math.max(0, this.length - count);
      this.#collection.count = this.#collection.countElements();
      this.trim(Math.max(0, this.length - keptCount));
      return;
    }
    this.#entries.discard(bytesAfterId(this.#trimmedId), bytesAfterId(last));
    this.#trimmedId = last;
    this.#collection.count -= count;
  }

  // Groups

  get #groups(): Section {
    return this.#collection.section(GROUPS);
  }

  /** The number of pending entries in all groups. */
  get pendingCount(): number {
    return this.groups().reduce((sum, group) => sum + group.pendingCount(), 0);
  }

  get groupCount(): number {
    return this.#groups.size;
  }

  /** Returns undefined if the group does not exist. */
  group(name: Buffer): StreamGroup | undefined {
    return StreamGroup.find(this.#groups, this.#collection.section(GROUP_RECORDS), name);
  }

  /** Returns all groups, sorted by name. */
  groups(): StreamGroup[] {
    return this.#groups.names().map((name) => this.group(name)!);
  }

  /** There must be no group of this name. The caller saves the group and the stream. */
  createGroup(name: Buffer): StreamGroup {
    return new StreamGroup(
      this.#groups,
      this.#collection.section(GROUP_RECORDS),
      name,
      this.#groupsCreated++,
    );
  }
}
