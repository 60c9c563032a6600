/**
 * The TypeScript client: buckets of a running cluster, with fail-over between nodes and writes that happen once however often they are sent.
 * It is given addresses of nodes, and finds by itself what else they listen on: calls on keys are faster over the Redis ports.
 *
 * ```ts import { connect } from 'quoin/client';
 *
 * const client = connect({ nodes: ['http://127.0.0.1:8001', 'http://127.0.0.1:8002', 'http://127.0.0.1:8003'] });
 * await client.bucket().set('greeting', 'hello');
 * client.close();
 * ```
 */

import { QuoinError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { SOCKET_ADDRESS } from '../base/network/socket-address.js';
import { checkBucketName } from './bucket/arguments.js';
import type { Bucket } from './bucket/bucket.js';
import { BucketHandle } from './bucket/bucket-handle.js';
import { Computations } from './bucket/computations.js';
import {
  createBucketTogether,
  isListed,
  requestBucket,
  requestListedBucket,
} from './bucket/create-bucket.js';
import { ClientChannels } from './channels/channels.js';
import { ClusterChannelConnector } from './channels/connector.js';
import { isRedisAddress } from './discovery/node-selector.js';
import { readNodeUrls, type TypedNode } from './discovery/node-urls.js';
import { KnownOptions } from './known-options.js';
import { NearCaches } from './near-cache/near-caches.js';
import type { HandleOptions } from './near-cache/options.js';
import { builtinModule } from './platform.js';
import type { Store } from './store.js';
import { callOutside } from './transactions/outer-calls.js';
import { CallDispatcher, MAX_INFLIGHT } from './transport/call-dispatcher.js';
import type { LocateSocket } from './transport/local-socket.js';
import { ANONYMOUS_LOGIN, type Login } from './transport/login.js';
import { NetworkTransport } from './transport/network-transport.js';
import type { TlsOptions } from './transport/tls.js';

/** Longer than a node waits for a leader, so that the node's own error arrives first. */
const DEFAULT_TIMEOUT_MS = LIMITS.requestTimeoutMs + 5000;
const MAX_TIMEOUT_MS = 3_600_000;

export interface ConnectOptions {
  /**
   * Addresses of nodes, in the format of the command line's `QUOIN_URL`: `redis://host:port` or `http://host:port`, with TLS
   * `rediss://` and `https://`, and one string may list several, separated by commas. One address is enough to discover all
   * nodes; with several, even the first call can fail over. An HTTP address may be that of a `quoin proxy`. Credentials go before
   * the host, as in `redis://app:secret@db-1:7001`, or in `username` and `password`. Browsers and edge runtimes need HTTP
   * addresses.
   */
  readonly nodes: readonly string[];
  /** The user to log in as on every node. Default: the user in an address, else the default user. */
  readonly username?: string;
  readonly password?: string;
  /** For addresses with TLS: the certificate authority of the nodes, and the client's own certificate. */
  readonly tls?: TlsOptions;
  /** A call that has not succeeded by then is given up, in milliseconds. Default: 15000. */
  readonly timeoutMs?: number;
  /** How long to wait for one node to send anything before trying another, in milliseconds. Default: 4000. */
  readonly attemptTimeoutMs?: number;
  /** Maximum calls in flight, from 1 to 1024; further calls are queued. Default: 1024, of which 64 over HTTP. */
  readonly maxInflight?: number;
  /**
   * Whether writes use a session, so that a write whose response was lost is retried and still applied once. If false, such a
   * write fails with OUTCOME_UNKNOWN instead. Default: true.
   */
  readonly session?: boolean;
}

export const CONNECT_OPTION_NAMES = {
  nodes: true,
  username: true,
  password: true,
  tls: true,
  timeoutMs: true,
  attemptTimeoutMs: true,
  maxInflight: true,
  session: true,
} as const;
const OPTIONS = new KnownOptions<ConnectOptions>('connect', CONNECT_OPTION_NAMES);
export const TLS_OPTIONS = new KnownOptions<TlsOptions>('connect: tls', { ca: true, cert: true, key: true });

/** A connection to a cluster. It keeps no process alive; `close` ends it at once. */
export interface Client extends Store {
  /**
   * A handle on a bucket (default: the one in the path of a Redis address, else `default`). A missing bucket is reported only by
   * the first call. Throws WRONG_ARGUMENTS for an invalid bucket name or options.
   */
  bucket(name?: string, options?: HandleOptions): Bucket;
  /**
   * Ends all connections and subscriptions. Calls in flight are rejected: with CLOSED, or with OUTCOME_UNKNOWN where a write may have
   * happened; later ones with CLOSED.
   */
  close(): void;
}

function wholeNumber(name: string, value: number | undefined, max: number): number | undefined {
  if (value === undefined || (Number.isInteger(value) && value >= 1 && value <= max)) return value;
  throw new QuoinError('WRONG_ARGUMENTS', `${name} must be a whole number from 1 to ${max}`);
}

/** Returns undefined if connections are not encrypted. */
function resolveTls(nodes: readonly TypedNode[], { tls }: ConnectOptions): TlsOptions | undefined {
  const secure = nodes.filter(({ isSecure }) => isSecure);
  if (secure.length === nodes.length) return tls ?? {};
  if (secure.length === 0 && tls === undefined) return undefined;
  throw new QuoinError(
    'WRONG_ARGUMENTS',
    'nodes: with TLS all addresses begin with https:// or rediss://, and without it none does',
  );
}

function resolveLogin(nodes: readonly TypedNode[], { username, password }: ConnectOptions): Login {
  if (username !== undefined || password !== undefined) {
    const named = nodes.find((node) => node.username !== '' && node.password === '');
    return { username: username ?? named?.username ?? '', password: password ?? '' };
  }
  const { username: name, password: secret } = nodes.find((node) => node.password !== '') ?? ANONYMOUS_LOGIN;
  return { username: name, password: secret };
}

/** Parses the configured addresses and removes duplicates. */
function parseNodes({ nodes, tls }: ConnectOptions): readonly TypedNode[] {
  const texts: readonly unknown[] = Array.isArray(nodes) ? nodes : [];
  const typed = texts.flatMap((text) => {
    if (typeof text === 'string') return readNodeUrls(text, tls !== undefined);
    throw new QuoinError('WRONG_ARGUMENTS', `nodes: an address is text, not ${typeof text}`);
  });
  if (typed.length === 0)
    throw new QuoinError(
      'WRONG_ARGUMENTS',
      'nodes must list at least one address redis://host:port or http://host:port',
    );
  const redis = typed.find(isRedisAddress);
  if (redis !== undefined && builtinModule('node:net') === undefined)
    throw new QuoinError(
      'WRONG_ARGUMENTS',
      `nodes: ${redis.url} cannot be reached from here, since this runtime has no TCP connections; give HTTP addresses, http://host:port`,
    );
  return [...new Map(typed.map((node) => [node.url, node])).values()];
}

/** Returns the bucket named in the path of an address, interpreted as the command line does. */
function resolveDefaultBucket(nodes: readonly TypedNode[]): string {
  const { bucket = 'default' } = nodes.find((node) => node.bucket !== undefined) ?? {};
  if (bucket === '0') return 'default';
  if (!/^\d+$/.test(bucket)) return checkBucketName(bucket);
  throw new QuoinError('WRONG_ARGUMENTS', `nodes: give the name of bucket ${bucket}, not its number`);
}

/** Throws WRONG_ARGUMENTS for an invalid address. */
export function parseDefaultBucket(addresses: string): string {
  return resolveDefaultBucket(parseNodes({ nodes: [addresses] }));
}

/**
 * Creates a client. Connections are opened lazily, so a wrong address is reported by the first call (as UNREACHABLE, after its
 * timeout). Throws WRONG_ARGUMENTS for invalid options.
 */
export function connect(options: ConnectOptions): Client {
  return createClient(options);
}

export function connectThroughSocket(locateSocket: LocateSocket, timeoutMs: number): Client {
  return createClient({ nodes: [SOCKET_ADDRESS], timeoutMs }, locateSocket);
}

export function resolveTimeout(timeoutMs: number | undefined): number {
  return wholeNumber('timeoutMs', timeoutMs, MAX_TIMEOUT_MS) ?? DEFAULT_TIMEOUT_MS;
}

function createClient(options: ConnectOptions, locateSocket?: LocateSocket): Client {
  OPTIONS.check(options);
  TLS_OPTIONS.check(options.tls);
  const nodes = parseNodes(options);
  const defaultBucket = resolveDefaultBucket(nodes);
  const login = { ...resolveLogin(nodes, options), tls: resolveTls(nodes, options), locateSocket };
  const timeoutMs = resolveTimeout(options.timeoutMs);
  const attemptTimeoutMs = wholeNumber('attemptTimeoutMs', options.attemptTimeoutMs, MAX_TIMEOUT_MS);
  const caller = new CallDispatcher({
    nodes,
    login,
    timeoutMs,
    attemptTimeoutMs,
    maxInflight: wholeNumber('maxInflight', options.maxInflight, MAX_INFLIGHT),
    exactlyOnce: options.session !== false,
  });
  const connector = new ClusterChannelConnector(caller.nodes, login, caller.attemptTimeoutMs);
  const channels = new ClientChannels(connector, timeoutMs, locateSocket !== undefined);
  const nearCaches = new NearCaches();
  const computations = new Computations();
  const openBucket = (name: string) => new BucketHandle(new NetworkTransport(name, caller), computations);
  const close = (): void => {
    channels.close();
    caller.close();
  };
  return {
    url: nodes.find(isRedisAddress)?.url,
    bucket: (name = defaultBucket, handling) =>
      nearCaches.getHandle(openBucket(checkBucketName(name)), handling),
    createBucket: async (policy, creating) => {
      if (isListed(creating)) await requestListedBucket(caller, policy);
      else
        await createBucketTogether(policy, creating, (wanted, signal) =>
          requestBucket(caller, wanted, signal),
        );
      return openBucket(policy.name);
    },
    outside: callOutside,
    publish: (channel, message, publishing) => channels.publish(channel, message, publishing),
    subscribe: (channel, subscribing) => channels.subscribe(channel, subscribing),
    close,
    [Symbol.asyncDispose]: async () => close(),
  };
}
