/**
 * Lets the slots of a long plan move in rounds, so that eventual buckets can keep up. When a slot moves, its eventual keys get
 * other replicas (`cluster/replica-changes.ts`). Until the new replicas have all the data, the old ones keep theirs, and each
 * write needs both quorums. So while many slots change their replicas, no further slots start to move.
 *
 * Only the start of a migration is delayed. A change that cannot complete, because a node is away, does not delay the others.
 */
import { LIMITS } from '../../../base/limits.js';
import type { ClusterMap, ReplicaChanges } from '../../../cluster/map.js';

/** Time after which slots move even if changes have not completed, for example because the memory of a bucket is full. */
const TIMEOUT_MS = 600_000;

export class MigrationRounds {
  readonly #areAllReachable: () => boolean;
  #replicas: ReplicaChanges | undefined;
  #isFull = false;
  #begun = 0;
  #begunAtMs = 0;

  /** `areAllReachable` returns whether this node can reach all other nodes of the map. */
  constructor(areAllReachable: () => boolean) {
    this.#areAllReachable = areAllReachable;
  }

  /** Returns whether further slots may start to migrate. */
  mayBegin({ replicas }: Pick<ClusterMap, 'replicas'>, nowMs: number): boolean {
    if (replicas !== this.#replicas) this.#follow(replicas, nowMs);
    return !this.#isFull || nowMs - this.#begunAtMs > TIMEOUT_MS || !this.#areAllReachable();
  }

  #follow(replicas: ReplicaChanges | undefined, nowMs: number): void {
    this.#replicas = replicas;
    let oldest = Number.POSITIVE_INFINITY;
    let count = 0;
    for (const { ranges, begun = replicas?.begun ?? 0 } of replicas?.slots ?? []) {
      oldest = Math.min(oldest, begun);
      for (const [first, last] of ranges) count += last - first + 1;
    }
    if (oldest !== this.#begun) this.#begunAtMs = nowMs;
    this.#begun = oldest;
    this.#isFull = count >= LIMITS.maxChangingSlots;
  }
}
