/** One-off HTTP requests to a single node, without retries or failover. */

import type { JsonObject } from '../../base/encoding/json-values.js';
import { QuoinError } from '../../base/errors.js';
import { formatAddress } from '../../base/network/address.js';
import { createOtherClusterError } from '../discovery/node-identity.js';
import { type NodeAddress, parseNodeUrl } from '../discovery/node-selector.js';
import { linkSignals } from '../signals.js';
import { NOT_A_NODE_REMEDY, parseJsonObject, parseProblemResponse } from './http-errors.js';
import {
  createAgent,
  exchange,
  type HttpRequest,
  type HttpResponse,
  NoResponseError,
  unreachable,
} from './http-exchange.js';
import { ANONYMOUS_LOGIN, type Login, loginHeaders } from './login.js';
import { parseRedirect, parseRedirectCluster } from './proxy-redirects.js';
import { httpScheme } from './tls.js';

const CLUSTER_PATH = '/v1/cluster';

export function parseJsonResponse(response: HttpResponse, url: string): JsonObject {
  if (response.status >= 300) throw parseProblemResponse(response, url);
  const json = response.body.length === 0 ? {} : parseJsonObject(response.body);
  if (json === undefined)
    throw new QuoinError('PROTOCOL_ERROR', `${url} answered something other than JSON`, {
      remedy: NOT_A_NODE_REMEDY,
    });
  return json;
}

interface QueryOptions {
  readonly login?: Login;
  /** Default: GET. */
  readonly method?: HttpRequest['method'];
  /** Aborts the request. */
  readonly signal?: AbortSignal | undefined;
}

interface NodeResponse {
  /** The node that responded. It differs from the requested address when that belongs to a proxy. */
  readonly node: NodeAddress;
  readonly json: JsonObject;
}

/**
 * Sends one request without a body to one server on a dedicated connection. Rejects with `NoResponseError` if there is no response. `signal` aborts
 * the request.
 */
export async function getOnce(
  node: NodeAddress,
  path: string,
  login: Login,
  timeoutMs: number,
  signal = AbortSignal.timeout(timeoutMs),
  method: HttpRequest['method'] = 'GET',
): Promise<HttpResponse> {
  const agent = createAgent(login.tls);
  const request: HttpRequest = { method, path, headers: loginHeaders(login), body: undefined };
  try {
    return await exchange(agent, node, request, timeoutMs, signal, login.locateSocket);
  } finally {
    agent?.destroy();
  }
}

async function getJson(
  address: string,
  path: string,
  timeoutMs: number,
  { login = ANONYMOUS_LOGIN, signal, method }: QueryOptions,
): Promise<NodeResponse> {
  let node = parseNodeUrl(`${httpScheme(login.tls)}://${address}`);
  const ending = new AbortController();
  const unlink = linkSignals(ending, [AbortSignal.timeout(timeoutMs), signal]);
  try {
    let response = await getOnce(node, path, login, timeoutMs, ending.signal, method);
    const coordinator = parseRedirect(node, response);
    if (coordinator !== undefined) {
      const clusterId = parseRedirectCluster(response);
      node = coordinator;
      response = await getOnce(node, CLUSTER_PATH, login, timeoutMs, ending.signal);
      if (clusterId !== undefined && parseJsonResponse(response, node.url).id !== clusterId)
        throw createOtherClusterError(`${address} redirects to ${node.url}, which from here`);
      if (path !== CLUSTER_PATH)
        response = await getOnce(node, path, login, timeoutMs, ending.signal, method);
    }
    return { node, json: parseJsonResponse(response, node.url) };
  } catch (error) {
    if (!(error instanceof NoResponseError)) throw error;
    throw unreachable(node, error);
  } finally {
    unlink();
  }
}

/** Sends one request to one node. `address` is the `host:port` of its HTTP server or of a proxy. */
export async function queryNode(
  address: string,
  path: string,
  timeoutMs: number,
  options: QueryOptions = {},
): Promise<JsonObject> {
  return (await getJson(address, path, timeoutMs, options)).json;
}

export interface NodeSearch {
  /** Candidate `host:port` addresses of a node's HTTP server, most likely first. */
  readonly addresses: readonly string[];
  /** Returns whether a node belongs to the right cluster. Absent if the user has typed the addresses. */
  readonly accepts?: (found: FoundNode) => boolean;
  readonly login: Login;
  readonly searchMs: number;
}

export interface FoundNode {
  /** `host:port` of the HTTP server that has answered. */
  readonly address: string;
  /** Its response to `GET /v1/cluster`. */
  readonly map: JsonObject;
  /** This is set if the address is a Redis port, and says whether a tunnel or a load balancer is in between. */
  readonly sharedPort?: 'direct' | 'forwarded' | undefined;
}

/** Asks all addresses at once. Rejects with the error of the first address when none leads to the cluster. */
export async function findNode(
  { addresses, accepts, login, searchMs }: NodeSearch,
  ending?: AbortSignal,
): Promise<FoundNode> {
  const found = new AbortController();
  const unlink = linkSignals(found, [ending]);
  const { signal } = found;
  const attempts = addresses.map(async (address) => {
    const { node, json: map } = await getJson(address, CLUSTER_PATH, searchMs, { login, signal });
    const candidate = { address: formatAddress(node.host, node.port), map };
    if (accepts?.(candidate) === false) throw createOtherClusterError(address);
    return candidate;
  });
  try {
    return await Promise.any(attempts);
  } catch (error) {
    throw error instanceof AggregateError ? error.errors[0] : error;
  } finally {
    unlink();
    found.abort();
  }
}
