/**
 * How a static store halves its shards: shard i + N migrates its slots back to shard i of N.
 *
 * - `withHalf`: the nodes of the second half are leaving, and their slots begin to move;
 * - `withEmpty`: the primary of such a shard has seen that the nodes of the target shard have everything;
 * - `withoutLeavers`: all these shards are empty, so they are removed from the map, and their nodes stop.
 *
 * Invariant: a leaving node never removes itself from its map. It stops when a remaining node sends it the map without it, so the
 * others know by then.
 */
import { QuoinError } from '../../base/errors.js';
import type { ClusterMap } from '../../cluster/map.js';
import { getShardCount, isResharding, withShardCount } from './shard-map.js';

export function withHalf(map: ClusterMap): ClusterMap {
  if (isResharding(map))
    throw new QuoinError(
      'MOVES_REFUSED',
      `the store is still being resharded to ${getShardCount(map)} shards; wait until that is done`,
    );
  const count = map.groups.length / 2;
  const leaving = new Set(map.groups.slice(count).flatMap(({ members }) => members));
  const nodes = map.nodes.map((node) => (leaving.has(node.id) ? { ...node, leaving: true } : node));
  return withShardCount({ ...map, nodes }, count);
}

/** Marks a leaving group as holding no more slots. */
export function withEmpty(map: ClusterMap, group: number): ClusterMap {
  const groups = map.groups.map((known) => (known.id === group ? { ...known, isEmpty: true } : known));
  return { ...map, groups, epoch: map.epoch + 1 };
}

/** Returns the map without the leaving shards, or undefined if none is leaving, or one of them still holds data. */
export function withoutLeavers(map: ClusterMap): ClusterMap | undefined {
  const count = getShardCount(map);
  const leaving = map.groups.slice(count);
  if (leaving.length === 0 || !leaving.every(({ isEmpty }) => isEmpty === true)) return undefined;
  const groups = map.groups.slice(0, count);
  return {
    ...map,
    groups,
    nodes: map.nodes.filter(({ id }) => groups.some(({ members }) => members.includes(id))),
    arrangement: {
      placement: 'modulo',
      replicas: Math.max(...groups.map(({ members }) => members.length)),
      nextGroup: count + 1,
    },
    // Later shards with these numbers begin without slots.
    foundingSlots: (map.foundingSlots ?? []).filter(({ group }) => groups.some(({ id }) => id === group)),
    epoch: map.epoch + 1,
  };
}
