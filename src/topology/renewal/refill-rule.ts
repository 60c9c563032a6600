/**
 * Decides whether the other nodes can refill a node that has started with an empty data directory.
 *
 * | log | needs, without that node |
 * |---|---|
 * | with elections | a leader with the data, which has just confirmed that it leads, and responses from a majority of its voters |
 * | of a shard with manual failover | its primary; or, if every bucket waits for replicas, enough intact ones to have every write |
 *
 * Eventual buckets have no log, and delay no renewal.
 */
import { listEmptiedGroups } from '../../cluster/kept-moves.js';
import {
  type ClusterMap,
  type GroupDescription,
  hasManualFailover,
  listPossibleVoters,
} from '../../cluster/map.js';
import { replicasAwaited } from '../../keyspace/replication-kinds/primary.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { ReplicaReport } from '../topology.js';

/** Returns the groups that need the node's data or vote. A group that has given away all its slots for good needs neither. */
export function listDependentGroups(map: ClusterMap, node: NodeId): GroupDescription[] {
  const emptied = listEmptiedGroups(map);
  return map.groups.filter(
    (group) =>
      listPossibleVoters(group).includes(node) && group.isEmpty !== true && !emptied.includes(group.id),
  );
}

/** `replicas` are the reports of the other nodes about one log of the group. */
export function canRefill(
  { buckets }: Pick<ClusterMap, 'buckets'>,
  group: GroupDescription,
  replicas: readonly ReplicaReport[],
): boolean {
  const leaders = replicas.filter(({ isLeader, hasData }) => isLeader && hasData);
  if (hasManualFailover(group)) {
    const intact = replicas.filter(
      ({ member, voters, hasData, isInDoubt }) => hasData && !isInDoubt && voters.includes(member),
    ).length;
    // A write with `acks: k` is on k + 1 members.
    const spare = Math.min(...buckets.map(replicasAwaited));
    return leaders.length > 0 || (intact > 0 && group.members.length - intact <= spare);
  }
  const hasMajority = (voters: readonly string[]): boolean =>
    2 * replicas.filter(({ member }) => voters.includes(member)).length > voters.length;
  return leaders.some(
    ({ isConfirmed, voters, outgoing }) =>
      isConfirmed && hasMajority(voters) && (outgoing.length === 0 || hasMajority(outgoing)),
  );
}
