/**
 * Preloaded into nodes (`node --import`) by `support/slow-nodes.ts`. After SIGUSR2 the process sleeps whenever it has used more than
 * its share of a core, so that many nodes on few cores behave like as many slow machines.
 */
import { isMainThread } from 'node:worker_threads';

/** A busy node exceeds this interval with each sleep, so it is checked after every loop iteration. */
const CHECK_INTERVAL_MS = 10;
/** A machine cannot save idle time for later. This much is allowed, because the process also waits for a real core. */
const MAX_CREDIT_MS = 20;
/** A longer debt is paid in several sleeps, because peers would start an election. */
const MAX_SLEEP_MS = 100;

const NEVER_WOKEN = new Int32Array(new SharedArrayBuffer(4));

/** Returns the processor time of all threads, in the kernel too. */
function readProcessorMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

function throttle(coreShare: number): void {
  let usedMs = readProcessorMs();
  /** When a slow machine would have finished the work done so far. */
  let finishedAtMs = performance.now();
  setInterval(() => {
    const usedBeforeMs = usedMs;
    usedMs = readProcessorMs();
    const nowMs = performance.now();
    finishedAtMs = Math.max(finishedAtMs + (usedMs - usedBeforeMs) / coreShare, nowMs - MAX_CREDIT_MS);
    if (finishedAtMs > nowMs) Atomics.wait(NEVER_WOKEN, 0, 0, Math.min(finishedAtMs - nowMs, MAX_SLEEP_MS));
  }, CHECK_INTERVAL_MS).unref();
}

let isThrottled = false;
if (isMainThread)
  process.on('SIGUSR2', () => {
    if (!isThrottled) throttle(Number(process.env.QUOIN_BENCH_CORE_SHARE));
    isThrottled = true;
  });
