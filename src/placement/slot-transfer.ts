/**
 * Chooses which slots change their owner, given how many each group must gain or lose. The aim is few runs, so that the slot
 * table is short: a target first extends its own runs, then takes whole runs from sources, and splits a run only when neither is
 * possible.
 */
import { invariant } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { SLOT_COUNT } from '../base/slots.js';
import { findRuns, type Run } from './runs.js';
import { VACANT } from './seats.js';

/**
 * Reassigns slots in `owners`, in place. `changes` is the number of slots that each group gains (positive) or loses (negative);
 * the gains also cover all vacant slots.
 */
export function reassignSlots(owners: Uint16Array, changes: ReadonlyMap<number, number>): void {
  new SlotTransfer(owners, changes).run();
}

class SlotTransfer {
  readonly #owners: Uint16Array;
  /** By group id, the number of slots that the group still has to gain; negative if it has to lose some. */
  readonly #open = new Int32Array(LIMITS.maxGroupId + 1);
  readonly #targets: readonly number[];

  constructor(owners: Uint16Array, changes: ReadonlyMap<number, number>) {
    this.#owners = owners;
    this.#targets = [...changes.keys()].filter((group) => changes.get(group)! > 0);
    for (const [group, change] of changes) this.#open[group] = change;
    for (const owner of owners) if (owner === VACANT) this.#open[VACANT]!--;
  }

  run(): void {
    for (let slot = 1; slot < SLOT_COUNT; slot++) this.#give(slot, this.#owners[slot - 1]!);
    for (let slot = SLOT_COUNT - 2; slot >= 0; slot--) this.#give(slot, this.#owners[slot + 1]!);
    for (const target of this.#targets) {
      if (this.#getRemaining(target) === 0) continue;
      const longestFirst = findRuns(this.#owners).sort((left, right) => right.length - left.length);
      for (const run of longestFirst)
        if (run.length <= this.#countAvailable(run, target)) this.#take(target, run, run.length);
      while (this.#getRemaining(target) > 0) this.#cut(target);
    }
  }

  #getRemaining(group: number): number {
    return this.#open[group]!;
  }

  /** Moves the slot to the target group. Returns false if its owner has no more to lose, or the target has enough. */
  #give(slot: number, target: number): boolean {
    const source = this.#owners[slot]!;
    if (this.#getRemaining(source) >= 0 || this.#getRemaining(target) <= 0) return false;
    this.#owners[slot] = target;
    this.#open[source]!++;
    this.#open[target]!--;
    return true;
  }

  /** Returns how many slots of the run can move to the target group. */
  #countAvailable({ length, owner }: Run, target: number): number {
    return Math.min(length, this.#getRemaining(target), -this.#getRemaining(owner));
  }

  /** Splits the run from which the target group can get the most slots at once, and moves its end. */
  #cut(target: number): void {
    let best: Run | undefined;
    let most = 0;
    for (const run of findRuns(this.#owners)) {
      const available = this.#countAvailable(run, target);
      if (available <= most) continue;
      best = run;
      most = available;
    }
    invariant(best !== undefined, 'the numbers of given and taken slots differ');
    this.#take(target, best, most);
  }

  /** Takes the last slots of the run, and adjacent ones that are available. */
  #take(target: number, { first, length }: Run, count: number): void {
    const start = first + length - count;
    for (let slot = start; slot < SLOT_COUNT && this.#give(slot, target);) slot++;
    for (let slot = start - 1; slot >= 0 && this.#give(slot, target);) slot--;
  }
}
