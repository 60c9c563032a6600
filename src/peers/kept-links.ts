/**
 * Decides which links stay open. By default that is the link to every other node; `keep` restricts it to some. The other peers
 * sleep: a message to one of them opens a link, which is closed after it has been idle for a while.
 *
 * A node sends on the link that it has dialled itself, so two communicating nodes each have one, and both see whether it is used.
 * Routine broadcasts to all linked nodes (`BROADCAST_KINDS`) do not count as use, or no link would ever close.
 */
import type { NodeId } from '../protocol/log-core.js';
import { MESSAGE, type MessageKind } from './frame.js';
import type { Peer } from './peer.js';

/** The interval between checks for idle links. A link is closed after one to two intervals without use. */
const IDLE_CHECK_MS = 15_000;

const BROADCAST_KINDS: ReadonlySet<MessageKind> = new Set([
  MESSAGE.leaders,
  MESSAGE.mapRequest,
  MESSAGE.mapReply,
  MESSAGE.mapChanges,
  MESSAGE.diskSpace,
  MESSAGE.chord,
  MESSAGE.busy,
]);

export class KeptLinks {
  /** The nodes whose links stay open, or undefined for all nodes. */
  #kept: ReadonlySet<NodeId> | undefined;
  #nextCheckMs = 0;

  keep(nodes: readonly NodeId[] | undefined): void {
    this.#kept = nodes === undefined ? undefined : new Set(nodes);
  }

  get areAll(): boolean {
    return this.#kept === undefined;
  }

  has(node: NodeId): boolean {
    return this.#kept?.has(node) ?? true;
  }

  /** Records that a message was sent to or received from this peer. Returns whether this kind of message justifies a link. */
  use(peer: Peer, kind: MessageKind): boolean {
    if (this.#kept === undefined) return true;
    if (BROADCAST_KINDS.has(kind)) return false;
    peer.isUsed = true;
    return true;
  }

  /** Returns whether a link to this peer is needed. */
  needs({ id, isUsed }: Pick<Peer, 'id' | 'isUsed'>): boolean {
    return isUsed || this.has(id);
  }

  /** Returns the peers whose idle links should be closed now. */
  unused(peers: Iterable<Peer>, nowMs: number): readonly Peer[] {
    if (this.#kept === undefined || nowMs < this.#nextCheckMs) return [];
    this.#nextCheckMs = nowMs + IDLE_CHECK_MS;
    const unused: Peer[] = [];
    for (const peer of peers) {
      if (!peer.isAsleep && !this.needs(peer) && !peer.outbox.isBackpressured) unused.push(peer);
      peer.isUsed = false;
    }
    return unused;
  }
}
