/** The thread of an embedded node, so that a busy loop in the application delays no heartbeat. */
import { parentPort, workerData } from 'node:worker_threads';
import { invariant } from '../base/errors.js';
import { NodeRunner } from './node-runner.js';
import type { ToWorker, WorkerStart } from './protocol.js';

invariant(parentPort !== null, 'this file does not run as a worker thread');
const port = parentPort;

const runner = new NodeRunner(workerData as WorkerStart, (message, transfer = []) =>
  port.postMessage(message, transfer),
);
const receive = (message: ToWorker): void => runner.receive(message);
port.on('message', receive);
// The thread ends once nothing listens. Deno's port has no `close`.
void runner.run().finally(() => port.off('message', receive));
