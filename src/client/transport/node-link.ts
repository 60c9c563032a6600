/**
 * The Redis-protocol connections to one node: one for reads and one for writes, because replies come in request order and a read
 * would otherwise wait for the disk sync of an earlier write.
 *
 * Invariant: a connection is used only after the node has shown that it belongs to the cluster (from
 * here, an address that a node reports may lead to another cluster).
 */
import type { HostAndPort } from '../../base/network/address.js';
import { unlessAborted } from '../signals.js';
import { authenticateConnection, type Login } from './login.js';
import { RespClient } from './resp-client.js';
import { RespError } from './resp-reader.js';

const INITIAL_BACKOFF_MS = 100;
const MAX_BACKOFF_MS = 5000;
/** The reconnect delay for a node that responds but is unusable, which is unlikely to change soon. */
const UNUSABLE_BACKOFF_MS = 30_000;

export interface NodeLinkOptions {
  /** Candidate addresses of the node, most likely first. */
  readonly addresses: readonly HostAndPort[];
  readonly clusterId: string;
  readonly login: Login;
  /** How long a request may go without an answer. */
  readonly idleTimeoutMs: number;
}

class UnusableNodeError extends Error {}

/** Logs in and checks the node. Throws if the connection is unusable for calls on keys. */
export async function handshake(client: RespClient, clusterId: string, login: Login): Promise<void> {
  await authenticateConnection(client, login);
  // Every user may ask this.
  const node = await client.command('CLIENT', 'NODE');
  if (!Array.isArray(node) || String(node[1]) !== clusterId)
    throw new UnusableNodeError('the node belongs to another cluster');
  await client.command('CLIENT', 'ERRORS', 'CODES');
}

export class NodeLink {
  readonly #options: NodeLinkOptions;
  #reads: RespClient | undefined;
  #writes: RespClient | undefined;
  #isConnecting = false;
  readonly #closing = new AbortController();
  #nextTryMs = 0;
  #pauseMs = INITIAL_BACKOFF_MS;

  constructor(options: NodeLinkOptions) {
    this.#options = options;
  }

  /** Returns a usable connection, or undefined if there is none. In that case it reconnects, unless it is backing off. */
  connection(isWrite: boolean, nowMs: number): RespClient | undefined {
    const client = isWrite ? this.#writes : this.#reads;
    if (client?.usable === true) return client;
    if (!this.#isConnecting && nowMs >= this.#nextTryMs) void this.#connect();
    return undefined;
  }

  get isConnected(): boolean {
    return this.#reads?.usable === true && this.#writes?.usable === true;
  }

  close(): void {
    this.#closing.abort();
    this.#reads?.close();
    this.#writes?.close();
  }

  /** Closes the connections once all pending requests are answered. */
  end(): void {
    this.#closing.abort();
    this.#reads?.end();
    this.#writes?.end();
  }

  async #connect(): Promise<void> {
    this.#isConnecting = true;
    let pauseMs = this.#pauseMs;
    this.#pauseMs = Math.min(MAX_BACKOFF_MS, pauseMs * 2);
    for (const address of this.#options.addresses) {
      try {
        if (this.#reads?.usable !== true) this.#reads = await this.#open(address);
        if (this.#writes?.usable !== true) this.#writes = await this.#open(address);
        this.#pauseMs = INITIAL_BACKOFF_MS;
        break;
      } catch (error) {
        // Calls go over HTTP meanwhile, which reports what is wrong.
        if (error instanceof UnusableNodeError || error instanceof RespError) pauseMs = UNUSABLE_BACKOFF_MS;
      }
    }
    this.#nextTryMs = performance.now() + pauseMs;
    this.#isConnecting = false;
    if (this.#closing.signal.aborted) this.end();
  }

  async #open(address: HostAndPort): Promise<RespClient> {
    const { clusterId, login, idleTimeoutMs } = this.#options;
    const client = await RespClient.connect({
      ...address,
      tls: login.tls,
      locateSocket: login.locateSocket,
      timeoutMs: idleTimeoutMs,
      holdsProcess: false,
      signal: this.#closing.signal,
    });
    try {
      await unlessAborted(handshake(client, clusterId, login), this.#closing.signal);
      return client;
    } catch (error) {
      client.close();
      throw error;
    }
  }
}
