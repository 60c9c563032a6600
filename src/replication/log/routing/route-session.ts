/**
 * The session with which a node's process sends requests to one group. Each group has a separate session, because each route
 * counts its own requests. What a group remembers of them moves together with its slots, possibly to groups that know other
 * requests with the same numbers.
 */
import type { NodeId } from '../../../protocol/log-core.js';
import { toGroupId } from '../log-protocol.js';
import { ExpectedRequests } from './predecessors.js';

const GROUP_DIGITS = 4;

/** `boot` is the random id of the process, 16 hex digits. Slots and their sessions never move between the logs of two protocols. */
export function routeSession(boot: string, logNumber: number): string {
  const mixed = Number.parseInt(boot.slice(-GROUP_DIGITS), 16) ^ toGroupId(logNumber);
  return boot.slice(0, -GROUP_DIGITS) + mixed.toString(16).padStart(GROUP_DIGITS, '0');
}

/** What this node keeps about a route of another node's process. */
interface PeerRoute {
  readonly session: string;
  readonly expected: ExpectedRequests;
  /** The sequence numbers of the reads and large requests that are not answered yet. */
  readonly inProgress: Set<number>;
}

export class PeerRoutes {
  readonly #nodes = new Map<NodeId, { readonly boot: string; readonly routes: Map<number, PeerRoute> }>();

  get(node: NodeId, boot: string, logNumber: number): PeerRoute {
    let known = this.#nodes.get(node);
    if (known?.boot !== boot) {
      known = { boot, routes: new Map() };
      this.#nodes.set(node, known);
    }
    let route = known.routes.get(logNumber);
    if (route === undefined) {
      route = {
        session: routeSession(boot, logNumber),
        expected: new ExpectedRequests(),
        inProgress: new Set(),
      };
      known.routes.set(logNumber, route);
    }
    return route;
  }
}
