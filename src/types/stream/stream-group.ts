/**
 * A consumer group of a stream (`stream.ts`): its consumers, and the entries that were delivered to them and not acknowledged,
 * which are *pending*.
 *
 *   state                         number varint | last delivered id | entries read i64 (-1: unknown) | consumers created varint
 *   after the group's number:
 *     1 | name of a consumer      its number varint | last seen, ms varint | last active, ms + 1 varint, if that differs
 *     2 | number of a consumer    its name
 *     3 | id                      number of the consumer varint | delivered, ms varint | deliveries i64
 *     4 | number of a consumer | id
 *
 * Numbers in names are u32, and are not used twice. Times are those of the log. As in Redis, reading, claiming and acknowledging
 * do not count as changes of the key: they leave the metadata unchanged, so they neither abort a WATCH nor wake a reader, unless
 * they create a consumer.
 *
 * Invariant: kinds 3 and 4 have the same ids.
 */
import { ByteReader, ByteWriter } from '../../base/encoding/bytes.js';
import { ELEMENTS_LOST } from '../collections/command-rejection.js';
import type { Section } from '../collections/section.js';
import { bytesAfterId, decodeStreamId, encodeStreamId, STREAM_ID_BYTES, type StreamId } from './stream-id.js';

const CONSUMERS = Buffer.from([1]);
const NAMES = Buffer.from([2]);
const PENDING = Buffer.from([3]);
const OWNED = Buffer.from([4]);

/** The value of `entriesRead` when that number is not known. */
export const UNKNOWN = -1n;

export const NEVER_ACTIVE = -1;

export interface Consumer {
  readonly name: Buffer;
  readonly number: number;
  readonly seenAtMs: number;
  /** When the consumer last got a new entry or claimed one, or `NEVER_ACTIVE`. */
  readonly activeAtMs: number;
}

export interface PendingEntry {
  readonly id: StreamId;
  /** The number of its consumer. */
  readonly owner: number;
  readonly deliveredAtMs: number;
  readonly deliveries: bigint;
}

export function numberBytes(number: number): Buffer {
  const bytes = Buffer.allocUnsafe(4);
  bytes.writeUInt32BE(number);
  return bytes;
}

/** Clients can set counters to any integer of 64 bits. One that passes the greatest value wraps around, as in Redis. */
export function writeCounter(writer: ByteWriter, counter: bigint): void {
  const bytes = Buffer.allocUnsafe(8);
  bytes.writeBigInt64LE(BigInt.asIntN(64, counter));
  writer.raw(bytes);
}

export function readCounter(reader: ByteReader): bigint {
  return reader.raw(8).readBigInt64LE();
}

export class StreamGroup {
  readonly name: Buffer;
  /** The last entry that was delivered. */
  lastId: StreamId = 0n;
  /** How many entries were added to the stream up to that one, or `UNKNOWN`. */
  entriesRead = UNKNOWN;
  #consumersCreated = 0;
  readonly #number: number;
  readonly #groups: Section;
  readonly #records: Section;
  readonly #consumers: Section;
  readonly #pending: Section;

  /** `groups` holds the states of all groups, and `records` their other records. Returns undefined if the group does not exist. */
  static find(groups: Section, records: Section, name: Buffer): StreamGroup | undefined {
    const state = groups.get(name)?.value;
    if (state === undefined) return undefined;
    const reader = new ByteReader(state);
    const group = new StreamGroup(groups, records, name, reader.varint());
    group.lastId = decodeStreamId(reader.raw(STREAM_ID_BYTES));
    group.entriesRead = readCounter(reader);
    group.#consumersCreated = reader.varint();
    return group;
  }

  constructor(groups: Section, records: Section, name: Buffer, number: number) {
    this.name = name;
    this.#number = number;
    this.#groups = groups;
    this.#records = records.part(numberBytes(number));
    this.#consumers = this.#records.part(CONSUMERS);
    this.#pending = this.#records.part(PENDING);
  }

  /** To be called after a change of `lastId` or `entriesRead`. */
  save(): void {
    const writer = new ByteWriter(48);
    writer.varint(this.#number);
    writer.raw(encodeStreamId(this.lastId));
    writeCounter(writer, this.entriesRead);
    writer.varint(this.#consumersCreated);
    this.#groups.put(this.name, writer.take());
  }

  destroy(): void {
    this.#groups.remove(this.name);
    this.#records.discard();
  }

  // Consumers

  get consumerCount(): number {
    return this.#consumers.size;
  }

  /** Returns undefined if the consumer does not exist. */
  consumer(name: Buffer): Consumer | undefined {
    const record = this.#consumers.get(name);
    if (record === undefined) return undefined;
    const reader = new ByteReader(record.value);
    const number = reader.varint();
    const seenAtMs = reader.varint();
    return { name, number, seenAtMs, activeAtMs: reader.remainingBytes > 0 ? reader.varint() - 1 : seenAtMs };
  }

  /** Returns all consumers, sorted by name. */
  consumers(): Consumer[] {
    return this.#consumers.names().map((name) => this.consumer(name)!);
  }

  /** Notes that a consumer was seen, and creates it if it is new. */
  touchConsumer(name: Buffer, nowMs: number, activeAtMs: number): Consumer {
    const current = this.consumer(name);
    if (current?.seenAtMs === nowMs && current.activeAtMs === activeAtMs) return current;
    const number = current?.number ?? this.#consumersCreated++;
    this.#consumers.put(name, encodeConsumer(number, nowMs, activeAtMs));
    if (current === undefined) {
      this.#records.part(NAMES).put(numberBytes(number), name);
      this.save();
    }
    return { name, number, seenAtMs: nowMs, activeAtMs };
  }

  nameOfOwner({ owner }: PendingEntry): Buffer {
    const record = this.#records.part(NAMES).get(numberBytes(owner));
    if (record === undefined) throw ELEMENTS_LOST;
    return record.value;
  }

  /** Removes a consumer and drops its pending entries. Returns their number. */
  removeConsumer({ name, number }: Consumer): number {
    const owned = this.#ownedBy(number);
    const ids = owned.names();
    for (const id of ids) this.#pending.remove(id);
    owned.discard();
    this.#consumers.remove(name);
    this.#records.part(NAMES).remove(numberBytes(number));
    return ids.length;
  }

  // Pending entries

  #ownedBy(owner: number): Section {
    return this.#records.part(Buffer.concat([OWNED, numberBytes(owner)]));
  }

  #getPendingSection(consumer: Consumer | undefined): Section {
    return consumer === undefined ? this.#pending : this.#ownedBy(consumer.number);
  }

  /** Returns the number of pending entries of one consumer, or of the whole group. */
  pendingCount(consumer?: Consumer): number {
    return this.#getPendingSection(consumer).size;
  }

  /** Returns undefined if the entry is not pending. */
  pending(id: StreamId): PendingEntry | undefined {
    const record = this.#pending.get(encodeStreamId(id));
    if (record === undefined) return undefined;
    const reader = new ByteReader(record.value);
    return { id, owner: reader.varint(), deliveredAtMs: reader.varint(), deliveries: readCounter(reader) };
  }

  /** The greatest pending id, or undefined if nothing is pending. */
  get lastPendingId(): StreamId | undefined {
    return this.#pending.names(1, { isReverse: true }).map(decodeStreamId)[0];
  }

  /** Up to `limit` pending entries from `start` through `end`, of one consumer or of all. */
  pendingRange(start: StreamId, end: StreamId, limit: number, filter: PendingFilter = {}): PendingEntry[] {
    const { consumer, deliveredByMs = Number.POSITIVE_INFINITY } = filter;
    const found: PendingEntry[] = [];
    if (start > end || limit === 0) return found;
    this.#getPendingSection(consumer).walk(
      (name) => {
        const entry = this.pending(decodeStreamId(name));
        // The entry is missing only in a stream that has lost records.
        if (entry !== undefined && entry.deliveredAtMs <= deliveredByMs) found.push(entry);
        return found.length < limit;
      },
      { from: encodeStreamId(start), to: bytesAfterId(end) },
    );
    return found;
  }

  /** Makes an entry pending, and takes it from the consumer that had it. */
  putPending({ id, owner, deliveredAtMs, deliveries }: PendingEntry): void {
    const name = encodeStreamId(id);
    const formerOwner = this.pending(id)?.owner;
    if (formerOwner !== owner) {
      if (formerOwner !== undefined) this.#ownedBy(formerOwner).remove(name);
      this.#ownedBy(owner).put(name);
    }
    const writer = new ByteWriter(32);
    writer.varint(owner);
    writer.varint(deliveredAtMs);
    writeCounter(writer, deliveries);
    this.#pending.put(name, writer.take());
  }

  /** Returns whether the entry was pending. */
  acknowledge(id: StreamId): boolean {
    const entry = this.pending(id);
    if (entry === undefined) return false;
    const name = encodeStreamId(id);
    this.#ownedBy(entry.owner).remove(name);
    return this.#pending.remove(name);
  }

  // Groups that have lost records

  /** Whether the kinds of records that exist in pairs have equal counts. */
  get isConsistent(): boolean {
    const consumers = this.consumers();
    const ownedCount = consumers.reduce((sum, consumer) => sum + this.pendingCount(consumer), 0);
    return consumers.length === this.#records.part(NAMES).size && ownedCount === this.pendingCount();
  }

  /**
   * Restores the missing record of each pair, and drops a pending entry whose consumer is lost entirely. Returns whether it has changed
   * anything.
   */
  repair(): boolean {
    let changes = 0;
    const add = (section: Section, name: Buffer, value?: Buffer): void => {
      if (section.has(name)) return;
      section.put(name, value);
      changes++;
    };
    const drop = (section: Section, name: Buffer): void => {
      if (section.remove(name)) changes++;
    };
    const names = this.#records.part(NAMES);
    for (const { name, number } of this.consumers()) add(names, numberBytes(number), name);
    for (const numberName of names.names()) {
      const number = numberName.readUInt32BE();
      const name = names.get(numberName)!.value;
      add(this.#consumers, name, encodeConsumer(number, 0, 0));
      if (this.consumer(name)?.number !== number) drop(names, numberName);
      const owned = this.#ownedBy(number);
      for (const id of owned.names()) if (this.pending(decodeStreamId(id))?.owner !== number) drop(owned, id);
    }
    for (const id of this.#pending.names()) {
      const { owner } = this.pending(decodeStreamId(id))!;
      if (names.has(numberBytes(owner))) add(this.#ownedBy(owner), id);
      else drop(this.#pending, id);
    }
    return changes > 0;
  }
}

/**
 * Returns the value of a group's record for a log whose time is `nowMs`. An entry that was delivered later than that would not
 * become idle until the log has caught up. `name` begins with the number of the group.
 */
export function capDeliveryTime(name: Buffer, value: Buffer, nowMs: number): Buffer {
  if (name[numberBytes(0).length] !== PENDING[0]) return value;
  const reader = new ByteReader(value);
  const writer = new ByteWriter(value.length);
  writer.varint(reader.varint());
  writer.varint(Math.min(reader.varint(), Math.floor(nowMs)));
  writeCounter(writer, readCounter(reader));
  return writer.take();
}

function encodeConsumer(number: number, seenAtMs: number, activeAtMs: number): Buffer {
  const writer = new ByteWriter(16);
  writer.varint(number);
  writer.varint(seenAtMs);
  if (activeAtMs !== seenAtMs) writer.varint(activeAtMs + 1);
  return writer.take();
}

interface PendingFilter {
  readonly consumer?: Consumer | undefined;
  /** Entries that were delivered later are left out. */
  readonly deliveredByMs?: number;
}
