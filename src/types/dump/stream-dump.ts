/**
 * A stream in a dump of Redis. Numbers have the form of lengths, unless they are times (8 bytes) or ids of pending entries (16 bytes).
 *
 *   stream   = count | (base id | listpack)* | length | last id | first id² | greatest deleted id² | entries added² | count | group* | idempotency⁴
 *   listpack = live entries | deleted entries | count | common field* | 0 | entry*
 *   entry    = flags | both halves of the id, less those of the base | value* or (count | (field | value)*) | number of items before
 *   group    = name | last delivered id | entries read² | count | (id | delivered at | deliveries)* | count | consumer* | count⁵ | id*⁵
 *   consumer = name | seen at | active at³ | count | id*
 *   idempotency = duration | capacity | count | (producer | count | (name | id)*)* | ids added | duplicates
 *
 * ² from edition 2 (Redis 7.0), which is written here; ³ from edition 3 (Redis 7.2); ⁴ from edition 4 (Redis 8.6); ⁵ from edition
 * 5 (Redis 8.8).
 *
 * Quoin has neither XADD IDMP nor XNACK. So the idempotency records are skipped, and the pending entries that XNACK has released, which
 * edition 5 lists last, go to a consumer with an empty name. XPENDING of Redis shows the same name for them.
 */
import { type ByteWriter, DecodeError } from '../../base/encoding/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { EMPTY, parseInteger } from '../../keyspace/arguments.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { CommandRejection } from '../collections/command-rejection.js';
import type { StoredStreamEntry } from '../stream/stream.js';
import { type PendingEntry, UNKNOWN } from '../stream/stream-group.js';
import {
  decodeStreamId,
  encodeStreamId,
  getIdMs,
  getIdSequence,
  STREAM_ID_BYTES,
  type StreamId,
  streamId,
} from '../stream/stream-id.js';
import { decodeListpack } from './compact-lists.js';
import type { DumpReader } from './dump-reader.js';
import { encodeListpack, writeInt64, writeLength, writeLong, writeStrings } from './dump-writer.js';

/** Entries in each listpack that is written. */
const BLOCK_ENTRIES = 100;
const DELETED = 1n;
const HAS_COMMON_FIELDS = 2n;

const TOO_LARGE = new CommandRejection(
  ErrorReply.of(
    'VALUE_TOO_LARGE',
    `RESTORE takes streams whose entries have up to ${LIMITS.maxCombinedBytes} bytes`,
  ),
);

function writeId(writer: ByteWriter, id: StreamId): void {
  writeLong(writer, getIdMs(id));
  writeLong(writer, getIdSequence(id));
}

function writeBlock(writer: ByteWriter, entries: readonly StoredStreamEntry[]): void {
  const base = entries[0]!.id;
  const items = entries.flatMap(({ id, fields }) => [
    0n,
    getIdMs(id) - getIdMs(base),
    getIdSequence(id) - getIdSequence(base),
    BigInt(fields.length / 2),
    ...fields,
    BigInt(fields.length + 4),
  ]);
  writeStrings(writer, [
    encodeStreamId(base),
    encodeListpack([BigInt(entries.length), 0n, 0n, 0n, ...items]),
  ]);
}

function writeGroup(writer: ByteWriter, group: DumpedGroup, hasCounters: boolean): void {
  writeStrings(writer, [group.name]);
  writeId(writer, group.lastId);
  if (hasCounters) writeLong(writer, group.entriesRead);
  writeLength(writer, group.pending.length);
  for (const { id, deliveredAtMs, deliveries } of group.pending) {
    writer.raw(encodeStreamId(id));
    writeInt64(writer, BigInt(deliveredAtMs));
    writeLong(writer, deliveries);
  }
  writeLength(writer, group.consumers.length);
  for (const consumer of group.consumers) {
    writeStrings(writer, [consumer.name]);
    writeInt64(writer, BigInt(consumer.seenAtMs));
    writeLength(writer, consumer.pending.length);
    for (const { id } of consumer.pending) writer.raw(encodeStreamId(id));
  }
}

export function writeStream(writer: ByteWriter, stream: DumpedStream): void {
  const { entries } = stream;
  writeLength(writer, Math.ceil(entries.length / BLOCK_ENTRIES));
  for (let at = 0; at < entries.length; at += BLOCK_ENTRIES)
    writeBlock(writer, entries.slice(at, at + BLOCK_ENTRIES));
  writeLength(writer, entries.length);
  writeId(writer, stream.lastId);
  const hasCounters = stream.lacksCounters !== true;
  if (hasCounters) {
    for (const id of [stream.firstId, stream.maxDeletedId]) writeId(writer, id);
    writeLong(writer, stream.entriesAdded);
  }
  writeLength(writer, stream.groups.length);
  for (const group of stream.groups) writeGroup(writer, group, hasCounters);
}

type Delivery = Omit<PendingEntry, 'owner'>;

interface DumpedConsumer {
  readonly name: Buffer;
  readonly seenAtMs: number;
  readonly pending: readonly Delivery[];
}

interface DumpedGroup {
  readonly name: Buffer;
  readonly lastId: StreamId;
  readonly entriesRead: bigint;
  /** The pending entries of all consumers. */
  readonly pending: readonly Delivery[];
  readonly consumers: readonly DumpedConsumer[];
}

export interface DumpedStream {
  readonly entries: readonly StoredStreamEntry[];
  readonly firstId: StreamId;
  readonly lastId: StreamId;
  readonly maxDeletedId: StreamId;
  readonly entriesAdded: bigint;
  readonly groups: readonly DumpedGroup[];
  /** The stream is read from, or written in, edition 1, which lacks the greatest deleted id and the counts of added and read entries. */
  readonly lacksCounters?: true;
}

function check(condition: boolean, what: string): asserts condition {
  if (!condition) throw new DecodeError(`a stream has ${what}`);
}

/** A cursor over the items of one listpack. */
class Items {
  readonly #items: readonly Buffer[];
  #at = 0;

  constructor(items: readonly Buffer[]) {
    this.#items = items;
  }

  get isOver(): boolean {
    return this.#at === this.#items.length;
  }

  take(count: bigint): Buffer[] {
    check(count >= 0n && count <= this.#items.length - this.#at, 'a block that is too short');
    this.#at += Number(count);
    return this.#items.slice(this.#at - Number(count), this.#at);
  }

  /** Skips an item whose value follows from others, and returns it for checking. */
  redundant(): bigint | undefined {
    const value = parseInteger(this.take(1n)[0]!);
    return value === undefined ? undefined : BigInt(value);
  }

  integer(): bigint {
    const value = this.redundant();
    check(value !== undefined, 'text where a number belongs');
    return value;
  }
}

export function readStreamEntries(reader: DumpReader): StoredStreamEntry[] {
  const entries: StoredStreamEntry[] = [];
  // Common fields are stored with each entry, so a short dump can stand for very many bytes.
  let sizeBytes = 0;
  for (let left = reader.length(); left > 0; left--) {
    const name = reader.string();
    check(name.length === STREAM_ID_BYTES, 'a block without an id');
    const [base, items] = [decodeStreamId(name), new Items(decodeListpack(reader.string(), reader.isStrict))];
    const [liveCount, deletedCount] = [items.redundant(), items.redundant()];
    const common = items.take(items.integer());
    let isConsistent = items.redundant() === 0n;
    const entriesBefore = entries.length;
    let deleted = 0n;
    while (!items.isOver) {
      const flags = items.integer();
      const [ms, sequence] = [getIdMs(base) + items.integer(), getIdSequence(base) + items.integer()];
      const id = streamId(BigInt.asUintN(64, ms), BigInt.asUintN(64, sequence));
      const hasOwnFields = (flags & HAS_COMMON_FIELDS) === 0n;
      const fields = hasOwnFields
        ? items.take(2n * items.integer())
        : items.take(BigInt(common.length)).flatMap((value, n) => [common[n]!, value]);
      if (items.redundant() !== BigInt(hasOwnFields ? fields.length + 4 : common.length + 3))
        isConsistent = false;
      if ((flags & DELETED) !== 0n) {
        deleted++;
        continue;
      }
      check(id > (entries.at(-1)?.id ?? 0n), 'entries that are not in order');
      for (const { length } of fields) sizeBytes += length;
      if (sizeBytes > LIMITS.maxCombinedBytes) throw TOO_LARGE;
      entries.push({ id, fields });
    }
    isConsistent &&= liveCount === BigInt(entries.length - entriesBefore) && deletedCount === deleted;
    check(isConsistent || !reader.isStrict, 'a block whose counts are wrong');
  }
  return entries;
}

function readId(reader: DumpReader): StreamId {
  return streamId(reader.long(), reader.long());
}

function readTime(reader: DumpReader): number {
  return Math.min(Math.max(0, Number(reader.int64())), Number.MAX_SAFE_INTEGER);
}

/** Reads a list whose items begin with their names. */
function readNamed<Item>(reader: DumpReader, readItem: (name: Buffer) => Item): Item[] {
  const items = new Map<string, Item>();
  for (let left = reader.length(); left > 0; left--) {
    const name = reader.string();
    check(name.length <= LIMITS.maxKeyBytes, 'a name that is too long');
    check(!items.has(name.toString('latin1')), 'the same name twice');
    items.set(name.toString('latin1'), readItem(name));
  }
  return [...items.values()];
}

function readGroup(reader: DumpReader, groupName: Buffer, edition: number): DumpedGroup {
  const lastId = readId(reader);
  const entriesRead = edition >= 2 ? BigInt.asIntN(64, reader.long()) : UNKNOWN;
  const pending = reader.list(() => ({
    id: decodeStreamId(reader.raw(STREAM_ID_BYTES)),
    deliveredAtMs: readTime(reader),
    deliveries: reader.long(),
  }));
  // V8 hashes a bigint by its lowest 64 bits, which most ids share, so the keys are strings.
  const unowned = new Map(pending.map((delivery) => [delivery.id.toString(32), delivery]));
  check(unowned.size === pending.length || !reader.isStrict, 'the same pending entry twice');
  const claim = (): Delivery => {
    const id = decodeStreamId(reader.raw(STREAM_ID_BYTES)).toString(32);
    const delivery = unowned.get(id);
    check(delivery !== undefined, 'a consumer with an entry that is not pending');
    unowned.delete(id);
    return delivery;
  };
  const consumers = readNamed(reader, (name) => {
    const seenAtMs = readTime(reader);
    if (edition >= 3) readTime(reader);
    return { name, seenAtMs, pending: reader.list(claim) };
  });
  const released = edition >= 5 ? reader.list(claim) : [];
  check(unowned.size === 0, 'a pending entry without a consumer');
  if (released.length > 0) {
    const unnamed = consumers.find(({ name }) => name.length === 0);
    if (unnamed === undefined) consumers.push({ name: EMPTY, seenAtMs: 0, pending: released });
    else unnamed.pending = unnamed.pending.concat(released);
  }
  return { name: groupName, lastId, entriesRead, pending, consumers };
}

function skipIdempotencyRecords(reader: DumpReader): void {
  reader.long();
  reader.long();
  for (let producers = reader.length(); producers > 0; producers--) {
    reader.string();
    for (let records = reader.length(); records > 0; records--) {
      reader.string();
      readId(reader);
    }
  }
  reader.long();
  reader.long();
}

export function readStream(reader: DumpReader, edition: number): DumpedStream {
  const entries = readStreamEntries(reader);
  check(reader.length() === entries.length, 'a wrong length');
  const lastId = readId(reader);
  check(lastId >= (entries.at(-1)?.id ?? 0n), 'entries behind its last id');
  // The first id follows from the entries.
  if (edition >= 2) readId(reader);
  const maxDeletedId = edition >= 2 ? readId(reader) : 0n;
  const entriesAdded = edition >= 2 ? reader.long() : BigInt(entries.length);
  const groups = readNamed(reader, (name) => readGroup(reader, name, edition));
  if (edition >= 4) skipIdempotencyRecords(reader);
  const stream = { entries, firstId: entries[0]?.id ?? 0n, lastId, maxDeletedId, entriesAdded, groups };
  return edition >= 2 ? stream : { ...stream, lacksCounters: true };
}
