import type { NodeId, Role } from '../../protocol/log-core.js';
import type { MemberIds } from './leadership/member-ids.js';
import { DataReplica } from './replica/data-replica.js';
import type { Replica } from './replica/replica.js';

/** One log of a group as seen from this node. */
export interface LogView {
  readonly leader: NodeId | undefined;
  /** The state of this node's replica; undefined when the node is not a member. */
  readonly local:
    | {
        /** The id of this node in the group's configuration, which changes when the node loses its disk. */
        readonly member: string;
        readonly role: Role;
        readonly term: number;
        readonly commitIndex: number;
        readonly appliedIndex: number;
        readonly lastIndex: number;
        /** The last entry that the latest checkpoint reflects. The log itself is synced further. */
        readonly durableIndex: number;
        readonly pendingRequests: number;
        /** Member ids. Members that are being replaced are included. */
        readonly voters: readonly string[];
        /** Members that receive the log, and may vote when they have all of it. */
        readonly learners: readonly string[];
        /** The machine has lost power, so the member may lack entries that it has acknowledged, and votes with restrictions. */
        readonly isInDoubt: boolean;
        readonly matchIndexes: Readonly<Record<NodeId, number>>;
      }
    | undefined;
}

/** A replica group with its members, and with its Raft log or the log that decides the cluster map. */
export interface GroupStatus extends LogView {
  readonly group: number;
  readonly members: readonly NodeId[];
  /** The group's logs for buckets with other replication protocols; absent if there are no such buckets. */
  readonly furtherLogs?: readonly (LogView & { readonly replication: string })[];
}

export function getLocalStatus(
  replica: DataReplica | Replica<never>,
  ids: MemberIds,
): NonNullable<LogView['local']> {
  const { role, term, commitIndex, lastIndex, matchIndexes, configuration } = replica.status();
  const { voters, outgoing, learners } = configuration;
  return {
    member: replica.member,
    role,
    term,
    commitIndex,
    appliedIndex: replica.appliedIndex,
    lastIndex,
    durableIndex: replica.checkpointIndex,
    pendingRequests: replica instanceof DataReplica ? replica.pendingRequests : 0,
    isInDoubt: replica.mayLackEntries,
    voters: [...new Set([...voters, ...outgoing])],
    learners,
    matchIndexes: Object.fromEntries(
      // A node that has lost its disk has no index until it is a member again.
      [...matchIndexes].flatMap(([member, index]) => {
        const node = ids.getNodeId(member);
        return node === undefined ? [] : [[node, index]];
      }),
    ),
  };
}
