/**
 * Lets a process end while a native thread waits for an event loop, as LMDB's writer does during a transaction. Node.js joins that
 * thread when it exits, so `process.exit()` and an uncaught exception would otherwise hang forever.
 *
 * An exiting thread waits until its workers have finished such work. Its own work cannot finish, so it aborts the process.
 * A worker that is terminated during such work would never end either, so `terminate` waits in the same way, and a worker's
 * uncaught exception is thrown again once the work is done. A worker whose heap runs out meanwhile never ends, reports nothing and
 * keeps the store's locks, so its parent aborts the process.
 *
 * Node.js also aborts if it terminates a thread inside its HTTP parser. So a worker that serves HTTP is parked before the exit.
 */
import { writeSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { inspect } from 'node:util';
import {
  getEnvironmentData,
  isMainThread,
  setEnvironmentData,
  Worker,
  type WorkerOptions,
} from 'node:worker_threads';
import { isBunOrDeno } from '../../base/runtime.js';

const STATE_NAME = 'quoin/exit-guard';
/** The positions in the state that a thread shares with one of its workers. */
const HOLDS = 0;
const IS_EXITING = 1;
const MAX_WAIT_MS = 30_000;
const POLL_MS = 10;
/** A worker that takes longer to park is busy outside the parser. */
const PARK_WAIT_MS = 1000;
const LIFE_POLL_MS = 1000;
/** A dead worker still ends if its work waits only for the disk. */
const MAX_DEAD_POLLS = 4;

const createState = (): Int32Array => new Int32Array(new SharedArrayBuffer(8));
const inherited: unknown = isMainThread ? undefined : getEnvironmentData(STATE_NAME);
const own = inherited instanceof Int32Array ? inherited : createState();
const ofWorkers = new Set<Int32Array>();
const workersToPark = new Set<Worker>();
let isWatching = false;
let uncaught: unknown;
/** The first uncaught exception of this worker during its work. */
let deferred: { readonly error: unknown } | undefined;

/** Returns whether an exit would interrupt the work of `holdLoop`. */
export function isLoopHeld(): boolean {
  return Atomics.load(own, HOLDS) > 0;
}

/** Returns false if the worker has not finished in time. */
function waitForWorker(state: Int32Array): boolean {
  for (;;) {
    const holds = Atomics.load(state, HOLDS);
    if (holds === 0) return true;
    if (Atomics.wait(state, HOLDS, holds, MAX_WAIT_MS) === 'timed-out') return false;
  }
}

function parkWorkers(): void {
  for (const worker of workersToPark) {
    const parked = createState();
    worker.postMessage(parked);
    Atomics.wait(parked, 0, 0, PARK_WAIT_MS);
  }
}

function abortProcess(reason: string): void {
  try {
    writeSync(2, `quoin: the process is aborted, because ${reason}\n`);
  } finally {
    // A worker cannot abort.
    if (isMainThread) process.abort();
    else process.kill(process.pid, 'SIGKILL');
  }
}

function handleExit(): void {
  for (const state of ofWorkers) Atomics.store(state, IS_EXITING, 1);
  const mayExit = [...ofWorkers].every(waitForWorker) && !isLoopHeld();
  parkWorkers();
  if (mayExit || !isMainThread) return;
  try {
    // Node.js prints an uncaught exception only after this event.
    if (uncaught !== undefined) writeSync(2, `${inspect(uncaught)}\n`);
  } finally {
    abortProcess('it cannot exit during a write to its store');
  }
}

function watchExit(): void {
  if (isWatching) return;
  isWatching = true;
  process.on('uncaughtExceptionMonitor', (error) => {
    uncaught = error;
  });
  // Other listeners may remove the directories that the workers are writing to.
  process.prependListener('exit', handleExit);
}

/** A worker that finishes the work of `holdLoop` before it is terminated, and before this thread exits. */
export class GuardedWorker extends Worker {
  readonly #state: Int32Array;

  constructor(entry: string | URL, options: WorkerOptions) {
    const state = createState();
    setEnvironmentData(STATE_NAME, state);
    super(entry, options);
    // The worker has copied the data. The next one must not inherit this state, which may say that it is exiting.
    setEnvironmentData(STATE_NAME, false);
    this.#state = state;
    watchExit();
    ofWorkers.add(state);
    this.once('exit', () => ofWorkers.delete(state));
    if (!isBunOrDeno()) void this.#abortIfStuck();
  }

  async #abortIfStuck(): Promise<void> {
    let deadPolls = 0;
    while (ofWorkers.has(this.#state)) {
      if (deadPolls >= MAX_DEAD_POLLS)
        abortProcess(
          "the node's thread has died during a write to its store. If its heap has run out, raise limits.memory or --max-old-space-size",
        );
      // This rejects once the thread runs no JavaScript any more. A thread that is only busy responds later.
      if (Atomics.load(this.#state, HOLDS) > 0) this.cpuUsage().catch(() => deadPolls++);
      await delay(LIFE_POLL_MS, undefined, { ref: false });
    }
  }

  override async terminate(): Promise<number> {
    Atomics.store(this.#state, IS_EXITING, 1);
    while (ofWorkers.has(this.#state) && Atomics.load(this.#state, HOLDS) > 0) await delay(POLL_MS);
    return await super.terminate();
  }
}

/** When this thread exits, the worker gets an `Int32Array`, which it must pass to `parkThread`. */
export function parkWorkerAtExit(worker: Worker): void {
  // These runtimes have other parsers.
  if (isBunOrDeno()) return;
  workersToPark.add(worker);
  worker.once('exit', () => workersToPark.delete(worker));
}

/** Blocks until the thread is terminated. */
export function parkThread(parked: Int32Array): void {
  Atomics.store(parked, 0, 1);
  Atomics.notify(parked, 0);
  Atomics.wait(parked, 0, 1, MAX_WAIT_MS);
}

function deferUncaught(error: unknown): void {
  deferred ??= { error };
  Atomics.store(own, IS_EXITING, 1);
}

/** See `Clock.holdLoop`. */
export async function holdLoop(work: (isExiting: () => boolean) => Promise<unknown>): Promise<void> {
  watchExit();
  const isExiting = (): boolean => Atomics.load(own, IS_EXITING) === 1;
  // The hold is counted first, so that either the parent sees it or this thread sees the exit.
  Atomics.add(own, HOLDS, 1);
  const mayBegin = !isExiting();
  // An application handles the exceptions of its own threads.
  if (own === inherited) process.on('uncaughtException', deferUncaught);
  try {
    if (mayBegin) await work(isExiting);
  } finally {
    process.off('uncaughtException', deferUncaught);
    Atomics.sub(own, HOLDS, 1);
    Atomics.notify(own, HOLDS);
    if (deferred !== undefined && !isLoopHeld()) {
      const { error } = deferred;
      process.nextTick(() => {
        throw error;
      });
    }
  }
  // The thread is about to be terminated, and must not take the work for done.
  if (!mayBegin) await new Promise(() => {});
}
