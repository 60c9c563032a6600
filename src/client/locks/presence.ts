/**
 * Keeps a connection that shows a node that this process is alive, so that its locks are released as soon as it exits: the
 * operating system then closes the connection. `src/api/resp/session/held-locks.ts` explains why that can be trusted.
 *
 * Invariant: this process closes the connection only when it holds no locks, or has told the node that they do not depend on it.
 * The connection is therefore never closed because responses are late.
 */
import type { ChannelConnector } from '../channels/connector.js';
import { abortableDelay } from '../signals.js';
import type { RespClient } from '../transport/resp-client.js';

/** The delay between connection attempts while all nodes are unreachable or reject them. */
const PAUSE_MS = 200;

interface Held {
  readonly bucket: string;
  readonly name: Buffer;
  readonly token: number;
}

const NO_LISTENER = { received: (): void => {} };

export class LockPresence {
  readonly #nodes: ChannelConnector;
  readonly #held = new Map<string, Held>();
  readonly #closing = new AbortController();
  #client: RespClient | undefined;
  #isMaintaining = false;

  /** The connections that `nodes` opens must not time out on late responses. */
  constructor(nodes: ChannelConnector) {
    this.#nodes = nodes;
  }

  /** Aborted when the client is closed. */
  get closing(): AbortSignal {
    return this.#closing.signal;
  }

  hold(held: Held): void {
    this.#held.set(toHeldKey(held), held);
    if (this.#client?.usable === true) this.#reportHeld(this.#client, held);
    else if (!this.#isMaintaining) void this.#maintainConnection();
  }

  forget(held: Held): void {
    if (!this.#held.delete(toHeldKey(held))) return;
    // After the client is closed, closing the connection releases whatever it still held.
    if (!this.closing.aborted) this.#send(this.#client, held, 'OFF');
    else if (this.#held.size === 0) this.#client?.close();
  }

  /** The connection stays open until the work under each held lock has ended and released it. */
  close(): void {
    this.#closing.abort();
    if (this.#held.size === 0) this.#client?.close();
  }

  /** Opens the connection, and reopens it when it is lost. */
  async #maintainConnection(): Promise<void> {
    this.#isMaintaining = true;
    while (this.#held.size > 0 && !this.closing.aborted) {
      const client = await this.#nodes.connect(NO_LISTENER).catch(() => undefined);
      if (client !== undefined) {
        this.#client = client;
        if (this.closing.aborted && this.#held.size === 0) client.close();
        for (const held of this.#held.values()) this.#reportHeld(client, held);
        await client.ended;
      }
      await abortableDelay(PAUSE_MS, this.closing);
    }
    this.#isMaintaining = false;
  }

  #reportHeld(client: RespClient, held: Held): void {
    this.#send(client, held, client.localAddress);
  }

  #send(client: RespClient | undefined, { bucket, name, token: fencingToken }: Held, address: string): void {
    // If the node rejects this, the lock is still released when its lease expires.
    client?.command('QUOIN.HOLD', bucket, name, String(fencingToken), address).catch(() => undefined);
  }
}

function toHeldKey({ bucket, token: fencingToken }: Held): string {
  return `${bucket} ${fencingToken}`;
}
