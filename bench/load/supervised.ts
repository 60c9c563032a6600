/** A load run by a supervisor (`src/cli/supervisor/load-process.ts`), which receives the figures and stops the load. */
import { runLoad } from './generator.js';
import type { LoadOptions } from './options.js';

/** The maximum delay of a Node.js timer: 24 days. */
const FOREVER_MS = 2 ** 31 - 1;

/** Returns the exit code. */
export async function runSupervised(options: LoadOptions): Promise<number> {
  const over = new AbortController();
  const end = (): void => over.abort();
  process.once('SIGTERM', end);
  process.once('disconnect', end);
  await runLoad(
    { ...options, requests: Number.POSITIVE_INFINITY, durationMs: FOREVER_MS },
    {
      stop: over.signal,
      onMeasured: (seconds, statistics) => {
        if (process.connected) process.send?.({ seconds, measured: statistics.encode() });
      },
    },
  );
  // Disconnects only after the last figures were sent.
  if (process.connected) process.disconnect?.();
  return 0;
}
