/**
 * The content of a snapshot, as it is installed and as its spool stores it: records with changes of slots, and then records with
 * log entries.
 *
 * Invariant: installing all changes in order gives the same slots, however many of them were installed before. So a replay that a
 * crash has interrupted starts again from the beginning.
 */
import { ByteReader } from '../../../base/encoding/bytes.js';
import { buffer, type Codec, listOf, record, u16, variants, varint } from '../../../base/encoding/codec.js';
import { readBucket, writeBucket } from '../../../keyspace/bucket-codec.js';
import type { BucketDescription } from '../../../keyspace/types.js';
import type { LogEntry } from '../../../protocol/log-core.js';
import type { TransferMachine } from '../../../store/machine/roles.js';

export type SlotChange =
  /** Later parts may have records of this bucket, which the log may open only after the snapshot's base. */
  | { readonly kind: 'bucket'; readonly bucket: BucketDescription }
  | { readonly kind: 'part'; readonly slot: number; readonly part: Buffer }
  /** The slot is whole, as of the entry `reflects`. */
  | { readonly kind: 'end'; readonly slot: number; readonly reflects: number; readonly history: Buffer }
  /** The slot has migrated to another group since the snapshot's base. */
  | { readonly kind: 'left'; readonly slot: number };

/** @level 3 */
export const SLOT_CHANGES: Codec<readonly SlotChange[]> = listOf(
  variants<SlotChange, 'kind'>('kind', {
    bucket: [1, { bucket: { minBytes: 1, write: writeBucket, read: readBucket } }],
    part: [2, { slot: u16, part: buffer }],
    end: [3, { slot: u16, reflects: varint, history: buffer }],
    left: [4, { slot: u16 }],
  }),
);

/** @level 3 */
export const LOG_ENTRIES: Codec<readonly LogEntry[]> = listOf(
  record<LogEntry>({ index: varint, term: varint, payload: buffer }),
);

/** Installs a change in a state machine that has the snapshot's metadata. */
export function installSlotChange(machine: TransferMachine, change: SlotChange): void {
  if (change.kind === 'bucket') machine.transfers.installBucket(change.bucket);
  else if (change.kind === 'end') {
    machine.transfers.installSlotHistory(change.slot, change.history);
    machine.transfers.setSlotReflects(change.slot, change.reflects);
  }
  // A later owner on this node may have taken the slot over.
  else if (!machine.slotTable.isHeld(change.slot)) return;
  else if (change.kind === 'part')
    machine.transfers.installSlotPart(change.slot, new ByteReader(change.part));
  else machine.transfers.leaveSlot(change.slot);
}

/** Makes the replica fetch slots that its snapshot lacks, while the log goes on. */
export function declareLacked(machine: TransferMachine, slots: readonly number[]): void {
  machine.declareMissing(slots);
  machine.slotRepairs.causes.markUndamaged(slots);
}
