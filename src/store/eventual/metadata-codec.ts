/**
 * The part of a checkpoint's note that describes the eventual buckets, in addition to their records:
 *
 *   format u8 (1, 2, 3) | flags u8, when 3 | highestVersion varint | replicasSince varint, with flag 2 | bucket count varint | bucket*
 *   bucket:  id varint | flushedThrough varint | highestVersion varint | purges | removals, when 3
 *   purges, removals:  lowest varint | count varint | (slot, less the one before, varint | value - lowest varint)*
 *
 * The values of purges are the times up to which slots were purged, those of removals the bounds of `removal-bounds.ts`.
 *
 * Format 2 also says that this node had lost its disk and has been filled again (`protocol/anti-entropy/filling.ts`); it is
 * written only then. Programs that know only format 1 refuse it: they would not know that a node that lost its disk must not
 * answer reads. Format 3 is written when a bucket has removed records by itself, or replicas have changed; there flag 1 has the
 * meaning of format 2.
 */
import { ByteReader, ByteWriter, DecodeError } from '../../base/encoding/bytes.js';
import { SLOT_COUNT } from '../../base/slots.js';
import type { SlotVersions } from './removal-bounds.js';
import type { BucketMetadata } from './stored-bucket.js';

const FORMAT = 1;
const FILLED_FORMAT = 2;
const REMOVALS_FORMAT = 3;

/** Flags of format 3. */
const FILLED = 1;
const REPLICAS_CHANGED = 2;

type BySlot = readonly (readonly [slot: number, value: number])[];

export interface StoreMetadata {
  /** The highest version seen by this node in any bucket, including dropped ones. */
  readonly highestVersion: number;
  /** This node had lost its disk and has been filled again from the others. */
  readonly filled: boolean;
  /** The step of the change of replicas that the records reflect; 0: there was none. */
  readonly replicasSince: number;
  /** By bucket id. */
  readonly buckets: ReadonlyMap<number, BucketMetadata>;
}

export function encodeStoreMetadata({
  highestVersion,
  filled,
  replicasSince,
  buckets,
}: StoreMetadata): Buffer {
  const writer = new ByteWriter(256);
  const hasRemovals = replicasSince > 0 || [...buckets.values()].some(({ removals }) => removals.length > 0);
  if (hasRemovals) {
    writer.u8(REMOVALS_FORMAT);
    writer.u8((filled ? FILLED : 0) | (replicasSince > 0 ? REPLICAS_CHANGED : 0));
  } else writer.u8(filled ? FILLED_FORMAT : FORMAT);
  writer.varint(highestVersion);
  if (replicasSince > 0) writer.varint(replicasSince);
  writer.varint(buckets.size);
  for (const [id, bucket] of buckets) {
    writer.varint(id);
    writer.varint(bucket.flushedThrough);
    writer.varint(bucket.highestVersion);
    encodeBySlot(writer, bucket.purges);
    if (hasRemovals) encodeBySlot(writer, bucket.removals);
  }
  return writer.take();
}

/** Encodes one value per slot. The slots must be in ascending order. */
function encodeBySlot(writer: ByteWriter, values: BySlot): void {
  let lowest = values[0]?.[1] ?? 0;
  for (const [, value] of values) lowest = Math.min(lowest, value);
  writer.varint(lowest);
  writer.varint(values.length);
  let lastSlot = 0;
  for (const [slot, value] of values) {
    writer.varint(slot - lastSlot);
    writer.varint(value - lowest);
    lastSlot = slot;
  }
}

/** Throws `DecodeError`. */
export function decodeStoreMetadata(bytes: Buffer): StoreMetadata {
  const reader = new ByteReader(bytes);
  const format = reader.u8();
  if (format < FORMAT || format > REMOVALS_FORMAT)
    throw new DecodeError(`format ${format} of eventual buckets' state is not known`);
  const flags = format === REMOVALS_FORMAT ? reader.u8() : 0;
  if (flags > (FILLED | REPLICAS_CHANGED))
    throw new DecodeError(`flags ${flags} of eventual buckets' state are not known`);
  const highestVersion = reader.varint();
  const replicasSince = (flags & REPLICAS_CHANGED) === 0 ? 0 : reader.varint();
  const buckets = new Map<number, BucketMetadata>();
  for (let left = readCount(reader); left > 0; left--) {
    const id = reader.varint();
    const flushedThrough = reader.varint();
    const highest = reader.varint();
    const purges = decodeBySlot(reader);
    const removals = format === REMOVALS_FORMAT ? decodeBySlot(reader) : [];
    buckets.set(id, { flushedThrough, highestVersion: highest, purges, removals });
  }
  reader.end();
  const filled = format === FILLED_FORMAT || (flags & FILLED) !== 0;
  return { highestVersion, filled, replicasSince, buckets };
}

function decodeBySlot(reader: ByteReader): [number, number][] {
  const lowest = reader.varint();
  const values: [number, number][] = [];
  let slot = 0;
  for (let left = readCount(reader); left > 0; left--) {
    slot += reader.varint();
    if (slot >= SLOT_COUNT) throw new DecodeError('a slot of a bucket does not exist');
    const value = lowest + reader.varint();
    if (value > Number.MAX_SAFE_INTEGER) throw new DecodeError('the value of a slot is too large');
    values.push([slot, value]);
  }
  return values;
}

/**
 * Encodes the bounds of removed versions that were raised since the last call, for an entry of the journal:
 *
 *   (bucketId varint | removals)*
 */
export function encodeRemovals(raised: ReadonlyMap<number, SlotVersions>): Buffer {
  const writer = new ByteWriter(256);
  for (const [id, bounds] of raised) {
    writer.varint(id);
    encodeBySlot(writer, bounds);
  }
  return writer.take();
}

/** Throws `DecodeError`. */
export function decodeRemovals(bytes: Buffer): Map<number, SlotVersions> {
  const reader = new ByteReader(bytes);
  const raised = new Map<number, SlotVersions>();
  while (reader.remainingBytes > 0) raised.set(reader.varint(), decodeBySlot(reader));
  return raised;
}

/** Reads a count of elements that take at least one byte each. */
function readCount(reader: ByteReader): number {
  const count = reader.varint();
  if (count > reader.remainingBytes) throw new DecodeError('a count is larger than the remaining data');
  return count;
}
