/**
 * The leader's search for keys that have expired. Their removal goes through the log.
 *
 * While there is a backlog, each tick has a round. A busy node ticks late and then does more in each round, so that removals keep
 * up with its writers.
 */
import { TimeBudget } from '../../../../base/time-budget.js';
import type { Clock } from '../../../../env/env.js';
import type { WriteMachine } from '../../../../store/machine/roles.js';
import type { KeyAtVersion, RetentionMaintenance } from './retention-maintenance.js';

/** Without a backlog, the keys that expire within this time share an entry. */
const INTERVAL_MS = 100;
/** The work of a round, in scanned records (`store/expiry/expiry-search.ts`). It takes a few milliseconds. */
const MIN_WORK = 4096;
const MAX_WORK = 8 * MIN_WORK;
/** The additional work for each millisecond that a round of a backlog is late. */
const WORK_PER_LATE_MS = 256;
/** The search takes at most this share of the event loop's time. */
const SHARE = 0.25;

export class ExpiryMaintenance {
  readonly #machine: WriteMachine;
  readonly #retention: RetentionMaintenance;
  readonly #budget: TimeBudget;
  #hasBacklog = false;
  nextDueMs = 0;

  constructor(machine: WriteMachine, retention: RetentionMaintenance, clock: Pick<Clock, 'monotonicMs'>) {
    this.#machine = machine;
    this.#retention = retention;
    this.#budget = new TimeBudget(clock, SHARE);
  }

  /** Continues the search when it is due. */
  tick(nowMs: number, logTimeMs: number): void {
    if (nowMs < this.nextDueMs) return;
    const lateMs = this.#hasBacklog ? nowMs - this.nextDueMs : 0;
    const work = Math.min(MIN_WORK + lateMs * WORK_PER_LATE_MS, MAX_WORK);
    const found = new Map<number, KeyAtVersion[]>();
    this.#hasBacklog = this.#budget.run(() =>
      this.#machine.retention.findExpired(work, logTimeMs, (bucketId, key, version) => {
        const keys = found.get(bucketId);
        if (keys === undefined) found.set(bucketId, [{ key, version }]);
        else keys.push({ key, version });
      }),
    );
    this.nextDueMs = Math.max(this.#budget.nextDueMs, nowMs + (this.#hasBacklog ? 0 : INTERVAL_MS));
    for (const [bucketId, keys] of found) this.#retention.removeExpired(bucketId, keys);
  }
}
