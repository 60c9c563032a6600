/** Encodes a group's slots for checkpoints and snapshots. `docs/internals/formats/group.md` has the byte layout. */
import { type ByteReader, ByteWriter, DecodeError } from '../../base/encoding/bytes.js';
import { SLOT_COUNT } from '../../base/slots.js';
import type { SlotRange } from './slot-ranges.js';

/** These numbers are in checkpoints and snapshots, and must not change. */
export const SLOT_STATE = {
  /** The slot does not belong to the group. */
  absent: 0,
  owned: 1,
  /** The slot is migrating to another group. */
  frozen: 2,
  takenOver: 3,
  gone: 4,
  /** The group's log has all records of the slot, and moves them to their buckets (`../legacy/slot-arrivals.ts`). */
  arriving: 5,
  arrivingLate: 6,
} as const;

/** The states that a log decides. The others exist only in the encoding. */
export type LoggedState = (typeof SLOT_STATE)['absent' | 'owned' | 'frozen' | 'arriving'];

/** How each state is encoded if the group does not hold the node's copy of the slot. */
const NOT_HELD: ReadonlyMap<LoggedState, number> = new Map([
  [SLOT_STATE.absent, SLOT_STATE.absent],
  [SLOT_STATE.owned, SLOT_STATE.takenOver],
  [SLOT_STATE.frozen, SLOT_STATE.gone],
  [SLOT_STATE.arriving, SLOT_STATE.arrivingLate],
]);

/** Adjacent slots with equal fields. */
export interface SlotRun extends SlotRange {
  readonly state: LoggedState;
  /** Whether the replica that wrote the run held its node's copies. */
  readonly isHeld: boolean;
  readonly arrival: number;
  readonly move: number;
}

export function encodeSlotRuns(runs: readonly SlotRun[]): Buffer {
  const writer = new ByteWriter(64);
  writer.u32(runs.length);
  for (const { first, last, state, isHeld, arrival, move } of runs) {
    writer.u16(first);
    writer.u16(last);
    writer.u8(isHeld ? state : NOT_HELD.get(state)!);
    writer.varint(arrival);
    writer.varint(move);
  }
  return writer.take();
}

export function readSlotRuns(reader: ByteReader): SlotRun[] {
  const runs: SlotRun[] = [];
  for (let left = reader.u32(); left > 0; left--) {
    const first = reader.u16();
    const last = reader.u16();
    const code = reader.u8();
    const [state, notHeld] = [...NOT_HELD].find((codes) => codes.includes(code)) ?? [];
    const isInOrder = first > (runs.at(-1)?.last ?? -1) && first <= last && last < SLOT_COUNT;
    if (!isInOrder || state === undefined) throw new DecodeError('the slots of a group cannot be read');
    runs.push({
      first,
      last,
      state,
      isHeld: code !== notHeld,
      arrival: reader.varint(),
      move: reader.varint(),
    });
  }
  return runs;
}
