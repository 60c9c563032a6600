/**
 * Keeps a client's pipelined requests to one slot in order when the leader does not get or take one of them. A relay may drop its
 * frame, its slot may be repaired just after it was rejected, or its rejection may be lost. So a forwarded request
 * names its *predecessor*: the open request of the same client and slot before it.
 *
 * Invariants:
 * - the leader takes no request while it still expects its predecessor;
 * - it logs no request whose predecessor it has rejected since it took both, unless the sender has got that rejection.
 */
import { LIMITS } from '../../../base/limits.js';

/** Finds predecessors on the node that has the clients. */
export class Predecessors {
  readonly #clients = new WeakMap<object, { last: number; readonly lastBySlot: Map<number, number> }>();

  /** Adds a request, and returns the sequence number of its predecessor, or 0. All below `acknowledgedBelow` are answered. */
  add(client: object, slot: number, sequence: number, acknowledgedBelow: number): number {
    let requests = this.#clients.get(client);
    if (requests === undefined) {
      requests = { last: 0, lastBySlot: new Map() };
      this.#clients.set(client, requests);
    }
    const { last, lastBySlot } = requests;
    if (last < acknowledgedBelow && lastBySlot.size > 1) lastBySlot.clear();
    const predecessor = lastBySlot.get(slot) ?? 0;
    requests.last = sequence;
    lastBySlot.set(slot, sequence);
    return predecessor < acknowledgedBelow ? 0 : predecessor;
  }
}

/** Tracks on the leader which requests of one route have not arrived, or have to come again. */
export class ExpectedRequests {
  #highest = 0;
  readonly #sequences = new Set<number>();
  /** The value of `rejectionCount` after each request's latest rejection. It outlasts the arrival of a retry. */
  readonly #rejections = new Map<number, number>();
  rejectionCount = 0;

  noteArrived(sequence: number, acknowledgedBelow: number): void {
    const first = Math.max(
      this.#highest + 1,
      acknowledgedBelow,
      sequence - LIMITS.maxInflightRequestsPerGroup,
    );
    for (let skipped = first; skipped < sequence; skipped++) this.#sequences.add(skipped);
    this.#highest = Math.max(this.#highest, sequence);
    if (this.#rejections.size > 0) this.#dropAnsweredRejections(acknowledgedBelow);
    if (this.#sequences.size === 0) return;
    this.#sequences.delete(sequence);
    // The set is in ascending order except for rejections, which only delay the removal of the others.
    for (const expected of this.#sequences) {
      if (expected >= acknowledgedBelow) break;
      this.#sequences.delete(expected);
    }
  }

  #dropAnsweredRejections(acknowledgedBelow: number): void {
    for (const rejected of this.#rejections.keys()) {
      if (rejected >= acknowledgedBelow) break;
      this.#rejections.delete(rejected);
    }
  }

  noteRejected(sequence: number): void {
    this.#sequences.add(sequence);
    this.#rejections.set(sequence, ++this.rejectionCount);
  }

  /** Returns whether a request that may come again has been rejected since `rejectionCount` had this value. */
  wasRejectedSince(sequence: number, rejectionCount: number): boolean {
    return (this.#rejections.get(sequence) ?? 0) > rejectionCount;
  }

  has(sequence: number): boolean {
    return this.#sequences.has(sequence);
  }
}
