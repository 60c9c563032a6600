/**
 * The limits of the running script. A run is either counted or timed.
 *
 * A *counted* run happens on every replica, so its limits rest on deterministic counts, never on measurements. *Steps* are the
 * prices of level 1: the compiler writes the price of each function and each loop iteration into the code, and the library adds
 * the bytes that it handles. Those prices are part of the log's format and cannot change. What they leave out is counted as
 * *work*, with a budget of its own that only a script which would block its node for seconds uses up.
 *
 * A *timed* run happens once. Steps and work then only decide how often the clock and the heap are checked.
 */

import { LIMITS } from '../base/limits.js';
import { HeapGuard } from './heap.js';

/** The step budget of a counted run. It takes less time than a leader may go without a heartbeat. */
export const MAX_STEPS = 1_000_000;
/** The work budget of a counted run. One unit is a simple operation, or copying `STEP_BYTES` bytes. */
const MAX_WORK = 100_000_000;
/** Bytes that are handled in one step. */
export const STEP_BYTES = 32;
/** Reading or comparing a shorter string is not metered. */
export const METERED_STRING_BYTES = 1024;

/** A timed run checks its limits after this many steps: a millisecond at most. */
const STEPS_PER_CHECK = 10_000;
/** A counted run checks the heap after this much work. Steps alone cannot fill it. */
const WORK_PER_CHECK = 2_000_000;
const WORK_PER_STEP = 4;
const MAX_REFUNDED_STEPS = 4 * MAX_STEPS;

/** The deadline of a timed run. */
export interface TimeLimit {
  isExpired(): boolean;
}

/** What a counted run may still do. */
export interface Budget {
  readonly steps: number;
  readonly work: number;
}

export const FULL_BUDGET: Budget = { steps: MAX_STEPS, work: MAX_WORK };

/** Ends a script; `pcall` does not catch it. The message completes "the script was ended because". */
export class ScriptEnded extends Error {}

export const TOO_MUCH_MEMORY = 'it needs too much memory';

export class Meter {
  /** The cluster level whose limits and behaviour the script gets. */
  clusterLevel = 1;
  /** Compiled code subtracts from this field itself, and calls `check` when it is negative. */
  steps = 0;
  #work = MAX_WORK;
  #workAtNextCheck = 0;
  #refundedSteps = 0;
  #timeLimit: TimeLimit | undefined;
  readonly #heap = new HeapGuard();
  /** Counts, by length, the long strings that were concatenated and have not been read since. */
  readonly #ropes = new Map<number, number>();

  protected setLimits({ steps, work }: Budget, timeLimit: TimeLimit | undefined): void {
    this.steps = timeLimit === undefined ? steps : STEPS_PER_CHECK;
    this.#work = work;
    this.#workAtNextCheck = work - WORK_PER_CHECK;
    this.#refundedSteps = 0;
    this.#timeLimit = timeLimit;
    this.#heap.reset();
    if (this.#ropes.size > 0) this.#ropes.clear();
  }

  get isTimed(): boolean {
    return this.#timeLimit !== undefined;
  }

  get budgetLeft(): Budget {
    return { steps: Math.max(0, this.steps), work: Math.max(0, this.#work) };
  }

  end(reason = 'it does too much'): never {
    this.steps = -1;
    throw new ScriptEnded(reason);
  }

  /** Called when no steps are left. `bytes` are about to be allocated. */
  check(bytes = 0): void {
    if (this.#timeLimit === undefined) this.end();
    this.checkTime();
    if (!this.#heap.hasCapacity(Math.min(bytes, LIMITS.maxScriptStringBytes), LIMITS.maxScriptMemoryBytes))
      this.end(TOO_MUCH_MEMORY);
    this.steps = STEPS_PER_CHECK;
  }

  checkTime(): void {
    if (this.#timeLimit?.isExpired() === true) this.end('it runs too long');
  }

  spend(steps: number): void {
    this.steps -= steps;
    if (this.steps < 0) this.check();
  }

  spendBytes(bytes: number): void {
    this.steps -= Math.ceil(bytes / STEP_BYTES);
    if (this.steps < 0) this.check(bytes);
  }

  /**
   * At level 1, a negative length in `struct.unpack` refunds steps, and NaN lifts the limit. Both behaviours are kept, up to
   * `MAX_REFUNDED_STEPS`.
   */
  refundBytes(bytes: number): void {
    if (this.isTimed) return;
    const wanted = Number.isNaN(bytes) ? MAX_REFUNDED_STEPS : Math.floor(bytes / STEP_BYTES);
    const steps = Math.min(wanted, MAX_REFUNDED_STEPS - this.#refundedSteps);
    this.#refundedSteps += steps;
    this.steps += steps;
  }

  /** Accounts for work that the prices of level 1 leave out. `bytes` are about to be allocated. */
  work(units: number, bytes = 0): void {
    if (this.#timeLimit !== undefined) {
      this.steps -= Math.ceil(units / WORK_PER_STEP);
      if (this.steps < 0) this.check(bytes);
      return;
    }
    this.#work -= units;
    if (this.#work < 0) this.end();
    if (this.#work >= this.#workAtNextCheck) return;
    this.#workAtNextCheck = this.#work - WORK_PER_CHECK;
    // This is the one measured limit of a counted run. The alternative is that the node runs out of memory.
    if (!this.#heap.hasCapacity(bytes, LIMITS.maxCountedScriptMemoryBytes)) this.end();
  }

  /** Accounts for bytes that native code copies, compares or searches. */
  scan(bytes: number): void {
    if (bytes > METERED_STRING_BYTES) this.work(Math.ceil(bytes / STEP_BYTES));
  }

  /** Ends the script rather than let it build a string that is too long. */
  checkLength(length: number): void {
    if (this.#timeLimit === undefined) {
      if (length > MAX_STEPS * STEP_BYTES) this.end();
    } else if (length > LIMITS.maxScriptStringBytes) this.end(TOO_MUCH_MEMORY);
  }

  /** Notes the result of a concatenation. V8 keeps it as a rope, and copies the bytes when they are first read. */
  noteRope(text: string): string {
    const { length } = text;
    if (length > METERED_STRING_BYTES && this.#timeLimit === undefined)
      this.#ropes.set(length, (this.#ropes.get(length) ?? 0) + 1);
    return text;
  }

  /** Accounts for flattening a rope. Call it before a string is read. */
  flatten({ length }: string): void {
    if (length <= METERED_STRING_BYTES) return;
    if (this.#timeLimit !== undefined) {
      // Any long string may be a rope. Assuming so costs a timed run no more than an earlier check.
      this.work(length >> 7, length);
      return;
    }
    const count = this.#ropes.get(length) ?? 0;
    if (count === 0) return;
    this.#ropes.set(length, count - 1);
    this.work(Math.ceil(length / STEP_BYTES), length);
  }
}
