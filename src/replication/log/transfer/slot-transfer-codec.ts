/**
 * The messages by which members of a group exchange slots: a request, the response in chunks, and progress reports.
 *
 *   chunk = transferId | number | isLast u8 | index | term | count | bucket* | count u32 | (slot u16 | content u8 | rest)*
 *           rest of `same`: state; of `part`: part; of `lastPart`: part | state; of `salvage`: a part of the salvaged records (`store/slots/salvaged-records.ts`) part  = length u32 | bytes (`store/slots/slot-stream.ts`) state = reflectsIndex | history bytes
 *
 * All integers are varints unless the list says otherwise.
 */
import { ByteReader } from '../../../base/encoding/bytes.js';
import { type Codec, flag, listOf, optional, record, u16, varint } from '../../../base/encoding/codec.js';
import { readBucket } from '../../../keyspace/bucket-codec.js';
import type { BucketDescription } from '../../../keyspace/types.js';
import { MESSAGE, type MessageKind } from '../../../peers/frame.js';
import type { LastChange } from '../../../store/slots/missing-slots.js';
import type { MigratingSlot } from '../../../store/slots/slot-table.js';

/** Kinds of messages that belong to a transfer. */
export const SLOT_TRANSFER_KINDS: readonly MessageKind[] = [
  MESSAGE.slotRequest,
  MESSAGE.slotChunk,
  MESSAGE.slotProgress,
];

/** Kinds of content that a chunk has for a slot. */
export const CONTENT = {
  /** The slot has moved to another group. */
  left: 0,
  /** The receiver has the same records already. */
  same: 1,
  /** A part with more to follow. */
  part: 2,
  lastPart: 3,
  /** The slot is missing at the sender too. This is a part of what the sender can still read. */
  salvage: 4,
  /** A part after which only recent changes are left. The rest follows when the slot is frozen. */
  nearlyAll: 5,
} as const;

/** A slot in a request. `move` is the migration that brought the slot to the group. */
export interface WantedSlot extends MigratingSlot {
  /** The fingerprint of the requester's content (`store/slots/fingerprints.ts`); 0 if it is unknown. */
  readonly fingerprint: number;
  /** Fingerprints of the sections of a large slot (`store/slots/slot-stream.ts`). */
  readonly sections: readonly number[];
}

/**
 * The extra fields in a request from a member of a migration's target group. The slot is sent while the source group still serves
 * it.
 */
export interface SlotMigrationRequest {
  /** The number of the requester's log. */
  readonly logNumber: number;
  /** The term of the entry `since`, as of which the slot is frozen. If `since` is 0, the slot is not frozen yet. */
  readonly term: number;
  /** Whether this request continues a transfer that has already begun. */
  readonly isRepeated: boolean;
}

export interface SlotRequest {
  readonly transferId: number;
  /** The slots must be as of this entry or a later one. */
  readonly since: number;
  /** The last change of the requester's state as of `since`. */
  readonly lastChange: LastChange;
  /** Whether no member has the slots intact, so that the sender should send what it can salvage. */
  readonly wantsSalvage: boolean;
  readonly slots: readonly WantedSlot[];
  readonly movement: SlotMigrationRequest | undefined;
}

export const SLOT_REQUEST: Codec<SlotRequest> = record({
  transferId: varint,
  since: varint,
  lastChange: record<LastChange>({ version: varint, timeMs: varint }),
  wantsSalvage: flag,
  slots: listOf<WantedSlot>(
    record({ slot: u16, move: varint, fingerprint: varint, sections: listOf(varint) }),
  ),
  movement: optional<SlotMigrationRequest>(record({ logNumber: varint, term: varint, isRepeated: flag })),
});

export interface SlotChunk {
  readonly transferId: number;
  /** Counts the chunks of the transfer from 0. */
  readonly number: number;
  readonly isLast: boolean;
  /** The newest entry that any content of the chunk reflects, and its term (0 if unknown). */
  readonly index: number;
  readonly term: number;
  readonly buckets: readonly BucketDescription[];
  /** A reader positioned at the slot count, which is followed by the slots' contents. */
  readonly reader: ByteReader;
}

export function decodeSlotChunk(body: Buffer): SlotChunk {
  const reader = new ByteReader(body);
  const transferId = reader.varint();
  const number = reader.varint();
  const isLast = reader.u8() === 1;
  const [index, term] = [reader.varint(), reader.varint()];
  const buckets: BucketDescription[] = [];
  for (let left = reader.varint(); left > 0; left--) buckets.push(readBucket(reader));
  return { transferId, number, isLast, index, term, buckets, reader };
}

export interface SlotProgress {
  readonly transferId: number;
  /** From the receiver: all chunks before this one are installed. From the sender it is always 0, and the message is a keepalive. */
  readonly next: number;
}

export const SLOT_PROGRESS: Codec<SlotProgress> = record({ transferId: varint, next: varint });
