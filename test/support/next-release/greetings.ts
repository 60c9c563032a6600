/** The kind of message that the next release adds: nodes greet each other, and log the first greeting of each peer. */
import type { Logger } from '../../../src/base/logger.js';
import type { MessageKind } from '../../../src/peers/frame.js';
import type { PeerHub } from '../../../src/peers/peer-hub.js';
import type { MessageReceiver } from '../../../src/replication/runtime.js';

const GREETING = 200 as MessageKind;
const EVERY_MS = 500;

export class Greetings implements MessageReceiver {
  readonly messageKinds = [GREETING];
  readonly #parts: { readonly peers: PeerHub; readonly logger: Logger };
  readonly #heard = new Set<string>();
  #nextMs = 0;

  constructor(parts: { readonly peers: PeerHub; readonly logger: Logger }) {
    this.#parts = parts;
  }

  /** The hub sends nothing of this kind below its level. */
  tick(nowMs: number): void {
    if (nowMs < this.#nextMs) return;
    this.#nextMs = nowMs + EVERY_MS;
    const { peers } = this.#parts;
    for (const peer of peers.linkedIds()) peers.sendMessage(peer, GREETING, 0, Buffer.alloc(0));
  }

  receive(peer: string): void {
    if (!this.#heard.has(peer)) this.#parts.logger.info({ peer }, 'a greeting of the next level has come');
    this.#heard.add(peer);
  }
}
