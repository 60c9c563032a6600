/**
 * A stream in a dump of Redis. Numbers have the form of lengths, unless they are times (8 bytes) or ids of pending entries (16 bytes).
 *
 *   stream   = count | (base id | listpack)* | length | last id | first id² | greatest deleted id² | entries added² | count | group*
 *   listpack = live entries | deleted entries | count | common field* | 0 | entry*
 *   entry    = flags | both halves of the id, less those of the base | value* or (count | (field | value)*) | number of items before
 *   group    = name | last delivered id | entries read² | count | (id | delivered at | deliveries)* | count | consumer*
 *   consumer = name | seen at | active at³ | count | id*
 *
 * ² from edition 2 (Redis 7.0), which is written here; ³ from edition 3 (Redis 7.2).
 */
import { type ByteWriter, DecodeError } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { parseInteger } from '../arguments.js';
import { Refusal } from '../collections/refusal.js';
import type { Stream, StreamEntry } from '../collections/stream.js';
import { type PendingEntry, type StreamGroup, UNKNOWN } from '../collections/stream-group.js';
import {
  idBytes,
  idIn,
  MAX_ID,
  msOf,
  STREAM_ID_BYTES,
  type StreamId,
  sequenceOf,
  streamId,
} from '../collections/stream-id.js';
import { ErrorReply } from '../reply.js';
import { type DumpReader, listpackIn } from './dump-reader.js';
import { listpackOf, writeInt64, writeLength, writeLong, writeStrings } from './dump-writer.js';

/** Entries in each listpack that is written. */
const BLOCK_ENTRIES = 100;
const DELETED = 1n;
const HAS_COMMON_FIELDS = 2n;

const TOO_LARGE = new Refusal(
  ErrorReply.of(
    'VALUE_TOO_LARGE',
    `RESTORE takes streams whose entries have up to ${LIMITS.maxCombinedBytes} bytes`,
  ),
);

function writeId(writer: ByteWriter, id: StreamId): void {
  writeLong(writer, msOf(id));
  writeLong(writer, sequenceOf(id));
}

function writeBlock(writer: ByteWriter, entries: readonly StreamEntry[]): void {
  const base = entries[0]!.id;
  const items = entries.flatMap(({ id, fields }) => [
    0n,
    msOf(id) - msOf(base),
    sequenceOf(id) - sequenceOf(base),
    BigInt(fields.length / 2),
    ...fields,
    BigInt(fields.length + 4),
  ]);
  writeStrings(writer, [idBytes(base), listpackOf([BigInt(entries.length), 0n, 0n, 0n, ...items])]);
}

function writeGroup(writer: ByteWriter, group: StreamGroup): void {
  writeStrings(writer, [group.name]);
  writeId(writer, group.lastId);
  writeLong(writer, group.entriesRead);
  writeLength(writer, group.pendingCount());
  for (const { id, deliveredAtMs, deliveries } of group.pendingRange(0n, MAX_ID, Infinity)) {
    writer.raw(idBytes(id));
    writeInt64(writer, BigInt(deliveredAtMs));
    writeLong(writer, deliveries);
  }
  writeLength(writer, group.consumerCount);
  for (const consumer of group.consumers()) {
    writeStrings(writer, [consumer.name]);
    writeInt64(writer, BigInt(consumer.seenAtMs));
    writeLength(writer, group.pendingCount(consumer));
    for (const { id } of group.pendingRange(0n, MAX_ID, Infinity, { consumer })) writer.raw(idBytes(id));
  }
}

export function writeStream(writer: ByteWriter, stream: Stream): void {
  const entries = stream.range(0n, MAX_ID, Infinity);
  writeLength(writer, Math.ceil(entries.length / BLOCK_ENTRIES));
  for (let at = 0; at < entries.length; at += BLOCK_ENTRIES)
    writeBlock(writer, entries.slice(at, at + BLOCK_ENTRIES));
  writeLength(writer, entries.length);
  for (const id of [stream.lastId, stream.firstId, stream.maxDeletedId]) writeId(writer, id);
  writeLong(writer, stream.entriesAdded);
  writeLength(writer, stream.groupCount);
  for (const group of stream.groups()) writeGroup(writer, group);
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
  readonly consumers: readonly DumpedConsumer[];
}

export interface DumpedStream {
  readonly entries: readonly StreamEntry[];
  readonly lastId: StreamId;
  readonly maxDeletedId: StreamId;
  readonly entriesAdded: bigint;
  readonly groups: readonly DumpedGroup[];
}

function check(condition: boolean, what: string): asserts condition {
  if (!condition) throw new DecodeError(`a stream of a dump has ${what}`);
}

/** The items of one listpack, from first to last. */
class Items {
  readonly #items: readonly Buffer[];
  #at = 0;

  constructor(listpack: Buffer) {
    this.#items = listpackIn(listpack);
  }

  get isOver(): boolean {
    return this.#at === this.#items.length;
  }

  take(count: bigint): Buffer[] {
    check(count >= 0n && count <= this.#items.length - this.#at, 'a block that is too short');
    this.#at += Number(count);
    return this.#items.slice(this.#at - Number(count), this.#at);
  }

  integer(): bigint {
    const value = parseInteger(this.take(1n)[0]!);
    check(value !== undefined, 'text where a number belongs');
    return BigInt(value);
  }
}

function readEntries(reader: DumpReader): StreamEntry[] {
  const entries: StreamEntry[] = [];
  // Common fields are stored with each entry, so a short dump can stand for very many bytes.
  let sizeBytes = 0;
  for (let left = reader.length(); left > 0; left--) {
    const name = reader.string();
    check(name.length === STREAM_ID_BYTES, 'a block without an id');
    const [base, items] = [idIn(name), new Items(reader.string())];
    items.take(2n);
    const common = items.take(items.integer());
    items.take(1n);
    while (!items.isOver) {
      const flags = items.integer();
      const [ms, sequence] = [msOf(base) + items.integer(), sequenceOf(base) + items.integer()];
      const id = streamId(BigInt.asUintN(64, ms), BigInt.asUintN(64, sequence));
      const fields =
        (flags & HAS_COMMON_FIELDS) === 0n
          ? items.take(2n * items.integer())
          : items.take(BigInt(common.length)).flatMap((value, n) => [common[n]!, value]);
      items.take(1n);
      if ((flags & DELETED) !== 0n) continue;
      check(id > (entries.at(-1)?.id ?? 0n), 'entries that are not in order');
      for (const { length } of fields) sizeBytes += length;
      if (sizeBytes > LIMITS.maxCombinedBytes) throw TOO_LARGE;
      entries.push({ id, fields });
    }
  }
  return entries;
}

function readId(reader: DumpReader): StreamId {
  return streamId(reader.long(), reader.long());
}

function readTime(reader: DumpReader): number {
  return Math.min(Math.max(0, Number(reader.raw(8).readBigInt64LE())), Number.MAX_SAFE_INTEGER);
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
  /** By the bytes of the id, until its consumer is known. */
  const unowned = new Map<string, Delivery>();
  for (let left = reader.length(); left > 0; left--) {
    const id = reader.raw(STREAM_ID_BYTES);
    unowned.set(id.toString('latin1'), {
      id: idIn(id),
      deliveredAtMs: readTime(reader),
      deliveries: reader.long(),
    });
  }
  const consumers = readNamed(reader, (name) => {
    const seenAtMs = readTime(reader);
    if (edition >= 3) readTime(reader);
    const pending: Delivery[] = [];
    for (let left = reader.length(); left > 0; left--) {
      const id = reader.raw(STREAM_ID_BYTES).toString('latin1');
      const delivery = unowned.get(id);
      check(delivery !== undefined, 'a consumer with an entry that is not pending');
      unowned.delete(id);
      pending.push(delivery);
    }
    return { name, seenAtMs, pending };
  });
  check(unowned.size === 0, 'a pending entry without a consumer');
  return { name: groupName, lastId, entriesRead, consumers };
}

export function readStream(reader: DumpReader, edition: 1 | 2 | 3): DumpedStream {
  const entries = readEntries(reader);
  check(reader.length() === entries.length, 'a wrong length');
  const lastId = readId(reader);
  check(lastId >= (entries.at(-1)?.id ?? 0n), 'entries behind its last id');
  // The first id follows from the entries.
  if (edition >= 2) readId(reader);
  const maxDeletedId = edition >= 2 ? readId(reader) : 0n;
  const entriesAdded = edition >= 2 ? reader.long() : BigInt(entries.length);
  const groups = readNamed(reader, (name) => readGroup(reader, name, edition));
  return { entries, lastId, maxDeletedId, entriesAdded, groups };
}

/** `stream`: a new one. */
export function restoreStream(stream: Stream, dumped: DumpedStream): void {
  for (const entry of dumped.entries) stream.add(entry);
  stream.lastId = dumped.lastId;
  stream.maxDeletedId = dumped.maxDeletedId;
  stream.entriesAdded = dumped.entriesAdded;
  for (const { name, lastId, entriesRead, consumers } of dumped.groups) {
    const group = stream.createGroup(name);
    group.lastId = lastId;
    group.entriesRead = entriesRead;
    for (const consumer of consumers) {
      const owner = group.see(consumer.name, consumer.seenAtMs).number;
      for (const delivery of consumer.pending) group.putPending({ ...delivery, owner });
    }
    group.save();
  }
  stream.save();
}
