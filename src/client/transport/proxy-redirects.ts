/**
 * Tracks whether each configured address is a node or a `quoin proxy`, which carries no data and redirects each request to a
 * coordinator. The client sticks with the coordinator that it was redirected to, and asks the proxy again when that one fails.
 */
import { QuoinError } from '../../base/errors.js';
import { type NodeAddress, parseNodeUrl } from '../discovery/node-selector.js';
import { addSilenceListener, type HttpRequest, type HttpResponse, NoResponseError } from './http-exchange.js';

type Send = (node: NodeAddress, call: HttpRequest) => Promise<HttpResponse>;

const REDIRECT = 307;
/**
 * A proxy responds and closes the connection before it has read a longer body, so the client could not tell whether the body
 * arrived.
 */
const LONG_BODY_BYTES = 16 * 1024;
export const PROBE_REQUEST: HttpRequest = {
  method: 'GET',
  path: '/v1/cluster',
  headers: {},
  body: undefined,
};

/**
 * Returns the node that a response redirects to, or undefined if it is no redirect. Throws WRONG_ARGUMENTS if the redirect
 * changes between HTTP and HTTPS.
 */
export function parseRedirect(
  { url }: NodeAddress,
  { status, headers }: HttpResponse,
): NodeAddress | undefined {
  const { location = '' } = headers;
  if (status !== REDIRECT || !URL.canParse(location)) return undefined;
  const { origin, protocol } = new URL(location);
  if (new URL(url).protocol !== protocol)
    throw new QuoinError(
      'WRONG_ARGUMENTS',
      `nodes: ${url} redirects to ${origin}, and a client speaks TLS with all of them or with none`,
      { remedy: 'Name the nodes themselves, or a proxy that speaks TLS where they do.' },
    );
  return parseNodeUrl(origin);
}

/** Returns the id of the cluster that a proxy redirects to. */
export function parseRedirectCluster({ headers }: HttpResponse): string | undefined {
  return headers['quoin-cluster-id']?.toString();
}

export class Coordinators {
  readonly #coordinatorByProxy = new Map<NodeAddress, NodeAddress>();
  readonly #nodes = new Set<NodeAddress>();

  /** Sends a request to a node, or to the coordinator that its proxy has chosen. Rejects with `NoResponseError`. */
  async send(address: NodeAddress, call: HttpRequest, send: Send): Promise<HttpResponse> {
    const isKnown = this.#nodes.has(address) || this.#coordinatorByProxy.has(address);
    if (!isKnown && call.body !== undefined && call.body.length > LONG_BODY_BYTES)
      await this.send(address, PROBE_REQUEST, send).catch((error: unknown) => {
        throw error instanceof NoResponseError ? new NoResponseError(error.message, false, error) : error;
      });
    const known = this.#coordinatorByProxy.get(address);
    if (known !== undefined) return this.#sendToCoordinator(address, known, call, send);
    const response = await send(address, call);
    const coordinator = parseRedirect(address, response);
    if (coordinator === undefined) {
      this.#nodes.add(address);
      return response;
    }
    this.#coordinatorByProxy.set(address, coordinator);
    return this.#sendToCoordinator(address, coordinator, call, send);
  }

  async #sendToCoordinator(
    proxy: NodeAddress,
    coordinator: NodeAddress,
    call: HttpRequest,
    send: Send,
  ): Promise<HttpResponse> {
    const forget = (): void => {
      if (this.#coordinatorByProxy.get(proxy) === coordinator) this.#coordinatorByProxy.delete(proxy);
    };
    try {
      const response = await send(coordinator, addSilenceListener(call, forget));
      if (response.status >= 500) forget();
      return response;
    } catch (error) {
      forget();
      throw error;
    }
  }
}
