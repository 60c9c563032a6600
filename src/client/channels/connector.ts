/**
 * Opens the connection on which a client publishes and subscribes, to the Redis port of any node.
 *
 * The typed and the advertised addresses race, and one kind has a head start. For the first connection that is the typed kind, which
 * is known to work. Later it is the advertised kind, so that a client leaves a node that has closed its connection. Locks always
 * prefer that kind, because a proxy hides the exit of their holder.
 */
import { asError, QuoinError } from '../../base/errors.js';
import type { HostAndPort } from '../../base/network/address.js';
import type { ClusterView } from '../discovery/cluster-view.js';
import type { KnownNodes } from '../discovery/known-nodes.js';
import { SHORTCUT_WAIT_MS } from '../discovery/reachability.js';
import { builtinModule } from '../platform.js';
import { abortableDelay, linkSignals, unlessAborted } from '../signals.js';
import type { Login } from '../transport/login.js';
import { handshake } from '../transport/node-link.js';
import { type MessageListener, RespClient, toHandshakeError } from '../transport/resp-client.js';

export interface ChannelConnector {
  /** Makes a connection that speaks RESP3. Rejects with `QuoinError`. */
  connect(listener: MessageListener): Promise<RespClient>;
}

/** An address may lead to another cluster, so its rejection counts only if no node accepts the client. */
function chooseFailure(errors: readonly unknown[]): QuoinError {
  const rejection = errors.find((error) => error instanceof QuoinError && !error.retriable);
  const cause = rejection ?? errors[0] ?? new Error('no node has a Redis port that can be reached');
  if (cause instanceof QuoinError && (cause === rejection || cause.code === 'UNREACHABLE')) return cause;
  return new QuoinError('UNREACHABLE', asError(cause).message, { cause });
}

/** One call of `connect`. */
interface ConnectionRace {
  readonly clusterId: string;
  readonly listener: MessageListener;
  /** This is aborted by the first connection that is ready. */
  readonly ending: AbortController;
  /** This is aborted by the first kind of addresses that fails. */
  readonly headStart: AbortController;
  hasAdvertisedFailed: boolean;
}

export class ClusterChannelConnector implements ChannelConnector {
  readonly #nodes: KnownNodes;
  readonly #login: Login;
  readonly #idleTimeoutMs: number;
  readonly #toleratesLateReplies: boolean;
  /** The index of the node to try next. It starts at random, so that clients spread over the nodes. */
  #nextNodeIndex = Math.floor(Math.random() * 1024);
  #prefersTyped: boolean;

  /** If `toleratesLateReplies` is true, a late response does not close the connection. */
  constructor(nodes: KnownNodes, login: Login, idleTimeoutMs: number, toleratesLateReplies = false) {
    this.#nodes = nodes;
    this.#login = login;
    this.#idleTimeoutMs = idleTimeoutMs;
    this.#toleratesLateReplies = toleratesLateReplies;
    this.#prefersTyped = !toleratesLateReplies;
  }

  async connect(listener: MessageListener): Promise<RespClient> {
    if (builtinModule('node:net') === undefined)
      throw new QuoinError(
        'NOT_SUPPORTED',
        'channels need a connection to the Redis port of a node, and this runtime has no TCP connections',
        { remedy: 'Publish and subscribe in a service that runs on Node.js.' },
      );
    const fetching = this.#nodes.fetchView();
    const clusterId = await this.#nodes.awaitClusterId(fetching);
    if (clusterId === undefined) throw this.#nodes.createViewError();
    const [ending, headStart] = [new AbortController(), new AbortController()];
    const race = { clusterId, listener, ending, headStart, hasAdvertisedFailed: false };
    const unlink = linkSignals(ending, [this.#nodes.closing]);
    this.#nextNodeIndex++;
    try {
      if (this.#nodes.typedRedisAddresses.length === 0) return await this.#dialAdvertised(race, fetching);
      const later = abortableDelay(SHORTCUT_WAIT_MS, headStart.signal);
      const typed = (): Promise<RespClient> => this.#dialTyped(race);
      const advertised = (): Promise<RespClient> => this.#dialAdvertised(race, fetching);
      return await Promise.any(
        this.#prefersTyped ? [typed(), later.then(advertised)] : [later.then(typed), advertised()],
      );
    } catch (error) {
      throw error instanceof AggregateError ? chooseFailure(error.errors) : error;
    } finally {
      this.#prefersTyped = false;
      headStart.abort();
      unlink();
    }
  }

  /** A load balancer fails a connection now and then, and the next one must not wait for silent advertised addresses. */
  async #dialTyped(race: ConnectionRace): Promise<RespClient> {
    const { signal } = race.ending;
    for (;;) {
      try {
        return await this.#dialEach(
          race,
          this.#nodes.typedRedisAddresses.map((address) => [address]),
        );
      } catch (error) {
        race.headStart.abort();
        if (race.hasAdvertisedFailed || signal.aborted || !chooseFailure([error]).retriable) throw error;
        await abortableDelay(SHORTCUT_WAIT_MS, signal);
      }
    }
  }

  async #dialAdvertised(
    race: ConnectionRace,
    fetching: Promise<ClusterView | undefined>,
  ): Promise<RespClient> {
    try {
      const view = await fetching;
      if (view === undefined) throw this.#nodes.createViewError();
      return await this.#dialEach(
        race,
        view.nodes.map(({ resp }) => resp),
      );
    } catch (error) {
      race.hasAdvertisedFailed = true;
      race.headStart.abort();
      throw error;
    }
  }

  /** `nodes` has the candidate addresses of each node. */
  async #dialEach(race: ConnectionRace, nodes: readonly (readonly HostAndPort[])[]): Promise<RespClient> {
    const first = this.#nextNodeIndex % nodes.length;
    const errors: unknown[] = [];
    for (const address of [...nodes.slice(first), ...nodes.slice(0, first)].flat()) {
      if (race.ending.signal.aborted) break;
      try {
        return await this.#open(address, race);
      } catch (error) {
        errors.push(error);
      }
    }
    throw chooseFailure(errors);
  }

  async #open(address: HostAndPort, { clusterId, listener, ending }: ConnectionRace): Promise<RespClient> {
    const { signal } = ending;
    const login = this.#login;
    const client = await RespClient.connect({
      ...address,
      listener,
      signal,
      tls: login.tls,
      locateSocket: login.locateSocket,
      timeoutMs: this.#idleTimeoutMs,
      holdsProcess: false,
      toleratesLateReplies: this.#toleratesLateReplies,
    });
    try {
      await unlessAborted(handshake(client, clusterId, login), signal);
      await client.command('HELLO', '3');
      signal.throwIfAborted();
      ending.abort();
      return client;
    } catch (error) {
      client.close();
      throw toHandshakeError(error);
    }
  }
}
