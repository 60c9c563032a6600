/** Waits for conditions with a deadline, and never longer than necessary. */
import { setTimeout as delay } from 'node:timers/promises';

/** Polling shares the processors with what it waits for, so a slow request is followed by a longer pause, up to a limit. */
const PAUSE_PER_REQUEST_TIME = 3;
const MAX_PAUSE_MS = 1000;

/** Polls until the result is not undefined. After the deadline it rejects with the description of the condition and the last error. */
export async function waitFor<T>(
  what: string,
  timeoutMs: number,
  poll: () => Promise<T | undefined> | T | undefined,
  pauseMs = 20,
): Promise<T> {
  const deadline = performance.now() + timeoutMs;
  let lastError: unknown;
  for (;;) {
    const requestedAtMs = performance.now();
    try {
      const result = await poll();
      if (result !== undefined) return result;
    } catch (error) {
      lastError = error;
    }
    if (performance.now() > deadline) {
      const reason = lastError instanceof Error ? `; last error: ${lastError.message}` : '';
      throw new Error(`${what}: not within ${timeoutMs} ms${reason}`, { cause: lastError });
    }
    const backoffMs = PAUSE_PER_REQUEST_TIME * (performance.now() - requestedAtMs);
    await delay(Math.max(pauseMs, Math.min(backoffMs, MAX_PAUSE_MS)));
  }
}
