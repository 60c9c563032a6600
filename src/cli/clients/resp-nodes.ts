/**
 * Takes raw commands to the nodes of a cluster: it keeps one `Connection` for each node and bucket, follows redirects, and tries
 * one node after another until the call's timeout.
 *
 * Invariants:
 * - a command is sent only to nodes of the intended cluster. A node may report an address, such as 127.0.0.1, at which this
 *   machine finds another cluster;
 * - nodes do not recognize a retry of a raw command, so a write that may have arrived is sent again only if it is idempotent.
 */
import { asError, QuoinError } from '../../base/errors.js';
import { isLoopbackHost, splitAddress } from '../../base/network/address.js';
import { createOtherClusterError } from '../../client/discovery/node-identity.js';
import { type NodeAddress, NodeSelector, toRedisAddress } from '../../client/discovery/node-selector.js';
import { checkClusterId, fetchNodeInfo, type Seed } from '../../client/discovery/seeds.js';
import { abortableDelay, linkSignals, unlessAborted } from '../../client/signals.js';
import { Attempts, isNodeFault } from '../../client/transport/attempts.js';
import { chooseTimeoutClock, type TimeoutClock } from '../../client/transport/caller-clock.js';
import { NoResponseError, unreachable } from '../../client/transport/http-exchange.js';
import type { CommandArgv, RespClient } from '../../client/transport/resp-client.js';
import { parseErrorReply } from '../../client/transport/resp-errors.js';
import { RespError, type RespValue } from '../../client/transport/resp-reader.js';
import { ANY_DATABASE, Connection } from '../redis/connection.js';

/** Nodes that disagree on who leads may send a command round in circles. */
const MAX_REDIRECTIONS = 5;
/** How long one node may take to open a connection, or to answer a read. */
const ATTEMPT_TIMEOUT_MS = 4000;
const INITIAL_BACKOFF_MS = 20;
const MAX_BACKOFF_MS = 500;

export interface RespNodesOptions {
  /** The seed addresses, most likely first. The first seed's credentials are used for all nodes. */
  readonly seeds: readonly [Seed, ...Seed[]];
  /** The expected cluster id. If it is undefined, the first seed decides it. */
  readonly clusterId: string | undefined;
  /** The timeout of a call, including all its attempts. */
  readonly timeoutMs: number;
  /** If true, learned loopback addresses are not dialled. */
  readonly isBehindTunnel?: boolean;
}

export interface RawCall {
  readonly commands: readonly CommandArgv[];
  /** The argument for SELECT, or undefined for the default bucket. */
  readonly bucket: string | undefined;
  readonly isWrite: boolean;
  readonly isIdempotent: boolean;
  /** The only node that can serve the call. Without it, any node can. */
  readonly node?: NodeAddress;
}

/** Returns whether a failure to open a connection means that the node was reached, but rejected the client or its bucket. */
function isRejection(error: unknown): boolean {
  return error instanceof QuoinError && error.code !== 'UNREACHABLE' && error.code !== 'OUTCOME_UNKNOWN';
}

/** Returns the node that a MOVED reply redirects to. */
function parseMoved({ message }: RespError): NodeAddress | undefined {
  const [, moved] = /^MOVED \d+ (\S+)/.exec(message) ?? [];
  return moved === undefined ? undefined : toRedisAddress(splitAddress(moved));
}

function closeLater(opening: Promise<Connection>): void {
  opening.then(
    (connection) => connection.close(),
    () => undefined,
  );
}

export class RespNodes {
  /** Calls stay at one node until it fails. */
  readonly selector: NodeSelector;
  readonly #options: RespNodesOptions;
  readonly #connections = new Map<string, Promise<Connection>>();
  readonly #closing = new AbortController();
  readonly #clock: TimeoutClock;
  #clusterId: string | undefined;

  constructor(options: RespNodesOptions) {
    this.selector = new NodeSelector(options.seeds.map(toRedisAddress), false);
    this.#clusterId = options.clusterId;
    this.#options = options;
    this.#clock = chooseTimeoutClock(options.seeds[0].locateSocket);
  }

  /** Resolves to the replies once none of them is an error. Rejects with `QuoinError`. */
  async run(call: RawCall): Promise<RespValue[]> {
    const { timeoutMs } = this.#options;
    const ending = new AbortController();
    const unlink = linkSignals(ending, [this.#closing.signal]);
    const cancelDeadline = this.#clock.startTimer(timeoutMs, () =>
      ending.abort(new QuoinError('TIMEOUT', `no answer within ${timeoutMs} ms`)),
    );
    try {
      return await this.#tryNodes(call, ending.signal);
    } finally {
      cancelDeadline();
      unlink();
    }
  }

  close(): void {
    this.#closing.abort(new QuoinError('CLOSED', 'the client was closed'));
    for (const opening of this.#connections.values()) closeLater(opening);
    this.#connections.clear();
  }

  async #tryNodes(call: RawCall, signal: AbortSignal): Promise<RespValue[]> {
    const nodes = call.node === undefined ? this.selector : new NodeSelector([call.node]);
    const attempts = new Attempts(call);
    const tried = new Set<NodeAddress>();
    let pauseMs = INITIAL_BACKOFF_MS;
    while (!signal.aborted) {
      const chosenAtMs = performance.now();
      const node = nodes.next(tried, chosenAtMs);
      if (node === undefined) tried.clear();
      else
        try {
          tried.add(node);
          const replies = await this.#sendRedirected(node, call, signal);
          nodes.markHealthy(node);
          return replies;
        } catch (error) {
          const nowMs = performance.now();
          let final: Error | undefined;
          if (error instanceof NoResponseError) {
            if (signal.aborted)
              throw attempts.toFinalError(signal.reason as QuoinError, error.mayHaveArrived);
            nodes.markFailed(node, nowMs, nowMs - chosenAtMs);
            final = attempts.recordNoResponse(unreachable(node, error), error.mayHaveArrived);
          } else if (error instanceof QuoinError) {
            if (isNodeFault(error)) nodes.markFailed(node, nowMs);
            final = attempts.recordRejection(error);
          } else final = asError(error);
          final ??= attempts.findLostDirectory(node);
          if (final !== undefined) throw final;
        }
      if (node !== undefined && attempts.last?.code !== 'OVERLOADED') continue;
      await abortableDelay(pauseMs * (1 + Math.random()), signal);
      pauseMs = Math.min(MAX_BACKOFF_MS, pauseMs * 2);
    }
    throw attempts.toFinalError(signal.reason as QuoinError, false);
  }

  /** Sends the commands to a node, and each one that it redirects to the node that it names. */
  async #sendRedirected(
    node: NodeAddress,
    call: RawCall,
    signal: AbortSignal,
    redirections = 0,
  ): Promise<RespValue[]> {
    const replies = await this.#send(node, call, signal);
    for (const [index, reply] of replies.entries()) {
      if (!(reply instanceof RespError)) continue;
      const moved = parseMoved(reply);
      if (moved === undefined || redirections === MAX_REDIRECTIONS) throw parseErrorReply(reply);
      const single = { ...call, commands: [call.commands[index]!] };
      replies[index] = (await this.#sendRedirected(moved, single, signal, redirections + 1))[0]!;
    }
    return replies;
  }

  /** Returns the replies, some of which may be errors. Rejects with `NoResponseError` if the node does not respond. */
  async #send(node: NodeAddress, call: RawCall, signal: AbortSignal): Promise<RespValue[]> {
    const { bucket = ANY_DATABASE, commands } = call;
    const key = `${node.url}/${bucket}`;
    const opening = this.#connections.get(key) ?? this.#connect(key, node, bucket);
    const limit = new AbortController();
    const unlink = linkSignals(limit, [signal]);
    // A write cannot always be retried elsewhere, so it may wait for its replies until the call ends.
    const cancelLimit = call.isWrite
      ? undefined
      : this.#clock.startTimer(ATTEMPT_TIMEOUT_MS, () => limit.abort());
    let isSent = false;
    try {
      const connection = await unlessAborted(opening, limit.signal);
      // Several calls share the connection, so it must not reconnect by itself.
      if (!connection.isOpen) throw new QuoinError('UNREACHABLE', 'the connection was closed');
      isSent = true;
      return await unlessAborted(connection.send(bucket, commands), limit.signal);
    } catch (error) {
      // Other calls may have opened a newer connection since.
      if (this.#connections.get(key) === opening) this.#connections.delete(key);
      closeLater(opening);
      if (!isSent && !limit.signal.aborted && isRejection(error)) throw error;
      throw new NoResponseError(
        error instanceof QuoinError ? error.message : 'silent for too long',
        isSent,
        error,
      );
    } finally {
      cancelLimit?.();
      unlink();
    }
  }

  #connect(key: string, node: NodeAddress, bucket: string): Promise<Connection> {
    const unlimited = this.#open(node, bucket);
    const opening = unlessAborted(unlimited, AbortSignal.timeout(ATTEMPT_TIMEOUT_MS));
    opening.catch(() => closeLater(unlimited));
    this.#connections.set(key, opening);
    return opening;
  }

  async #open({ host, port, url }: NodeAddress, bucket: string): Promise<Connection> {
    const { seeds, isBehindTunnel, timeoutMs } = this.#options;
    const index = seeds.findIndex((seed) => seed.host === host && seed.port === port);
    if (index < 0 && isBehindTunnel === true && isLoopbackHost(host)) throw createOtherClusterError(url);
    const checkServer = (client: RespClient): Promise<void> =>
      index === 0 && this.#clusterId === undefined
        ? this.#learnClusterId(client)
        : checkClusterId(client, url, this.#clusterId);
    const connection = new Connection(
      { seeds: [{ ...seeds[0], host, port }], isQuoin: true, checkServer },
      { timeoutMs, mayRetry: () => false, signal: this.#closing.signal },
    );
    try {
      await connection.send(bucket, []);
      return connection;
    } catch (cause) {
      connection.close();
      // Another cluster has other users, which must not keep the command from trying the next address.
      if (index !== 0 && cause instanceof QuoinError && cause.code === 'NOT_AUTHENTICATED')
        throw new QuoinError('UNREACHABLE', cause.message, { cause });
      throw cause;
    }
  }

  async #learnClusterId(client: RespClient): Promise<void> {
    try {
      this.#clusterId = (await fetchNodeInfo(client)).clusterId;
    } catch (error) {
      // A starting node may reject the request.
      if (!(error instanceof RespError)) throw error;
    }
  }
}
