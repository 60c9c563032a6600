/**
 * Opens the pub/sub connection for the handles of embedded nodes: to the first running node, with the credentials that each node
 * stores in its directory.
 */

import type { Socket } from 'node:net';
import { LOCAL_ADMINISTRATOR, readLocalAccess } from '../api/auth/local-login.js';
import { QuoinError } from '../base/errors.js';
import { splitAddress } from '../base/network/address.js';
import type { ChannelConnector } from '../client/channels/connector.js';
import { CALLER_CLOCK } from '../client/transport/caller-clock.js';
import { authenticateConnection } from '../client/transport/login.js';
import { type MessageListener, RespClient, toHandshakeError } from '../client/transport/resp-client.js';
import type { NodeConfiguration } from '../config/types.js';
import { readWholeFile } from '../env/real/platform/busy-files.js';

interface LocalNode {
  readonly running: boolean;
  readonly dataDir: string;
  readonly loss?: QuoinError | undefined;
  connectToThread(): Socket | undefined;
}

/** The timeout for connecting, and for each reply. */
const TIMEOUT_MS = 4000;

export class EmbeddedChannelConnector implements ChannelConnector {
  readonly #nodes: readonly LocalNode[];
  readonly #security: NodeConfiguration['security'];

  /** `security` is the security configuration that all the nodes share. */
  constructor(nodes: readonly LocalNode[], security: NodeConfiguration['security']) {
    this.#nodes = nodes;
    this.#security = security;
  }

  async connect(listener: MessageListener): Promise<RespClient> {
    const node = this.#nodes.find(({ running }) => running);
    if (node === undefined) throw this.#nodes[0]?.loss ?? new QuoinError('CLOSED', 'no node runs');
    const { address, isEncrypted, password } = readLocalAccess(node.dataDir);
    const options = {
      ...splitAddress(address),
      tls: isEncrypted ? this.#tls() : undefined,
      timeoutMs: TIMEOUT_MS,
      clock: CALLER_CLOCK,
      holdsProcess: false,
      listener,
    };
    const stream = node.connectToThread();
    const client =
      stream === undefined ? await RespClient.connect(options) : RespClient.attach(stream, options);
    try {
      await authenticateConnection(client, { username: LOCAL_ADMINISTRATOR, password });
      await client.command('CLIENT', 'ERRORS', 'CODES');
      await client.command('HELLO', '3');
      return client;
    } catch (error) {
      client.close();
      throw toHandshakeError(error);
    }
  }

  /** The node's certificate need not contain the local address, so it is not verified. Nodes may require a client certificate. */
  #tls() {
    const files = this.#security?.tls;
    const own = files && { cert: readWholeFile(files.cert), key: readWholeFile(files.key) };
    return { ...own, rejectUnauthorized: false };
  }
}
