/** Decides how many entries a log retains although a checkpoint reflects them, so that members can catch up without a snapshot. */

import { LIMITS } from '../../../base/limits.js';
import type { ReplicaHost } from './replica-host.js';

interface CheckpointedLog {
  readonly logNumber: number;
  readonly durableIndex: number;
  /** The durable index of the checkpoint before. */
  readonly durableBefore: number;
  /** Entries up to here are dropped, since a quiet group would otherwise keep all segments that the busy ones write after them. */
  readonly staleIndex: number;
  /** Whether the state has all its slots. */
  readonly isComplete: boolean;
  /** Whether the group has no other member. */
  readonly isAlone: boolean;
}

export function findCompactableIndex(
  host: Pick<ReplicaHost, 'log' | 'diskSpace'>,
  { logNumber, durableIndex, durableBefore, staleIndex, isComplete, isAlone }: CheckpointedLog,
): number {
  const { retainedLogEntries, retainedForMissingEntries } = LIMITS;
  const retainedEntries = host.diskSpace.isLowHere ? 0 : retainedLogEntries;
  const retainedBytes = isAlone ? LIMITS.retainedLogBytesAlone : LIMITS.retainedLogBytes;
  return Math.min(
    // The missing slots would be absent from a snapshot, which would remove them from members that still have them. So these
    // members must be able to catch up from the log.
    isComplete
      ? Math.max(staleIndex, host.log.startOfLast(logNumber, durableIndex, retainedEntries, retainedBytes))
      : durableIndex - retainedForMissingEntries,
    // If the last checkpoint is unreadable, no other node has the entries since the one before.
    isAlone && retainedEntries > 0 ? durableBefore : Number.MAX_SAFE_INTEGER,
  );
}
