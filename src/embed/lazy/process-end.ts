/**
 * Lets a process end while its directories are idle, and stops their nodes cleanly when it does.
 *
 * Invariant: a node stops only in the event `exit`, and blocks the application's thread meanwhile. So work that begins at
 * `beforeExit` still finds its store open, and a timer with `unref` cannot fire during the stop and open the store again.
 */
import { asError } from '../../base/errors.js';
import { warn } from '../../client/known-options.js';
import { ProcessHold } from '../../client/lazy/process-hold.js';
import type { WorkerNode } from '../embedded-node.js';

/** A test runner may replace the global later. */
const realSetInterval = globalThis.setInterval;
const HOUR_MS = 3_600_000;

/** The running nodes, each with the function that releases its lock if this thread holds that. */
const nodes = new Map<WorkerNode, (() => void) | undefined>();
let processHold: ProcessHold | undefined;

/** Keeps the process alive until `work` has settled, and returns it. All stores share one timer. */
export function holdProcess<Result>(work: Promise<Result>): Promise<Result> {
  processHold ??= new ProcessHold(realSetInterval(() => {}, HOUR_MS));
  return processHold.during(work);
}

function stopNodes(): void {
  for (const [node, releaseLock] of nodes) {
    try {
      if (node.stopBlocking()) releaseLock?.();
    } catch (error) {
      warn(`the store in ${node.dataDir} was not closed cleanly: ${asError(error).message}`);
    }
  }
}

/** `process.exit()` and a crash have no `beforeExit`, and do not wait for a stop. */
function prepareExit(): void {
  // The listener of `exit-guard.ts` ends all writes, so it must come later.
  process.off('exit', stopNodes).prependListener('exit', stopNodes);
}

/** Stops the node when the process has run out of work. A later call for the same node adds its lock. */
export function stopAtProcessEnd(node: WorkerNode, releaseLock?: () => void): void {
  if (nodes.size === 0) process.on('beforeExit', prepareExit);
  nodes.set(node, releaseLock);
  void node.ended.then(() => {
    if (nodes.delete(node) && nodes.size === 0) process.off('beforeExit', prepareExit).off('exit', stopNodes);
  });
}
