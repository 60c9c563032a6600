/** Finds the sets of nodes of which enough must be healthy for a key to be served. */
import { getKeyMapping } from '../../src/base/key-mapping.js';
import { type ClusterMap, getVoters, hasManualFailover, toNodeId } from '../../src/cluster/map.js';
import type { GroupStatus } from '../../src/replication/log/group-status.js';

export interface Quorum {
  /** While members change, both the old and the new ones. */
  readonly nodes: readonly string[];
  /** How many of them may fail. */
  readonly tolerated: number;
}

/** What the running nodes know about the groups. Their maps differ while a change spreads. */
export interface GroupViews {
  readonly maps: readonly ClusterMap[];
  readonly statuses: readonly GroupStatus[];
  /** The quorums that have been computed from these views, by group. */
  readonly quorums: Map<number, Quorum>;
}

export function findGroupQuorum(views: GroupViews, id: number): Quorum {
  const quorum = views.quorums.get(id) ?? computeGroupQuorum(views, id);
  views.quorums.set(id, quorum);
  return quorum;
}

function computeGroupQuorum({ maps, statuses }: GroupViews, id: number): Quorum {
  const groups = maps.flatMap(({ groups }) => groups.filter((group) => group.id === id));
  const logs = statuses.flatMap((status) =>
    status.group === id ? [status, ...(status.furtherLogs ?? [])] : [],
  );
  const nodes = new Set([
    ...groups.flatMap((group) => [...getVoters(group), ...(group.departing ?? [])]),
    ...logs.flatMap(({ local }) => local?.voters.map(toNodeId) ?? []),
  ]);
  const minorities = groups.map((group) =>
    hasManualFailover(group) ? 0 : Math.floor((getVoters(group).length - 1) / 2),
  );
  return { nodes: [...nodes].sort(), tolerated: Math.min(nodes.size, ...minorities) };
}

/** A slot that migrates needs its source, its target, and the group that decides the map. */
function findLogQuorums(views: GroupViews, slot: number): Quorum[] {
  const groups = new Set<number>();
  for (const { slotOwners, moves = [] } of views.maps) {
    groups.add(slotOwners[slot]!);
    for (const { first, last, to } of moves) if (slot >= first && slot <= last) groups.add(to);
  }
  if (groups.size > 1) groups.add(0);
  return [...groups].sort((a, b) => a - b).map((group) => findGroupQuorum(views, group));
}

function findEventualQuorum({ maps }: GroupViews, slot: number, n: number, w: number): Quorum {
  const lists = maps.flatMap(({ groups, slotOwners, replicas }) => [
    groups.find(({ id }) => id === slotOwners[slot])?.members ?? [],
    ...(replicas?.slots ?? [])
      .filter(({ ranges }) => ranges.some(([first, last]) => slot >= first && slot <= last))
      .map(({ before }) => before),
  ]);
  const nodes = new Set(lists.flatMap((members) => members.slice(0, n)));
  return { nodes: [...nodes].sort(), tolerated: Math.min(n, ...lists.map(({ length }) => length)) - w };
}

/** Returns undefined if no running node knows the bucket. */
export function findQuorums(views: GroupViews, bucketName: string, key: string): Quorum[] | undefined {
  const bucket = views.maps[0]?.buckets.find(({ name }) => name === bucketName);
  if (bucket === undefined) return undefined;
  const slot = getKeyMapping(bucket).computeSlot(Buffer.from(key));
  const { quorum } = bucket;
  return quorum === undefined
    ? findLogQuorums(views, slot)
    : [findEventualQuorum(views, slot, quorum.n, quorum.w)];
}
