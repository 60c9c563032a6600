/**
 * The text form of a watcher's position, which is URL-safe, and opaque to applications. It names the cluster and the bucket, so that a
 * position from elsewhere is recognized. Applications store positions, and nodes of all releases read them, so the form cannot change.
 */
import { ByteReader, DecodeError } from '../encoding/bytes.js';
import { type Codec, encode, listOf, record, u8, u32, varint } from '../encoding/codec.js';
import { forLongText } from '../encoding/long-text-pattern.js';
import { KEY_HASH_END } from '../slots.js';

const FORMAT = 1;
const BASE64URL = forLongText(/^[\w-]+$/);

/** A watcher that starts at this position gets a snapshot first. */
export const SNAPSHOT_POSITION = '0';

export interface GroupPosition {
  readonly group: number;
  readonly term: number;
  readonly version: number;
}

export interface WatchPosition {
  readonly groups: readonly GroupPosition[];
  /** The key hash up to which the snapshot has been read. `KEY_HASH_END` if it is complete or was not needed. */
  readonly readTo: number;
}

export interface BucketPosition extends WatchPosition {
  readonly cluster: number;
  readonly bucketId: number;
}

const sentPosition: Codec<BucketPosition & { readonly format: number }> = record({
  format: u8,
  cluster: u32,
  bucketId: varint,
  readTo: varint,
  groups: listOf(record<GroupPosition>({ group: varint, term: varint, version: varint })),
});

export function findGroupPosition({ groups }: WatchPosition, group: number): GroupPosition | undefined {
  return groups.find((known) => known.group === group);
}

export function encodeWatchPosition(position: BucketPosition): string {
  return encode(sentPosition, { ...position, format: FORMAT }).toString('base64url');
}

/** Returns undefined if the text is no position of a change. */
export function decodeWatchPosition(text: string): BucketPosition | undefined {
  if (!BASE64URL.test(text)) return undefined;
  try {
    const reader = new ByteReader(Buffer.from(text, 'base64url'));
    const sent = sentPosition.read(reader);
    reader.end();
    return sent.format === FORMAT && sent.readTo <= KEY_HASH_END ? sent : undefined;
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}
