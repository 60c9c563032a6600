/** Messages between the leader of a group and its members about slots that move to the group. */
import { type Codec, flag, listOf, record, u8, u16, varint } from '../../../base/encoding/codec.js';
import { FREEZE, type Freeze } from '../../../store/slots/slot-entries.js';
import type { MigratingSlot } from '../../../store/slots/slot-table.js';

/** How much a member has durably checkpointed of a slot that its group does not own yet. */
export const PROGRESS = {
  little: 0,
  /** All but recent changes. */
  nearlyAll: 1,
  all: 2,
} as const;

export interface OrderedSlot extends MigratingSlot {
  readonly isFrozen: boolean;
}

/** The leader's message that names the slots to fetch next. */
export interface SlotFetchOrder {
  /** The source group, and the index and term at which it froze the slots that are marked `isFrozen`. */
  readonly freeze: Freeze;
  readonly slots: readonly OrderedSlot[];
}

export const SLOT_FETCH_ORDER: Codec<SlotFetchOrder> = record({
  freeze: FREEZE,
  slots: listOf<OrderedSlot>(record({ slot: u16, move: varint, isFrozen: flag })),
});

export interface SlotImportProgress extends MigratingSlot {
  readonly progress: number;
}

export const SLOT_REPORT: Codec<readonly SlotImportProgress[]> = listOf<SlotImportProgress>(
  record({ slot: u16, move: varint, progress: u8 }),
);
