/**
 * The open requests of a route. A finished request stays until all earlier ones are finished, because the group must remember the
 * replies from the first open one on.
 *
 * Invariant: the requests have consecutive sequence numbers.
 */
import { invariant } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { RoutedRequest } from './routed-request.js';

export class RequestWindow {
  nextSequence = 1;
  /** When the log last answered a request that has left the window. */
  advancedAtMs = 0;
  /** The window starts at index `#head`. */
  readonly #requests: RoutedRequest[] = [];
  #head = 0;
  #sizeBytes = 0;
  #retiredBelow = 0;

  get length(): number {
    return this.#requests.length - this.#head;
  }

  get isFull(): boolean {
    return (
      this.length >= LIMITS.maxInflightRequestsPerGroup ||
      this.#sizeBytes >= LIMITS.maxInflightRequestBytesPerGroup
    );
  }

  /** All lower sequence numbers are answered, and will never be sent again. */
  get acknowledgedBelow(): number {
    return this.nextSequence - this.length;
  }

  /** No lower sequence number will be sent on this route again: those requests are answered, or their slots have moved. */
  get retiredBelow(): number {
    let sequence = Math.max(this.#retiredBelow, this.acknowledgedBelow);
    for (let routed = this.find(sequence); routed?.done === true || routed?.isHandedOver === true;)
      routed = this.find(++sequence);
    this.#retiredBelow = sequence;
    return sequence;
  }

  /** The additional time that the requests get because of their size. */
  get transferMs(): number {
    return Math.floor(this.#sizeBytes / LIMITS.slowestBytesPerMs);
  }

  add(routed: RoutedRequest): void {
    invariant(routed.sequence === this.nextSequence, 'the window has consecutive sequence numbers');
    this.nextSequence++;
    this.#requests.push(routed);
    this.#sizeBytes += routed.sizeBytes;
  }

  find(sequence: number): RoutedRequest | undefined {
    const offset = sequence - this.acknowledgedBelow;
    return offset < 0 ? undefined : this.#requests[this.#head + offset];
  }

  /** Makes the nearest open request the predecessor, and returns it. One may have failed while the one before it is still open. */
  skipFinishedPredecessors(routed: RoutedRequest): RoutedRequest | undefined {
    let predecessor = this.find(routed.predecessor);
    while (predecessor?.done === true) predecessor = this.find(predecessor.predecessor);
    routed.predecessor = predecessor?.sequence ?? 0;
    return predecessor;
  }

  /** Yields the unfinished requests in order. Requests may finish and be added meanwhile. */
  *[Symbol.iterator](): Generator<RoutedRequest> {
    for (let sequence = this.acknowledgedBelow; sequence < this.nextSequence; sequence++) {
      const routed = this.find(sequence);
      if (routed?.done === false) yield routed;
    }
  }

  /** Moves past the finished requests at the start. */
  advance(): void {
    const requests = this.#requests;
    while (this.#head < requests.length && requests[this.#head]!.done) {
      const { sizeBytes, answeredAtMs } = requests[this.#head++]!;
      this.#sizeBytes -= sizeBytes;
      if (answeredAtMs > this.advancedAtMs) this.advancedAtMs = answeredAtMs;
    }
    if (this.#head < requests.length) return;
    invariant(this.#sizeBytes === 0, 'an empty window has no bytes');
    requests.length = 0;
    this.#head = 0;
  }

  /** Under a steady load the window is never empty, and would keep finished requests with their values. */
  release(): void {
    if (this.#head > 0) this.#requests.splice(0, this.#head);
    this.#head = 0;
  }
}
