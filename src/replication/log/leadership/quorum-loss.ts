/**
 * Explains why a group that has had no leader for some time may never have one again, and what the operator can do about it.
 *
 * | missing | remedy |
 * |---|---|
 * | the data, which this member has lost or never had | a member that has it, once it is running |
 * | the same, and no other member has it either | a backup |
 * | the entries between the only remaining state and the start of the other members' logs | a backup |
 * | most of the members, which lost their disks before others could replace them | a backup, because decisions that only they knew are lost |
 */
import { toNodeId } from '../../../cluster/map.js';
import type { Configuration, NodeId } from '../../../protocol/log-core.js';
import type { MemberIds } from './member-ids.js';

const RESTORE = 'restore a backup in a new cluster (`quoin restore FILE`)';

/** A member's view of its group. */
export interface LeaderlessMember {
  readonly configuration: Configuration;
  readonly memberIds: Pick<MemberIds, 'getNodeId'>;
  readonly lacksState: boolean;
  /** Whether the other nodes of the group have lost their states too. */
  readonly othersLackState: boolean;
  /** Whether the logs of all other nodes start after the entries that this member has. */
  readonly isBehindOthers: boolean;
  /** Nodes of the group that cannot be reached. */
  readonly away: readonly NodeId[];
}

/** Returns the explanation, or undefined if the group may get a leader by itself, either soon or once absent members return. */
export function explainQuorumLoss(member: LeaderlessMember): string | undefined {
  const { configuration, memberIds, lacksState, othersLackState, isBehindOthers, away } = member;
  if (away.length > 0)
    return lacksState
      ? `this node waits for its data: start ${away.join(' or ')}, which may have it`
      : undefined;
  if (lacksState && othersLackState) return `no node has the data any more: ${RESTORE}`;
  if (othersLackState && isBehindOthers)
    return `only this node has the data, and the logs of the others no longer have the writes that it missed: ${RESTORE}`;
  for (const voters of [configuration.voters, configuration.outgoing]) {
    const lost = voters.filter((voter) => memberIds.getNodeId(voter) === undefined);
    if (lost.length > 0 && lost.length * 2 >= voters.length)
      return `${lost.map(toNodeId).join(' and ')} lost their disks before they were replaced: ${RESTORE}`;
  }
  return undefined;
}
