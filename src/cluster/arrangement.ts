/**
 * Updates the groups when nodes come and go. The placement decides which node belongs to which group; the map's groups follow it,
 * and everything that still holds data stays in the map.
 *
 * Invariants:
 * - a group that owns or keeps slots is in the map, and so are all nodes that may belong to a group;
 * - the founders of a group never change: only they begin without a state.
 */
import { queuesMigrations, spreadsMapVoters } from '../base/legacy/entry-rules.js';
import { getLevel } from '../base/levels.js';
import { PLACEMENTS } from '../placement/index.js';
import type { Placed } from '../placement/placement.js';
import type { NodeId } from '../protocol/log-core.js';
import { findStartedMoves } from './active-slots.js';
import { keepsLogs, withLogReplicas } from './log-replicas.js';
import {
  type Arrangement,
  type ClusterMap,
  type GroupDescription,
  getFounders,
  getGroupSize,
  getOrdinals,
  getVoters,
  listPossibleVoters,
  type NodeDescription,
  plannedOwners,
  toMemberId,
} from './map.js';
import { ownedRanges } from './map-codec.js';

/** With more voters group 0 would be slower and hardly safer; all other nodes get the map from their peers. */
const MAX_MAP_VOTERS = 5;
/**
 * Nodes with the role `map` are the only voters of group 0 only if there are at least this many: two would not survive the loss
 * of one.
 */
const MIN_MAP_NODES = 3;

/**
 * Replication factor assumed when the map does not record the configured one. The group size alone is no guide, because the
 * cluster may have had fewer nodes than replicas.
 */
const DEFAULT_REPLICAS = 3;

/** Returns whether the node is eligible as a data member of groups. */
export function storesData({ roles, leaving, spare }: NodeDescription): boolean {
  return roles.includes('storage') && leaving !== true && spare !== true;
}

function decidesMap({ roles, leaving, spare }: NodeDescription): boolean {
  return roles.includes('map') && leaving !== true && spare !== true;
}

/** Returns whether the node is eligible as a voter without data, through the role `log` or `map`. */
export function votesWithoutData(node: NodeDescription): boolean {
  return keepsLogs(node) || decidesMap(node);
}

export function getArrangement({ arrangement, groups, nodes }: ClusterMap): Arrangement {
  if (arrangement !== undefined) return arrangement;
  const size = getGroupSize(groups);
  const replicas = size < nodes.filter(storesData).length ? size : Math.max(size, DEFAULT_REPLICAS);
  const nextGroup = Math.max(...groups.map(({ id }) => id)) + 1;
  return { placement: 'balanced', replicas, nextGroup };
}

/**
 * Returns the owners from which a change of nodes is planned. From level 2 on these leave out the migrations that have not begun,
 * so that the placement leaves a slot where it is if it can.
 */
function findBaseOwners(map: ClusterMap): Uint16Array {
  if (!queuesMigrations(getLevel(map)) || map.moves === undefined) return plannedOwners(map);
  const owners = map.slotOwners.slice();
  for (const [slot, { to }] of findStartedMoves(map)) owners[slot] = to;
  return owners;
}

/** Runs the map's placement for the given nodes, starting from the given slot owners. */
export function runPlacement(
  map: ClusterMap,
  nodes: readonly NodeDescription[],
  slotOwners = findBaseOwners(map),
): Placed {
  const { placement, replicas, nextGroup } = getArrangement(map);
  return PLACEMENTS[placement](nodes.filter(storesData), replicas, {
    groups: map.groups,
    slotOwners,
    nextGroup,
  });
}

interface Arranged {
  readonly map: ClusterMap;
  readonly wantedOwners: Uint16Array;
}

/**
 * Returns the map with the given nodes and with groups updated to match, and the desired slot owners. The slots still have to be
 * migrated.
 */
export function arrangeGroups(map: ClusterMap, nodes: readonly NodeDescription[]): Arranged {
  const { placement, replicas } = getArrangement(map);
  const placed = runPlacement(map, nodes);
  const known = new Map(map.groups.map((group) => [group.id, group]));
  const wanted = new Map(placed.groups.map(({ id, members }) => [id, members]));
  const future = [...map.groups, ...placed.groups.filter(({ id }) => !known.has(id))].map((group) => ({
    ...group,
    members: wanted.get(group.id) ?? group.members,
  }));
  const loggers = withLogReplicas(future, nodes, replicas);
  const memberIds = new Map(nodes.map((node) => [node.id, toMemberId(node)]));
  const groups = future.map(({ id, members }): GroupDescription => {
    const group = known.get(id);
    if (id === 0) return withMembers(group!, mapVoters(group!.members, nodes, getLevel(map)), []);
    if (group !== undefined) return withMembers(group, members, loggers.get(id)!);
    const made = toGroupDescription(id, members, loggers.get(id)!);
    return { ...made, founders: getVoters(made).map((member) => memberIds.get(member)!) };
  });
  return {
    map: { ...map, nodes, groups, arrangement: { placement, replicas, nextGroup: placed.nextGroup } },
    wantedOwners: placed.slotOwners,
  };
}

/** Returns the groups after a change of nodes with the role `log` or `map`. No data moves. */
export function withUpdatedVoters(
  map: ClusterMap,
  nodes: readonly NodeDescription[],
): readonly GroupDescription[] {
  const loggers = withLogReplicas(map.groups, nodes, getArrangement(map).replicas);
  return map.groups.map((group) =>
    group.id === 0
      ? withMembers(group, mapVoters(group.members, nodes, getLevel(map)), [])
      : withMembers(group, group.members, loggers.get(group.id)!),
  );
}

/**
 * Chooses the voters of group 0: nodes with the role `map` if there are enough. Otherwise it takes the current voters that
 * remain, then other storage nodes. If their number is even, it adds a node with only the role `log`, which has the map like
 * every other node.
 *
 * From level 2 on the voters are spread evenly over the zones. Where storage nodes vote and there are three zones or more, a
 * majority survives the loss of any zone.
 */
export function mapVoters(
  current: readonly NodeId[],
  nodes: readonly NodeDescription[],
  level: number,
): readonly NodeId[] {
  const choose = (candidates: readonly NodeDescription[], count: number): NodeId[] => {
    const staying = current.flatMap((member) => candidates.find(({ id }) => id === member) ?? []);
    const ordered = [...staying, ...candidates.filter((node) => !staying.includes(node))];
    const chosen = (spreadsMapVoters(level) ? interleaveZones(ordered) : ordered).slice(0, count);
    return ordered.filter((node) => chosen.includes(node)).map(({ id }) => id);
  };
  const deciders = nodes.filter(decidesMap);
  if (deciders.length >= MIN_MAP_NODES)
    return choose(deciders, deciders.length < MAX_MAP_VOTERS ? MIN_MAP_NODES : MAX_MAP_VOTERS);
  const storage = nodes.filter(storesData);
  const voters = choose(storage, spreadsMapVoters(level) ? countSafeVoters(storage) : MAX_MAP_VOTERS);
  return voters.length % 2 === 1 ? voters : [...voters, ...choose(nodes.filter(keepsLogs), 1)];
}

/** Returns the highest number of voters of which no zone would have half. With one or two zones, fewer voters would not help. */
function countSafeVoters(nodes: readonly NodeDescription[]): number {
  const zones = interleaveZones(nodes).map(({ zone }) => zone);
  for (let count = Math.min(zones.length, MAX_MAP_VOTERS); count >= MIN_MAP_NODES; count--) {
    const chosen = zones.slice(0, count);
    if (chosen.every((zone) => 2 * chosen.filter((other) => other === zone).length < count)) return count;
  }
  return MAX_MAP_VOTERS;
}

/** Returns the first node of each zone, then the second of each, and so on. */
function interleaveZones(nodes: readonly NodeDescription[]): NodeDescription[] {
  const counts = new Map<string, number>();
  return nodes
    .map((node) => {
      const rank = counts.get(node.zone) ?? 0;
      counts.set(node.zone, rank + 1);
      return { node, rank };
    })
    .sort((left, right) => left.rank - right.rank)
    .map(({ node }) => node);
}

export function toGroupDescription(
  id: number,
  members: readonly NodeId[],
  loggers: readonly NodeId[],
): GroupDescription {
  return loggers.length === 0 ? { id, members } : { id, members, loggers };
}

function withMembers(
  group: GroupDescription,
  members: readonly NodeId[],
  loggers: readonly NodeId[],
): GroupDescription {
  const next = toGroupDescription(group.id, members, loggers);
  const staying = getVoters(next);
  const before = getVoters(group);
  const departing = [...new Set([...before, ...(group.departing ?? [])])].filter(
    (member) => !staying.includes(member),
  );
  const isSame =
    members.length === group.members.length &&
    staying.length === before.length &&
    staying.every((member, position) => member === before[position]);
  if (isSame && departing.length === 0) return group;
  const founders = getFounders(group);
  return departing.length > 0 ? { ...next, founders, departing } : { ...next, founders };
}

/** The group with one node replaced by another. */
export function withSubstitute(group: GroupDescription, id: NodeId, by: NodeId): GroupDescription {
  const substituted = (members: readonly NodeId[]): readonly NodeId[] =>
    members.includes(by)
      ? members.filter((member) => member !== id)
      : members.map((member) => (member === id ? by : member));
  return withMembers(group, substituted(group.members), substituted(group.loggers ?? []));
}

/** Removes groups that hold nothing and whose node has left, and nodes that have left and hold nothing. */
export function pruneMap(map: ClusterMap): Partial<ClusterMap> {
  const owners = new Set(ownedRanges(map.slotOwners).map(({ group }) => group));
  const awaiting = new Set(map.moves?.map(({ to }) => to));
  for (const { from } of map.keptMoves ?? []) owners.add(from);
  const staying = new Set(map.nodes.filter(storesData).map(({ id }) => id));
  const groups = map.groups.filter(
    ({ id, members }) => id === 0 || owners.has(id) || awaiting.has(id) || staying.has(members[0]!),
  );
  const holding = new Set(groups.flatMap(listPossibleVoters));
  // Replicas of eventual buckets stay until others have their records.
  for (const { before } of map.replicas?.slots ?? []) for (const id of before) holding.add(id);
  const nodes = map.nodes.filter(({ id, leaving }) => leaving !== true || holding.has(id));
  if (nodes.length === map.nodes.length) return { ...map, groups, nodes: map.nodes };
  // The remaining nodes keep their ordinals, and the next node to join does not immediately reuse the ordinal of a removed one.
  const ordinals = getOrdinals(map);
  return {
    ...map,
    groups,
    nodes: nodes.map((node) => ({ ...node, ordinal: ordinals.get(node.id)! })),
    nextOrdinal: map.nextOrdinal ?? map.nodes.length,
  };
}
