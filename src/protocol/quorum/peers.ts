/**
 * What a core knows of other nodes: which can be reached, their unanswered messages, their latency; and for each replica set
 * which of its members to ask first.
 *
 * Peers are queried in order of the average latency of their recent responses, which is up to doubled for a busy peer. The age of
 * its oldest unanswered query counts instead when that is greater, so that a peer that hangs falls behind before its silence
 * affects the average. Peers that have not responded yet come first; peers whose last report says that they are being filled come
 * last of all that can be reached.
 */

import { KnownSet, ReplicaPeer } from './in-flight.js';
import type { NodeId, ReplicaSet } from './types.js';

/** Requests per second below which no node counts as busy. */
const LEAST_RATE = 1000;
/** Weight of one report in the known load of a peer. */
const REPORT_WEIGHT = 0.3;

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
