/** Describes what a recovery keeps and what may be missing afterwards. */
import { SLOT_COUNT } from '../../../base/slots.js';
import type { ClusterMap, NodeDescription } from '../../../cluster/map.js';
import { getRegionReplicas, getRegions } from '../../../cluster/replica-changes.js';
import type { BucketDescription } from '../../../keyspace/types.js';
import type { LogReplay } from './log-replay.js';

export interface RecoveredBucket {
  readonly name: string;
  readonly replication: string;
  readonly slots: number;
  /** The number of slots of which the node has no complete copy. */
  readonly incompleteSlots: number;
}

export interface RecoveryReport {
  readonly node: string;
  readonly clusterName: string;
  readonly formerMembers: readonly string[];
  /** Whether the node belonged to a sharded store, whose file cannot start the new cluster. */
  readonly wasShard: boolean;
  /** Whether the node belonged to a ring, whose configuration cannot start the new cluster either. */
  readonly wasRing: boolean;
  /** The time of the newest log entry, or null if there is none. */
  readonly lastEntryAt: string | null;
  readonly buckets: readonly RecoveredBucket[];
  readonly warnings: readonly string[];
}

function countForeignSlots(map: ClusterMap, { id }: NodeDescription, bucket: BucketDescription): number {
  let count = 0;
  for (const region of getRegions(map).all) {
    const { before, now } = getRegionReplicas(region, bucket, map.replicas?.counts);
    if (before.includes(id) || (now.includes(id) && region.filled.includes(id))) continue;
    for (const [first, last] of region.ranges) count += last - first + 1;
  }
  return count;
}

/** Leaves out built-in buckets whose logs have not begun, because they were never used. */
export function describeRecoveredBuckets(
  map: ClusterMap,
  self: NodeDescription,
  replays: readonly LogReplay[],
): RecoveredBucket[] {
  const incomplete = new Map(
    replays.map((replay) => [replay.protocol.replication, replay.listIncompleteSlots()]),
  );
  return map.buckets.flatMap((bucket) => {
    const { name, replication, slot, quorum } = bucket;
    const incompleteSlots =
      quorum === undefined
        ? incomplete.get(replication)?.filter((one) => slot === undefined || one === slot).length
        : countForeignSlots(map, self, bucket);
    if (incompleteSlots === undefined) return [];
    return { name, replication, slots: slot === undefined ? SLOT_COUNT : 1, incompleteSlots };
  });
}
