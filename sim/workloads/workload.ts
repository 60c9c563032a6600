/**
 * A workload consists of operations that clients run during faults, reads after the cluster is healed, and a check of all
 * results. As in FoundationDB, several workloads run together against one cluster.
 */
import type { SimulatedClient } from '../client.js';

export interface Workload {
  readonly name: string;
  /** Counts what was checked, for the result of the run. */
  readonly counters?: Readonly<Record<string, number>>;
  /** Runs one operation of one client. `done` is called once. */
  operate(client: SimulatedClient, done: () => void): void;
  /** Returns the reads for the healed and quiet cluster. Each one ends with `done(true)` when it is answered. */
  finalReads(): readonly FinalRead[];
  /** Throws `SimulationViolation` when the results are impossible. */
  check(): void;
}

export type FinalRead = (client: SimulatedClient, done: (succeeded: boolean) => void) => void;

/** A workload with the number of its clients, and their bucket unless it is `default`. */
export interface WorkloadClients {
  readonly workload: Workload;
  readonly clients: number;
  readonly bucket?: string;
}
