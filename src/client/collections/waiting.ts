/** Helpers for the blocking methods, which keep retrying through transient failures. */
import { QuoinError } from '../../base/errors.js';
import { sleepOn } from '../signals.js';
import { REAL_RUNTIME } from '../timers.js';

const PAUSE_MS = 100;
export const NEVER: AbortSignal = new AbortController().signal;

/** Throws the signal's reason, or the error if it is not retriable. Otherwise pauses before the caller retries. */
export async function pauseAfter(error: unknown, signal = NEVER, runtime = REAL_RUNTIME): Promise<void> {
  signal.throwIfAborted();
  if (!(error instanceof QuoinError) || !error.retriable) throw error;
  await sleepOn(runtime, PAUSE_MS, signal);
}
