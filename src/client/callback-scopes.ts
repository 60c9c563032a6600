/**
 * Tells which callbacks of the application enclose the current code, also across its awaits and timers.
 *
 * Invariants:
 * - a scope ends when its callback has returned or its promise has settled, so work that outlives the callback is outside it;
 * - in a runtime without `AsyncLocalStorage`, all code is outside.
 */
import { builtinModule } from './platform.js';

interface Scope<Subject> {
  /** Undefined once the callback has ended, because a timer or a socket may keep its scope for long. */
  subject: Subject | undefined;
}

const asyncHooks = builtinModule('node:async_hooks');
const NONE: readonly never[] = [];

/** Each scope has a subject, such as the bucket of a transaction. */
export class CallbackScopes<Subject extends object> {
  readonly #context = asyncHooks && new asyncHooks.AsyncLocalStorage<readonly Scope<Subject>[]>();
  #running = 0;

  /** While this is false, the other methods cost one comparison. */
  get isAnyRunning(): boolean {
    return this.#running > 0;
  }

  async run<Result>(subject: Subject, callback: () => Result | PromiseLike<Result>): Promise<Result> {
    const context = this.#context;
    if (context === undefined) return await callback();
    const scope: Scope<Subject> = { subject };
    const enclosing = context.getStore()?.filter((outer) => outer.subject !== undefined) ?? NONE;
    this.#running++;
    try {
      const result = context.run([...enclosing, scope], callback);
      // A synchronous callback has ended before the microtasks that it has queued.
      if (typeof (result as PromiseLike<Result> | undefined)?.then !== 'function') scope.subject = undefined;
      return await result;
    } finally {
      scope.subject = undefined;
      this.#running--;
    }
  }

  /** Returns the subjects of the enclosing callbacks, the outermost first. */
  list(): readonly Subject[] {
    if (!this.isAnyRunning) return NONE;
    return this.#context?.getStore()?.flatMap(({ subject }) => subject ?? NONE) ?? NONE;
  }

  /** Runs `work`, and all that it starts, outside the enclosing callbacks. */
  exit<Result>(work: () => Result): Result {
    const context = this.isAnyRunning ? this.#context : undefined;
    return (context?.getStore()?.length ?? 0) > 0 ? context!.run(NONE, work) : work();
  }
}
