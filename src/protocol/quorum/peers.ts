/**
 * What a core knows of other nodes: which can be reached, their unanswered messages, their latency; and for each replica set
 * which of its members to ask first.
 *
 * Peers are queried in order of the average latency of their recent responses, which is up to doubled for a busy peer. The age of
 * its oldest unanswered query counts instead when that is greater, so that a peer that hangs falls behind before its silence
 * affects the average. Peers that have not responded yet come first; peers whose last report says that they are being filled come
 * last of all that can be reached.
 */

import { Latency } from './latency.js';
import type { MendBatch } from './mending.js';
import type { QueryBatch } from './queries.js';
import { bitOf, SELF, spareOf } from './replica-parts.js';
import type { NodeId, ReplicaSet } from './types.js';
import type { WriteBatch } from './write-batch.js';

/** Requests per second below which no node counts as busy. */
const LEAST_RATE = 1000;
/** Weight of one report in the known load of a peer. */
const REPORT_WEIGHT = 0.3;

export class ReplicaPeer {
  readonly id: NodeId;
  reachable = false;
  /** Whether the peer last reported that it has lost its disk and cannot serve reads yet. */
  isFilling = false;
  readonly latency = new Latency();
  /** The peer's reported load relative to the busiest node, from 0 to 1. */
  load = 0;
  /** Sent and unanswered messages by id, oldest first. */
  readonly writes = new Map<number, WriteBatch>();
  readonly mends = new Map<number, MendBatch>();
  readonly queries = new Map<number, QueryBatch>();
  /** The batches being collected in this loop iteration. */
  openQueries: QueryBatch | undefined = undefined;
  openMends: MendBatch | undefined = undefined;
  /** When the peer was last queried, or first considered for a query. Undefined before that. */
  lastAskedMs: number | undefined = undefined;

  constructor(id: NodeId) {
    this.id = id;
  }

  /** Returns whether the peer has not been queried for at least `afterMs`. */
  isForgotten(nowMs: number, afterMs: number): boolean {
    this.lastAskedMs ??= nowMs;
    return nowMs - this.lastAskedMs >= afterMs;
  }

  /** Returns the expected response time. */
  expectedMs(nowMs: number): number {
    const meanMs = this.latency.meanMs * (1 + this.load);
    if (this.queries.size === 0) return meanMs;
    for (const oldest of this.queries.values()) return Math.max(meanMs, nowMs - oldest.sentMs);
    return meanMs;
  }
}

/** A replica set with the core's data for it. */
export class KnownSet {
  readonly set: ReplicaSet;
  /** The other members, in the order of `set.others`. */
  readonly peers: readonly ReplicaPeer[];
  /** Batches that gather writes, one for each combination of `durable` and `hinted`. */
  readonly openWrites: (WriteBatch | undefined)[] = [undefined, undefined, undefined, undefined];
  /** Members that can be reached, this node included. */
  reachableMembers = 0;
  /** The reachability epoch for which `reachableMembers` was counted. */
  epoch = -1;
  /** Indexes into `peers` in query order, and when that order was computed. */
  readonly #order: number[];
  readonly #expectedMs: number[];
  #orderedAtMs = Number.NEGATIVE_INFINITY;

  constructor(set: ReplicaSet, peers: readonly ReplicaPeer[]) {
    this.set = set;
    this.peers = peers;
    this.#order = peers.map((_, position) => position);
    this.#expectedMs = peers.map(() => 0);
  }

  count(epoch: number): void {
    this.epoch = epoch;
    this.reachableMembers = this.set.includesSelf ? 1 : 0;
    for (const peer of this.peers) if (peer.reachable) this.reachableMembers++;
    this.#orderedAtMs = Number.NEGATIVE_INFINITY;
  }

  /** Returns whether a quorum is reachable. If `answersSelf` is true, this node counts, provided that it is a member. */
  canReach(count: 'r' | 'w', wanted: number, answersSelf = true): boolean {
    const { parts, includesSelf } = this.set;
    if (parts === undefined)
      return (answersSelf || !includesSelf ? this.reachableMembers : this.reachableMembers - 1) >= wanted;
    let reachable = includesSelf && answersSelf ? SELF : 0;
    this.peers.forEach((peer, position) => {
      if (peer.reachable) reachable |= bitOf(position);
    });
    return spareOf(parts, reachable, count, wanted) >= 0;
  }

  /** Returns indexes into `peers`, reachable ones first, and among them the fastest first. Recomputed at most once per millisecond. */
  order(nowMs: number): readonly number[] {
    if (nowMs - this.#orderedAtMs < 1 || this.#order.length < 2) return this.#order;
    this.#orderedAtMs = nowMs;
    const expectedMs = this.#expectedMs;
    for (let position = 0; position < expectedMs.length; position++) {
      const peer = this.peers[position]!;
      if (!peer.reachable) expectedMs[position] = Number.POSITIVE_INFINITY;
      else expectedMs[position] = peer.isFilling ? Number.MAX_VALUE : peer.expectedMs(nowMs);
    }
    // There are few members, which are nearly sorted: insertion sort, with the preferred one first among equals.
    const order = this.#order;
    for (let i = 1; i < order.length; i++) {
      const moving = order[i]!;
      let to = i;
      for (; to > 0; to--) {
        const before = order[to - 1]!;
        const difference = expectedMs[before]! - expectedMs[moving]!;
        if (difference < 0 || (!(difference > 0) && before < moving)) break;
        order[to] = before;
      }
      order[to] = moving;
    }
    return order;
  }
}

export class Peers {
  readonly #peers = new Map<NodeId, ReplicaPeer>();
  readonly #sets = new WeakMap<ReplicaSet, KnownSet>();
  /** The last set that was looked up. Requests of one loop iteration often use the same set. */
  #lastSet: KnownSet | undefined = undefined;
  #epoch = 0;

  of(id: NodeId): ReplicaPeer {
    let peer = this.#peers.get(id);
    if (peer === undefined) {
      peer = new ReplicaPeer(id);
      this.#peers.set(id, peer);
    }
    return peer;
  }

  known(id: NodeId): ReplicaPeer | undefined {
    return this.#peers.get(id);
  }

  all(): IterableIterator<ReplicaPeer> {
    return this.#peers.values();
  }

  /**
   * Requests per second as reported by the nodes. Each report counts only in part, so that not all coordinators turn to the same
   * node at once.
   */
  noteRates(rates: ReadonlyMap<NodeId, number>): void {
    const most = Math.max(LEAST_RATE, ...rates.values());
    for (const [id, rate] of rates) {
      const peer = this.#peers.get(id);
      if (peer !== undefined) peer.load += (rate / most - peer.load) * REPORT_WEIGHT;
    }
  }

  setReachable(peer: ReplicaPeer, reachable: boolean): void {
    if (peer.reachable === reachable) return;
    peer.reachable = reachable;
    this.#epoch++;
  }

  set(replicas: ReplicaSet): KnownSet {
    let known = this.#lastSet;
    if (known?.set !== replicas) {
      known = this.#sets.get(replicas);
      if (known === undefined) {
        known = new KnownSet(
          replicas,
          replicas.others.map((id) => this.of(id)),
        );
        this.#sets.set(replicas, known);
      }
      this.#lastSet = known;
    }
    if (known.epoch !== this.#epoch) known.count(this.#epoch);
    return known;
  }
}
