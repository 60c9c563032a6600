/**
 * Reads the records of eventual buckets for a backup: encodes what one replica holds of some slots, and merges the responses of
 * several replicas.
 *
 *   response = nextSlot varint | record* | `LOSS_MARK` or nothing
 *   record = slot varint | key bytes | value bytes | version varint | expiresAtMs varint
 *
 * Tombstones are included, since another replica may still have what was deleted.
 */
import { ByteReader, ByteWriter } from '../../base/encoding/bytes.js';
import { SLOT_COUNT, slotToFirstKeyHash } from '../../base/slots.js';
import type { EngineRecord } from '../../engine/record.js';
import type { QuorumPolicy } from '../../keyspace/types.js';
import { SELF, toMemberBit } from '../../protocol/quorum/replica-parts.js';
import { isDead, type ReplicaSet } from '../../protocol/quorum/types.js';
import type { RepairContents } from '../../store/eventual/repair-contents.js';

/** No further slot is read once a response has grown past this size. */
const MAX_RESPONSE_BYTES = 256 * 1024;
/** Flushed records add nothing to a response, so the number of records is limited too. */
const MAX_VISITED_RECORDS = 16_384;

/** A last record with this slot and empty fields says that damage has destroyed records of the bucket. @level 5 */
const LOSS_MARK = SLOT_COUNT;
const EMPTY_FIELDS = Buffer.alloc(4);

export function readHeldSlots(
  contents: RepairContents,
  bucketId: number,
  firstSlot: number,
  endSlot: number,
  hasLoss = false,
): Buffer {
  const records = new ByteWriter(4096);
  let slot = firstSlot;
  let visited = 0;
  for (
    ;
    slot < endSlot && records.lengthBytes < MAX_RESPONSE_BYTES && visited < MAX_VISITED_RECORDS;
    slot++
  ) {
    const keyCount = contents.keyCountInSlot(bucketId, slot);
    if (keyCount === 0) continue;
    visited += keyCount;
    contents.scanRange(
      bucketId,
      slotToFirstKeyHash(slot),
      slotToFirstKeyHash(slot + 1),
      (_keyHash, key, record) => {
        records.varint(slot);
        records.bytes(key);
        records.bytes(record.value);
        records.varint(record.version);
        records.varint(record.expiresAtMs);
        return true;
      },
    );
  }
  if (hasLoss) {
    records.varint(LOSS_MARK);
    records.raw(EMPTY_FIELDS);
  }
  const response = new ByteWriter(records.lengthBytes + 8);
  response.varint(slot);
  response.raw(records.view());
  return response.take();
}

/**
 * Returns whether the replicas that have `responders` are certain to include one of the `w` that acknowledged any write. Fewer than
 * min(r, w) may all have missed a change of replicas (`cluster/replica-changes.ts`), and the writes since.
 */
export function haveEveryWrite(
  { members, others, includesSelf, parts }: ReplicaSet,
  responders: ReadonlySet<string>,
  policy: Pick<QuorumPolicy, 'r' | 'w'>,
): boolean {
  const enough = (count: number, size: number, r: number, w: number): boolean =>
    count >= Math.max(size - Math.min(size, w) + 1, Math.min(size, r, w));
  if (parts === undefined) return enough(responders.size, members.length, policy.r, policy.w);
  let bits = 0;
  for (const [index, other] of others.entries()) if (responders.has(other)) bits |= toMemberBit(index);
  if (includesSelf && members.some((id) => !others.includes(id) && responders.has(id))) bits |= SELF;
  return parts.every((part) => {
    let count = 0;
    for (let left = bits & part.members; left !== 0; left &= left - 1) count++;
    return enough(count, part.size, part.r ?? policy.r, part.w ?? policy.w);
  });
}

export interface MergedSlots {
  /** The first slot that the result does not cover. */
  readonly nextSlot: number;
  readonly hasLoss: boolean;
  readonly records: readonly (EngineRecord & { readonly key: Buffer })[];
}

/** Returns the newest record of each live key, in the slots that all responses cover. */
export function mergeResponses(
  responses: readonly Buffer[],
  flushedThrough: number,
  nowMs: number,
): MergedSlots {
  const readers = responses.map((response) => new ByteReader(response));
  const nextSlot = Math.min(...readers.map((reader) => reader.varint()));
  const newest = new Map<string, EngineRecord & { readonly key: Buffer }>();
  let hasLoss = false;
  for (const reader of readers)
    while (reader.remainingBytes > 0) {
      const slot = reader.varint();
      const record = {
        key: reader.bytes(),
        value: reader.bytes(),
        version: reader.varint(),
        expiresAtMs: reader.varint(),
      };
      hasLoss ||= slot === LOSS_MARK;
      if (slot >= nextSlot || record.version <= flushedThrough) continue;
      const name = record.key.toString('latin1');
      const known = newest.get(name);
      if (known === undefined || record.version > known.version) newest.set(name, record);
    }
  return { nextSlot, hasLoss, records: [...newest.values()].filter((record) => !isDead(record, nowMs)) };
}
