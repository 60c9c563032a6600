/**
 * A node's report about all slots, from which a rebalancing is planned. The leader of a group reports the size of its slots. The
 * load of a slot is the sum over all nodes (`SlotLoads`).
 */
import { type Codec, flag, listOf, mapped, record, u16, varint } from '../../base/encoding/codec.js';

export interface SlotMeasurement {
  readonly slot: number;
  /** Size of keys and values; 0 if the node does not lead the slot's group. */
  readonly bytes: number;
  /** Requests per second that the node has served. Every 4 KiB read or written count as one more. */
  readonly load: number;
}

export interface GroupMeasurement {
  readonly group: number;
  readonly isLed: boolean;
  /** The time over which the load of all the group's slots has been measured, as an integer. */
  readonly measuredMs: number;
}

export interface SlotReport {
  readonly request: number;
  readonly groups: readonly GroupMeasurement[];
  /** Slots with keys or load on this node. */
  readonly slots: readonly SlotMeasurement[];
}

const LOAD_STEPS = 1000;
const load = mapped(
  varint,
  (value: number) => Math.round(value * LOAD_STEPS),
  (sent) => sent / LOAD_STEPS,
);

export const slotReport: Codec<SlotReport> = record({
  request: varint,
  groups: listOf(record({ group: varint, isLed: flag, measuredMs: varint })),
  slots: listOf(record({ slot: u16, bytes: varint, load })),
});
