/** The time of calls that wait at a node. Unlike the node's own clock it is real in a test store; only the simulator replaces it. */
import type { Clock } from '../../env/env.js';

export type WaitClock = Pick<Clock, 'monotonicMs' | 'setTimer' | 'defer'>;

export const REAL_WAIT_CLOCK: WaitClock = {
  monotonicMs: () => performance.now(),
  setTimer: (delayMs, callback) => {
    const timer = setTimeout(callback, delayMs);
    return { cancel: () => clearTimeout(timer) };
  },
  defer: (callback) => void setImmediate(callback),
};
