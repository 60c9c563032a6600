/**
 * Which logs the groups keep, and how these began. A group has one log for each replication that orders writes. Raft's logs begin
 * with their groups, unless the map says that there are none. Logs of another replication begin in all groups at once, when its
 * first bucket is created, or a built-in one is first used. Until then they cost nothing.
 *
 * Invariant: the logs of a replication begin once. They stay when its last bucket is dropped.
 */

import { getReplication } from '../keyspace/replication-kinds/index.js';
import { mencius } from '../keyspace/replication-kinds/mencius.js';
import { raft } from '../keyspace/replication-kinds/raft.js';
import { type BucketDescription, FIRST_BUILT_IN_ID } from '../keyspace/types.js';
import { listSlotRanges, type SlotRange } from '../store/slots/slot-ranges.js';
import {
  type ClusterMap,
  type FoundedLogs,
  type GroupDescription,
  getFounders,
  getVoters,
  toMemberId,
} from './map.js';
import { ownedRanges } from './map-codec.js';

function foundedFor({ logs }: Pick<ClusterMap, 'logs'>, replication: string): FoundedLogs | undefined {
  return logs?.find((founded) => founded.replication === replication);
}

export function keepsLogsFor(map: Pick<ClusterMap, 'logs' | 'withoutRaft'>, replication: string): boolean {
  return replication === raft.name ? map.withoutRaft !== true : foundedFor(map, replication) !== undefined;
}

/** Returns the replication whose log represents a group as a whole. */
export function getFirstReplication(map: Pick<ClusterMap, 'logs' | 'withoutRaft'> | undefined): string {
  return (map && loggedReplications(map)[0]) ?? raft.name;
}

/** The replication of the log that decides the map. */
export function getMapReplication(map: Pick<ClusterMap, 'decidedBy'> | undefined): string {
  return map?.decidedBy ?? raft.name;
}

/** Chooses the replication of group 0. If the default bucket uses Mencius, where every member accepts writes, the map uses it too. */
export function firstMapReplication(buckets: readonly BucketDescription[]): Pick<ClusterMap, 'decidedBy'> {
  const isDecentral = buckets.find(({ name }) => name === 'default')?.replication === mencius.name;
  return isDecentral ? { decidedBy: mencius.name } : {};
}

/** The replications that groups keep logs for. */
export function loggedReplications({
  logs = [],
  withoutRaft = false,
}: Pick<ClusterMap, 'logs' | 'withoutRaft'>): string[] {
  return [...(withoutRaft ? [] : [raft.name]), ...logs.map(({ replication }) => replication)];
}

/** Returns the members (as `toMemberId` names them) that start this log with an empty state. */
export function getLogFounders(
  map: Pick<ClusterMap, 'logs'>,
  replication: string,
  group: GroupDescription,
): readonly string[] {
  const began = foundedFor(map, replication)?.began;
  return began?.founders.find(([id]) => id === group.id)?.[1] ?? getFounders(group);
}

/** The slots with which this log begins. */
export function getFoundingSlots(map: ClusterMap, replication: string, group: number): SlotRange[] {
  const owned = foundedFor(map, replication)?.began?.slots ?? map.foundingSlots;
  if (owned === undefined) return listSlotRanges(map.slotOwners, group);
  return owned.filter((range) => range.group === group).map(({ first, last }) => ({ first, last }));
}

/** The replications of these buckets whose logs are missing in the map. */
function missingLogs(map: Pick<ClusterMap, 'logs'>, buckets: readonly BucketDescription[]): string[] {
  const needed = buckets.filter((bucket) => !getReplication(bucket).mergesRecords);
  return [...new Set(needed.map(({ replication }) => replication))].filter(
    (replication) => !keepsLogsFor(map, replication),
  );
}

/** The logs of a new cluster with these buckets. Built-in buckets may never be used: their logs begin with the first request. */
export function firstLogs(buckets: readonly BucketDescription[]): Pick<ClusterMap, 'logs'> {
  const own = buckets.filter(({ id }) => id < FIRST_BUILT_IN_ID);
  const logs = missingLogs({}, own).map((replication) => ({ replication }));
  return logs.length === 0 ? {} : { logs };
}

/** Returns the map's logs plus those that the bucket needs. New logs begin with the groups' current members and slots. */
export function withLogsFor(map: ClusterMap, bucket: BucketDescription): Pick<ClusterMap, 'logs'> {
  const [replication] = missingLogs(map, [bucket]);
  if (replication === undefined) return {};
  const memberIds = new Map(map.nodes.map((node) => [node.id, toMemberId(node)]));
  const founders = map.groups
    .filter(({ id }) => id !== 0)
    .map((group) => [group.id, getVoters(group).map((node) => memberIds.get(node)!)] as const);
  const began = { slots: ownedRanges(map.slotOwners), founders };
  return { logs: [...(map.logs ?? []), { replication, began }] };
}
