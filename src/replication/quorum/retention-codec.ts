/**
 * Encodes notifications  between replicas of buckets with limits (`src/store/eventual/bucket-bounds.ts`). The code is
 * written by hand for speed, because there can be one for each write.
 *
 *   message: item*
 *   item:    what u8 | bucketId varint | key bytes | version varint      1 idle, 2 evicted, 3 no space
 *                                                  | frequency u8         4 used
 *
 * Notifications have no response, and lost ones are not resent.
 */
import { ByteReader, type ByteWriter, DecodeError } from '../../base/encoding/bytes.js';
import type { RemovalReason } from '../../store/eventual/bucket-bounds.js';

const IDLE = 1;
const EVICTED = 2;
const NO_SPACE = 3;
const USED = 4;

const CODE_OF_REASON: Readonly<Record<RemovalReason, number>> = {
  idle: IDLE,
  evicted: EVICTED,
  'no-room': NO_SPACE,
};

export function encodeRemoval(
  writer: ByteWriter,
  bucketId: number,
  reason: RemovalReason,
  key: Buffer,
  version: number,
): void {
  writer.u8(CODE_OF_REASON[reason]);
  writer.varint(bucketId);
  writer.bytes(key);
  writer.varint(version);
}

export function encodeUse(writer: ByteWriter, bucketId: number, key: Buffer, frequency: number): void {
  writer.u8(USED);
  writer.varint(bucketId);
  writer.bytes(key);
  writer.u8(frequency);
}

export interface RetentionNotificationHandler {
  removed(bucketId: number, reason: RemovalReason, key: Buffer, version: number): void;
  used(bucketId: number, key: Buffer, frequency: number): void;
}

/** Throws `DecodeError` for malformed bytes, after the notifications before them were handled. Keys are views of the body. */
export function decodeRetentionNotifications(body: Buffer, handler: RetentionNotificationHandler): void {
  const reader = new ByteReader(body);
  while (reader.remainingBytes > 0) {
    const what = reader.u8();
    const bucketId = reader.varint();
    const key = reader.bytes();
    if (what === USED) handler.used(bucketId, key, reader.u8());
    else handler.removed(bucketId, toRemovalReason(what), key, reader.varint());
  }
}

function toRemovalReason(what: number): RemovalReason {
  switch (what) {
    case IDLE:
      return 'idle';
    case EVICTED:
      return 'evicted';
    case NO_SPACE:
      return 'no-room';
    default:
      throw new DecodeError(`unknown notification kind ${what}`);
  }
}
