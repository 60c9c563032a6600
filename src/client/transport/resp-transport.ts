/**
 * The RESP transport for arbitrary Redis commands: one pipelined connection per node and bucket.
 *
 * Invariant: a command is sent only to nodes of the intended cluster. A node may report an address, such as 127.0.0.1, at which
 * this machine finds another cluster.
 */

import { asError, QuoinError } from '../../base/errors.js';
import { type HostAndPort, isLoopbackHost, splitAddress } from '../../base/network/address.js';
import { createOtherClusterError } from '../discovery/node-identity.js';
import { type NodeAddress, NodeSelector, toRedisAddress } from '../discovery/node-selector.js';
import { checkClusterId, fetchNodeInfo } from '../discovery/seeds.js';
import { linkSignals, unlessAborted } from '../signals.js';
import type { Attempt } from './attempts.js';
import { NoResponseError } from './http-exchange.js';
import { authenticateConnection, type Login } from './login.js';
import { type RespArgument, RespClient } from './resp-client.js';
import { parseErrorReply } from './resp-errors.js';
import { RespError, type RespValue } from './resp-reader.js';

/** Nodes that disagree on who leads may send a command round in circles. */
const MAX_REDIRECTIONS = 5;

/** A command with its arguments. */
export type CommandArgv = readonly RespArgument[];

export interface RedisTransportOptions {
  /** The RESP addresses of nodes, most likely first. Commands stay at one of them until it fails. */
  readonly addresses: readonly HostAndPort[];
  /** The expected cluster id. If it is undefined, the first address decides it. */
  readonly clusterId: string | undefined;
  /** If true, learned loopback addresses are not dialled. */
  readonly isBehindTunnel?: boolean | undefined;
  readonly login: Login;
  /** The timeout of a call, including all its attempts. */
  readonly timeoutMs: number;
  /** The timeout for opening a connection. */
  readonly attemptTimeoutMs: number;
}

/** Ignores error replies to handshake commands, which a starting node or an older version may reject. */
function ignoreErrorReply(error: unknown): null {
  if (error instanceof RespError) return null;
  throw error;
}

/** Returns whether a failure to open a connection means that the node was reached, but rejected the client or its bucket. */
function isRejection(error: unknown): boolean {
  if (error instanceof RespError) return true;
  return error instanceof QuoinError && error.code !== 'UNREACHABLE' && error.code !== 'OUTCOME_UNKNOWN';
}

/** Returns the node that a MOVED reply redirects to. */
function parseMoved({ message }: RespError): NodeAddress | undefined {
  const [, moved] = /^MOVED \d+ (\S+)/.exec(message) ?? [];
  return moved === undefined ? undefined : toRedisAddress(splitAddress(moved));
}

function sendPipeline(client: RespClient, commands: readonly CommandArgv[]): Promise<readonly RespValue[]> {
  return new Promise((resolve, reject) => {
    const replies: RespValue[] = [];
    for (const argv of commands)
      client.send(argv, (error, value) => {
        if (error !== undefined) reject(error);
        else if (replies.push(value) === commands.length) resolve(replies);
      });
  });
}

function closeLater(connection: Promise<RespClient>): void {
  connection.then(
    (client) => client.close(),
    () => undefined,
  );
}

async function select(client: RespClient, bucket: string): Promise<void> {
  try {
    await client.command('SELECT', bucket);
  } catch (error) {
    // The only arguments that SELECT refuses are buckets that do not exist.
    if (error instanceof RespError && error.message.startsWith('ERR '))
      throw new QuoinError('UNKNOWN_BUCKET', `no such bucket '${bucket}'`, { cause: error });
    throw error;
  }
}

export class RedisTransport {
  readonly nodes: NodeSelector;
  readonly #options: RedisTransportOptions;
  readonly #connections = new Map<string, Promise<RespClient>>();
  #clusterId: string | undefined;

  constructor(options: RedisTransportOptions) {
    this.nodes = new NodeSelector(options.addresses.map(toRedisAddress), false);
    this.#clusterId = options.clusterId;
    this.#options = options;
  }

  /**
   * Sends a command to a node and follows redirects. `bucket` is the argument for SELECT, or undefined for the default bucket.
   * Rejects with `QuoinError` for an error reply, and with `NoResponseError` if there is no reply.
   */
  async send(command: CommandArgv, bucket: string | undefined, attempt: Attempt): Promise<RespValue> {
    let { node } = attempt;
    for (let redirections = 0; ; redirections++) {
      const [reply = null] = await this.#sendTo(node, [command], bucket, attempt);
      if (!(reply instanceof RespError)) return reply;
      const moved = parseMoved(reply);
      if (moved === undefined || redirections === MAX_REDIRECTIONS) throw parseErrorReply(reply);
      node = moved;
    }
  }

  /** Like `send`, for many pipelined commands. Resolves when all have succeeded. */
  async sendAll(
    commands: readonly CommandArgv[],
    bucket: string | undefined,
    attempt: Attempt,
  ): Promise<void> {
    const replies = await this.#sendTo(attempt.node, commands, bucket, attempt);
    for (const [index, reply] of replies.entries()) {
      if (!(reply instanceof RespError)) continue;
      if (parseMoved(reply) === undefined) throw parseErrorReply(reply);
      await this.send(commands[index]!, bucket, attempt);
    }
  }

  close(): void {
    for (const [connectionKey, connection] of this.#connections) this.#disconnect(connectionKey, connection);
  }

  /** Returns the replies, some of which may be errors. Rejects if the node does not respond or rejects the client. */
  async #sendTo(
    node: NodeAddress,
    commands: readonly CommandArgv[],
    bucket: string | undefined,
    { idleTimeoutMs, signal }: Attempt,
  ): Promise<readonly RespValue[]> {
    const connectionKey = `${node.url}/${bucket ?? ''}`;
    const connection = this.#connections.get(connectionKey) ?? this.#connect(connectionKey, node, bucket);
    const isBrief = idleTimeoutMs < this.#options.timeoutMs;
    const limit = new AbortController();
    const unlink = linkSignals(limit, [signal, isBrief ? AbortSignal.timeout(idleTimeoutMs) : undefined]);
    const ending = limit.signal;
    let isSent = false;
    try {
      const client = await unlessAborted(connection, ending);
      if (!client.usable) throw new QuoinError('UNREACHABLE', 'the connection was closed');
      isSent = true;
      return await unlessAborted(sendPipeline(client, commands), ending);
    } catch (error) {
      this.#disconnect(connectionKey, connection);
      if (!isSent && !ending.aborted && isRejection(error))
        throw error instanceof RespError ? parseErrorReply(error) : error;
      const reason = error instanceof QuoinError ? error.message : 'silent for too long';
      throw new NoResponseError(reason, isSent, error);
    } finally {
      unlink();
    }
  }

  #connect(connectionKey: string, node: NodeAddress, bucket: string | undefined): Promise<RespClient> {
    const opening = this.#open(node, bucket);
    const connection = unlessAborted(opening, AbortSignal.timeout(this.#options.attemptTimeoutMs));
    connection.catch(() => closeLater(opening));
    this.#connections.set(connectionKey, connection);
    return connection;
  }

  /** Closes a connection, but keeps any newer one that other calls have opened to the node since. */
  #disconnect(connectionKey: string, connection: Promise<RespClient>): void {
    if (this.#connections.get(connectionKey) === connection) this.#connections.delete(connectionKey);
    closeLater(connection);
  }

  /** Opens a connection, logs in, verifies the cluster and selects the bucket. */
  async #open({ host, port, url }: NodeAddress, bucket: string | undefined): Promise<RespClient> {
    const { addresses, isBehindTunnel, login, timeoutMs } = this.#options;
    const index = addresses.findIndex((given) => given.host === host && given.port === port);
    if (index < 0 && isBehindTunnel === true && isLoopbackHost(host)) throw createOtherClusterError(url);
    const client = await RespClient.connect({
      host,
      port,
      tls: login.tls,
      locateSocket: login.locateSocket,
      timeoutMs,
    });
    try {
      await authenticateConnection(client, login).catch((cause: unknown) => {
        // Another cluster has other users, which must not keep the command from trying the next address.
        throw index === 0 ? cause : new QuoinError('UNREACHABLE', asError(cause).message, { cause });
      });
      if (index === 0 && this.#clusterId === undefined)
        this.#clusterId = (await fetchNodeInfo(client).catch(ignoreErrorReply))?.clusterId;
      else await checkClusterId(client, url, this.#clusterId);
      await client.command('CLIENT', 'ERRORS', 'CODES').catch(ignoreErrorReply);
      if (bucket !== undefined) await select(client, bucket);
      return client;
    } catch (error) {
      client.close();
      throw error;
    }
  }
}
