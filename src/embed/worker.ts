/** The thread of an embedded node, so that a busy loop in the application delays no heartbeat. */
import { parentPort } from 'node:worker_threads';
import { asError, invariant } from '../base/errors.js';
import { isBunOrDeno } from '../base/runtime.js';
import { FileThreads } from '../env/real/background/file-threads.js';
import { createPeerLookup } from '../env/real/background/peer-lookup.js';
import { isLoopHeld, parkThread } from '../env/real/exit-guard.js';
import { NodeRunner } from './node-runner.js';
import type { ToWorker, WorkerStart } from './protocol.js';

invariant(parentPort !== null, 'this file does not run as a worker thread');
const port = parentPort;

/** The threads of Deno do not share their descriptors, and neither runtime has the pool of Node.js. */
const offPool = isBunOrDeno() ? undefined : { files: new FileThreads(), lookup: createPeerLookup() };
let runner: NodeRunner | undefined;
let isExiting = false;

/** The thread ends once nothing listens. Deno's port has no `close`. */
function stopListening(): void {
  port.off('message', receive);
}

function reportStop(stopped: Int32Array | undefined): void {
  // The exiting thread parks this one next, and would wait until its timeout for one that no longer listens.
  if (!isExiting) stopListening();
  if (stopped === undefined) return;
  Atomics.store(stopped, 0, 1);
  Atomics.notify(stopped, 0);
}

function receive(message: WorkerStart | ToWorker | Int32Array | null): void {
  if (message === null) stopListening();
  else if (message instanceof Int32Array) parkThread(message);
  else if ('kind' in message) {
    if (message.kind === 'stop' && message.isExiting === true) isExiting = true;
    runner?.receive(message);
  } else {
    runner = new NodeRunner(
      message,
      (reply, transfer = []) => port.postMessage(reply, [...transfer]),
      offPool,
    );
    void runner.run().finally(() => reportStop(message.stopped));
  }
}

port.on('message', receive);
// The thread first ends its commit, and its node must acknowledge nothing meanwhile.
process.on('uncaughtExceptionMonitor', (error) => {
  if (isLoopHeld()) runner?.fail(asError(error));
});
