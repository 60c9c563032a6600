/**
 * Shows the cluster map as Redis Cluster's clients expect it: the leader of a group is the master of its slots. A node that leads
 * several groups is one master with several ranges of slots. A node that leads none is a replica in all its groups, except in
 * `CLUSTER NODES`, which allows one master only: there it is a replica of the leader of its first group.
 *
 * For these clients a node is either a master or a replica: ioredis and node-redis keep one connection with one role for each
 * address. So a node that leads any group is never shown as a replica, although it also holds slots of other groups.
 *
 * While a group has no known leader, its first connected member is shown as master: any node answers for any key, so clients are
 * served as soon as there is a leader. Nodes without the role `coordinator` refuse clients and are not shown: another member
 * replaces them, or any coordinator if no member is one.
 *
 * A bucket whose keys live together belongs to one group, and its clients see that group as the owner of all slots.
 *
 * Clients expect node ids of 40 hex digits. These are the SHA-1 of Quoin's node id, so they are the same on every node and never
 * change.
 */
import { createHash } from 'node:crypto';
import { formatRedisAddress, splitAddress } from '../../../base/network/address.js';
import { SLOT_COUNT } from '../../../base/slots.js';
import type { ClusterMap, GroupDescription, NodeDescription } from '../../../cluster/map.js';
import { ownedRanges } from '../../../cluster/map-codec.js';
import type { BucketDescription } from '../../../keyspace/types.js';
import type { NodeServer } from '../../../node/types.js';
import type { SlotRange } from '../../../store/slots/slot-ranges.js';

/** A group that has slots: its ranges of slots, its master and its replicas. */
export interface Shard {
  readonly group: GroupDescription;
  readonly ranges: readonly SlotRange[];
  readonly master: NodeDescription;
  readonly replicas: readonly NodeDescription[];
  /** False while the group has no known leader. */
  readonly led: boolean;
}

const clusterIds = new Map<string, string>();

/** The node id that clients see. */
export function clusterNodeId(nodeId: string): string {
  let id = clusterIds.get(nodeId);
  if (id === undefined) {
    id = createHash('sha1').update(nodeId).digest('hex');
    clusterIds.set(nodeId, id);
  }
  return id;
}

/** Returns whether the node serves clients. */
export function isCoordinator(node: NodeDescription): boolean {
  return node.roles.includes('coordinator');
}

/**
 * Returns the nodes that serve a group's clients: its members that are coordinators or, if there are none, all coordinators,
 * rotated by `offset`.
 */
function coordinatorsFor(
  members: readonly NodeDescription[],
  map: ClusterMap,
  offset: number,
): readonly NodeDescription[] {
  const ofGroup = members.filter(isCoordinator);
  if (ofGroup.length > 0) return ofGroup;
  const others = map.nodes.filter(isCoordinator);
  const first = offset % Math.max(1, others.length);
  return [...others.slice(first), ...others.slice(0, first)];
}

/** Ranges of slots by group, for clients of this bucket. */
function rangesByGroup(map: ClusterMap, { slot }: BucketDescription): Map<number, SlotRange[]> {
  if (slot !== undefined) return new Map([[map.slotOwners[slot]!, [{ first: 0, last: SLOT_COUNT - 1 }]]]);
  const ranges = new Map<number, SlotRange[]>();
  for (const { group, ...range } of ownedRanges(map.slotOwners)) {
    const known = ranges.get(group);
    if (known === undefined) ranges.set(group, [range]);
    else known.push(range);
  }
  return ranges;
}

/** All groups that hold keys of this bucket, in the order of their first slot. */
export function listClusterShards(node: NodeServer, bucket: BucketDescription): Shard[] {
  const map = node.status.map();
  if (map === undefined) return [];
  const nodes = new Map(map.nodes.map((one) => [one.id, one]));
  const shards: (Omit<Shard, 'replicas'> & { readonly members: readonly NodeDescription[] })[] = [];
  for (const [groupId, ranges] of rangesByGroup(map, bucket)) {
    const group = map.groups.find((one) => one.id === groupId);
    if (group === undefined) continue;
    const members = coordinatorsFor(
      group.members.flatMap((id) => nodes.get(id) ?? []),
      map,
      shards.length,
    );
    const { leader } =
      bucket.slot === undefined ? node.data.locate(ranges[0]!.first) : node.data.locate(bucket.slot, bucket);
    const master =
      members.find((one) => one.id === leader) ??
      members.find((one) => node.status.peerConnected(one.id)) ??
      members[0];
    if (master === undefined) continue;
    shards.push({ group, ranges, master, members, led: leader !== undefined });
  }
  const masters = new Set(shards.map((shard) => shard.master));
  return shards.map(({ members, ...shard }) => ({
    ...shard,
    replicas: members.filter((one) => !masters.has(one)),
  }));
}

/** A node as `CLUSTER NODES` shows it. */
export interface NodeLine {
  /** The node id that clients see. */
  readonly id: string;
  /** The id of its master; `-` for a master. */
  readonly masterId: string;
  readonly text: string;
}

/** `CLUSTER NODES`: a line for each node, for clients of this bucket. */
export function nodeLines(node: NodeServer, bucket: BucketDescription): NodeLine[] {
  const map = node.status.map();
  if (map === undefined) return [];
  const shards = listClusterShards(node, bucket);
  return map.nodes.map((one) => {
    const led = shards.filter((shard) => shard.master === one);
    const followed = shards.find((shard) => shard.replicas.includes(one));
    const isMaster = led.length > 0 || followed === undefined;
    const isSelf = one.id === node.id;
    const connected = isSelf || node.status.peerConnected(one.id);
    let flags = isSelf ? 'myself,' : '';
    flags += isMaster ? 'master' : 'slave';
    if (!connected) flags += ',fail?';
    const masterId = isMaster ? '-' : clusterNodeId(followed.master.id);
    const ranges = led
      .flatMap((shard) => shard.ranges)
      .sort((left, right) => left.first - right.first)
      .map(({ first, last }) => (first === last ? ` ${first}` : ` ${first}-${last}`))
      .join('');
    const address = `${formatRedisAddress(one.resp)}@${splitAddress(one.grpc).port}`;
    const link = connected ? 'connected' : 'disconnected';
    const id = clusterNodeId(one.id);
    return { id, masterId, text: `${id} ${address} ${flags} ${masterId} 0 0 ${map.epoch} ${link}${ranges}` };
  });
}

/** `CLUSTER INFO`, for clients of this bucket. */
export function clusterInfo(node: NodeServer, bucket: BucketDescription): string {
  const map = node.status.map();
  const shards = listClusterShards(node, bucket);
  const countSlots = (some: readonly Shard[]): number =>
    some.reduce(
      (sum, shard) => sum + shard.ranges.reduce((size, one) => size + one.last - one.first + 1, 0),
      0,
    );
  const ok = countSlots(shards.filter((shard) => shard.led));
  const assigned = countSlots(shards);
  const { framesSent, framesReceived } = node.status.counters();
  const lines = [
    `cluster_state:${ok === SLOT_COUNT ? 'ok' : 'fail'}`,
    `cluster_slots_assigned:${assigned}`,
    `cluster_slots_ok:${ok}`,
    `cluster_slots_pfail:${assigned - ok}`,
    'cluster_slots_fail:0',
    `cluster_known_nodes:${map?.nodes.length ?? 1}`,
    `cluster_size:${new Set(shards.map((shard) => shard.master.id)).size}`,
    `cluster_current_epoch:${map?.epoch ?? 0}`,
    `cluster_my_epoch:${map?.epoch ?? 0}`,
    `cluster_stats_messages_sent:${framesSent}`,
    `cluster_stats_messages_received:${framesReceived}`,
    'total_cluster_links_buffer_limit_exceeded:0',
  ];
  return `${lines.join('\r\n')}\r\n`;
}

/** Returns whether the node takes writes for keys that it does not lead. ROLE and INFO then call it a master. */
export function forwardsWrites(node: NodeServer, settings: { readonly clusterRedirects: boolean }): boolean {
  return isCoordinator(node.status.self()) && !settings.clusterRedirects;
}
