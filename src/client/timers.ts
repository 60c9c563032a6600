/**
 * Scheduling that keeps working while a test runner has replaced the global timers (`vi.useFakeTimers()`), and the clock of locks,
 * jobs and blocking calls. The globals are captured when the module loads, which is before a test replaces them.
 */

const realSetTimeout = globalThis.setTimeout;
const realClearTimeout = globalThis.clearTimeout;
const loadedSetImmediate: ((callback: () => void) => unknown) | undefined = globalThis.setImmediate;
/** A runner may install fake timers before any import. The fakes of vitest and jest have a `clock`. */
const realSetImmediate = loadedSetImmediate && !('clock' in loadedSetImmediate) && loadedSetImmediate;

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

/** The clock that drives an application's leases, schedules and waits. A test store has one that the test advances. */
export interface ApplicationClock {
  /** Milliseconds since 1970. */
  wallMs(): number;
  monotonicMs(): number;
  readonly startTimer: StartTimer;
}

/** Uses the current globals, so that fake timers control these times as they control the application's own. */
export const SYSTEM_CLOCK: ApplicationClock = {
  wallMs: () => Date.now(),
  monotonicMs: () => performance.now(),
  startTimer: (delayMs, callback) => {
    const timer = setTimeout(callback, delayMs);
    return () => clearTimeout(timer);
  },
};
