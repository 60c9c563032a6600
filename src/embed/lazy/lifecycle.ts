/** Lets a process end while its directories are idle, and closes them first. All instances of `Quoin` share one timer and one listener. */
import type { ProcessLifecycle } from '../../client/lazy/lazy-store.js';
import { ProcessHold } from '../../client/lazy/process-hold.js';

/** A test runner may replace the global later. */
const realSetInterval = globalThis.setInterval;
const HOUR_MS = 3_600_000;

const closers = new Set<() => void>();
let processHold: ProcessHold | undefined;

function closeIdleStores(): void {
  // An earlier listener may have made a call. The event comes again after it.
  if (processHold?.isIdle !== false) for (const close of [...closers]) close();
}

export const DIRECTORY_LIFECYCLE: ProcessLifecycle = {
  hold(work) {
    processHold ??= new ProcessHold(realSetInterval(() => {}, HOUR_MS));
    return processHold.during(work);
  },
  beforeExit(close) {
    if (closers.size === 0) process.on('beforeExit', closeIdleStores);
    closers.add(close);
    return () => {
      if (closers.delete(close) && closers.size === 0) process.off('beforeExit', closeIdleStores);
    };
  },
};
