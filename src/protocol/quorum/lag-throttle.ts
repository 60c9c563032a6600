/**
 * Backpressure for writes that only need this node's memory (w = 1): delays their responses while the other replicas lag behind.
 *
 * A client that gets its responses at once may write faster than the other replicas can follow. The lag would grow until
 * acknowledgements time out, and every write would also become a hint, which is journaled and sent once more. So when too much is
 * unacknowledged the client waits a little, as a TCP sender does when the receiver's window is full.
 *
 * Invariants:
 * - a response is held for at most `MAX_HELD_MS`: w = 1 does not depend on other replicas, and a replica that hangs must not
 *   block it;
 * - responses are delivered once, in the order of their writes.
 */
import { LIMITS } from '../../base/limits.js';
import type { QuorumWrite } from './types.js';

const MAX_HELD_MS = 100;

interface Held {
  readonly write: QuorumWrite;
  readonly version: number;
  readonly existed: boolean;
  readonly untilMs: number;
}

export class LagThrottle {
  #held: Held[] = [];

  /** Returns whether the response to the next write must be held. */
  isOn(unackedBytes: number): boolean {
    return this.#held.length > 0 || unackedBytes > LIMITS.maxReplicaLagBytes;
  }

  hold(write: QuorumWrite, version: number, existed: boolean, nowMs: number): void {
    this.#held.push({ write, version, existed, untilMs: nowMs + MAX_HELD_MS });
  }

  /** Called when the replicas have acknowledged something. */
  eased(unackedBytes: number): void {
    if (this.#held.length > 0 && unackedBytes <= LIMITS.maxReplicaLagBytes / 2) this.release();
  }

  tick(nowMs: number): void {
    let due = 0;
    while (due < this.#held.length && this.#held[due]!.untilMs <= nowMs) due++;
    if (due > 0) this.#respond(this.#held.splice(0, due));
  }

  /** Delivers all held responses. */
  release(): void {
    const held = this.#held;
    this.#held = [];
    this.#respond(held);
  }

  #respond(held: readonly Held[]): void {
    for (const { write, version, existed } of held) write.written({ ok: true, version, existed });
  }
}
