/**
 * Sets aside the records of missing slots before a repair replaces them with marks of lost records. That happens if they are older
 * than those of another member, or if no log can bring them up to date. They may be outdated, so the node never serves them.
 *
 * Invariant: such records are erased only after they have passed the gate (`gate.ts`).
 */
import type { TransferMachine } from '../../../store/machine/roles.js';
import type { ReplicaView } from '../replica/replica-view.js';
import type { SetAsideAttempts } from './attempts.js';

export class ErasedSlots {
  readonly #replica: ReplicaView<TransferMachine>;
  readonly #attempts: SetAsideAttempts;
  /** The missing slots whose repair waits for a file. */
  readonly #waiting = new Set<number>();

  constructor(replica: ReplicaView<TransferMachine>, attempts: SetAsideAttempts) {
    this.#replica = replica;
    this.#attempts = attempts;
  }

  /** Whether a repair waits for a file. Nothing should be fetched meanwhile. */
  get isWaiting(): boolean {
    return this.#waiting.size > 0;
  }

  /** Returns whether the records of a missing slot may be erased now. Otherwise `advance` sets them aside. */
  mayErase(slot: number): boolean {
    const { slotRepairs, transfers } = this.#replica.machine;
    if (slotRepairs.erasable.isSetAside(slot) || !transfers.hasRecords(slot)) return true;
    this.#waiting.add(slot);
    this.#replica.markDirty();
    return false;
  }

  /** Does the work of one loop iteration. */
  advance(): void {
    if (!this.isWaiting) return;
    const { missingSlots, slotRepairs } = this.#replica.machine;
    const { erasable, lateSlots } = slotRepairs;
    for (const slot of this.#waiting) if (!missingSlots.has(slot)) this.#waiting.delete(slot);
    if (this.#waiting.size === 0) {
      this.cancel();
      return;
    }
    // The number of files is limited, so one takes all missing slots.
    this.#attempts.begin('damage', () =>
      [...missingSlots].filter((slot) => !erasable.isSetAside(slot) && !lateSlots.has(slot)),
    );
    const slots = this.#attempts.advance();
    if (slots === undefined) return;
    erasable.markSetAside(slots);
    this.#waiting.clear();
  }

  cancel(): void {
    this.#waiting.clear();
    this.#attempts.cancel();
  }
}
