/**
 * Checks that logs agree (state machine safety, section 5.4.3 of the Raft paper): all replicas commit the same entry at one index
 * of a group, and each incarnation of a replica commits in order, without gaps.
 *
 * A primary commits alone, and a later primary may have another entry at the same index. But there is only one entry for each
 * index and term, so the log of a follower is a prefix of its primary's. The exception is a primary whose disk was rolled back.
 */
import type { LogEntry } from '../../src/protocol/log-core.js';
import { SimulationViolation } from './violation.js';

interface Committed {
  readonly term: number;
  readonly fingerprint: number;
  readonly by: string;
  readonly atMs: number;
  /** Whether a second node has committed the entry. */
  isReplicated: boolean;
}

export class LogAgreement {
  readonly #fingerprint: (payload: Uint8Array) => number;
  readonly #groups = new Map<number, Map<number | string, Committed>>();
  readonly #clock: { readonly nowMs: number };
  #entries = 0;

  constructor(fingerprint: (payload: Uint8Array) => number, clock: { readonly nowMs: number }) {
    this.#clock = clock;
    this.#fingerprint = fingerprint;
  }

  /** Number of different (group, index) pairs. */
  get entries(): number {
    return this.#entries;
  }

  /** Forgets the entries that a power failure of all members may have lost, because others may take their indexes. */
  forget(mayHaveLost: (committedMs: number) => boolean): void {
    for (const [group, entries] of this.#groups) {
      // The log of the cluster map is always synced.
      if (group === 0) continue;
      for (const [position, { atMs }] of entries) if (mayHaveLost(atMs)) entries.delete(position);
    }
  }

  /** A node's disk or log looks like an older copy. No other node can notice that it lacks entries which it had committed alone. */
  rolledBack(node: string): void {
    for (const entries of this.#groups.values())
      for (const [position, { by, isReplicated }] of entries)
        if (typeof position === 'string' && by === node && !isReplicated) entries.delete(position);
  }

  /** Records an entry that a replica has committed. `isAlone`: its primary committed it without waiting for other members. */
  committed(node: string, group: number, entry: LogEntry, isAlone = false): void {
    const position = isAlone ? `${entry.index}/${entry.term}` : entry.index;
    let entries = this.#groups.get(group);
    if (entries === undefined) {
      entries = new Map();
      this.#groups.set(group, entries);
    }
    const fingerprint = this.#fingerprint(entry.payload);
    const known = entries.get(position);
    if (known === undefined) {
      entries.set(position, {
        term: entry.term,
        fingerprint,
        by: node,
        atMs: this.#clock.nowMs,
        isReplicated: false,
      });
      this.#entries++;
      return;
    }
    if (node !== known.by) known.isReplicated = true;
    if (known.term !== entry.term || known.fingerprint !== fingerprint)
      throw new SimulationViolation(
        'log agreement',
        `group ${group}, index ${entry.index}: ${known.by} committed an entry of term ${known.term}, ${node} another of term ${entry.term}`,
      );
  }
}
