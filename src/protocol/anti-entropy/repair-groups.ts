/** The groups of the cluster map as anti-entropy sees them: their slots, and which members hold each bucket. */
import type { NodeId } from '../quorum/types.js';

/** The properties of an open eventual bucket that matter for its repair. */
export interface RepairedBucket {
  readonly bucketId: number;
  /** Its replicas are the first n members of a group. */
  readonly n: number;
  /** If false, replicas are not compared, and nothing is purged. */
  readonly antiEntropy: boolean;
  /** Records up to this version were flushed. Two nodes compare a bucket only when they agree on it. */
  readonly flushedThrough: number;
}

/** A group of the cluster map in which this node may be a replica, or a part of one whose replicas change. */
export interface RepairGroup {
  readonly group: number;
  /** The members in order of preference, followed by those that are leaving. */
  readonly members: readonly NodeId[];
  /** The group's slots, in ascending order. */
  readonly slots: readonly number[];
  /** Present while the replicas of any bucket change here. */
  readonly changing?: ChangingReplicas;
}

export interface ChangingReplicas {
  /** Epoch of the latest step here: nodes compare only when they know the same step. */
  readonly since: number;
  /** Epoch of the first step. */
  readonly begun: number;
  /** The group's members before the change. */
  readonly before: readonly NodeId[];
  /** Nodes that were told to leave. */
  readonly leaving: readonly NodeId[];
  /** Leaving nodes that were already down when they were told to leave. */
  readonly givenUp: readonly NodeId[];
  /** The replicas by bucket id. */
  readonly buckets: ReadonlyMap<number, ReplicasOfBucket>;
}

export interface ReplicasOfBucket {
  /** Both the old and the new replicas. */
  readonly all: readonly NodeId[];
  readonly before: readonly NodeId[];
  /** The values of `r` and `w` before the change. */
  readonly r: number;
  readonly w: number;
  /** Whether the bucket evicts records. If so, a record for which there is no space does not count as lost. */
  readonly evicts: boolean;
  /** Replicas that must get everything before the change is over. */
  readonly fills: readonly NodeId[];
}

/** All replicas that hold the bucket's records of these slots. */
export function listRepairPeers(
  { members, changing }: RepairGroup,
  { bucketId, n }: Pick<RepairedBucket, 'bucketId' | 'n'>,
): readonly NodeId[] {
  return changing?.buckets.get(bucketId)?.all ?? members.slice(0, n);
}
