/**
 * Scheduling that keeps working while a test runner has replaced the global timers (`vi.useFakeTimers()`), and the clock of locks,
 * jobs and blocking calls. The globals are captured when the module loads, which is before a test replaces them.
 */

const realSetTimeout = globalThis.setTimeout;
const realClearTimeout = globalThis.clearTimeout;
const loadedSetImmediate: ((callback: () => void) => unknown) | undefined = globalThis.setImmediate;
/** A runner may install fake timers before any import. The fakes of vitest and jest have a `clock`. */
const realSetImmediate = loadedSetImmediate && !('clock' in loadedSetImmediate) && loadedSetImmediate;

/** Without a real `setImmediate`, `defer` uses a microtask, so a chain of deferred callbacks would starve timers and sockets. */
export const DEFER_YIELDS = Boolean(realSetImmediate);

/** Runs `callback` after the input of this loop iteration, so that all calls of one iteration are sent as one batch. */
export function defer(callback: () => void): void {
  if (realSetImmediate) realSetImmediate(callback);
  else void Promise.resolve().then(callback);
}

/** Runs `callback` after `delayMs`. Returns a function that cancels it. */
export type StartTimer = (delayMs: number, callback: () => void) => () => void;

export const startRealTimer: StartTimer = (delayMs, callback) => {
  const timer = realSetTimeout(callback, delayMs);
  return () => realClearTimeout(timer);
};

/**
 * What transactions, tables, queues and locks take from their process. No test moves these timers. All stores of a real process
 * share one runtime; the simulator has one for each instance of an application.
 */
export interface ApplicationRuntime {
  readonly startTimer: StartTimer;
  readonly defer: (callback: () => void) => void;
  /** Returns a number in [0, 1). */
  random(): number;
  createUniqueId(): string;
}

export const REAL_RUNTIME: ApplicationRuntime = {
  startTimer: startRealTimer,
  defer,
  random: () => Math.random(),
  createUniqueId: () => crypto.randomUUID(),
};

/** Returns the accessor of state that exists once in each process. */
export function defineProcessState<State>(
  create: (runtime: ApplicationRuntime) => State,
): (runtime: ApplicationRuntime) => State {
  const states = new WeakMap<ApplicationRuntime, State>();
  return (runtime) => {
    let state = states.get(runtime);
    if (state === undefined) {
      state = create(runtime);
      states.set(runtime, state);
    }
    return state;
  };
}

/** The clock that drives an application's leases, schedules and waits. A test store has one that the test advances. */
export interface ApplicationClock {
  /** Milliseconds since 1970. */
  wallMs(): number;
  monotonicMs(): number;
  readonly startTimer: StartTimer;
  readonly runtime: ApplicationRuntime;
}

/** Uses the current globals, so that fake timers control these times as they control the application's own. */
export const SYSTEM_CLOCK: ApplicationClock = {
  wallMs: () => Date.now(),
  monotonicMs: () => performance.now(),
  startTimer: (delayMs, callback) => {
    const timer = setTimeout(callback, delayMs);
    return () => clearTimeout(timer);
  },
  runtime: REAL_RUNTIME,
};
