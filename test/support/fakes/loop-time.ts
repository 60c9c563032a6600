/** A clock for tests with short deadlines whose servers all run in the test's process. */
import { onTestFinished, vi } from 'vitest';
// This module keeps the timers that it finds when it loads, so it must not load while they are fake.
import '../../../src/client/timers.js';

const STEP_MS = 2;

/**
 * Until the test ends, time advances by at most one step in each iteration of the event loop, so a stalled process misses no deadline.
 * Call it before clients are created, because `performance.now` restarts at 0. Timeouts of sockets and of `AbortSignal` stay real.
 */
export function useLoopTime(): void {
  vi.useFakeTimers({
    toFake: ['setTimeout', 'clearTimeout', 'Date', 'performance'],
    shouldAdvanceTime: true,
    advanceTimeDelta: STEP_MS,
  });
  onTestFinished(() => void vi.useRealTimers());
}
