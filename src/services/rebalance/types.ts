/** Requests and results for the administration of slots. */
import type { PlannedTransfer } from '../../placement/moves.js';

/** The quantity that should be equal in all groups: slots as the placement defines, bytes of keys and values, or measured load. */
export const MEASURES = ['slots', 'bytes', 'load'] as const;

export type Measure = (typeof MEASURES)[number];

export interface RebalancePlan {
  readonly by: Measure;
  /** The epoch of the map for which the plan was made. */
  readonly epoch: number;
  /** The amount in each group, in slots, bytes or requests per second. Every 4 KiB read or written count as one more request. */
  readonly groups: readonly { readonly group: number; readonly before: number; readonly after: number }[];
  readonly moves: readonly PlannedTransfer[];
  readonly movedSlotCount: number;
  readonly movedBytes: number;
  /** Slots that do not move, because each alone exceeds a group's fair share. */
  readonly hotSlots: readonly { readonly slot: number; readonly group: number; readonly amount: number }[];
}

export interface MoveProgress {
  /** Number of slots that still have to move to other groups. */
  readonly movingSlots: number;
  /** Number of slots that this node has seen move since the last time that no migration was pending. */
  readonly movedSlots: number;
  /** Number of moved slots that their former groups keep, until all members of the new ones have them. */
  readonly keptSlots: number;
  /** An estimate. Undefined if moves are paused, nothing has moved yet, or nothing has to move. */
  readonly secondsLeft: number | undefined;
  readonly paused: boolean;
}
