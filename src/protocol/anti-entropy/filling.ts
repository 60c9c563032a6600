/**
 * A replica that has lost its disk: it accepts writes at once, but answers no reads before it is filled from the others (Dynamo,
 * SOSP 2007, section 4.5: R + W > N is useful only while the W replicas that acknowledged still have the write).
 *
 * The property that holds: *a replica that acknowledged a write and is not being filled holds the write, or something newer.* So
 * with r + w > n no read misses an acknowledged write: among any r replicas that answer is one of the w that acknowledged.
 *
 * The rule. For every group and every eventual bucket that existed when the node came back, with n replicas, this node is filled
 * when
 * 1. it has compared all its records with `need = n - max(w, 2) + 1` others that are not being filled themselves, and taken
 *    everything that was newer there; and
 * 2. it has done so with every other reachable replica that is not being filled.
 *
 * Why that is enough. Let a write be acknowledged by w >= 2 replicas, including this one before it lost its disk. At most n - w
 * of the others have not acknowledged it. By the property above, all others hold it from their acknowledgement on, unless they
 * are being filled. Of the n - w + 1 compared replicas at least one acknowledged it, so the write came from there. Writes that
 * this node has acknowledged since it came back are on its disk anyway. One case remains: a write that this node acknowledged
 * before it lost its disk, and that another one acknowledged after it had been compared. Such a write is never acknowledged to a
 * client, because acknowledgements expire (`quorum/writes.ts`): only comparisons count that begin `settledMs` after the start.
 *
 * w is the bucket's. Single writes with a smaller w of 2 or more are also covered when all others could be reached (2). For w = 1
 * nothing is promised once a disk is lost; the rule treats it as 2, so that writes of w >= 2 in such a bucket are safe.
 *
 * When w or more replicas have lost their disks at the same time, acknowledged writes may be lost, and replicas that are being
 * filled cannot wait for each other. Replicas that report that they are being filled too are left out: `need` is at most the
 * number of the remaining ones. When all are being filled it is 0, and all begin again with the records that they have. Two
 * replicas that report it at different times may never have been in that state together; so each report must span a common moment
 * (`claims`). A dead replica that an operator removes is left out too (`absences.ts`), since its removal waits for this node.
 *
 * A replica that has lost only its latest records, in a power failure, is filled by the same rule, but with a time limit: after
 * that timeout the reachable replicas are enough (`timeoutMs`).
 *
 * The state needs no progress on disk: a node whose map entry says that it has lost its promises is being filled until a
 * checkpoint records the end (`QuorumStore.filled`). After a crash in the middle it compares from the beginning, which costs
 * little where nothing is missing.
 */

import type { FillingState, NodeId } from '../quorum/types.js';
import { Absences, type Departures } from './absences.js';
import type { RepairGroup } from './repair-groups.js';

export interface BucketToFill {
  readonly bucketId: number;
  readonly n: number;
  readonly w: number;
  /** Whether the bucket evicts records. If so, a record for which there is no space here does not count as lost. */
  readonly evicts: boolean;
}

export interface FillingOptions {
  readonly self: NodeId;
  /** The eventual buckets that existed when the node came back. */
  readonly buckets: readonly BucketToFill[];
  /** After this time no coordinator counts an acknowledgement from before the disk was lost. */
  readonly settledMs: number;
  /** The timeout after which the reachable replicas are enough. Undefined means no timeout. */
  readonly timeoutMs?: number | undefined;
  /** Returns whether the bucket still exists. */
  readonly knowsBucket: (bucketId: number) => boolean;
  /** Returns the current number of replicas of a bucket, which may have changed since the node came back. */
  readonly getReplicaCount?: (bucketId: number) => number | undefined;
  /** Called once, when the node is filled. */
  readonly filled: () => void;
}

/** A completed comparison with another replica. */
export interface FinishedComparison {
  readonly group: number;
  readonly peer: NodeId;
  readonly beganAtMs: number;
  readonly endedAtMs: number;
  /** Buckets whose records were all compared. */
  readonly bucketIds: readonly number[];
  /**
   * Buckets for which the peer had newer records that were not accepted, for lack of space or because they were too far ahead of
   * this node's clock.
   */
  readonly untakenIds: ReadonlySet<number>;
  /** The peer reported that it is being filled too. */
  readonly peerIsFilling: boolean;
}

/** An interval throughout which a peer was being filled. */
interface Claim {
  readonly fromMs: number;
  readonly untilMs: number;
}

/** The progress of the fill for one bucket in one group. */
interface Task extends Departures {
  readonly group: number;
  readonly bucketId: number;
  readonly others: readonly NodeId[];
  readonly evicts: boolean;
  readonly need: number;
  readonly compared: Set<NodeId>;
}

export class Filling implements FillingState {
  readonly #options: FillingOptions;
  #isFilling = true;
  #tasks: Task[] = [];
  #hasGroups = false;
  readonly #claims = new Map<NodeId, Claim>();
  readonly #absences = new Absences();
  #settledAtMs: number | undefined;
  #isBeforeTimeout = true;

  constructor(options: FillingOptions) {
    this.#options = options;
  }

  isFilling(): boolean {
    return this.#isFilling;
  }

  /** Sets the groups of the cluster map. Comparisons in a group that has changed no longer count. */
  setGroups(groups: readonly RepairGroup[]): void {
    const before = new Map(this.#tasks.map((task) => [formatKey(task), task]));
    const { self, buckets } = this.#options;
    this.#tasks = [];
    this.#hasGroups = true;
    for (const { group, members, changing } of groups) {
      for (const { bucketId, n, w, evicts } of buckets) {
        // During a replica change, the old replicas hold all the data.
        const replicas =
          changing?.buckets.get(bucketId)?.before ??
          members.slice(0, this.#options.getReplicaCount?.(bucketId) ?? n);
        if (!replicas.includes(self)) continue;
        const others = replicas.filter((member) => member !== self);
        const need = replicas.length - Math.max(w, 2) + 1;
        const { leaving = [], givenUp = [] } = changing ?? {};
        const task = { group, bucketId, others, leaving, givenUp, evicts, need, compared: new Set<NodeId>() };
        this.#tasks.push({ ...task, compared: before.get(formatKey(task))?.compared ?? task.compared });
      }
    }
  }

  /** Returns whether anything remains to be compared with this peer. */
  wants(group: number, peer: NodeId): boolean {
    return (
      this.#isFilling &&
      this.#tasks.some(
        (task) =>
          task.group === group &&
          task.others.includes(peer) &&
          !task.compared.has(peer) &&
          this.#options.knowsBucket(task.bucketId),
      )
    );
  }

  compared(comparison: FinishedComparison): void {
    const { group, peer, beganAtMs, endedAtMs, bucketIds, untakenIds, peerIsFilling } = comparison;
    if (peerIsFilling) {
      const fromMs = this.#claims.get(peer)?.fromMs ?? endedAtMs;
      this.#claims.set(peer, { fromMs, untilMs: beganAtMs });
      return;
    }
    this.#claims.delete(peer);
    if (this.#settledAtMs === undefined || beganAtMs < this.#settledAtMs) return;
    for (const task of this.#tasks) {
      if (task.group !== group || !task.others.includes(peer) || !bucketIds.includes(task.bucketId)) continue;
      if (task.evicts || !untakenIds.has(task.bucketId)) task.compared.add(peer);
    }
  }

  /** Forgets the claim of a peer whose link broke, since it may come back in another state. */
  peerReset(peer: NodeId): void {
    this.#claims.delete(peer);
  }

  /** Checks whether the filling is complete. */
  tick(nowMs: number, isReachable: (peer: NodeId) => boolean): void {
    if (!this.#isFilling) return;
    this.#settledAtMs ??= nowMs + this.#options.settledMs;
    this.#absences.update(nowMs, new Set(this.#tasks.flatMap(({ leaving }) => leaving)), isReachable);
    if (!this.#hasGroups || nowMs < this.#settledAtMs) return;
    const { timeoutMs = Number.POSITIVE_INFINITY } = this.#options;
    this.#isBeforeTimeout = nowMs < this.#settledAtMs + timeoutMs;
    for (const task of this.#tasks) {
      if (!this.#options.knowsBucket(task.bucketId)) continue;
      if (!this.isEnough(task, isReachable)) return;
    }
    this.#isFilling = false;
    this.#options.filled();
  }

  /** Returns whether the rule in the opening comment is met for one bucket in one group. */
  isEnough(task: Task, isReachable: (peer: NodeId) => boolean): boolean {
    const { others, need, compared } = task;
    const missing = others.filter((peer) => !compared.has(peer) && !this.#absences.isGone(peer, task));
    const claims: Claim[] = [];
    for (const peer of missing) {
      const claim = this.#claims.get(peer);
      if (claim !== undefined) claims.push(claim);
      else if (isReachable(peer)) return false;
    }
    if (compared.size >= need || !this.#isBeforeTimeout) return true;
    return missing.length === claims.length && areSimultaneous(claims);
  }
}

function formatKey({ group, bucketId, others, need }: Task): string {
  return `${group}/${bucketId}/${need}/${others.join(',')}`;
}

/** Returns whether all these claims cover a common moment, which is always true for a single claim. */
function areSimultaneous(claims: readonly Claim[]): boolean {
  if (claims.length < 2) return true;
  const fromMs = Math.max(...claims.map((claim) => claim.fromMs));
  return claims.every((claim) => claim.untilMs >= fromMs);
}
