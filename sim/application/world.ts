/** What the instances and the checkers of one application know of the run. */
import type { TimeRules } from '../checkers/time-rules.js';
import { SimulationViolation } from '../checkers/violation.js';
import type { SimulatedCluster } from '../cluster.js';
import type { Scheduler } from '../env/scheduler.js';
import type { Swarm } from '../swarm.js';
import { Disturbances } from './disturbances.js';

export interface ApplicationSetting {
  readonly cluster: SimulatedCluster;
  readonly scheduler: Scheduler;
  readonly swarm: Swarm;
  readonly timeRules: TimeRules;
}

/** The keys of `default` live together, so any key stands for all. */
export const APPLICATION_KEY = 'app:ledger';

export class ApplicationWorld {
  readonly cluster: SimulatedCluster;
  readonly scheduler: Scheduler;
  readonly swarm: Swarm;
  readonly disturbances: Disturbances;
  /** Counts what has happened and what was checked, for the result of the run. */
  readonly counters: Record<string, number> = {};
  readonly #timeRules: TimeRules;

  constructor({ cluster, scheduler, swarm, timeRules }: ApplicationSetting) {
    this.cluster = cluster;
    this.scheduler = scheduler;
    this.swarm = swarm;
    this.disturbances = new Disturbances(scheduler);
    this.#timeRules = timeRules;
  }

  get nowMs(): number {
    return this.scheduler.nowMs;
  }

  count(name: string): void {
    this.counters[name] = (this.counters[name] ?? 0) + 1;
  }

  /** Ends the run. It does not throw, because the client would catch the error of a callback. */
  fail(checker: string, message: string): void {
    this.cluster.report(new SimulationViolation(checker, `${message} (at ${Math.round(this.nowMs)} ms)`));
  }

  /** A lease is a time to live, and as exact as one. That relies on monotonic clocks which keep running. */
  areLeasesExact(sinceMs: number, marginMs: number): boolean {
    return (
      !this.swarm.suspendsMachines && this.#timeRules.ttlToleranceMs(APPLICATION_KEY, sinceMs) < marginMs
    );
  }

  /** Returns whether nothing has held up any instance since then, and a lease of this length has been reliable. */
  isCalmSince(sinceMs: number, leaseMs: number): boolean {
    return !this.disturbances.hasAny(sinceMs) && this.areLeasesExact(sinceMs, leaseMs / 3);
  }
}
