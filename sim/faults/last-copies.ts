/**
 * The rule for faults that meet damaged stores or unsynced writes: strike unless it takes the last copy. It is decided at the time of the fault, from
 * the replicas and from the damage that is not repaired yet.
 *
 * A copy that is further behind than the logs reach counts when a slot is damaged, since its node must then set it aside. It does not
 * count when a whole node is lost, because its group could not go on. Neither does the copy of a former primary that has diverged.
 */
import { getVoters } from '../../src/cluster/map.js';
import { DataReplica } from '../../src/replication/log/replica/data-replica.js';
import type { SimulatedCluster } from '../cluster.js';
import type { ClusterNode } from '../cluster-node.js';

type Cluster = Pick<
  SimulatedCluster,
  'nodes' | 'damage' | 'monitor' | 'placements' | 'power' | 'hasEventualWrites'
>;

interface Copy {
  readonly node: ClusterNode;
  readonly replica: DataReplica;
}

/** A member that has lost its state does not know that it is one, but its log still shows how far the others are behind. */
function listCopies({ monitor }: Cluster): Copy[] {
  return monitor.replicas.flatMap(({ node, replica }) =>
    replica instanceof DataReplica && (replica.isMember || replica.stateMissing) ? [{ node, replica }] : [],
  );
}

/** Returns whether the replica has the slot intact, or without one all its slots. */
function isIntact({ damage }: Cluster, { node, replica }: Copy, slot: number | undefined): boolean {
  const { slotTable, missingSlots } = replica.machine;
  if (replica.failed || !replica.state.rules.hasCopy || !damage.isSound(node, slot)) return false;
  return slot === undefined ? missingSlots.size === 0 : slotTable.isHeld(slot) && !missingSlots.has(slot);
}

/** A member that is down or cut off does not know yet that a later primary lacks an entry which it has applied. */
function isOverruled({ replica: { appliedIndex, groupLog } }: Copy, members: readonly Copy[]): boolean {
  const term = groupLog.term(appliedIndex);
  return members.some(({ replica: other }) => {
    const lastIndex = other.groupLog.lastIndex();
    return term > 0 && other.groupLog.term(Math.min(appliedIndex, lastIndex)) > term;
  });
}

/** Returns the members of a log that can catch up without a snapshot. */
function listCurrent(copies: readonly Copy[], logNumber: number): Copy[] {
  const members = copies.filter(({ replica }) => replica.logNumber === logNumber);
  const baseIndex = Math.max(...members.map(({ replica }) => replica.groupLog.firstIndex() - 1));
  return members.filter((copy) => {
    const { replica } = copy;
    // A crash takes the entries that a member has received but not written.
    const lastingIndex = replica.isSynced ? replica.groupLog.lastIndex() : replica.appliedIndex;
    return lastingIndex >= baseIndex && !replica.state.hasDiverged && !isOverruled(copy, members);
  });
}

/** Returns whether damage has taken a slot from this node, and no other running node has a current copy of it. */
export function awaitsAbsentCopy(cluster: Cluster, node: ClusterNode): boolean {
  if (!cluster.damage.hasStoreDamage(node)) return false;
  const copies = listCopies(cluster);
  return copies
    .filter((copy) => copy.node === node)
    .some(({ replica: { logNumber, machine } }) => {
      const running = listCurrent(copies, logNumber).filter((other) => other.node.state === 'running');
      return [...machine.missingSlots].some(
        (slot) => !running.some((other) => isIntact(cluster, other, slot)),
      );
    });
}

/** Returns whether every log that has the slot on this node has another intact copy of it. */
export function mayDamageSlot(cluster: Cluster, node: ClusterNode, slot: number): boolean {
  if (cluster.power.isOtherWeak(node)) return false;
  const copies = listCopies(cluster);
  return copies
    .filter((copy) => copy.node === node && copy.replica.machine.slotTable.isHeld(slot))
    .every(({ replica: { logNumber } }) =>
      copies.some(
        (other) =>
          other.node !== node && other.replica.logNumber === logNumber && isIntact(cluster, other, slot),
      ),
    );
}

/** A write of an eventual bucket may be on any two replicas, so its slot is damaged on one node at a time. */
export function mayDamageEventualSlot(
  { nodes, damage, power }: Cluster,
  node: ClusterNode,
  slot: number,
): boolean {
  return !power.isOtherWeak(node) && nodes.every((other) => other === node || damage.isSound(other, slot));
}

/** Returns whether the node may lose its store. It keeps its logs and its votes, so one current copy of each slot is enough. */
export function mayLoseStore(cluster: Cluster, node: ClusterNode): boolean {
  const { nodes, damage, power, hasEventualWrites } = cluster;
  if (power.isOtherWeak(node)) return false;
  if (hasEventualWrites && nodes.some((other) => other !== node && !damage.isSound(other))) return false;
  const copies = listCopies(cluster);
  return copies
    .filter((copy) => copy.node === node)
    .every(({ replica: { logNumber, machine } }) => {
      const current = listCurrent(copies, logNumber).filter((other) => other.node !== node);
      if (current.some((other) => isIntact(cluster, other, undefined))) return true;
      const slots = machine.slotTable.heldSlots();
      return (
        current.length > 0 && slots.every((slot) => current.some((other) => isIntact(cluster, other, slot)))
      );
    });
}

/** Returns whether the node may lose its log or its disk, or stay away for good. */
function mayLoseNode(cluster: Cluster, node: ClusterNode): boolean {
  const { nodes, damage, placements } = cluster;
  const groups = placements.listMaps(0).flatMap((map) => map.groups.map(getVoters));
  const sharesGroup = (other: ClusterNode): boolean =>
    groups.some((voters) => voters.includes(node.id) && voters.includes(other.id));
  // Their logs may be the only other ones with an entry, and their votes the only other ones of a majority.
  const lacksLog = (other: ClusterNode): boolean => damage.has(other, 'log') || damage.has(other, 'disk');
  return (
    !nodes.some((other) => other !== node && lacksLog(other) && sharesGroup(other)) &&
    mayLoseStore(cluster, node)
  );
}

/** Like `mayLoseNode`, for faults that have their own rules among themselves, and only have to mind the damage of other stores, and power losses. */
export function maySpareNode(cluster: Cluster, node: ClusterNode): boolean {
  // A write of a ring may have been on this node and on one that has died for good, until its machine has a new member.
  if (cluster.nodes.some((other) => other !== node && other.retired && cluster.damage.has(other, 'disk')))
    return false;
  const meetsDamage = cluster.nodes.some((other) => other !== node && cluster.damage.hasStoreDamage(other));
  return meetsDamage ? mayLoseNode(cluster, node) : !cluster.power.isOtherWeak(node);
}

/** Like `maySpareNode`, for a node that never returns. A member with damaged entries waits for it, unless a third member has them. */
export function mayRetireNode(cluster: Cluster, node: ClusterNode): boolean {
  const copies = listCopies(cluster);
  const needsNode = ({ node: damaged, replica: { logNumber, groupLog } }: Copy): boolean => {
    if (damaged === node || !cluster.damage.has(damaged, 'log')) return false;
    const others = copies.filter((copy) => copy.node !== damaged && copy.replica.logNumber === logNumber);
    const complete = others.filter(({ replica }) => replica.groupLog.lastIndex() >= groupLog.lastIndex());
    return others.some((copy) => copy.node === node) && complete.every((copy) => copy.node === node);
  };
  return !copies.some(needsNode) && maySpareNode(cluster, node);
}
