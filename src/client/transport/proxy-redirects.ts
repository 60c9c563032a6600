/**
 * Tracks whether each configured address is a node or a `quoin proxy`, which carries no data and redirects each request to a
 * coordinator. The client sticks with the coordinator that it was redirected to, and asks the proxy again when that one fails.
 */
import { QuoinError } from '../../base/errors.js';
import { type NodeAddress, parseNodeUrl } from '../discovery/node-choice.js';
import { type HttpAnswer, type HttpRequest, NoAnswer } from './http-exchange.js';

type Send = (node: NodeAddress, call: HttpRequest) => Promise<HttpAnswer>;

const REDIRECT = 307;
/**
 * A proxy responds and closes the connection before it has read a longer body, so the client could not tell whether the body
 * arrived.
 */
const LONG_BODY_BYTES = 16 * 1024;
const WHO_IS_THERE: HttpRequest = { method: 'GET', path: '/v1/cluster', headers: {}, body: undefined };

/**
 * Returns the node that a response redirects to, or undefined if it is no redirect. Throws WRONG_ARGUMENTS if the redirect
 * changes between HTTP and HTTPS.
 */
export function redirectOf({ url }: NodeAddress, { status, headers }: HttpAnswer): NodeAddress | undefined {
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

export class Coordinators {
  readonly #ofProxy = new Map<NodeAddress, NodeAddress>();
  readonly #nodes = new Set<NodeAddress>();

  /** Sends a request to a node, or to the coordinator that its proxy has chosen. Rejects with `NoAnswer`. */
  async send(address: NodeAddress, call: HttpRequest, send: Send): Promise<HttpAnswer> {
    const isKnown = this.#nodes.has(address) || this.#ofProxy.has(address);
    if (!isKnown && call.body !== undefined && call.body.length > LONG_BODY_BYTES)
      await this.send(address, WHO_IS_THERE, send).catch((error: unknown) => {
        throw error instanceof NoAnswer ? new NoAnswer(error.message, false, error) : error;
      });
    const known = this.#ofProxy.get(address);
    if (known !== undefined) return this.#sendOn(address, known, call, send);
    const answer = await send(address, call);
    const coordinator = redirectOf(address, answer);
    if (coordinator === undefined) {
      this.#nodes.add(address);
      return answer;
    }
    this.#ofProxy.set(address, coordinator);
    return this.#sendOn(address, coordinator, call, send);
  }

  async #sendOn(
    proxy: NodeAddress,
    coordinator: NodeAddress,
    call: HttpRequest,
    send: Send,
  ): Promise<HttpAnswer> {
    const forget = (): void => {
      if (this.#ofProxy.get(proxy) === coordinator) this.#ofProxy.delete(proxy);
    };
    try {
      const answer = await send(coordinator, call);
      if (answer.status >= 500) forget();
      return answer;
    } catch (error) {
      forget();
      throw error;
    }
  }
}
