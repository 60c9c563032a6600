/**
 * Encodes a bucket's description for control commands and snapshot metadata:
 *
 *   format u8 (2) | id varint | name string | replication string | engine string | ttlMs varint
 *   | parts u8 (1: retention, 2: quorum, 4: primary, 8: slot, 16: history; in this order)
 *   retention = maxIdleMs varint | maxMemoryBytes varint | eviction string
 *   quorum    = n varint | r varint | w varint | flags u8 (1: read repair, 2: hinted handoff, 4: anti-entropy)
 *               | flushedThrough varint
 *   primary   = acks u8 (0, 1, 2: all)
 *   slot      = varint, the slot of all keys
 *   history   = varint, in bytes
 *
 * Each part is present when its bit is set. Format 1 ends after ttlMs and is still read. A string is a varint length and UTF-8
 * bytes.
 */
import { ByteReader, ByteWriter, DecodeError } from '../base/encoding/bytes.js';
import { type Codec, mapped, record, text, varint } from '../base/encoding/codec.js';
import { STORED_ENGINES } from '../engine/engines.js';
import { REPLICATIONS, type ReplicationName } from './replication-kinds/index.js';
import type { PolicyPart } from './replication-kinds/kind.js';
import { ErrorReply } from './reply.js';
import type { BucketDescription, EvictionPolicy, RetentionPolicy } from './types.js';

const FORMAT = 2;
const FORMAT_WITHOUT_PARTS = 1;
const HAS_RETENTION = 1;
const HAS_SLOT = 8;
const HAS_HISTORY = 16;
/** The policies of the replication kinds that have one, in the order of their bits. */
const POLICIES = REPLICATIONS.flatMap(({ policy }) => policy ?? []).sort(
  (left, right) => left.codecBit - right.codecBit,
);
const KNOWN_PARTS = POLICIES.reduce(
  (parts, { codecBit }) => parts | codecBit,
  HAS_RETENTION | HAS_SLOT | HAS_HISTORY,
);
const EVICTIONS: readonly EvictionPolicy[] = ['noeviction', 'lru', 'lfu'];

function nameCodec<Name extends string>(known: readonly Name[], what: string): Codec<Name> {
  return mapped(
    text,
    (value: Name): string => value,
    (sent) =>
      requireKnown(
        known.find((each) => each === sent),
        what,
      ),
  );
}

function requireKnown<Name>(found: Name | undefined, what: string): Name {
  if (found === undefined) throw new DecodeError(`a bucket has an unknown ${what}`);
  return found;
}

/** Looks into the registry at each use: simulated clusters add a replication to it. */
const replication: Codec<ReplicationName> = mapped(
  text,
  (name: ReplicationName): string => name,
  (sent) => requireKnown(REPLICATIONS.find(({ name }) => name === sent)?.name, 'replication'),
);

const fixedFields: Codec<Omit<BucketDescription, 'retention' | 'slot' | 'historyBytes' | keyof PolicyPart>> =
  record({
    id: varint,
    name: text,
    replication,
    engine: nameCodec(STORED_ENGINES, 'engine'),
    ttlMs: varint,
  });

const retentionPolicy: Codec<RetentionPolicy> = record({
  maxIdleMs: varint,
  maxMemoryBytes: varint,
  eviction: nameCodec(EVICTIONS, 'eviction'),
});

export function writeBucket(writer: ByteWriter, bucket: BucketDescription): void {
  writer.u8(FORMAT);
  fixedFields.write(writer, bucket);
  const { retention, slot, historyBytes } = bucket;
  const policies = POLICIES.filter((policy) => policy.appliesTo(bucket));
  let parts = (retention === undefined ? 0 : HAS_RETENTION) | (slot === undefined ? 0 : HAS_SLOT);
  if (historyBytes !== undefined) parts |= HAS_HISTORY;
  for (const { codecBit } of policies) parts |= codecBit;
  writer.u8(parts);
  if (retention !== undefined) retentionPolicy.write(writer, retention);
  for (const policy of policies) policy.write(writer, bucket);
  if (slot !== undefined) writer.varint(slot);
  if (historyBytes !== undefined) writer.varint(historyBytes);
}

export function readBucket(reader: ByteReader): BucketDescription {
  const format = reader.u8();
  if (format !== FORMAT && format !== FORMAT_WITHOUT_PARTS)
    throw new DecodeError(`bucket format ${format} is not known`);
  let bucket: BucketDescription = fixedFields.read(reader);
  const parts = format === FORMAT_WITHOUT_PARTS ? 0 : reader.u8();
  if ((parts & ~KNOWN_PARTS) !== 0) throw new DecodeError('a bucket has an unknown part');
  if ((parts & HAS_RETENTION) !== 0) bucket = { ...bucket, retention: retentionPolicy.read(reader) };
  for (const policy of POLICIES)
    if ((parts & policy.codecBit) !== 0) bucket = { ...bucket, ...policy.read(reader) };
  if ((parts & HAS_SLOT) !== 0) bucket = { ...bucket, slot: reader.varint() };
  if ((parts & HAS_HISTORY) !== 0) bucket = { ...bucket, historyBytes: reader.varint() };
  return bucket;
}

export function encodeBucket(bucket: BucketDescription): Buffer {
  const writer = new ByteWriter(64);
  writeBucket(writer, bucket);
  return writer.take();
}

function decodeBucket(bytes: Buffer): BucketDescription {
  const reader = new ByteReader(bytes);
  const bucket = readBucket(reader);
  reader.end();
  return bucket;
}

/** `decodeBucket` for the argument of a command: invalid bytes result in an error reply. */
export function tryDecodeBucket(bytes: Buffer): BucketDescription | ErrorReply {
  try {
    return decodeBucket(bytes);
  } catch (error) {
    if (error instanceof DecodeError) return ErrorReply.of('WRONG_ARGUMENTS', 'malformed bucket description');
    throw error;
  }
}
