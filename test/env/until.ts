/** Waits in real time, up to a deadline, for a condition that is checked in every event loop iteration. */
import { performance } from 'node:perf_hooks';

export async function until(condition: () => boolean, deadlineMs = 120_000): Promise<void> {
  const end = performance.now() + deadlineMs;
  while (!condition()) {
    if (performance.now() > end) throw new Error(`not so within ${deadlineMs} ms: ${condition.toString()}`);
    await new Promise((resolve) => setImmediate(resolve));
  }
}
