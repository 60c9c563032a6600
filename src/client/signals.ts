/** Helpers for waits that an `AbortSignal` can cancel. */
import { type ApplicationClock, REAL_RUNTIME } from './timers.js';

/** The abort callbacks of each signal. */
const ABORT_CALLBACKS = new WeakMap<AbortSignal, Set<() => void>>();

function endAll(this: AbortSignal): void {
  for (const end of [...(ABORT_CALLBACKS.get(this) ?? [])]) end();
}

/**
 * Calls `callback` when the signal is aborted. Returns a function that unregisters it. An application may pass one signal to
 * thousands of calls, and Node.js warns about more than ten listeners, so all callbacks share one listener.
 */
export function onAbort(signal: AbortSignal, callback: () => void): () => void {
  const known = ABORT_CALLBACKS.get(signal);
  const callbacks = known ?? new Set();
  callbacks.add(callback);
  if (known === undefined) {
    ABORT_CALLBACKS.set(signal, callbacks);
    signal.addEventListener('abort', endAll);
  }
  return () => {
    if (!callbacks.delete(callback) || callbacks.size > 0) return;
    ABORT_CALLBACKS.delete(signal);
    signal.removeEventListener('abort', endAll);
  };
}

/** Rejects with the signal's reason when that is aborted first. */
export function unlessAborted<Result>(outcome: Promise<Result>, signal: AbortSignal): Promise<Result> {
  return new Promise((resolve, reject) => {
    const stop = (): void => reject(signal.reason as Error);
    if (signal.aborted) stop();
    const forget = onAbort(signal, stop);
    outcome.then(resolve, reject).then(forget, forget);
  });
}

/** Yields the items of a page, and throws the signal's reason before the next one once that is aborted. */
export function* untilAborted<Item>(items: Iterable<Item>, signal: AbortSignal | undefined): Iterable<Item> {
  for (const item of items) {
    signal?.throwIfAborted();
    yield item;
  }
}

/**
 * Aborts `controller` with the reason of the first of these signals that is aborted. Returns a function that undoes the link.
 *
 * Unlike a signal of `AbortSignal.any`, the controller can also be aborted directly, and its links end before it is collected.
 */
export function linkSignals(
  controller: AbortController,
  signals: readonly (AbortSignal | undefined)[],
): () => void {
  const links = signals.map((signal) => {
    if (signal?.aborted === true) controller.abort(signal.reason);
    return signal && onAbort(signal, () => controller.abort(signal.reason));
  });
  return () => {
    for (const unlink of links) unlink?.();
  };
}

/** Resolves after the pause in real time, or when the signal is aborted. */
export function abortableDelay(pauseMs: number, signal: AbortSignal): Promise<void> {
  return sleepOn(REAL_RUNTIME, pauseMs, signal);
}

/** Resolves after the pause on a clock or a runtime, or when the signal is aborted. */
export function sleepOn(
  { startTimer }: Pick<ApplicationClock, 'startTimer'>,
  pauseMs: number,
  signal: AbortSignal,
): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      cancel();
      forget();
      resolve();
    };
    const cancel = startTimer(pauseMs, done);
    const forget = onAbort(signal, done);
    if (signal.aborted) done();
  });
}
