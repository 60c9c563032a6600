/** One change of the master, with what a Sentinel knows about the former master's clients. */
import type { NodeDescription } from '../../../cluster/map.js';
import type { NodeServer } from '../../../node/types.js';

export interface MasterSwitch {
  readonly from: NodeDescription;
  readonly to: NodeDescription;
  readonly atMs: number;
  /** From this time on a live former master has had a reason to send to this node. */
  readonly expectedSinceMs: number;
  /** Until this time, clients to which this Sentinel has named the former master may still subscribe. */
  readonly subscribedAtMs: number;
  /** Whether the former master may hang with open connections, although it seems to have closed them. */
  mayHang: boolean;
  /** When this Sentinel learned that the former master has closed its connections. */
  dismissedAtMs: number | undefined;
}

/**
 * Returns whether the former master has been silent since before the switch, for about as long as it takes to lose the lead.
 * `lateMs` is a stall of this node, during which it has read nothing.
 */
export function isFormerMasterSilent(
  { status }: NodeServer,
  { from, atMs, expectedSinceMs }: MasterSwitch,
  nowMs: number,
  lateMs: number,
): boolean {
  const silentMs = Math.min(status.isolation.measureSilence(from.id), nowMs - expectedSinceMs);
  return silentMs >= nowMs - atMs && silentMs - lateMs >= status.lateWrites.minStallMs;
}
