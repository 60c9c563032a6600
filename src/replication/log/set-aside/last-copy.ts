/**
 * Sets aside what a snapshot would erase although it may be the last copy of an acknowledged write: the slots that the snapshot
 * lacks or has lost records of, and the slots that differ from it in a state with writes that the new primary lacks.
 *
 * The copy may be stale, or hold deleted keys, so the node never serves or merges it. If the file fails, the replica cancels the
 * snapshot and keeps its state. The others salvage the slots without it (`transfer/slot-server.ts`), so the next snapshot has them,
 * with marks for the lost records. Those marks protect the copy from then on, also after a restart.
 *
 * Invariants:
 * - the snapshot is decided only after these slots have passed the gate (`gate.ts`);
 * - a member of a `primary` log first applies the rest of its log, since a restart has left it at its last checkpoint. A member of
 *   another log cannot tell which of these entries were committed, and applies them to the file alone (`replaced-state.ts`);
 * - the file begins again if the log gets entries meanwhile that the snapshot would erase.
 */
import { invariant } from '../../../base/errors.js';
import type { SnapshotSlots } from '../transfer/snapshot-slots.js';
import { SetAsideGate } from './gate.js';
import type { KeptCopy, SetAsideCause, SetAsideFile, SetAsideRequest } from './types.js';

/** The state that a snapshot replaces. */
export interface ReplacedState {
  getAppliedIndex(): number;
  /** Returns whether the log has acknowledged writes that the primary lacks, and that must be kept. */
  hasLastWrites(): boolean;
  /** Commits all entries of a `primary` log. Returns whether some remain that a suspended state can apply. */
  commitLog(): boolean;
  listHeldSlots(): readonly number[];
  /** Returns undefined if the slots have no records. */
  setAside(
    slots: readonly number[],
    request: Pick<SetAsideRequest, 'cause' | 'reservedBytes' | 'wake'>,
  ): SetAsideFile | undefined;
}

export interface LastCopyOptions {
  readonly state: ReplacedState;
  readonly slots: Pick<SnapshotSlots, 'wanted' | 'isEqual'>;
  /** Whether the state is whole, and suspended until the snapshot is decided. */
  readonly keepsState: boolean;
  readonly wake: () => void;
}

export class LastCopy {
  readonly #options: LastCopyOptions;
  readonly #appliedIndex: number;
  #phase: 'waiting' | 'applying' | 'outdated' | 'copying' = 'waiting';
  #cause: SetAsideCause | undefined;
  #gate: SetAsideGate | undefined;
  readonly #slotsWithLosses = new Set<number>();

  constructor(options: LastCopyOptions) {
    this.#options = options;
    this.#appliedIndex = options.state.getAppliedIndex();
  }

  /** Whether the suspended state must apply its log now. */
  get isApplyingLog(): boolean {
    return this.#phase === 'applying';
  }

  /** Whether the snapshot must begin again, because it was compared with an earlier state, or more must be set aside by now. */
  get isOutdated(): boolean {
    if (this.#phase !== 'copying') return this.#phase === 'outdated';
    return this.#cause !== 'failover' && this.#findCause() === 'failover';
  }

  /** Whether the state may be given up, once all slots are fetched that another member could send. */
  get isSafe(): boolean {
    if (this.#phase === 'waiting') return this.#findCause() === undefined;
    return this.#gate?.isOpen === true;
  }

  /** Is set when the snapshot must be cancelled, because the file has failed. */
  get keptCopy(): KeptCopy | undefined {
    return this.#gate?.keptCopy;
  }

  /** Called when the snapshot marks records of a slot as lost that are not damaged here. */
  noteLosses(slot: number): void {
    this.#slotsWithLosses.add(slot);
  }

  /** Called when the log gets entries that the snapshot covers. A Mencius member can learn them from a third one. */
  noteCoveredEntries(): void {
    if (this.#phase === 'copying' && this.#options.keepsState) this.#phase = 'outdated';
  }

  get #hasDamagedSlots(): boolean {
    return this.#options.slots.wanted.size + this.#slotsWithLosses.size > 0;
  }

  #findCause(): SetAsideCause | undefined {
    const { state, keepsState } = this.#options;
    if (keepsState && state.hasLastWrites()) return 'failover';
    return this.#hasDamagedSlots ? 'damage' : undefined;
  }

  /** Does the work of one loop iteration, once the snapshot is fetched. `reservedBytes` is the space that its installation needs. */
  advance(reservedBytes: number): void {
    if (this.#phase === 'waiting' || this.#phase === 'applying') this.#begin(reservedBytes);
    this.#gate?.advance();
  }

  #begin(reservedBytes: number): void {
    const { state, slots, keepsState, wake } = this.#options;
    const cause = this.#findCause();
    if (cause !== undefined && keepsState && state.commitLog()) this.#phase = 'applying';
    else if (keepsState && state.getAppliedIndex() !== this.#appliedIndex) this.#phase = 'outdated';
    else if (cause === undefined) this.#phase = 'waiting';
    else {
      const differing =
        cause === 'failover' ? state.listHeldSlots().filter((slot) => !slots.isEqual(slot)) : [];
      this.#phase = 'copying';
      this.#cause = cause;
      const erased = new Set([...slots.wanted.keys(), ...this.#slotsWithLosses, ...differing]);
      this.#gate = new SetAsideGate(state.setAside([...erased], { cause, reservedBytes, wake }));
    }
  }

  /** Called when the state is given up. */
  finish(): void {
    invariant(this.isSafe, 'a state is given up only after its last copies are set aside');
    // Without a spool the fetch goes on meanwhile, and may have found the slots.
    if (this.#cause === 'damage' && !this.#hasDamagedSlots) this.cancel();
    else this.#gate?.pass();
  }

  cancel(): void {
    this.#gate?.cancel();
  }
}
