/**
 * Chooses the node to try next. Any node serves any key, so the client either goes round-robin or sticks with one that responds.
 * A node that did not respond, or reported that it cannot serve, is avoided for a while and used during that time only if no
 * other is left.
 */

import { QuoinError } from '../../base/errors.js';
import { formatAddress, type HostAndPort } from '../../base/network/address.js';
import { isReachable } from './reachability.js';
import { ENCODED_LOGIN, isLoginCut, withoutLogin } from './url-credentials.js';

/** A failed node is avoided for this multiple of the time that it has cost, so that a paused one delays few calls. */
const AVOIDANCE_FACTOR = 10;
const MIN_AVOIDANCE_MS = 1000;
const MAX_AVOIDANCE_MS = 60_000;

export interface NodeAddress {
  /** `http://host:port` or `https://host:port`; `redis://` or `rediss://` where the Redis port alone is known. */
  readonly url: string;
  readonly host: string;
  readonly port: number;
}

export function isRedisAddress({ url }: NodeAddress): boolean {
  return url.startsWith('redis');
}

/** Returns the `NodeAddress` of a node's Redis port. */
export function toRedisAddress({ host, port }: HostAndPort): NodeAddress {
  return { url: `redis://${formatAddress(host, port)}`, host, port };
}

/** Parses `http://host:port` or `https://host:port`, ignoring any credentials. Throws WRONG_ARGUMENTS. */
export function parseNodeUrl(text: string): NodeAddress {
  const url = typeof text === 'string' && URL.canParse(text) ? new URL(text) : undefined;
  const bare = url !== undefined && (url.pathname === '/' || url.pathname === '') && url.search === '';
  if (url === undefined || !/^https?:$/.test(url.protocol) || !bare || url.hash !== '') {
    if (isLoginCut(String(text))) throw new QuoinError('WRONG_ARGUMENTS', `nodes: ${ENCODED_LOGIN}`);
    throw new QuoinError(
      'WRONG_ARGUMENTS',
      `nodes: '${withoutLogin(String(text))}' must be http://host:port or https://host:port`,
    );
  }
  return {
    url: url.origin,
    // An IPv6 address has brackets in a URL, but nowhere else.
    host: url.hostname.replace(/^\[(.*)\]$/, '$1'),
    port: url.port === '' ? (url.protocol === 'https:' ? 443 : 80) : Number(url.port),
  };
}

export class NodeSelector {
  readonly #nodes: NodeAddress[];
  readonly #avoidUntilMs: number[];
  readonly #roundRobin: boolean;
  readonly #unproven: NodeAddress[] = [];
  #nextIndex = 0;

  /** If `roundRobin` is false, nodes are used in the order of `nodes`, each until it fails, instead of round-robin. */
  constructor(nodes: readonly NodeAddress[], roundRobin = true) {
    this.#roundRobin = roundRobin;
    this.#nodes = [...nodes];
    this.#avoidUntilMs = nodes.map(() => 0);
  }

  get all(): readonly NodeAddress[] {
    return this.#nodes;
  }

  /** Does nothing when the address is known. */
  add(node: NodeAddress): void {
    if (this.#nodes.some(({ url }) => url === node.url)) return;
    this.#nodes.push(node);
    this.#avoidUntilMs.push(0);
  }

  /** Adds a fallback that may be unreachable from here. It is probed in the background whenever a call needs a retry. */
  addOnceReachable(node: NodeAddress): void {
    if (this.#unproven.every(({ url }) => url !== node.url)) this.#unproven.push(node);
  }

  async #probe(node: NodeAddress): Promise<void> {
    if (await isReachable(node)) this.add(node);
    else this.addOnceReachable(node);
  }

  /** Returns a node that is not among `tried`, or undefined when all are. `preferred` comes first, unless it is avoided. */
  next(tried: ReadonlySet<NodeAddress>, nowMs: number, preferred?: NodeAddress): NodeAddress | undefined {
    if (tried.size > 0) for (const node of this.#unproven.splice(0)) void this.#probe(node);
    if (preferred && !tried.has(preferred) && this.#avoidUntilMs[this.#nodes.indexOf(preferred)]! <= nowMs)
      return preferred;
    let fallback: number | undefined;
    for (let step = 0; step < this.#nodes.length; step++) {
      const index = (this.#nextIndex + step) % this.#nodes.length;
      if (tried.has(this.#nodes[index]!)) continue;
      if (this.#avoidUntilMs[index]! <= nowMs) return this.#take(index);
      fallback ??= index;
    }
    return fallback === undefined ? undefined : this.#take(fallback);
  }

  #take(index: number): NodeAddress {
    if (this.#roundRobin) this.#nextIndex = index + 1;
    return this.#nodes[index]!;
  }

  markFailed(node: NodeAddress, nowMs: number, waitedMs = 0): void {
    const index = this.#nodes.indexOf(node);
    if (index < 0) return;
    this.#avoidUntilMs[index] =
      nowMs + Math.min(MAX_AVOIDANCE_MS, Math.max(MIN_AVOIDANCE_MS, AVOIDANCE_FACTOR * waitedMs));
    if (!this.#roundRobin && index === this.#nextIndex % this.#nodes.length) this.#nextIndex = index + 1;
  }

  markHealthy(node: NodeAddress): void {
    this.#avoidUntilMs[this.#nodes.indexOf(node)] = 0;
  }
}
