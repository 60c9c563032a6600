/**
 * Decides which acknowledged writes a blackout may have lost (`docs/develop/consistency.md`): those that no node had to sync yet, and
 * those that only a node has which is absent while the others recover.
 *
 * Invariant: it schedules no event and draws no random number, so it does not change a run.
 */
import type { ClusterNode } from '../cluster-node.js';
import type { FaultKind, FaultLog } from './fault-log.js';
import type { LogAgreement } from './log-agreement.js';

/** A write is acknowledged by two nodes, if there are two. Writes with w = 1 have a rule of their own (`replica-crashes.ts`). */
const HOLDERS = 2;
/** In these faults a running node may not answer the others. */
const SILENCES: readonly FaultKind[] = ['pause', 'starvation', 'disk', 'link'];

/** The times of acknowledgement of the writes that a node may have confirmed without a lasting copy. */
export interface UnsyncedSpan {
  readonly fromMs: number;
  readonly untilMs: number;
}

interface Blackout {
  readonly spans: ReadonlyMap<ClusterNode, UnsyncedSpan>;
  readonly absent: Set<ClusterNode>;
}

interface LedgerCluster {
  readonly nodes: readonly ClusterNode[];
  readonly nowMs: number;
  readonly electionTimeoutMs: number;
  readonly faults: FaultLog;
  readonly power: { isWeak(node: ClusterNode): boolean };
  readonly checkers: { readonly logs: Pick<LogAgreement, 'forget'> };
}

export class BlackoutLedger {
  readonly #cluster: LedgerCluster;
  readonly #blackouts: Blackout[] = [];
  /** The blackouts from which some node has not recovered yet. */
  #recent: Blackout[] = [];
  /** When the first node was running again. */
  #returnedAtMs: number | undefined;

  constructor(cluster: LedgerCluster) {
    this.#cluster = cluster;
  }

  record(spans: Blackout['spans']): void {
    const blackout = { spans, absent: new Set<ClusterNode>() };
    this.#blackouts.push(blackout);
    this.#recent.push(blackout);
    this.#returnedAtMs = undefined;
    this.#forgetEntries();
  }

  /** Notes the nodes that are absent. The others wait two election timeouts for them, of which connecting may take one. */
  update(): void {
    if (this.#recent.length === 0) return;
    const { nodes, nowMs, faults, power, electionTimeoutMs } = this.#cluster;
    if (nodes.some(({ state }) => state === 'running')) this.#returnedAtMs ??= nowMs;
    if (this.#returnedAtMs === undefined || nowMs < this.#returnedAtMs + electionTimeoutMs) return;
    for (const node of nodes) {
      if (node.state === 'running' && !faults.has(node.id, SILENCES, nowMs)) continue;
      if (this.#recent.every(({ absent }) => absent.has(node))) continue;
      for (const { absent } of this.#recent) absent.add(node);
      this.#forgetEntries();
    }
    if (nodes.every((node) => node.retired || !power.isWeak(node))) this.#recent = [];
  }

  #forgetEntries(): void {
    this.#cluster.checkers.logs.forget((committedMs) => this.mayHaveLost(committedMs));
  }

  /** Returns whether a write that was acknowledged at this time may have had only holders without a synced copy, or absent ones. */
  mayHaveLost(acknowledgedMs: number): boolean {
    return this.#blackouts.some(({ spans, absent }) => {
      const holders = [...spans].filter(([, { untilMs }]) => acknowledgedMs <= untilMs);
      const isUnsynced = ([, { fromMs }]: (typeof holders)[number]): boolean => acknowledgedMs >= fromMs;
      const failed = holders.filter((holder) => isUnsynced(holder) || absent.has(holder[0]));
      return failed.some(isUnsynced) && failed.length >= Math.min(HOLDERS, spans.size);
    });
  }
}
