/**
 * Keeps the order of the requests that peers forward. When this node rejects a request (because it no longer leads, or does not
 * know the bucket yet), later ones may already be in transit. When they arrive this node may lead again, and if it accepted them
 * they would overtake the first. So every later request is rejected too, until the first one has been retried or is known to be
 * answered or sent to another group.
 *
 * Invariant: among the requests of one process to one log, none is accepted while one with a lower sequence number still has to
 * be retried.
 */

import { invariant } from '../../../base/errors.js';
import type { NodeId } from '../../../protocol/log-core.js';

/** Sequence numbers that were rejected and have not been retried, in ascending order from `head` on. */
interface RejectedSequences {
  sequences: number[];
  head: number;
}

export class ForwardGate {
  readonly #peers = new Map<
    NodeId,
    { readonly boot: string; readonly logs: Map<number, RejectedSequences> }
  >();

  /** Returns whether this request may be executed. No sequence number below `acknowledgedBelow` will come again. */
  admits(
    from: NodeId,
    boot: string,
    logNumber: number,
    sequence: number,
    acknowledgedBelow: number,
  ): boolean {
    const peer = this.#peers.get(from);
    const rejected = peer?.boot === boot ? peer.logs.get(logNumber) : undefined;
    if (peer === undefined || rejected === undefined) return true;
    const { sequences } = rejected;
    invariant(rejected.head < sequences.length, 'a log is listed only while a request has to be retried');
    while (rejected.head < sequences.length && sequences[rejected.head]! < acknowledgedBelow) rejected.head++;
    const lowest = sequences[rejected.head];
    if (lowest !== undefined && lowest < sequence) return false;
    if (lowest === sequence) rejected.head++;
    if (rejected.head === sequences.length) peer.logs.delete(logNumber);
    return true;
  }

  /** Records that a request of a peer was rejected and will be retried. */
  noteRejected(from: NodeId, boot: string, logNumber: number, sequence: number): void {
    let peer = this.#peers.get(from);
    if (peer?.boot !== boot) {
      peer = { boot, logs: new Map() };
      this.#peers.set(from, peer);
    }
    const rejected = peer.logs.get(logNumber);
    if (rejected === undefined) {
      peer.logs.set(logNumber, { sequences: [sequence], head: 0 });
      return;
    }
    const { sequences } = rejected;
    // The insertion point is almost always at the end, because requests are rejected in the order in which they arrived.
    let at = sequences.length;
    while (at > rejected.head && sequences[at - 1]! > sequence) at--;
    if (at === rejected.head || sequences[at - 1] !== sequence) sequences.splice(at, 0, sequence);
    if (rejected.head > 1024) {
      rejected.sequences = sequences.slice(rejected.head);
      rejected.head = 0;
    }
  }
}
