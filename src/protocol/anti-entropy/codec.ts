/** The binary encoding of anti-entropy messages, documented in `docs/internals/formats/quorum.md`. Decoded batches are views of the input. */
import { type ByteReader, type ByteWriter, DecodeError } from '../../base/encoding/bytes.js';
import {
  buffer,
  type Codec,
  checked,
  flag,
  listOf,
  mapped,
  record,
  u8,
  u16,
  u32,
  variants,
  varint,
} from '../../base/encoding/codec.js';
import { SLOT_COUNT } from '../../base/slots.js';
import { mutationBatch, readVersion, VERSION_BYTES, writeVersion } from '../quorum/codec.js';
import { countChildren, KEY_HASH_LEVEL, offsetBytes, rangesAt, rangeWidth } from './merkle.js';
import {
  type ComparedRange,
  type ComparedResponse,
  type ListedRange,
  type NamedRecord,
  type PurgeNote,
  type RangeName,
  type RemovalState,
  type RepairMessage,
  type RepairRangeResponse,
  type RootOfBucket,
  WHOLE,
} from './messages.js';

/** Ascending numbers, delta-encoded. */
const ascending: Codec<readonly number[]> = mapped(
  listOf(varint),
  (numbers) => numbers.map((number, index) => number - (numbers[index - 1] ?? 0)),
  (steps) => {
    let sum = 0;
    return steps.map((step, index) => {
      if (index > 0 && step === 0) throw new DecodeError('the numbers of a list ascend');
      sum += step;
      return sum;
    });
  },
);

const slots = checked(ascending, (all) => (all.at(-1) ?? 0) < SLOT_COUNT, 'there is no such slot');

const root: Codec<RootOfBucket> = record({ bucketId: varint, flushedThrough: varint, low: u32, high: u32 });

const comparedRange: Codec<ComparedRange> = checked(
  record({ bucketId: varint, level: u8, index: varint, digests: listOf(u32) }),
  ({ level, index, digests }) =>
    level < KEY_HASH_LEVEL && index < rangesAt(level) && digests.length === countChildren(level),
  'there is no such range to compare',
);

/** Key hashes are multiples of 4. */
const skippedKeyHashes = mapped(
  varint,
  (skip: number) => skip / 4,
  (sent) => sent * 4,
);

const range: Codec<RangeName> = checked(
  record({ bucketId: varint, level: u8, index: varint, skip: skippedKeyHashes }),
  ({ level, index, skip }) => level <= KEY_HASH_LEVEL && index < rangesAt(level) && skip < rangeWidth(level),
  'there is no such range',
);

/** Key hashes and versions of thousands of records, in as few bytes as the level of the range allows. */
const listedRange: Codec<ListedRange> = {
  minBytes: range.minBytes + 5,
  write: writeListed,
  read: readListed,
};

function writeListed(writer: ByteWriter, listed: ListedRange): void {
  const { keyHashes, versions } = listed;
  const { level, index } = listed.range;
  range.write(writer, listed.range);
  writer.varint(keyHashes.length);
  const fromKeyHash = index * rangeWidth(level);
  const size = offsetBytes(level);
  for (let i = 0; i < keyHashes.length; i++) {
    let offset = (keyHashes[i]! - fromKeyHash) / 4;
    for (let byte = 0; byte < size; byte++) {
      writer.u8(offset % 256);
      offset = Math.floor(offset / 256);
    }
    writeVersion(writer, versions[i]!);
  }
  writer.u32(listed.digest);
}

function readListed(reader: ByteReader): ListedRange {
  const name = range.read(reader);
  const width = rangeWidth(name.level);
  const size = offsetBytes(name.level);
  const count = reader.varint();
  if (count * (size + VERSION_BYTES) > reader.remainingBytes)
    throw new DecodeError(`the message is too short for ${count} records`);
  const keyHashes: number[] = [];
  const versions: number[] = [];
  let previous = name.skip / 4;
  for (let i = 0; i < count; i++) {
    let offset = 0;
    for (let byte = 0, scale = 1; byte < size; byte++, scale *= 256) offset += reader.u8() * scale;
    if (offset < previous || offset * 4 >= width)
      throw new DecodeError('the key hashes of a list ascend within its range');
    previous = offset;
    keyHashes.push(name.index * width + offset * 4);
    versions.push(readVersion(reader));
  }
  return { range: name, keyHashes, versions, digest: reader.u32() };
}

const comparedResponse: Codec<ComparedResponse> = checked(
  record({ differing: u16, counts: listOf(varint) }),
  ({ differing, counts }) => counts.length === 0 || counts.length === countBits(differing),
  'each child that differs has a count, or none has',
);

function countBits(bits: number): number {
  let count = 0;
  for (let left = bits; left !== 0; left &= left - 1) count++;
  return count;
}

const rangeResponse: Codec<RepairRangeResponse> = record({
  resume: mapped(
    varint,
    (keyHashes: number) => (keyHashes === WHOLE ? 0 : keyHashes / 4 + 1),
    (sent) => (sent === 0 ? WHOLE : (sent - 1) * 4),
  ),
  wanted: ascending,
});

const slot = checked(varint, (value) => value < SLOT_COUNT, 'there is no such slot');
const notes: Codec<readonly PurgeNote[]> = listOf(record({ bucketId: varint, slot, throughMs: varint }));
const states: Codec<readonly RemovalState[]> = listOf(
  record({ bucketId: varint, hasLearned: flag, version: varint }),
);
const names: Codec<readonly NamedRecord[]> = listOf(record({ key: buffer, version: varint }));

const layout = { id: varint, group: varint, layout: u32, salt: u32 };
const slotDigests = { slots, digests: listOf(u32) };

export const repairMessage: Codec<RepairMessage> = checked(
  variants('kind', {
    roots: [1, { ...layout, buckets: listOf(root) }],
    compare: [2, { ...layout, ranges: listOf(comparedRange) }],
    list: [3, { id: varint, ranges: listOf(listedRange) }],
    want: [4, { id: varint, ranges: listOf(range) }],
    push: [5, { id: varint, batch: mutationBatch, notes }],
    'purge-query': [6, { id: varint, bucketId: varint, ...slotDigests }],
    'roots-answer': [
      17,
      { id: varint, agreed: flag, filling: flag, differing: ascending, skipped: ascending },
    ],
    'compare-answer': [18, { id: varint, ranges: listOf(comparedResponse) }],
    records: [19, { id: varint, batch: mutationBatch, ranges: listOf(rangeResponse) }],
    pushed: [20, { id: varint, notes }],
    'purge-answer': [21, { id: varint, equal: ascending }],
    purge: [32, { bucketId: varint, throughMs: varint, ...slotDigests }],
    compared: [33, { id: varint, buckets: states }],
    'compared-answer': [34, { id: varint, buckets: states }],
    replaced: [35, { bucketId: varint, unusedMs: varint, records: names }],
  }),
  (message) => !('digests' in message) || message.digests.length === message.slots.length,
  'each slot has a digest',
);
