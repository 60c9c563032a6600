/**
 * A primary checkpoints entries that no other member has. Without them no replica could catch up and repair the primary's store:
 * snapshots would replace all intact copies with the damaged one. So these entries are kept even when disk space is short.
 */

import { LIMITS } from '../../../base/limits.js';
import type { MemberId } from '../leadership/member-ids.js';
import type { RetainedLog } from '../policy/revocable-log.js';

/** Returns what one log keeps on a full disk. The logs share one limit, because all their kept entries must fit into a new segment. */
function computeFullDiskBounds(host: RetainedLog['host']): [maxEntries: number, maxBytes: number] {
  const { retainedLogEntries, recentLogEntries, retainedUnreplicatedBytes } = LIMITS;
  const logs = Math.max(1, host.countLogs());
  return [Math.min(retainedLogEntries, Math.ceil(recentLogEntries / logs)), retainedUnreplicatedBytes / logs];
}

export class UnreplicatedEntries {
  /** This is remembered because a primary that steps down forgets how far its replicas are. */
  #highestReplicatedIndex = 0;

  /**
   * Returns the last entry that may be dropped if replicas are known to have the log only up to `replicatedIndex`. The kept entries
   * are bounded, because deletions must be able to end a full disk.
   */
  keep({ host, logNumber, others, checkpointIndex }: RetainedLog, replicatedIndex: number): number {
    if (others.length === 0) return checkpointIndex;
    this.#highestReplicatedIndex = Math.max(this.#highestReplicatedIndex, replicatedIndex);
    if (replicatedIndex >= checkpointIndex) return checkpointIndex;
    const { self, log, memberIds, diskSpace } = host;
    const fits = (member: MemberId): boolean => {
      const node = memberIds.getNodeId(member);
      return node !== undefined && log.statistics().sizeBytes <= diskSpace.getMaxCatchUpBytes(node);
    };
    const reachesReplica = this.#highestReplicatedIndex >= log.group(logNumber).firstIndex() - 1;
    const keepsLongLog = reachesReplica && diskSpace.hasFreeSpace(self) && others.some(fits);
    const [maxEntries, maxBytes] = keepsLongLog
      ? [LIMITS.retainedLogEntries, Number.POSITIVE_INFINITY]
      : computeFullDiskBounds(host);
    return Math.max(replicatedIndex, log.startOfLast(logNumber, checkpointIndex, maxEntries, maxBytes));
  }
}
