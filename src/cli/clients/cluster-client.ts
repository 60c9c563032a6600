/**
 * The client used by the command line: buckets, plus the rest of the HTTP API. It discovers the other nodes from the first one
 * that responds.
 */
import { asList, asObject, type JsonObject } from '../../base/encoding/json-values.js';
import { checkBucketName } from '../../client/bucket/arguments.js';
import { BucketHandle } from '../../client/bucket/bucket-handle.js';
import { JsonCall } from '../../client/calls/json-call.js';
import { parseNodeUrl } from '../../client/discovery/node-selector.js';
import { CallDispatcher } from '../../client/transport/call-dispatcher.js';
import type { HttpRequest } from '../../client/transport/http-exchange.js';
import type { Login } from '../../client/transport/login.js';
import { NetworkTransport } from '../../client/transport/network-transport.js';
import { findNode, type NodeSearch } from '../../client/transport/single-request.js';
import { httpScheme } from '../../client/transport/tls.js';

/** The other nodes of the map that answer clients. */
function listOtherCoordinators(map: JsonObject): string[] {
  return asList(map.nodes)
    .map(asObject)
    .filter((node) => node.self !== true && asList(node.roles).includes('coordinator'))
    .map(({ http }) => http)
    .filter((http) => typeof http === 'string' && URL.canParse(`http://${http}`)) as string[];
}

export interface ClusterLocation extends NodeSearch {
  /** The timeout of each call after a node has been found. */
  readonly timeoutMs: number;
}

export class ClusterClient {
  /** The `host:port` of the first node that responded, and the cluster map that it returned. */
  readonly address: string;
  readonly map: JsonObject;
  readonly login: Login;
  readonly #caller: CallDispatcher;

  private constructor(address: string, map: JsonObject, login: Login, timeoutMs: number) {
    this.address = address;
    this.map = map;
    this.login = login;
    const scheme = httpScheme(login.tls);
    const nodes = [address, ...listOtherCoordinators(map)].map((http) => parseNodeUrl(`${scheme}://${http}`));
    this.#caller = new CallDispatcher({ nodes, login, timeoutMs, connectsToLeaders: false });
  }

  /** Connects to the first node that answers. Rejects with the error of the first address when none leads to the cluster. */
  static async open(location: ClusterLocation): Promise<ClusterClient> {
    const { login, timeoutMs, searchMs } = location;
    const { address, map } = await findNode({ ...location, searchMs: Math.min(timeoutMs, searchMs) });
    return new ClusterClient(address, map, login, timeoutMs);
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
