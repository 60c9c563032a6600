/** Whether the cluster can be expected to serve without one of its nodes once faults have ended. */
import type { Swarm } from './swarm.js';

/** What has happened to the disks during a run. */
export interface DiskLosses {
  readonly isAnyWiped: boolean;
  /** Faults that may have damaged a log. */
  readonly logFaults: number;
}

export function canSpareNode(
  { replication, secondReplication }: Pick<Swarm, 'replication' | 'secondReplication'>,
  { isAnyWiped, logFaults }: DiskLosses,
): boolean {
  // If a node has lost its disk, its groups need all other members.
  if (isAnyWiped) return false;
  // A Mencius member with a damaged log starts at once, so its damage cannot be undone when faults end. It needs the others to
  // recover (`src/protocol/mencius/promise-recovery.ts`): an entry that it has forgotten may be on the absent node alone.
  return logFaults === 0 || (replication !== 'mencius' && secondReplication !== 'mencius');
}
