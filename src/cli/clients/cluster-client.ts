/**
 * The client used by the command line: buckets, plus the rest of the HTTP API. It stays at the node that the user has named.
 * Only when that fails does it go on to other nodes, each of which must first show the id of the cluster.
 */

import { asList, asObject, type JsonObject } from '../../base/encoding/json-values.js';
import { QuoinError } from '../../base/errors.js';
import { formatAddress, isLoopbackHost, parseAddress, splitAddress } from '../../base/network/address.js';
import { checkBucketName } from '../../client/bucket/arguments.js';
import { BucketHandle } from '../../client/bucket/bucket-handle.js';
import { JsonCall } from '../../client/calls/json-call.js';
import { findResponder, isSameCluster, parseNodeIdentity } from '../../client/discovery/node-identity.js';
import { type NodeAddress, parseNodeUrl, toRedisAddress } from '../../client/discovery/node-selector.js';
import { isReachable } from '../../client/discovery/reachability.js';
import type { TypedSeed } from '../../client/discovery/seeds.js';
import { detectTunnelQuickly } from '../../client/discovery/tunnels.js';
import { CallDispatcher } from '../../client/transport/call-dispatcher.js';
import type { HttpRequest } from '../../client/transport/http-exchange.js';
import type { Login } from '../../client/transport/login.js';
import { NetworkTransport } from '../../client/transport/network-transport.js';
import { type FoundNode, queryNode } from '../../client/transport/single-request.js';
import { httpScheme } from '../../client/transport/tls.js';

export interface ClusterLocation extends FoundNode {
  readonly login: Login;
  /** All addresses that the user has typed. */
  readonly typed: readonly TypedSeed[];
  /** The timeout of each call. */
  readonly timeoutMs: number;
}

export function createOtherNodeError(address: string): QuoinError {
  return new QuoinError('UNREACHABLE', `another node answers at ${address}`, {
    remedy: 'Name the node, and give its HTTP address with --url.',
  });
}

export class ClusterClient {
  /** The `host:port` of the first node that responded, and the cluster map that it returned. */
  readonly address: string;
  readonly map: JsonObject;
  readonly login: Login;
  /** Whether the loopback addresses in the map lead to another cluster from here. */
  readonly isBehindTunnel: boolean;
  readonly sharedPort: FoundNode['sharedPort'];
  readonly #caller: CallDispatcher;

  private constructor(
    { address, map, login, typed, timeoutMs, sharedPort }: ClusterLocation,
    isBehindTunnel: boolean,
  ) {
    this.address = address;
    this.map = map;
    this.sharedPort = sharedPort;
    this.login = login;
    this.isBehindTunnel = isBehindTunnel;
    const responder = this.#toNodeAddress(address);
    const pinned = typeof map.id === 'string' ? { clusterId: map.id, responder } : undefined;
    this.#caller = new CallDispatcher({
      nodes: [responder],
      pinned,
      login,
      timeoutMs,
      connectsToLeaders: false,
    });
    if (pinned !== undefined) this.#addFallbacks(typed);
  }

  static async open(location: ClusterLocation): Promise<ClusterClient> {
    const { map, login } = location;
    return new ClusterClient(location, await detectTunnelQuickly(parseNodeIdentity(map), login, location));
  }

  /** Returns the advertised addresses of the nodes that serve clients. Nodes that seem to be down come last. */
  listAddresses(server: 'http' | 'resp'): string[] {
    return asList(this.map.nodes)
      .map(asObject)
      .filter(({ roles }) => asList(roles).includes('coordinator'))
      .sort((left, right) => Number(right.connected === true) - Number(left.connected === true))
      .map((node) => String(node[server]))
      .filter((address) => parseAddress(address) !== undefined && this.#mayDial(address));
  }

  /** Returns the address and the response to `GET /v1/cluster` of a node in the map. Rejects if another node answers there. */
  async findMember(id: string, http: string, timeoutMs: number): Promise<FoundNode> {
    const check = async (address: string): Promise<FoundNode> => {
      if (address !== this.address && !this.#mayDial(address)) throw createOtherNodeError(address);
      const map = await queryNode(address, '/v1/cluster', timeoutMs, { login: this.login });
      // A node that starts has no cluster id yet.
      if (map.self !== id || (map.id ?? this.map.id) !== this.map.id) throw createOtherNodeError(address);
      return { address, map };
    };
    if (id !== this.map.self || http === this.address) return await check(http);
    // The node's own HTTP port leads to no other node, and may allow more than its Redis port.
    if (this.sharedPort !== undefined && (await this.canReach(http)))
      return await check(http).catch(() => check(this.address));
    // The typed address may be that of a load balancer, which now chooses another node.
    return await check(this.address).catch(() => check(http));
  }

  /** Returns whether a node of this cluster answers at an address that the user has not typed. */
  async hasMemberAt(http: string, timeoutMs: number): Promise<boolean> {
    if (!this.#mayDial(http) || (this.sharedPort === 'forwarded' && !(await this.canReach(http))))
      return false;
    const map = await queryNode(http, '/v1/cluster', timeoutMs, { login: this.login }).catch(() => undefined);
    return map !== undefined && isSameCluster(parseNodeIdentity(this.map), parseNodeIdentity(map));
  }

  /** Returns whether an advertised address accepts connections from here. */
  async canReach(address: string): Promise<boolean> {
    const parsed = this.login.locateSocket === undefined ? parseAddress(address) : undefined;
    return parsed !== undefined && this.#mayDial(address) && (await isReachable(parsed));
  }

  #mayDial(address: string): boolean {
    return !(this.isBehindTunnel && isLoopbackHost(splitAddress(address).host));
  }

  #toNodeAddress(http: string): NodeAddress {
    return parseNodeUrl(`${httpScheme(this.login.tls)}://${http}`);
  }

  /** Typed addresses come first, unless the map has them too: a node that hangs would then be waited for twice. */
  #addFallbacks(typed: readonly TypedSeed[]): void {
    const learned = this.listAddresses('http').filter((http) => URL.canParse(`http://${http}`));
    const advertised = new Set([...learned, ...this.listAddresses('resp')]);
    const others = (typed.length === 1 ? [] : typed).flatMap((seed) => {
      const address = formatAddress(seed.host, seed.port);
      if (address === this.address || advertised.has(address)) return [];
      return seed.isHttp === true ? this.#toNodeAddress(address) : toRedisAddress(seed);
    });
    const { http: own } = findResponder(this.map);
    const { nodes } = this.#caller.http;
    for (const node of others) nodes.add(node);
    for (const http of learned) {
      const node = this.#findTypedPort(http, typed) ?? this.#toNodeAddress(http);
      if (this.sharedPort === 'forwarded') nodes.addOnceReachable(node);
      else if (http !== own) nodes.add(node);
    }
  }

  /** Returns the Redis port of the node with this HTTP address if the user has typed it, since it may be the only reachable one. */
  #findTypedPort(http: string, typed: readonly TypedSeed[]): NodeAddress | undefined {
    if (this.sharedPort === undefined) return undefined;
    const { resp } = asObject(asList(this.map.nodes).find((node) => asObject(node).http === http));
    const seed = typed.find(({ host, port }) => formatAddress(host, port) === resp);
    return seed && toRedisAddress(seed);
  }

  /** Throws WRONG_ARGUMENTS for an invalid name. */
  bucket(name: string): BucketHandle {
    return new BucketHandle(new NetworkTransport(checkBucketName(name), this.#caller));
  }

  /** Sends a request about the cluster or its buckets. Resolves to the JSON of the response, or to an empty object if it has none. */
  request(method: HttpRequest['method'], path: string, body?: JsonObject): Promise<JsonObject> {
    return this.#caller.run(new JsonCall(method, path, body));
  }

  close(): void {
    this.#caller.close();
  }
}
