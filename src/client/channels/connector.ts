/** Opens the connection on which a client publishes and subscribes, to the Redis port of any node. */
import { asError, QuoinError } from '../../base/errors.js';
import type { KnownNodes } from '../discovery/known-nodes.js';
import { builtinModule } from '../platform.js';
import type { Login } from '../transport/login.js';
import { handshake } from '../transport/node-link.js';
import { type MessageListener, RespClient } from '../transport/resp-client.js';

export interface ChannelConnector {
  /** Makes a connection that speaks RESP3. Rejects with `QuoinError`. */
  connect(listener: MessageListener): Promise<RespClient>;
}

export class ClusterChannelConnector implements ChannelConnector {
  readonly #nodes: KnownNodes;
  readonly #login: Login;
  readonly #idleTimeoutMs: number;
  readonly #toleratesLateReplies: boolean;
  /** The index of the node to try next. It starts at random, so that clients spread over the nodes. */
  #nextNodeIndex = Math.floor(Math.random() * 1024);

  /** If `toleratesLateReplies` is true, a late response does not close the connection. */
  constructor(nodes: KnownNodes, login: Login, idleTimeoutMs: number, toleratesLateReplies = false) {
    this.#nodes = nodes;
    this.#login = login;
    this.#idleTimeoutMs = idleTimeoutMs;
    this.#toleratesLateReplies = toleratesLateReplies;
  }

  async connect(listener: MessageListener): Promise<RespClient> {
    if (builtinModule('node:net') === undefined)
      throw new QuoinError(
        'NOT_SUPPORTED',
        'channels need a connection to the Redis port of a node, and this runtime has no TCP connections',
        { remedy: 'Publish and subscribe in a service that runs on Node.js.' },
      );
    const view = await this.#nodes.fetchView();
    if (view === undefined) throw new QuoinError('UNREACHABLE', 'no node answers');
    let failure = new QuoinError('UNREACHABLE', 'no node has a Redis port that can be reached');
    for (let step = 0; step < view.nodes.length; step++) {
      const node = view.nodes[this.#nextNodeIndex++ % view.nodes.length]!;
      for (const address of node.resp) {
        try {
          return await this.#open({ ...address, listener }, view.clusterId);
        } catch (error) {
          // The address may lead to another cluster, so its rejection counts only if no node accepts the client.
          if (error instanceof QuoinError && !error.retriable) failure = error;
          else if (failure.retriable)
            failure = new QuoinError('UNREACHABLE', asError(error).message, { cause: error });
        }
      }
    }
    throw failure;
  }

  async #open(
    address: { readonly host: string; readonly port: number; readonly listener: MessageListener },
    clusterId: string,
  ): Promise<RespClient> {
    const login = this.#login;
    const client = await RespClient.connect({
      ...address,
      tls: login.tls,
      locateSocket: login.locateSocket,
      timeoutMs: this.#idleTimeoutMs,
      holdsProcess: false,
      toleratesLateReplies: this.#toleratesLateReplies,
    });
    try {
      await handshake(client, clusterId, login);
      await client.command('HELLO', '3');
      return client;
    } catch (error) {
      client.close();
      throw error;
    }
  }
}
