/**
 * Cluster bootstrap: every initial node introduces itself to all the others. Once a node has heard from all of them it computes
 * the first map, and all compute the same one. If some are missing, a majority decides which nodes the map includes.
 */

import { createHash } from 'node:crypto';
import type { UserDescription } from '../access/user.js';
import { QuoinError } from '../base/errors.js';
import { getLevel } from '../base/levels.js';
import type { BucketDescription } from '../keyspace/types.js';
import { PLACEMENTS, type PlacementName } from '../placement/index.js';
import { firstAppliedEntries } from './applied-entries.js';
import { mapVoters, storesData, toGroupDescription } from './arrangement.js';
import { buildBucket, isRejection } from './bucket-policy.js';
import { withAssignedSlot } from './bucket-slots.js';
import { getMaxNodes } from './cluster-size.js';
import { firstLevel, withoutRelease } from './level-changes.js';
import { keepsLogs, withLogReplicas } from './log-replicas.js';
import { firstLogs, firstMapReplication } from './logs.js';
import { type BucketSpecification, type ClusterMap, getGroupSize, type NodeDescription } from './map.js';

/** Throws CONFIG_INVALID when these nodes cannot form a cluster or hold these buckets; all nodes come to the same result. */
export function firstMap(options: {
  readonly clusterName: string;
  readonly nodes: readonly NodeDescription[];
  /** Number of initial nodes that are still missing. Buckets may have replicas on them as soon as they join. */
  readonly missing?: number;
  readonly replicas: number;
  readonly placement: PlacementName;
  readonly buckets: readonly BucketSpecification[];
  readonly users?: readonly UserDescription[];
}): ClusterMap {
  const nodes = options.nodes
    .map(withoutRelease)
    .sort((left, right) => (left.id < right.id ? -1 : left.id > right.id ? 1 : 0));
  const storage = nodes.filter(storesData);
  checkRoles(nodes);
  const level = firstLevel(options.nodes);
  if (nodes.length > getMaxNodes(level))
    throw new QuoinError('CONFIG_INVALID', `a cluster has at most ${getMaxNodes(level)} nodes`);
  const { groups: placed, slotOwners, nextGroup } = PLACEMENTS[options.placement](storage, options.replicas);
  const loggers = withLogReplicas(placed, nodes, options.replicas);
  const groups = placed.map(({ id, members }) => toGroupDescription(id, members, loggers.get(id)!));
  const { missing = 0 } = options;
  const groupSize =
    missing === 0 ? getGroupSize(groups) : Math.min(options.replicas, storage.length + missing);
  const numbered = options.buckets.filter(({ id }) => id === undefined);
  const buckets: BucketDescription[] = [];
  for (const bucket of options.buckets) {
    const described = firstBucket(bucket.id ?? numbered.indexOf(bucket), bucket, groupSize);
    buckets.push(withAssignedSlot({ slotOwners, buckets }, described, bucket));
  }
  return {
    epoch: 1,
    clusterName: options.clusterName,
    clusterId: computeClusterId(nodes),
    ...level,
    nodes,
    groups: [{ id: 0, members: mapVoters([], nodes, getLevel(level)) }, ...groups],
    arrangement: { placement: options.placement, replicas: options.replicas, nextGroup },
    slotOwners,
    buckets,
    ...firstLogs(buckets),
    ...firstMapReplication(buckets),
    nextBucketId: numbered.length,
    ...(options.users === undefined || options.users.length === 0
      ? {}
      : { users: options.users.map((user) => ({ ...user, revision: 1 })) }),
    ...firstAppliedEntries(getLevel(level), options.users ?? [], options.buckets),
  };
}

/** Derives the cluster id from the ids and incarnations of the nodes, so each newly formed cluster gets a different one. */
export function computeClusterId(nodes: readonly NodeDescription[]): string {
  return createHash('sha256')
    .update(nodes.map((node) => `${node.id}=${node.incarnation}`).join(','))
    .digest('hex')
    .slice(0, 32);
}

/** Returns a role that every cluster needs and that none of these nodes has, if there is one. */
export function missingRole(nodes: readonly NodeDescription[]): 'storage' | 'coordinator' | undefined {
  if (!nodes.some(storesData)) return 'storage';
  return nodes.some(({ roles }) => roles.includes('coordinator')) ? undefined : 'coordinator';
}

function checkRoles(nodes: readonly NodeDescription[]): void {
  const role = missingRole(nodes);
  if (role === undefined) return;
  const hint = role === 'storage' && nodes.some(keepsLogs) ? '; nodes with the role log hold no data' : '';
  throw new QuoinError(
    'CONFIG_INVALID',
    `none of the nodes ${nodes.map((node) => node.id).join(', ')} has the role ${role}; a cluster needs at least one that has${hint}`,
  );
}

function firstBucket(id: number, bucket: BucketSpecification, groupSize: number): BucketDescription {
  const outcome = buildBucket(id, bucket, groupSize);
  if (!isRejection(outcome)) return outcome;
  throw new QuoinError('CONFIG_INVALID', `bucket '${bucket.name}': ${outcome.message}`);
}
