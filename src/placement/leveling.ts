/**
 * Evens out the bytes or the load of the groups by moving few slots. A pure function of the measurements.
 *
 * Each step moves enough from the busiest group to the idlest to bring one of them to its fair share, until all are close enough.
 * A step moves a few heavy single slots, or a run of adjacent ones, so that the slot table stays short.
 *
 * Invariants:
 * - nothing moves unless a group has clearly more than its share, and unless moving makes the busiest group clearly less busy;
 * - with the same amounts a second plan moves nothing: each move lowers the higher one of two groups.
 */
import { SLOT_COUNT } from '../base/slots.js';

export interface LeveledGroup {
  readonly id: number;
  /** The group's fair share, relative to the other groups. */
  readonly weight: number;
}

export interface LevelingOptions {
  readonly owners: Uint16Array;
  /** All groups that may own slots. */
  readonly groups: readonly LeveledGroup[];
  /** The amount (bytes or load) of each slot. */
  readonly amounts: Float64Array;
  /** The fraction by which a group may exceed its fair share without losing slots, because measurements vary. */
  readonly tolerance: number;
  /** A group that exceeds its fair share by less than this amount loses no slots, because moving small amounts is not worthwhile. */
  readonly leastExcess: number;
}

export interface Leveling {
  readonly owners: Uint16Array;
  /** Slots that alone exceed every group's fair share: they stay. */
  readonly hotSlots: readonly number[];
}

/** Maximum number of single slots moved in one step; more would make the slot table long. */
const MAX_SINGLE_SLOTS = 16;
/** A choice of slots is sufficient once it reaches this fraction of the wanted amount. */
const ENOUGH = 0.9;
/** Factor by which a choice may exceed the wanted amount: slots with equal use are never measured exactly alike. */
const FITS = 1.05;
/** Groups are brought to within this fraction of the tolerance of their shares, so that small changes need no further moves. */
const SETTLED = 0.25;
/** A move must lower the busier of its two groups by this fraction of the tolerance. */
const LEAST_GAIN = 0.1;
/** All moves together must lower the busiest group by this fraction of the tolerance. */
const LEAST_GAIN_OF_ALL = 0.5;
/** Each group needs only a few steps; this bound makes sure that the loop ends. */
const MAX_STEPS_PER_GROUP = 64;

export function levelGroups(options: LevelingOptions): Leveling {
  return new Leveler(options).run();
}

interface Choice {
  readonly slots: readonly number[];
  readonly amount: number;
}

class Leveler {
  readonly #options: LevelingOptions;
  readonly #owners: Uint16Array;
  /** Fair share by group. */
  readonly #shares = new Map<number, number>();
  readonly #amounts = new Map<number, number>();
  /** The greatest fair share. */
  #largestShare = 0;

  constructor(options: LevelingOptions) {
    this.#options = options;
    this.#owners = options.owners.slice();
    const { groups, amounts } = options;
    const totalWeight = groups.reduce((sum, { weight }) => sum + weight, 0);
    const total = amounts.reduce((sum, amount) => sum + amount, 0);
    for (const { id, weight } of groups) {
      this.#shares.set(id, (total * weight) / totalWeight);
      this.#amounts.set(id, 0);
      this.#largestShare = Math.max(this.#largestShare, (total * weight) / totalWeight);
    }
    for (let slot = 0; slot < SLOT_COUNT; slot++) this.#add(this.#owners[slot]!, amounts[slot]!);
  }

  #add(group: number, amount: number): void {
    const current = this.#amounts.get(group);
    if (current !== undefined) this.#amounts.set(group, current + amount);
  }

  run(): Leveling {
    const { owners, groups, tolerance, leastExcess } = this.#options;
    const hotSlots = this.#hotSlots();
    const unchanged = { owners, hotSlots };
    const busiest = this.#busiest(new Set());
    const before = this.#relativeLoad(busiest);
    if (busiest === undefined || this.#largestShare === 0 || before <= 1 + tolerance) return unchanged;
    if (this.#amounts.get(busiest)! - this.#shares.get(busiest)! < leastExcess) return unchanged;
    const stuck = new Set<number>();
    for (let step = 0; step < MAX_STEPS_PER_GROUP * groups.length; step++) {
      const source = this.#busiest(stuck);
      if (source === undefined || this.#relativeLoad(source) <= 1 + tolerance * SETTLED) break;
      const target = this.#idlest();
      const choice = this.#choose(source, target);
      if (choice === undefined) stuck.add(source);
      else this.#move(choice, source, target);
    }
    const after = this.#relativeLoad(this.#busiest(new Set()));
    return before - after < tolerance * LEAST_GAIN_OF_ALL ? unchanged : { owners: this.#owners, hotSlots };
  }

  #hotSlots(): number[] {
    const hot: number[] = [];
    const { amounts, leastExcess } = this.#options;
    for (const [slot, amount] of amounts.entries())
      if (this.#isHot(amount) && amount - this.#largestShare >= leastExcess) hot.push(slot);
    return hot;
  }

  #isHot(amount: number): boolean {
    return this.#options.groups.length > 1 && amount > this.#largestShare;
  }

  /** The amount of a group relative to its fair share, which is 1. */
  #relativeLoad(group: number | undefined, more = 0): number {
    return group === undefined ? 0 : (this.#amounts.get(group)! + more) / this.#shares.get(group)!;
  }

  #busiest(except: ReadonlySet<number>): number | undefined {
    let chosen: number | undefined;
    for (const { id } of this.#options.groups)
      if (!except.has(id) && (chosen === undefined || this.#relativeLoad(id) > this.#relativeLoad(chosen)))
        chosen = id;
    return chosen;
  }

  #idlest(): number {
    let chosen = this.#options.groups[0]!.id;
    for (const { id } of this.#options.groups)
      if (this.#relativeLoad(id) < this.#relativeLoad(chosen)) chosen = id;
    return chosen;
  }

  #move({ slots, amount }: Choice, source: number, target: number): void {
    for (const slot of slots) this.#owners[slot] = target;
    this.#add(source, -amount);
    this.#add(target, amount);
  }

  /**
   * Chooses the slots to move from source to target: those that lower the busier of the two groups most, and on a tie the fewest
   * slots.
   */
  #choose(source: number, target: number): Choice | undefined {
    const { tolerance } = this.#options;
    const wanted = Math.min(
      this.#amounts.get(source)! - this.#shares.get(source)!,
      this.#shares.get(target)! - this.#amounts.get(target)!,
    );
    if (!(wanted > 0)) return undefined;
    const runs = this.#movableRuns(source);
    const choices = [
      this.#singleSlots(runs, wanted),
      this.#adjacentSlots(runs, wanted, source, target),
      this.#smallestAbove(runs, wanted),
    ];
    const levelAfter = ({ amount }: Choice): number =>
      Math.max(this.#relativeLoad(source, -amount), this.#relativeLoad(target, amount));
    const current = this.#relativeLoad(source);
    let best: Choice | undefined;
    let bestGain = 1;
    for (const choice of choices) {
      if (choice === undefined) continue;
      const gain = Math.floor((current - levelAfter(choice)) / (tolerance * LEAST_GAIN));
      if (gain < bestGain) continue;
      if (best !== undefined && gain === bestGain && choice.slots.length >= best.slots.length) continue;
      best = choice;
      bestGain = gain;
    }
    return best;
  }

  /** Returns the source group's movable slots, as runs of adjacent ones. */
  #movableRuns(source: number): { readonly first: number; readonly last: number }[] {
    const { amounts } = this.#options;
    const runs: { first: number; last: number }[] = [];
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (this.#owners[slot] !== source || this.#isHot(amounts[slot]!)) continue;
      const run = runs.at(-1);
      if (run?.last === slot - 1) run.last = slot;
      else runs.push({ first: slot, last: slot });
    }
    return runs;
  }

  /** The single slots with the largest amounts that fit. */
  #singleSlots(runs: readonly { first: number; last: number }[], wanted: number): Choice | undefined {
    const { amounts } = this.#options;
    const fitting: number[] = [];
    for (const { first, last } of runs)
      for (let slot = first; slot <= last; slot++)
        if (amounts[slot]! > 0 && amounts[slot]! <= wanted * FITS) fitting.push(slot);
    fitting.sort((left, right) => amounts[right]! - amounts[left]! || left - right);
    const slots: number[] = [];
    let amount = 0;
    for (const slot of fitting) {
      if (slots.length >= MAX_SINGLE_SLOTS || amount >= wanted * ENOUGH) break;
      if (amount + amounts[slot]! > wanted * FITS) continue;
      slots.push(slot);
      amount += amounts[slot]!;
    }
    return slots.length === 0 ? undefined : { slots, amount };
  }

  /**
   * Returns the shortest run whose amount is close to `wanted`. If there is none, returns the run with the largest amount that
   * does not overshoot.
   */
  #adjacentSlots(
    runs: readonly { first: number; last: number }[],
    wanted: number,
    source: number,
    target: number,
  ): Choice | undefined {
    const { amounts } = this.#options;
    let best: { readonly first: number; readonly last: number; readonly amount: number } | undefined;
    let bestCost = Number.POSITIVE_INFINITY;
    for (const run of runs) {
      let first = run.first;
      let amount = 0;
      for (let last = run.first; last <= run.last; last++) {
        amount += amounts[last]!;
        while (first < last && (amount > wanted * FITS || amount - amounts[first]! >= wanted * ENOUGH))
          amount -= amounts[first++]!;
        if (amount > wanted * FITS || amount <= 0) continue;
        const isEnough = amount >= wanted * ENOUGH;
        const length = last - first + 1;
        // A run with too small an amount costs more than any that has enough.
        const cost = isEnough
          ? length * (1 + this.#addedRuns(first, last, source, target) / 20)
          : SLOT_COUNT * (3 - amount / wanted);
        if (cost >= bestCost) continue;
        best = { first, last, amount };
        bestCost = cost;
      }
    }
    if (best === undefined) return undefined;
    const { first, last, amount } = best;
    return { slots: Array.from({ length: last - first + 1 }, (_, step) => first + step), amount };
  }

  /** Number of additional runs of one owner after these slots have moved. */
  #addedRuns(first: number, last: number, source: number, target: number): number {
    const added = (neighbor: number | undefined): number =>
      (neighbor === target ? 0 : 1) - (neighbor === source ? 0 : 1);
    return added(this.#owners[first - 1]) + added(this.#owners[last + 1]);
  }

  /** Returns the smallest single slot above the wanted amount, which is better than no move when slots are few and large. */
  #smallestAbove(runs: readonly { first: number; last: number }[], wanted: number): Choice | undefined {
    const { amounts } = this.#options;
    let chosen: number | undefined;
    for (const { first, last } of runs)
      for (let slot = first; slot <= last; slot++)
        if (amounts[slot]! > wanted && (chosen === undefined || amounts[slot]! < amounts[chosen]!))
          chosen = slot;
    return chosen === undefined ? undefined : { slots: [chosen], amount: amounts[chosen]! };
  }
}
