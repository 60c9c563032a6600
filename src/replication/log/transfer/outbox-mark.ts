/**
 * Tells whether the last message to a peer may still be waiting in its outbox. While it waits, a missing response does not mean
 * that anything is lost.
 */
import type { PeerHub } from '../../../peers/peer-hub.js';
import type { NodeId } from '../../../protocol/log-core.js';

export class OutboxMark {
  readonly #peers: Pick<PeerHub, 'queuedBytes' | 'sentBytes'>;
  readonly #peer: NodeId;
  /** The message has left once the outbox has sent this many bytes in total, or is empty. 0 means that it has left. */
  #leftAtBytes = 0;

  constructor(peers: Pick<PeerHub, 'queuedBytes' | 'sentBytes'>, peer: NodeId) {
    this.#peers = peers;
    this.#peer = peer;
  }

  /** Called right after the message was handed to the outbox. */
  set(): void {
    this.#leftAtBytes = this.#peers.sentBytes(this.#peer) + this.#peers.queuedBytes(this.#peer);
  }

  /** Whether the message is still queued. Later messages may be in the outbox too, so its length alone does not tell. */
  get isWaiting(): boolean {
    const isQueued = this.#peers.queuedBytes(this.#peer) > 0;
    if (isQueued && this.#peers.sentBytes(this.#peer) < this.#leftAtBytes) return true;
    this.#leftAtBytes = 0;
    return false;
  }
}
