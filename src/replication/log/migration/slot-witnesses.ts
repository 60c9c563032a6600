/**
 * Determines who else knows what a leader has done with slots. Other groups must not learn anything that the next leader might
 * not know: otherwise two groups would own the same slot.
 *
 * Where members elect their leader, enough replicas must have the entries that the next leader is certain to have them. Where
 * operators appoint the leader, one replica is enough. If that replica is away or far behind, the primary continues alone after a
 * moment (`migrated-slots.ts` handles the consequences).
 */
import type { Clock } from '../../../env/env.js';
import type { PrimaryLog } from '../../../protocol/log-core.js';

/** The time within which a replica that keeps up is expected to have an entry. */
const TIMEOUT_MS = 1000;

export type WitnessedLog = Pick<PrimaryLog, 'settledIndex' | 'storedIndex'>;

export class SlotWitnesses {
  readonly #log: WitnessedLog;
  /** Whether an operator appoints the leaders. */
  readonly hasManualFailover: boolean;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  /** The index of the last entry about migrating slots, or the end of the log that this leader inherited. */
  #index = 0;
  /** The state reflects no entry about slots after this index. Undefined if the state came from a checkpoint or a snapshot. */
  #appliedIndex: number | undefined;
  /** When the wait for a replica to store `#index` began. */
  #sinceMs = 0;
  /** No replica had the entry in time, and none has caught up since then. */
  #isAlone = false;

  constructor(log: WitnessedLog, hasManualFailover: boolean, clock: Pick<Clock, 'monotonicMs'>) {
    this.#log = log;
    this.hasManualFailover = hasManualFailover;
    this.#clock = clock;
  }

  /** Called when this member starts to lead. Its log ends at `lastIndex`, with the first entry of its own term. */
  beginLeading(lastIndex: number): void {
    this.#await(lastIndex);
  }

  /**
   * Called for each applied entry about slots. An entry of an earlier term can be lost even when a majority has it (figure 8 of
   * the Raft paper), so a new leader keeps waiting for its own first entry.
   */
  note(index: number): void {
    this.#appliedIndex = index;
    this.#await(Math.max(index, this.#index));
  }

  #await(index: number): void {
    if (this.isSettled) this.#sinceMs = this.#clock.monotonicMs();
    this.#index = index;
  }

  /** Called before the state is dropped or replaced. */
  onStateDiscarded(): void {
    this.#appliedIndex = undefined;
  }

  /** Returns whether no election can undo what the state as of `appliedIndex` says about slots. Followers can tell too. */
  isCommitted(appliedIndex: number): boolean {
    this.#appliedIndex ??= appliedIndex;
    return this.survivesElections(this.#appliedIndex);
  }

  /** Returns whether every elected leader will have the entry at this index, which this member is about to apply or has applied. */
  survivesElections(index: number): boolean {
    return this.hasManualFailover || this.#log.settledIndex >= index;
  }

  /** Returns whether the entry at `#index` has been applied here. */
  isApplied(appliedIndex: number): boolean {
    return appliedIndex >= this.#index;
  }

  #isStoredBy(replicas: number): boolean {
    return this.#log.storedIndex(replicas) >= this.#index;
  }

  /** Whether other groups may be told what this leader has done with slots. */
  get isSettled(): boolean {
    const isStored = this.#isStoredBy(1);
    this.#isAlone =
      !isStored &&
      this.hasManualFailover &&
      (this.#isAlone || this.#clock.monotonicMs() - this.#sinceMs >= TIMEOUT_MS);
    return isStored || this.#isAlone;
  }

  /** Whether all members of the group have the entry at `#index`. */
  get isHeldByAll(): boolean {
    return this.#isStoredBy(Number.POSITIVE_INFINITY);
  }
}
