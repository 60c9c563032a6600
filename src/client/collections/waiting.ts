/** What the methods that wait share: they go on through failures that may pass. */
import { QuoinError } from '../../base/errors.js';
import { pause } from '../signals.js';

const PAUSE_MS = 100;
export const NEVER: AbortSignal = new AbortController().signal;

/** Throws the signal's reason, or a failure that will not pass. After any other it pauses, since some node will answer again. */
export async function pauseAfter(error: unknown, signal = NEVER): Promise<void> {
  signal.throwIfAborted();
  if (!(error instanceof QuoinError) || !error.retriable) throw error;
  await pause(PAUSE_MS, signal);
}
