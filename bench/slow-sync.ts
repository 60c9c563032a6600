/**
 * Preloaded into nodes (`node --import`) by the part `deployed`: each sync of the log takes at least `QUOIN_BENCH_SYNC_MS`. Timers
 * count whole milliseconds, so the thread that syncs sleeps for the rest of the time, as it would on a slow disk.
 */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads';

const SYNC_MS = Number(process.env.QUOIN_BENCH_SYNC_MS);
/** Linux ends a sleep about this much later than it was asked to. */
const TIMER_SLACK_MS = 0.05;
const SYNC_THREAD = 'slow sync';
const NEVER_WOKEN = new Int32Array(new SharedArrayBuffer(4));

const { fdatasyncSync } = fs;

function syncSlowly(descriptor: number): void {
  const endMs = performance.now() + SYNC_MS - TIMER_SLACK_MS;
  fdatasyncSync(descriptor);
  Atomics.wait(NEVER_WOKEN, 0, 0, Math.max(0, endMs - performance.now()));
}

/** Returns a replacement for `fdatasync`, in which a thread of its own stands in for the thread pool. */
function createBackgroundSync(): (descriptor: number, callback: fs.NoParamCallback) => void {
  const callbacks: fs.NoParamCallback[] = [];
  const thread = new Worker(new URL(import.meta.url), { workerData: SYNC_THREAD, execArgv: [] });
  thread.on('message', () => {
    if (callbacks.length === 1) thread.unref();
    callbacks.shift()?.(null);
  });
  thread.unref();
  return (descriptor, callback) => {
    if (callbacks.push(callback) === 1) thread.ref();
    thread.postMessage(descriptor);
  };
}

if (isMainThread) {
  Object.assign(fs, { fdatasyncSync: syncSlowly, fdatasync: createBackgroundSync() });
  syncBuiltinESMExports();
} else if (workerData === SYNC_THREAD)
  // A failed sync ends the thread with an error, and with it the node.
  parentPort?.on('message', (descriptor: number) => {
    syncSlowly(descriptor);
    parentPort?.postMessage(undefined);
  });
