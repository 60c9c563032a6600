/**
 * The logs that cannot have gone on during a hang of this node, because it leads them or their leader has hung too. For such a log
 * the hang is no absence (`late-writes.ts`).
 *
 * Invariant: that holds only while the log keeps its leader and term. The leader may have been deposed without knowing it. Then its
 * entries are discarded, and their next attempt is late.
 */
import type { NodeId } from '../../protocol/log-core.js';
import type { NodeParts } from '../parts.js';

type Logs = NodeParts['logs']['runtimes'][number];

interface KeptTerm {
  readonly logs: Logs;
  readonly group: number;
  readonly leader: NodeId;
  readonly term: number;
  /** The last absence that counts for the log while this term lasts. */
  readonly absentAtMs: number;
  /** The start of the first hang that the leader has yet to confirm. */
  unconfirmedSinceMs: number | undefined;
  isRejected: boolean;
}

export class KeptTerms {
  readonly #parts: NodeParts;
  readonly #terms = new Map<number, KeptTerm>();

  constructor(parts: NodeParts) {
    this.#parts = parts;
  }

  /** Records a hang that began at `sinceMs`. `absentAtMs` is the node's last absence before it. */
  noteHang(sinceMs: number, absentAtMs: number): void {
    const { self } = this.#parts;
    for (const logs of this.#parts.logs.runtimes)
      for (const [group, { leader, term }] of logs.routes) {
        if (leader === undefined || logs.data(group)?.acceptsAlways === true) continue;
        const logNumber = logs.getLogNumber(group);
        const earlier = this.find(logNumber);
        const hungSinceMs = earlier?.unconfirmedSinceMs ?? sinceMs;
        const kept: KeptTerm = {
          logs,
          group,
          leader,
          term,
          absentAtMs: earlier?.absentAtMs ?? absentAtMs,
          unconfirmedSinceMs: leader === self ? undefined : hungSinceMs,
          isRejected: false,
        };
        this.#terms.set(logNumber, kept);
        const onResult = (contactSinceMs: number): void => {
          kept.unconfirmedSinceMs = undefined;
          kept.isRejected = contactSinceMs > hungSinceMs;
        };
        if (leader !== self) logs.contacts.start({ leader, logNumber, onResult });
      }
  }

  find(logNumber: number): Readonly<KeptTerm> | undefined {
    const kept = this.#terms.get(logNumber);
    if (kept === undefined || kept.isRejected) return undefined;
    const { logs, group, leader, term } = kept;
    const route = logs.routes.get(group);
    if (route?.leader !== leader || route.term !== term) return undefined;
    const replica = logs.data(group);
    if (replica?.acceptsAlways === true) return undefined;
    return leader !== this.#parts.self || replica?.leading === true ? kept : undefined;
  }

  /** Forgets the terms that have ended, and returns whether there were any. */
  prune(): boolean {
    const { size } = this.#terms;
    for (const logNumber of this.#terms.keys())
      if (this.find(logNumber) === undefined) this.#terms.delete(logNumber);
    return this.#terms.size < size;
  }

  clear(): void {
    this.#terms.clear();
  }
}
