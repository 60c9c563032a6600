/**
 * Determines where a log replica's log starts when it has to be sent again. The replica gets a snapshot without data, at the
 * earliest index that the leader's log allows.
 *
 * Invariants:
 * - the log does not begin before the change that admitted the member, because its earlier acknowledgements must not count again;
 * - no running data node lacks entries from before that index, unless it receives a complete state. Otherwise no node would have
 *   these entries after the loss of the leader.
 */

import type { LogStatus, NodeId } from '../../../protocol/log-core.js';
import type { GroupLog } from '../../../wal/types.js';
import type { ReplicaHost } from './replica-host.js';

/** The leader's replica. */
export interface LogOwner {
  readonly host: Pick<ReplicaHost, 'memberIds'>;
  readonly groupLog: Pick<GroupLog, 'firstIndex'>;
  readonly appliedIndex: number;
  status(): LogStatus;
  /** Whether the node is receiving a complete state. */
  isSendingTo(node: NodeId): boolean;
}

/** `knownIndex`: the member already has the log up to there. Returns undefined when a data node has to catch up first. */
export function chooseLogBase(owner: LogOwner, knownIndex: number): number | undefined {
  const { memberIds } = owner.host;
  const { configuration, configurationIndex, activePeers, matchIndexes, leader } = owner.status();
  const firstIndex = owner.groupLog.firstIndex();
  const base = Math.min(owner.appliedIndex, Math.max(firstIndex - 1, configurationIndex, knownIndex + 1));
  const isBehind = configuration.voters.some((member) => {
    // The leader has applied all entries up to this index.
    if (member === leader) return false;
    const node = memberIds.getNodeId(member);
    if (node === undefined || memberIds.isLogNode(node) || owner.isSendingTo(node)) return false;
    return activePeers.has(member) && (matchIndexes.get(member) ?? 0) < base;
  });
  return isBehind ? undefined : base;
}
