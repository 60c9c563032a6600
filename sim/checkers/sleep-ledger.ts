/**
 * Knows when a start could jump over a sleep (`docs/reference/replication.md`). A node that was killed as it woke, or has lost its
 * files, starts from its wall clock, and may take cluster time with it. Either way that ends once all nodes have the same time, and
 * have run for long enough to store it.
 *
 * Invariant: it schedules no event and draws no random number, so it does not change a run.
 */
import type { ClusterNode } from '../cluster-node.js';
import type { SimulatedProcess } from '../env/scheduler.js';
import type { DamageLedger } from './copies/damage-ledger.js';
import { type FaultLog, HALTS } from './fault-log.js';

/** A node that has run for this long has stored the distance of its wall clock. A pause delays that, and a clean stop completes it. */
export const STORED_WITHIN_MS = 2000;
/** Every sleep is longer than this. */
const SAME_TIME_MS = 1000;

interface LedgerCluster {
  readonly nowMs: number;
  readonly nodes: readonly ClusterNode[];
  readonly faults: FaultLog;
  readonly damage: Pick<DamageLedger, 'has'>;
  readonly stops: { hasStopped(process: SimulatedProcess): boolean };
}

interface Sleep {
  readonly lengthMs: number;
  /** A key that was written before this time may have lived through a jump. It is infinity until all nodes have stored the sleep. */
  riskyUntilMs: number;
  /** Whether a node has had the chance to start without the sleep. */
  wasLost: boolean;
  storing: { readonly sinceMs: number; readonly processes: Map<string, SimulatedProcess> } | undefined;
}

export class SleepLedger {
  readonly #cluster: LedgerCluster;
  readonly #sleeps: Sleep[] = [];

  constructor(cluster: LedgerCluster) {
    this.#cluster = cluster;
  }

  record(lengthMs: number): void {
    const storing = this.#beginStoring();
    this.#sleeps.push({ lengthMs, riskyUntilMs: Number.POSITIVE_INFINITY, wasLost: !storing, storing });
  }

  /** Returns the length of the sleeps over which a start may have jumped since then. */
  getUnstoredMs(sinceMs: number): number {
    return this.#sleeps.reduce((sum, sleep) => sum + (sleep.riskyUntilMs >= sinceMs ? sleep.lengthMs : 0), 0);
  }

  /** Called every few milliseconds. */
  update(): void {
    for (const sleep of this.#sleeps) {
      if (this.#hasLostFiles || this.#isInterrupted(sleep))
        Object.assign(sleep, { riskyUntilMs: Number.POSITIVE_INFINITY, wasLost: true, storing: undefined });
      else if (sleep.storing?.processes.size === 0) {
        sleep.riskyUntilMs = sleep.wasLost ? sleep.storing.sinceMs : Number.NEGATIVE_INFINITY;
        sleep.storing = undefined;
      } else if (sleep.riskyUntilMs === Number.POSITIVE_INFINITY) sleep.storing ??= this.#beginStoring();
    }
  }

  /** A disk that was emptied or rolled back may have lost the sleeps that it had stored. A damaged store has not. */
  get #hasLostFiles(): boolean {
    const { nodes, damage } = this.#cluster;
    return nodes.some((node) => damage.has(node, 'disk') || damage.has(node, 'log'));
  }

  /** Returns undefined unless all nodes serve with the same time. */
  #beginStoring(): Sleep['storing'] {
    const { nodes, nowMs } = this.#cluster;
    const processes = new Map<string, SimulatedProcess>();
    const timesMs: number[] = [];
    for (const { id, server, machine } of nodes) {
      if (machine.process === undefined || server?.status.state().phase !== 'serving') return undefined;
      processes.set(id, machine.process);
      // The clocks of a busy process show the end of its work.
      timesMs.push(server.status.clusterTimeMs() - Math.max(0, machine.process.busyUntilMs - nowMs));
    }
    const areEqual = Math.max(...timesMs) - Math.min(...timesMs) < SAME_TIME_MS;
    return areEqual ? { sinceMs: nowMs, processes } : undefined;
  }

  /** Removes the processes that have stored the sleep, and returns whether one has failed to. */
  #isInterrupted({ storing }: Sleep): boolean {
    if (storing === undefined) return false;
    const { faults, stops, nowMs } = this.#cluster;
    for (const [id, process] of storing.processes) {
      if (faults.has(id, ['disk'], storing.sinceMs) || !(process.alive || stops.hasStopped(process)))
        return true;
      if (!process.alive || nowMs >= faults.findCalmEnd(id, HALTS, storing.sinceMs, STORED_WITHIN_MS))
        storing.processes.delete(id);
    }
    return false;
  }
}
