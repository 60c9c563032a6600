/**
 * Stops the writes that a peer forwarded into a partition. TCP delivers them when it ends, although their clients may have gone on
 * elsewhere. So the first write to each log after a peer's silence is rejected, and `ForwardGate` rejects those behind it. The peer
 * sends again what a client still waits for.
 *
 * Invariants:
 * - neither a stall of this node nor long work of the peer counts as silence, so such work cannot starve a write;
 * - the time between the stalls of this node adds up, because it serves other nodes' clients then.
 */
import type { PeerHub } from '../../../peers/peer-hub.js';
import type { NodeId } from '../../../protocol/log-core.js';
import type { BusyNotices } from '../../busy-notices.js';

const CHECK_INTERVAL_MS = 100;
/** This is longer than the interval of an idle peer's reports, and shorter than a peer waits before it abandons its clients. */
const SILENT_MS = 1200;
/** An idle node ticks more often than this. */
const STALL_MS = 700;
/** The running time that a tick after a stall stands for. */
const STALLED_TICK_MS = 50;

interface SilentSendersHost {
  readonly peers: Pick<PeerHub, 'linkedIds' | 'undeliveredMs' | 'getBootId'>;
  readonly busy: Pick<BusyNotices, 'isBusy'>;
}

/** What this node knows of one process of a peer. */
interface Sender {
  readonly boot: string;
  /** How long this node has run since it last heard the peer. */
  silentMs: number;
  /** When the peer was last silent, or not watched. */
  silentAtMs: number;
  checkedAtMs: number;
  /** The groups to which the peer has sent a write since its silence, if it has been silent. */
  groups: Set<number> | undefined;
}

export class SilentSenders {
  readonly #host: SilentSendersHost;
  readonly #senders = new Map<NodeId, Sender>();
  #tickedAtMs = -Infinity;
  #checkedAtMs = -Infinity;
  /** How long this node has run since the last check. */
  #ranMs = 0;

  constructor(host: SilentSendersHost) {
    this.#host = host;
  }

  tick(nowMs: number): void {
    const elapsedMs = nowMs - this.#tickedAtMs;
    this.#tickedAtMs = nowMs;
    this.#ranMs += elapsedMs > STALL_MS ? STALLED_TICK_MS : elapsedMs;
    if (nowMs - this.#checkedAtMs < CHECK_INTERVAL_MS) return;
    const { peers } = this.#host;
    for (const [node, { boot }] of this.#senders)
      if (peers.getBootId(node) !== boot) this.#senders.delete(node);
    for (const node of peers.linkedIds()) this.#check(node, nowMs);
    this.#checkedAtMs = nowMs;
    this.#ranMs = 0;
  }

  #check(node: NodeId, nowMs: number): void {
    const { peers, busy } = this.#host;
    const sender = this.#senders.get(node);
    if (sender === undefined) {
      const boot = peers.getBootId(node);
      if (boot !== '')
        this.#senders.set(node, {
          boot,
          silentMs: 0,
          silentAtMs: nowMs,
          checkedAtMs: nowMs,
          groups: undefined,
        });
      return;
    }
    const undeliveredMs = peers.undeliveredMs(node);
    const wasHeard = undeliveredMs <= nowMs - sender.checkedAtMs;
    sender.silentMs = wasHeard ? Math.min(undeliveredMs, this.#ranMs) : sender.silentMs + this.#ranMs;
    if (sender.checkedAtMs !== this.#checkedAtMs) sender.silentAtMs = nowMs;
    sender.checkedAtMs = nowMs;
    if (sender.silentMs < SILENT_MS || busy.isBusy(node, nowMs)) return;
    sender.silentAtMs = nowMs;
    sender.groups = new Set();
  }

  /** Returns for how long a peer is known not to have been silent. */
  measureContact(node: NodeId, nowMs: number): number {
    const sender = this.#senders.get(node);
    const isWatched =
      sender?.checkedAtMs === this.#checkedAtMs && sender.boot === this.#host.peers.getBootId(node);
    return isWatched ? nowMs - sender.silentAtMs : 0;
  }

  /** Records a forwarded write, and returns whether it may be executed. */
  admitsWrite(from: NodeId, group: number): boolean {
    const groups = this.#senders.get(from)?.groups;
    if (groups === undefined || groups.has(group)) return true;
    groups.add(group);
    return false;
  }
}
