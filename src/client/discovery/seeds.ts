/**
 * Resolves the addresses that a user types to a node's HTTP and Redis-protocol servers. A node reports its own addresses, and the
 * cluster map has those of all others, so one responding address is enough.
 *
 * The addresses are tried in order. The next one is tried as soon as one fails or stays silent for a moment (the idea of RFC
 * 8305), so that a hung node does not hold up the user.
 */

import { asError, QuoinError } from '../../base/errors.js';
import {
  formatAddress,
  type HostAndPort,
  isLoopbackHost,
  isSameAddress,
  parseAddress,
  splitAddress,
} from '../../base/network/address.js';
import { SERVES_HTTP } from '../../base/network/shared-port.js';
import { authenticateConnection, type Login } from '../transport/login.js';
import { type RespArgument, RespClient, toHandshakeError } from '../transport/resp-client.js';
import { parseErrorReply } from '../transport/resp-errors.js';
import { RespError, type RespValue } from '../transport/resp-reader.js';
import { type FoundNode, findNode } from '../transport/single-request.js';
import {
  createOtherClusterError,
  findResponder,
  isSameCluster,
  type NodeIdentity,
  parseNodeIdentity,
} from './node-identity.js';
import { isReachable } from './reachability.js';

export interface Seed extends HostAndPort, Login {}

/** An address that the user entered. */
export interface TypedSeed extends Seed {
  /** Whether it is the address of an HTTP server rather than a Redis port. */
  readonly isHttp?: boolean;
}

/** What a node reports about itself. */
interface SeedNodeInfo extends NodeIdentity {
  /** False while the node is starting, which may take long. */
  readonly serves: boolean;
  /** This is set if the Redis port also serves HTTP. */
  readonly sharedPort?: FoundNode['sharedPort'];
}

export interface SeedResponse extends SeedNodeInfo {
  /** The node's Redis port. If `found` is set, the user has not typed this address. */
  readonly seed: Seed;
  /** Set if the user has typed an HTTP address. */
  readonly found?: FoundNode;
  /** The reply to the piggybacked command. Undefined if the node rejected it or did not reply in time. */
  readonly reply?: RespValue | undefined;
}

const NEXT_SEED_DELAY_MS = 250;
/** The timeout for the piggybacked command. */
const REPLY_MS = 1000;
/** The distance from a node's Redis port to its HTTP port, as `quoin up` assigns them. */
const HTTP_PORT_OFFSET = 1000;

/** Uses a command that every user may run. Rejects with `RespError` if the server is not a node. */
export async function fetchNodeInfo(client: RespClient): Promise<SeedNodeInfo> {
  const response = await client.command('CLIENT', 'NODE');
  const [nodeId, id, address, phase, runId, protocols, seenAddress = ''] = Array.isArray(response)
    ? response.map(String)
    : [];
  const route = isSameAddress(client.localAddress, seenAddress) ? 'direct' : 'forwarded';
  return {
    http: address || undefined,
    clusterId: id || undefined,
    nodeId,
    runId,
    sharedPort: protocols === SERVES_HTTP ? route : undefined,
    serves: phase === 'serving',
  };
}

/** Rejects with UNREACHABLE unless the server shows this cluster id. A server that is not a node has none. */
export async function checkClusterId(
  client: RespClient,
  address: string,
  clusterId: string | undefined,
): Promise<void> {
  const found = await fetchNodeInfo(client).catch((error: unknown) => {
    if (error instanceof RespError) return NO_NODE_INFO;
    throw error;
  });
  if (found.clusterId === clusterId) return;
  if (found.clusterId !== undefined) throw createOtherClusterError(address);
  throw new QuoinError('UNREACHABLE', `${address} does not show the id of the cluster`);
}

/** Resolves to undefined when there is no reply in time. */
function sendWithTimeout(
  client: RespClient,
  request: readonly RespArgument[],
): Promise<RespValue | undefined> {
  return new Promise((resolve) => {
    const late = setTimeout(resolve, REPLY_MS, undefined);
    client.send(request, (error, value) => {
      clearTimeout(late);
      resolve(error !== undefined || value instanceof RespError ? undefined : value);
    });
  });
}

/** The result for a node that rejects the commands that ask for its information. */
const NO_NODE_INFO: SeedNodeInfo = { http: undefined, clusterId: undefined, serves: false };

/**
 * The connection is kept in `open` until the response arrives, so that the caller can close it. `request` is a read command to
 * piggyback on the same connection.
 */
export async function querySeed(
  seed: Seed,
  timeoutMs: number,
  open: Set<RespClient>,
  holdsProcess = true,
  request?: readonly RespArgument[],
): Promise<SeedResponse> {
  const { host, port, tls, locateSocket } = seed;
  const client = await RespClient.connect({ host, port, tls, locateSocket, timeoutMs, holdsProcess });
  open.add(client);
  try {
    const info = await authenticateConnection(client, seed)
      .then(() => fetchNodeInfo(client))
      .catch((error: unknown) => {
        const failure = error instanceof RespError ? parseErrorReply(error) : error;
        if (!(failure instanceof QuoinError)) throw error;
        const { code, message, remedy } = failure;
        if (code === 'NOT_AUTHENTICATED') throw failure;
        if (code === 'UNREACHABLE')
          throw new QuoinError(code, `${host}:${port}: ${message}`, { cause: error, remedy });
        // A starting node may reject both the login and the request for its information, and still respond over HTTP.
        if (error instanceof RespError || code === 'STARTING') return NO_NODE_INFO;
        throw error;
      });
    return { ...info, seed, reply: request && (await sendWithTimeout(client, request)) };
  } catch (error) {
    if (error instanceof QuoinError && error.code === 'PROTOCOL_ERROR')
      throw new QuoinError('PROTOCOL_ERROR', `${host}:${port} does not speak the Redis protocol`, {
        cause: error,
        remedy: "Give a node's Redis port; when this is its HTTP port, begin the address with http://.",
      });
    throw toHandshakeError(error);
  } finally {
    open.delete(client);
    client.close();
  }
}

/**
 * Returns candidate addresses of the node's HTTP server: the reported one, the same port on the host that the user typed (a
 * tunnel, a container), and the port derived from the Redis port.
 */
function listHttpAddresses({ http, seed }: SeedResponse): string[] {
  const reported = http === undefined ? undefined : parseAddress(http);
  const derived = formatAddress(seed.host, seed.port + HTTP_PORT_OFFSET);
  if (reported === undefined) return [derived];
  const { host, port } = reported;
  return [...new Set([formatAddress(host, port), formatAddress(seed.host, port), derived])];
}

export function describeMissingHttpPort({ seed, http }: SeedResponse): string {
  const port = http === undefined ? 'its HTTP port' : `its HTTP port (${http})`;
  return `${formatAddress(seed.host, seed.port)} answers, but ${port} is needed too`;
}

/** Returns an HTTP server for the node that has responded: the typed address itself if it serves HTTP. */
export async function findHttpServer(
  response: SeedResponse,
  searchMs: number,
  signal?: AbortSignal,
): Promise<FoundNode> {
  const { seed, found, sharedPort } = response;
  if (found !== undefined) return found;
  if (sharedPort === undefined)
    return await findHttpPort(response, searchMs, signal).catch((cause: unknown) => {
      if (!(cause instanceof QuoinError) || cause.code !== 'UNREACHABLE') throw cause;
      throw new QuoinError(cause.code, `${describeMissingHttpPort(response)}: ${cause.message}`, {
        cause,
        remedy: `Forward the HTTP port to port ${seed.port + HTTP_PORT_OFFSET}. A node needs only its Redis port, unless security.httpOnRespPort is false or it runs on Bun or Deno.`,
      });
    });
  const search = { addresses: [formatAddress(seed.host, seed.port)], login: seed, searchMs };
  const findShared = async (): Promise<FoundNode> => ({ ...(await findNode(search, signal)), sharedPort });
  if (seed.locateSocket !== undefined) return await findShared();
  const startedAtMs = performance.now();
  const shared = await findShared().catch((error: unknown) => {
    // A node that hangs would be waited for at both of its ports. One that serves no HTTP there fails at once.
    if (sharedPort === 'direct' && performance.now() - startedAtMs > searchMs / 2) throw error;
    return undefined;
  });
  if (shared !== undefined) return shared;
  // A load balancer may give any connection to a node that serves no HTTP there. That also holds for a port that seems direct,
  // since a Service of Kubernetes keeps the addresses of its clients.
  return (await findReachableHttpPort(response, searchMs, signal)) ?? (await findShared());
}

/** Like `findHttpPort`, but soon resolves to undefined if no candidate accepts a connection. */
export async function findReachableHttpPort(
  response: SeedResponse,
  searchMs: number,
  signal?: AbortSignal,
): Promise<FoundNode | undefined> {
  const probes = listHttpAddresses(response)
    .flatMap((address) => parseAddress(address) ?? [])
    .map(isReachable);
  const hasHttpPort = (await Promise.all(probes)).includes(true);
  return hasHttpPort ? await findHttpPort(response, searchMs, signal).catch(() => undefined) : undefined;
}

/** Searches for the separate HTTP port of the node that has responded. */
export async function findHttpPort(
  response: SeedResponse,
  searchMs: number,
  signal?: AbortSignal,
): Promise<FoundNode> {
  const { seed, clusterId, runId } = response;
  const accepts = ({ address, map }: FoundNode): boolean => {
    const candidate = parseNodeIdentity(map);
    if (clusterId !== undefined) return isSameCluster(response, candidate);
    if (runId !== undefined) return candidate.runId === runId;
    // A starting node may show no id at all. Its server is the one on the typed host that claims the typed port.
    return (
      splitAddress(address).host === seed.host &&
      splitAddress(String(findResponder(map).resp)).port === seed.port
    );
  };
  const search = { addresses: listHttpAddresses(response), accepts, login: seed, searchMs };
  return await findNode(search, signal).catch((error: unknown) => {
    // The node itself has just accepted this login.
    const isForeign =
      clusterId !== undefined && error instanceof QuoinError && error.code === 'NOT_AUTHENTICATED';
    throw isForeign ? createOtherClusterError(search.addresses[0]!) : error;
  });
}

/** Guesses the Redis port of a node from its HTTP server. The caller must check the cluster id there. */
export function guessRedisAddress({ address, map }: FoundNode, isBehindTunnel = false): HostAndPort {
  const { host, port } = splitAddress(address);
  const advertised = parseAddress(String(findResponder(map).resp))?.port ?? 0;
  const isTaken = isBehindTunnel && isLoopbackHost(host);
  return { host, port: advertised === 0 || isTaken ? Math.max(0, port - HTTP_PORT_OFFSET) : advertised };
}

/** Like `querySeed`, for the HTTP address of a node or a proxy. */
async function queryHttpSeed(seed: TypedSeed, timeoutMs: number): Promise<SeedResponse> {
  const { host, port, username, password, tls } = seed;
  const login = { username, password, tls };
  const found = await findNode({ addresses: [formatAddress(host, port)], login, searchMs: timeoutMs });
  return {
    ...parseNodeIdentity(found.map),
    found,
    seed: { ...guessRedisAddress(found), ...login },
    serves: found.map.phase === 'serving',
  };
}

/** Combines all failures into one error, or returns the failure that all nodes have in common. */
function combineErrors(errors: readonly Error[]): Error {
  const messages = [...new Set(errors.map(({ message }) => message))];
  if (messages.length === 1) return errors[0]!;
  const remedies = new Set(errors.map((error) => (error instanceof QuoinError ? error.remedy : undefined)));
  const remedy = remedies.size === 1 ? [...remedies][0] : undefined;
  return new QuoinError('UNREACHABLE', `no node answers: ${messages.join('; ')}`, { remedy });
}

/**
 * Resolves to the first response of a serving node, or else of a starting one. Rejects with all failures if no node responds.
 * `request` is a read command to piggyback: a process that has only this command then needs no further connection, and only a
 * small part of the client.
 */
export function querySeeds(
  seeds: readonly TypedSeed[],
  timeoutMs: number,
  request?: readonly RespArgument[],
): Promise<SeedResponse> {
  return new Promise((resolve, reject) => {
    const errors: Error[] = [];
    const open = new Set<RespClient>();
    let starting: SeedResponse | undefined;
    let left = seeds.length;
    let next = 0;
    let nextSeedTimer: NodeJS.Timeout | undefined;
    const settle = (response: SeedResponse | undefined): void => {
      clearTimeout(nextSeedTimer);
      next = seeds.length;
      if (response === undefined) reject(combineErrors(errors));
      else resolve(response);
      for (const client of open) client.close();
    };
    const queryNext = (): void => {
      clearTimeout(nextSeedTimer);
      const seed = seeds[next++];
      if (seed === undefined) return;
      nextSeedTimer = setTimeout(queryNext, NEXT_SEED_DELAY_MS);
      (seed.isHttp === true
        ? queryHttpSeed(seed, timeoutMs)
        : querySeed(seed, timeoutMs, open, true, request)
      )
        .then(
          (response) => {
            if (response.serves) settle(response);
            else starting ??= response;
          },
          (error: unknown) => errors.push(asError(error)),
        )
        .finally(() => {
          if (--left === 0) settle(starting);
          else queryNext();
        });
    };
    queryNext();
  });
}
