/** A scripted chain of faults, for states that faults at random times hardly ever reach. */
import type { SimulatedCluster } from './cluster.js';

/** Executes events until the condition is true. Returns false when `withinMs` of virtual time pass first. */
export type RunUntil = (condition: () => boolean, withinMs?: number) => Promise<boolean>;

/** Plays in the safety phase, beside the clients and the faults of the run's focus. The phase ends with it. */
export type Scenario = (cluster: SimulatedCluster, until: RunUntil) => Promise<void>;
