/**
 * Keeps a connection that shows a node that this process is alive, so that its locks are released as soon as it exits: the
 * operating system then closes the connection. `src/api/resp/held-locks.ts` explains why that can be trusted.
 *
 * Invariant: this process closes the connection only when it holds no locks, or has told the node that they do not depend on it.
 * The connection is therefore never closed because responses are late.
 */
import type { ChannelPlaces } from '../channels/connector.js';
import { pause } from '../signals.js';
import type { RespClient } from '../transport/resp-client.js';

/** The delay between connection attempts while all nodes are unreachable or reject them. */
const PAUSE_MS = 200;

interface Held {
  readonly bucket: string;
  readonly name: Buffer;
  readonly token: number;
}

const NO_LISTENER = { received: (): void => {} };

export class Presence {
  readonly #nodes: ChannelPlaces;
  readonly #held = new Map<string, Held>();
  readonly #closing = new AbortController();
  #client: RespClient | undefined;
  #isKept = false;

  /** The connections that `nodes` opens must not time out on late responses. */
  constructor(nodes: ChannelPlaces) {
    this.#nodes = nodes;
  }

  /** Aborted when the client is closed. */
  get closing(): AbortSignal {
    return this.#closing.signal;
  }

  hold(held: Held): void {
    this.#held.set(nameOf(held), held);
    if (this.#client?.usable === true) this.#tell(this.#client, held);
    else if (!this.#isKept) void this.#keep();
  }

  forget(held: Held): void {
    if (!this.#held.delete(nameOf(held))) return;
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
  async #keep(): Promise<void> {
    this.#isKept = true;
    while (this.#held.size > 0 && !this.closing.aborted) {
      const client = await this.#nodes.connect(NO_LISTENER).catch(() => undefined);
      if (client !== undefined) {
        this.#client = client;
        if (this.closing.aborted && this.#held.size === 0) client.close();
        for (const held of this.#held.values()) this.#tell(client, held);
        await client.ended;
      }
      await pause(PAUSE_MS, this.closing);
    }
    this.#isKept = false;
  }

  #tell(client: RespClient, held: Held): void {
    this.#send(client, held, client.localAddress);
  }

  #send(client: RespClient | undefined, { bucket, name, token }: Held, address: string): void {
    // If the node rejects this, the lock is still released when its lease expires.
    client?.command('QUOIN.HOLD', bucket, name, String(token), address).catch(() => undefined);
  }
}

function nameOf({ bucket, token }: Held): string {
  return `${bucket} ${token}`;
}
