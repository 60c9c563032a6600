/**
 * Divides a worker's time between suspects (`deliveries.ts`), which run alone, and new jobs. Suspects run one after the other in a
 * *round*. New jobs then go first for as long as the round has kept them out. They leave one slot to the suspects that still wait,
 * because a backlog of long jobs would otherwise hold all slots.
 *
 * Invariant: a round keeps new jobs out for less than three leases. Only its first suspect waits for running jobs, for one lease at
 * most, and its last one is alone for one lease at most.
 */

/** A round takes no further suspect after this many leases. */
const ROUND_LEASES = 1.5;

export interface WorkerLoad {
  readonly nowMs: number;
  readonly freeSlots: number;
  /** Whether further jobs have lost their lease, as far as the worker knows. */
  readonly hasExpired: boolean;
  /** Returns whether a suspect would have to wait for running jobs. */
  hasNeighbours(): boolean;
  /** Returns whether a job runs that is no suspect. */
  hasOrdinaryJobs(): boolean;
}

export interface TakePlan {
  readonly limit: number;
  /** Whether new jobs go before those whose lease has ended. */
  readonly isNewFirst: boolean;
  /** With a limit of 0, the plan changes after this time even if no job ends. */
  readonly waitMs?: number;
}

export class SuspectRounds {
  readonly #leaseMs: number;
  #round: { readonly beganAtMs: number; readonly endedAtMs: number } | undefined;
  #newFirstUntilMs = Number.NEGATIVE_INFINITY;

  constructor(leaseMs: number) {
    this.#leaseMs = leaseMs;
  }

  /** Records the time for which a suspect has kept other jobs out. */
  addSuspect(beganAtMs: number, endedAtMs: number): void {
    this.#round = { beganAtMs: this.#round?.beganAtMs ?? beganAtMs, endedAtMs };
  }

  /** The time of the new jobs begins only when a slot is free for them. */
  planTake(load: WorkerLoad): TakePlan {
    const { nowMs, freeSlots, hasExpired } = load;
    const claimFirst = { limit: freeSlots, isNewFirst: false };
    if (freeSlots === 0) return claimFirst;
    if (this.#round !== undefined) {
      const { beganAtMs, endedAtMs } = this.#round;
      if (hasExpired && nowMs < beganAtMs + ROUND_LEASES * this.#leaseMs && !load.hasNeighbours())
        return claimFirst;
      this.#newFirstUntilMs = nowMs + endedAtMs - beganAtMs;
      this.#round = undefined;
    }
    if (nowMs >= this.#newFirstUntilMs) return claimFirst;
    // Ordinary jobs get at least one slot too.
    const limit = hasExpired && (freeSlots > 1 || load.hasOrdinaryJobs()) ? freeSlots - 1 : freeSlots;
    // Long jobs have all other slots, so a suspect keeps no new job out.
    if (limit === 0 && !load.hasNeighbours()) return claimFirst;
    return { limit, isNewFirst: true, waitMs: this.#newFirstUntilMs - nowMs };
  }
}
