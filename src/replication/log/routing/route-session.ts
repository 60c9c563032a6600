/**
 * The session with which a node's process sends requests to one group. Each group has a separate session, because each route
 * counts its own requests. What a group remembers of them moves together with its slots, possibly to groups that know other
 * requests with the same numbers.
 */
import type { NodeId } from '../../../protocol/log-core.js';
import { toGroupId } from '../log-protocol.js';

const GROUP_DIGITS = 4;

/** `boot` is the random id of the process, 16 hex digits. Slots and their sessions never move between the logs of two protocols. */
export function routeSession(boot: string, logNumber: number): string {
  const mixed = Number.parseInt(boot.slice(-GROUP_DIGITS), 16) ^ toGroupId(logNumber);
  return boot.slice(0, -GROUP_DIGITS) + mixed.toString(16).padStart(GROUP_DIGITS, '0');
}

/** The sessions of other nodes, by log. They are kept so that they need not be computed for each request. */
export class RouteSessions {
  readonly #nodes = new Map<NodeId, { readonly boot: string; readonly sessions: Map<number, string> }>();

  of(node: NodeId, boot: string, logNumber: number): string {
    let known = this.#nodes.get(node);
    if (known?.boot !== boot) {
      known = { boot, sessions: new Map() };
      this.#nodes.set(node, known);
    }
    let session = known.sessions.get(logNumber);
    if (session === undefined) {
      session = routeSession(boot, logNumber);
      known.sessions.set(logNumber, session);
    }
    return session;
  }
}
