/**
 * Serves the mailbox (`mailbox.ts`) from the node's event loop. A listening thread notices no socket, timer or finished disk
 * operation, so the node listens only while the application's reads are all that it is asked for.
 */
import type { NodeServer } from '../../node/types.js';
import type { CallHost, ResponseShortcut } from '../call-host.js';
import { toPacket } from '../packet.js';
import type { NodeMailbox } from './node-mailbox.js';

/** After a request on a connection, such as a PUBLISH or a call of an attached process, the node does not listen for this long. */
const QUIET_MS = 100;

export class MailboxListener implements ResponseShortcut {
  readonly #mailbox: NodeMailbox;
  readonly #node: NodeServer;
  #isScheduled = false;
  #requests = 0;
  #quietAtMs = 0;

  constructor(mailbox: NodeMailbox, node: NodeServer) {
    this.#mailbox = mailbox;
    this.#node = node;
  }

  respond(frame: Uint8Array | undefined, host: CallHost): boolean {
    const isDelivered = this.#mailbox.respond(frame, !host.hasOpenCommands && this.#isQuiet());
    if (this.#mailbox.isListenDue && !this.#isScheduled) {
      this.#isScheduled = true;
      setImmediate(() => this.#listen(host));
    }
    return isDelivered;
  }

  #listen(host: CallHost): void {
    // Buffered responses must not wait for the next read.
    host.flush();
    this.#isScheduled = false;
    const calls = this.#mailbox.listen(!host.hasOpenCommands && this.#isQuiet());
    if (calls === undefined) return;
    host.receive(toPacket(calls));
    this.#node.data.loop.runScheduled();
    host.flush();
    this.#mailbox.release();
  }

  #isQuiet(): boolean {
    const { resp, http } = this.#node.status.traffic;
    const requests = resp.receivedChunks + http.reads.count + http.writes.count;
    const nowMs = performance.now();
    if (requests !== this.#requests) this.#quietAtMs = nowMs + QUIET_MS;
    this.#requests = requests;
    return nowMs >= this.#quietAtMs && this.#node.admin.backups.running.length === 0;
  }
}
