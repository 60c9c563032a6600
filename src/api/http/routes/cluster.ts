/**
 * The cluster as this node sees it: the map, which is the same on all nodes at one epoch, and this node's own part in the groups. `quoin
 * cluster status` asks every node for its part.
 *
 * `?digests=yes` adds a digest over the slots of each group that this node has. Replicas that have applied the same index must have the
 * same digest, so a diverged replica can be found. `eventualDigest` covers the eventual buckets; it is equal once the replicas have
 * converged.
 */

import { crc32 } from 'node:zlib';
import type { JsonObject } from '../../../base/encoding/json-values.js';
import { QuoinError } from '../../../base/errors.js';
import type { Release } from '../../../base/levels.js';
import type { ClusterMap, GroupDescription, NodeDescription } from '../../../cluster/map.js';
import { listFormerReplicas, slotsHandedOverBy } from '../../../cluster/replica-changes.js';
import type { MemberStatus } from '../../../node/types.js';
import type { GroupStatus, LogView } from '../../../replication/log/group-status.js';
import { describeRing } from '../../../topology/chord/ring-view.js';
import { ANY_USER } from '../../auth/requirements.js';
import type { Gateway } from '../../operations/gateway.js';
import { getRunId } from '../../status/run-id.js';
import { readJson } from '../json.js';
import { type HttpGateway, type HttpRoute, json, jsonResponse } from '../route.js';
import {
  arraySchema,
  BOOLEAN_SCHEMA,
  COUNT_SCHEMA,
  enumSchema,
  objectSchema,
  orNull,
  STRING_SCHEMA,
  schemaRef,
  withDescription,
} from '../schemas.js';
import type { Query } from '../url.js';
import { bucketJson } from './buckets.js';
import { progressJson } from './rebalance.js';

const DOWN = {
  down: withDescription(enumSchema(['yes']), 'If the node is down, do not wait for data that only it has.'),
};
const REPLACEMENT_BODY = objectSchema({ by: withDescription(STRING_SCHEMA, 'The id of the spare.') });
const ADMISSION_BODY = objectSchema({
  'acceptLoss?': withDescription(BOOLEAN_SCHEMA, 'Give up the data that only the former directory has.'),
});

interface SlotRange {
  readonly from: number;
  readonly to: number;
}

/** Returns the inclusive slot ranges of each group. */
function slotRanges(map: ClusterMap): Map<number, SlotRange[]> {
  const ranges = new Map<number, SlotRange[]>();
  let from = 0;
  for (let slot = 1; slot <= map.slotOwners.length; slot++) {
    if (slot < map.slotOwners.length && map.slotOwners[slot] === map.slotOwners[from]) continue;
    const group = map.slotOwners[from] ?? 0;
    const list = ranges.get(group) ?? [];
    list.push({ from, to: slot - 1 });
    ranges.set(group, list);
    from = slot;
  }
  return ranges;
}

function releaseJson(release: Release | undefined): JsonObject {
  if (release === undefined) return { version: null, levels: null };
  return { version: release.version, levels: { lowest: release.lowestLevel, highest: release.highestLevel } };
}

function nodeJson(gateway: Gateway, node: NodeDescription): Readonly<Record<string, unknown>> {
  const { id, resp, http, grpc, roles, zone, weight, incarnation } = node;
  const { forgot = false, joined = false, leaving = false, spare = false } = node;
  const self = id === gateway.node.id;
  const connected = self || gateway.node.status.peerConnected(id);
  const map = gateway.node.status.map();
  // This counts slots of eventual buckets only. For other buckets, the groups show the progress.
  const handsOver = leaving && map !== undefined ? { handsOverSlots: slotsHandedOverBy(map, id) } : {};
  const problem = self ? undefined : gateway.node.status.peers.getProblem(id);
  const waitReason = gateway.node.status.renewals.getWaitReason(id);
  const described = {
    ...{ id, self, connected, resp, http, grpc, roles, zone, weight, incarnation },
    ...{ forgot, joined, leaving, spare, ...handsOver },
    ...releaseJson(gateway.node.status.level.getRelease(id)),
    ...(waitReason === undefined ? {} : { waitReason }),
  };
  return problem === undefined ? described : { ...described, problem };
}

/** How far each follower is behind the end of the leader's log, in entries; only the leader knows. */
export function computeFollowerLag({
  local,
}: Pick<LogView, 'local'>): Readonly<Record<string, number>> | undefined {
  if (local === undefined || local.role !== 'leader') return undefined;
  const lag: Record<string, number> = {};
  for (const [node, matchIndex] of Object.entries(local.matchIndexes))
    lag[node] = Math.max(0, local.lastIndex - matchIndex);
  return lag;
}

/** One digest over this node's current digests of all these slots. */
function combineDigests(slots: readonly SlotRange[], digestOfSlot: (slot: number) => number): string {
  const digests: number[] = [];
  for (const { from, to } of slots)
    for (let slot = from; slot <= to; slot++) digests.push(digestOfSlot(slot));
  return crc32(new Uint8Array(Uint32Array.from(digests).buffer))
    .toString(16)
    .padStart(8, '0');
}

function logJson(log: NonNullable<GroupStatus['furtherLogs']>[number]): Readonly<Record<string, unknown>> {
  const { replication, leader = null, local = null } = log;
  return { replication, leader, local, lag: computeFollowerLag(log) ?? null };
}

function groupJson(
  gateway: Gateway,
  status: GroupStatus,
  slots: readonly SlotRange[],
  described: GroupDescription | undefined,
  withDigest: boolean,
): Readonly<Record<string, unknown>> {
  const { group, members, leader, local } = status;
  const count = slots.reduce((sum, range) => sum + range.to - range.from + 1, 0);
  const { node } = gateway;
  const digest = withDigest
    ? { digest: combineDigests(slots, (slot) => node.status.digestOfSlot(slot)) }
    : {};
  const holds = withDigest && members.includes(node.id);
  return {
    id: group,
    ...(described?.name === undefined ? {} : { name: described.name, elects: described.elects === true }),
    members,
    loggers: described?.loggers ?? [],
    departing: described?.departing ?? [],
    leader: leader ?? null,
    slotCount: count,
    slots,
    local: local === undefined ? null : { ...local, ...digest },
    lag: computeFollowerLag(status) ?? null,
    ...(status.furtherLogs === undefined ? {} : { logs: status.furtherLogs.map(logJson) }),
    ...(holds
      ? { eventualDigest: combineDigests(slots, (slot) => node.status.eventual.digestOfSlot(slot)) }
      : {}),
  };
}

/** The nodes of a ring without a master, with their share of the requests that reach nodes now. */
function ringJson(map: ClusterMap, members: readonly MemberStatus[]): readonly object[] {
  const rates = new Map(members.map(({ id, load }) => [id, load?.requestsPerSecond ?? 0]));
  const all = [...rates.values()].reduce((sum, rate) => sum + rate, 0);
  return describeRing(map).map((node) => ({
    ...node,
    load: all === 0 ? 0 : (rates.get(node.id) ?? 0) / all,
  }));
}

function earlierClusterJson({ node }: Gateway, query: Query): Readonly<Record<string, unknown>> {
  const epoch = query.integer('epoch', { min: 1, max: Number.MAX_SAFE_INTEGER }, 1);
  const map = node.status.map(epoch);
  if (map === undefined)
    throw new QuoinError('NOT_FOUND', `this node does not have the cluster map of epoch ${epoch}`, {
      remedy: 'Ask another node: each keeps the latest maps since its own start.',
    });
  const slots = slotRanges(map);
  return {
    name: map.clusterName,
    id: map.clusterId,
    epoch,
    arrangement: map.arrangement ?? null,
    nodes: map.nodes.map(({ id, resp, http, grpc, roles, zone, weight }) => ({
      ...{ id, resp, http, grpc, roles, zone, weight },
    })),
    groups: map.groups.map(({ id, members, loggers = [] }) => ({
      ...{ id, members, loggers },
      slots: slots.get(id) ?? [],
    })),
    moves: map.moves ?? [],
    buckets: map.buckets.map(bucketJson),
  };
}

/** The cluster map, and this node's part in the cluster. */
export function clusterJson(gateway: HttpGateway, withDigests: boolean): JsonObject {
  const { node } = gateway;
  const map = node.status.map();
  const ranges = map === undefined ? new Map<number, SlotRange[]>() : slotRanges(map);
  const { phase, reason } = node.status.state();
  const { report } = node.status.level;
  return {
    name: map?.clusterName ?? null,
    id: map?.clusterId ?? null,
    epoch: map?.epoch ?? null,
    arrangement: map?.arrangement ?? null,
    topology: node.topology,
    ...releaseJson(report),
    level: map === undefined ? null : node.status.level.inUse,
    keepsLevelMs: Number.isFinite(report.keepsLevelMs) ? Math.ceil(report.keepsLevelMs) : null,
    levelKeptBy: node.status.level.keptBy ?? null,
    timeMs: node.status.clusterTimeMs(),
    self: node.id,
    runId: getRunId(node),
    phase,
    reason,
    ready: node.status.ready(),
    obstacles: node.status.lifecycle.readinessReasons(),
    disk: node.status.disk(),
    load: { busyShare: gateway.loopUtilization.share, hottestSlot: node.status.loads.hottest() ?? null },
    warnings: [
      ...gateway.warnings(),
      ...node.status.level.earlierReleases.warnings,
      ...node.status.level.credentials.warnings,
      ...node.status.describeUnfinishedRestores(),
    ],
    certificateExpiresAt:
      gateway.security === undefined ? null : new Date(gateway.security.expiresAtMs).toISOString(),
    hasAuthority: gateway.security?.hasAuthority ?? null,
    lastTransfer: node.status.transfers.last,
    lastElection: node.status.transfers.lastElection,
    lostRecords: node.status.counters().lostParts,
    waitsFor: node.status.eventual.statistics()?.waitsFor ?? [],
    filling: node.status.eventual.statistics()?.filling ?? false,
    nodes: (map?.nodes ?? [node.status.self()]).map((description) => nodeJson(gateway, description)),
    groups: node.status.groupStatus().map((status) => {
      const described = map?.groups.find(({ id }) => id === status.group);
      const former = map === undefined ? [] : listFormerReplicas(map, status.group);
      return {
        ...groupJson(gateway, status, ranges.get(status.group) ?? [], described, withDigests),
        ...(former.length === 0 ? {} : { formerReplicas: former }),
      };
    }),
    ...(map?.history === undefined
      ? {}
      : { ring: ringJson(map, node.status.membership.states()), place: node.status.ringPosition() ?? null }),
    moves: map?.moves ?? [],
    moveProgress: progressJson(node.admin.rebalancer.progress),
    buckets: (map?.buckets ?? []).map(bucketJson),
  };
}

export const getCluster: HttpRoute = {
  method: 'GET',
  path: '/v1/cluster',
  needs: ANY_USER,
  tag: 'Cluster',
  summary: 'Describe the cluster and the state of this node',
  query: {
    digests: withDescription(enumSchema(['yes']), 'Include digests of the data on this node.'),
    epoch: withDescription(COUNT_SCHEMA, 'Describe the map at this epoch, without the state of this node.'),
  },
  responses: {
    200: jsonResponse('The cluster map as this node knows it.', {
      anyOf: [schemaRef('Cluster'), schemaRef('EarlierCluster')],
    }),
  },
  handle({ gateway, query }) {
    if (query.text('epoch') !== undefined) return earlierClusterJson(gateway, query);
    return clusterJson(gateway, query.text('digests') === 'yes');
  },
};

export const listNodes: HttpRoute = {
  method: 'GET',
  path: '/v1/nodes',
  needs: 'info',
  tag: 'Cluster',
  summary: 'List the nodes, with the counters of this node',
  responses: {
    200: jsonResponse(
      'All nodes of the cluster.',
      objectSchema({
        self: STRING_SCHEMA,
        version: STRING_SCHEMA,
        level: orNull(COUNT_SCHEMA),
        nodes: arraySchema(schemaRef('Node')),
        members: arraySchema({ type: 'object' }),
        counters: { type: 'object' },
        eventual: { type: ['object', 'null'] },
      }),
    ),
  },
  handle({ gateway }) {
    const { node } = gateway;
    const nodes = node.status.map()?.nodes ?? [node.status.self()];
    return {
      self: node.id,
      version: node.version,
      level: node.status.map() === undefined ? null : node.status.level.inUse,
      nodes: nodes.map((description) => nodeJson(gateway, description)),
      members: node.status.membership.states(),
      counters: node.status.counters(),
      eventual: node.status.eventual.statistics() ?? null,
    };
  },
};

export const removeNode: HttpRoute = {
  method: 'DELETE',
  path: '/v1/nodes/:id',
  needs: 'quoin.cluster|remove',
  tag: 'Cluster',
  summary: 'Remove a node from the cluster',
  query: DOWN,
  responses: {
    202: jsonResponse('The node, which leaves once other nodes have its data.', schemaRef('Node')),
  },
  async handle({ gateway, path, query, reply }) {
    const node = await gateway.node.admin.nodes.remove(path.id, parseDownFlag(query));
    return reply.code(202).send(nodeJson(gateway, node));
  },
};

export const replaceNode: HttpRoute = {
  method: 'POST',
  path: '/v1/nodes/:id/replacement',
  needs: 'quoin.cluster|replace',
  tag: 'Cluster',
  summary: 'Replace a node with a spare',
  query: DOWN,
  body: json(REPLACEMENT_BODY),
  responses: { 202: jsonResponse('The spare.', schemaRef('Node')) },
  async handle({ gateway, path, query, body, reply }) {
    const { by } = readJson(REPLACEMENT_BODY, body);
    if (by === '') throw new QuoinError('WRONG_ARGUMENTS', 'by: must be the id of a spare');
    const node = await gateway.node.admin.nodes.replace(path.id, by, parseDownFlag(query));
    return reply.code(202).send(nodeJson(gateway, node));
  },
};

export const admitNode: HttpRoute = {
  method: 'POST',
  path: '/v1/nodes/:id/admission',
  needs: 'quoin.cluster|replace',
  tag: 'Cluster',
  summary: 'Let in a node that waits with an empty data directory',
  body: json(ADMISSION_BODY),
  responses: {
    200: jsonResponse(
      'The admitted node, and what follows for its groups.',
      objectSchema({ id: STRING_SCHEMA, warnings: arraySchema(STRING_SCHEMA) }),
    ),
  },
  async handle({ gateway, path, body }) {
    const { acceptLoss = false } = readJson(ADMISSION_BODY, body);
    return { id: path.id, warnings: await gateway.node.admin.nodes.admit(path.id, acceptLoss) };
  },
};

export const discardKeptCopy: HttpRoute = {
  method: 'DELETE',
  path: '/v1/nodes/:id/kept-copy',
  needs: 'quoin.cluster|replace',
  tag: 'Cluster',
  summary: 'Give up the keys that this node cannot set aside',
  query: {
    acceptLoss: withDescription(enumSchema(['yes']), 'Give them up although they may be the last copy.'),
  },
  responses: {
    200: jsonResponse(
      'The groups in which the node now takes the current state.',
      objectSchema({ id: STRING_SCHEMA, groups: arraySchema(COUNT_SCHEMA) }),
    ),
  },
  handle({ gateway: { node }, path, query }) {
    // The request is not forwarded, so that it works without a majority. A load balancer must not pick the node.
    if (path.id !== node.id)
      throw new QuoinError('WRONG_ARGUMENTS', `this is ${node.id}: send the request to ${path.id} itself`);
    return { id: node.id, groups: node.admin.discardKeptCopy(query.text('acceptLoss') === 'yes') };
  },
};

/** Parses `?down=yes`, which means that if the node is down, the others do not wait for data that only it may have. */
function parseDownFlag(query: Query): boolean {
  const down = query.text('down');
  if (down !== undefined && down !== 'yes')
    throw new QuoinError('WRONG_ARGUMENTS', 'down must be yes, or left out');
  return down === 'yes';
}
