/** Follows an operation that the cluster carries out by itself. The command only shows the progress, so it may be stopped at any time. */
import type { CliIo } from './io.js';
import { startProgress } from './up/progress.js';

const POLL_MS = 300;

/**
 * Polls until the operation is over. `poll` returns the text to show, or undefined when the operation is over. Resolves to true
 * in that case, and to false when the command is asked to stop first.
 */
export async function pollUntilDone(
  io: CliIo,
  isQuiet: boolean,
  poll: () => Promise<string | undefined>,
): Promise<boolean> {
  let requestStop = (): void => undefined;
  const stopRequested = new Promise<'stop'>((resolve) => {
    requestStop = () => resolve('stop');
  });
  const forgetSignals = io.onStop(() => requestStop());
  const progress = startProgress(io, isQuiet);
  try {
    for (;;) {
      const polled = poll().then((text) => ({ text }));
      const seen = await Promise.race([polled, stopRequested]);
      if (seen === 'stop') {
        polled.catch(() => undefined);
        return false;
      }
      if (seen.text === undefined) return true;
      progress.update(seen.text);
      await Promise.race([stopRequested, new Promise((resolve) => setTimeout(resolve, POLL_MS))]);
    }
  } finally {
    progress.end();
    forgetSignals();
  }
}
