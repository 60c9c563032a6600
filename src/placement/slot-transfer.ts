/**
 * Chooses which slots change their owner, given how many each group must gain or lose. The aim is few runs, so that the slot
 * table is short: a target first extends its own runs, then takes whole runs from sources, and splits a run only when neither is
 * possible.
 */
import { invariant } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { SLOT_COUNT } from '../base/slots.js';
import { type Run, runsOf } from './runs.js';
import { VACANT } from './seats.js';

/**
 * Reassigns slots in `owners`, in place. `changes` is the number of slots that each group gains (positive) or loses (negative);
 * the gains also cover all vacant slots.
 */
export function handOver(owners: Uint16Array, changes: ReadonlyMap<number, number>): void {
  new SlotTransfer(owners, changes).run();
}

class SlotTransfer {
  readonly #owners: Uint16Array;
  /** By group id, the number of slots that the group still has to gain; negative if it has to lose some. */
  readonly #open = new Int32Array(LIMITS.maxGroupId + 1);
  readonly #takers: readonly number[];

  constructor(owners: Uint16Array, changes: ReadonlyMap<number, number>) {
    this.#owners = owners;
    this.#takers = [...changes.keys()].filter((group) => changes.get(group)! > 0);
    for (const [group, change] of changes) this.#open[group] = change;
    for (const owner of owners) if (owner === VACANT) this.#open[VACANT]!--;
  }

  run(): void {
    for (let slot = 1; slot < SLOT_COUNT; slot++) this.#give(slot, this.#owners[slot - 1]!);
    for (let slot = SLOT_COUNT - 2; slot >= 0; slot--) this.#give(slot, this.#owners[slot + 1]!);
    for (const taker of this.#takers) {
      if (this.#openOf(taker) === 0) continue;
      const longestFirst = runsOf(this.#owners).sort((left, right) => right.length - left.length);
      for (const run of longestFirst)
        if (run.length <= this.#availableOf(run, taker)) this.#take(taker, run, run.length);
      while (this.#openOf(taker) > 0) this.#cut(taker);
    }
  }

  #openOf(group: number): number {
    return this.#open[group]!;
  }

  /** Moves the slot to the target group. Returns false if its owner has no more to lose, or the target has enough. */
  #give(slot: number, taker: number): boolean {
    const giver = this.#owners[slot]!;
    if (this.#openOf(giver) >= 0 || this.#openOf(taker) <= 0) return false;
    this.#owners[slot] = taker;
    this.#open[giver]!++;
    this.#open[taker]!--;
    return true;
  }

  /** Returns how many slots of the run can move to the target group. */
  #availableOf({ length, owner }: Run, taker: number): number {
    return Math.min(length, this.#openOf(taker), -this.#openOf(owner));
  }

  /** Splits the run from which the target group can get the most slots at once, and moves its end. */
  #cut(taker: number): void {
    let best: Run | undefined;
    let most = 0;
    for (const run of runsOf(this.#owners)) {
      const available = this.#availableOf(run, taker);
      if (available <= most) continue;
      best = run;
      most = available;
    }
    invariant(best !== undefined, 'the numbers of given and taken slots differ');
    this.#take(taker, best, most);
  }

  /** Takes the last slots of the run, and adjacent ones that are available. */
  #take(taker: number, { first, length }: Run, count: number): void {
    const start = first + length - count;
    for (let slot = start; slot < SLOT_COUNT && this.#give(slot, taker); ) slot++;
    for (let slot = start - 1; slot >= 0 && this.#give(slot, taker); ) slot--;
  }
}
