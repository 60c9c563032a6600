/**
 * Stops the writes that a peer forwarded into a partition. TCP delivers them when it ends, although their clients may have gone on
 * elsewhere. So the first write to each log after a peer's silence is rejected, and `ForwardGate` rejects those behind it. The peer
 * sends again what a client still waits for.
 *
 * Invariant: neither a stall of this node nor announced work of the peer counts as silence, so such work cannot starve a write.
 */
import type { PeerHub } from '../../../peers/peer-hub.js';
import type { NodeId } from '../../../protocol/log-core.js';
import type { BusyNotices } from '../../busy-notices.js';

const CHECK_INTERVAL_MS = 100;
/** This is longer than the interval of an idle peer's reports, and shorter than a peer waits before it abandons its clients. */
const SILENT_MS = 1200;
/** An idle node ticks more often than this. */
const STALL_MS = 700;

interface SilentSendersHost {
  readonly peers: Pick<PeerHub, 'linkedIds' | 'undeliveredMs' | 'getBootId'>;
  readonly busy: Pick<BusyNotices, 'isBusy'>;
}

export class SilentSenders {
  readonly #host: SilentSendersHost;
  /** The processes that have been silent, with the groups to which they have sent a write since. */
  readonly #senders = new Map<NodeId, { readonly boot: string; readonly groups: Set<number> }>();
  #checkedAtMs = -Infinity;
  #awakeSinceMs = 0;

  constructor(host: SilentSendersHost) {
    this.#host = host;
  }

  tick(nowMs: number): void {
    if (nowMs - this.#checkedAtMs < CHECK_INTERVAL_MS) return;
    if (nowMs - this.#checkedAtMs > STALL_MS) this.#awakeSinceMs = nowMs;
    this.#checkedAtMs = nowMs;
    if (nowMs - this.#awakeSinceMs < SILENT_MS) return;
    const { peers, busy } = this.#host;
    for (const [node, { boot }] of this.#senders)
      if (peers.getBootId(node) !== boot) this.#senders.delete(node);
    for (const node of peers.linkedIds()) {
      const boot = peers.getBootId(node);
      if (boot !== '' && peers.undeliveredMs(node) >= SILENT_MS && !busy.isBusy(node, nowMs))
        this.#senders.set(node, { boot, groups: new Set() });
    }
  }

  /** Records a forwarded write, and returns whether it may be executed. */
  admitsWrite(from: NodeId, group: number): boolean {
    const groups = this.#senders.get(from)?.groups;
    if (groups === undefined || groups.has(group)) return true;
    groups.add(group);
    return false;
  }
}
