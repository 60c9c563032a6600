/** The thread that runs all nodes of a test store, out of reach of the test runner's fake timers and module mocks. */

import { parentPort, workerData } from 'node:worker_threads';
import { asError, invariant, QuoinError } from '../base/errors.js';
import { divideMemoryBudget } from '../base/memory/budget.js';
import { OLD_SPACE_BYTES } from '../base/memory/heap.js';
import { listTransferables } from '../embed/packet.js';
import { computeEmbeddedBudget } from '../env/real/memory.js';
import type { FromTestWorker, TestStart, ToTestWorker } from './protocol.js';
import { TestHost } from './test-host.js';

invariant(parentPort !== null, 'this file does not run as a worker thread');
const port = parentPort;

const post = (message: FromTestWorker, transfer: ArrayBuffer[] = []): void =>
  port.postMessage(message, transfer);

// The disks of these nodes are buffers too, so the budget sizes their caches and is not enforced by measurements.
divideMemoryBudget(computeEmbeddedBudget(), OLD_SPACE_BYTES);

const host = new TestHost(workerData as TestStart, (node, message) =>
  post({ kind: 'node', node, message }, message.kind === 'answers' ? listTransferables(message.packet) : []),
);

// The Redis server reads the time of day without `Env`, for TIME and INFO. Only this thread's `Date` changes.
Date.now = () => host.wallMs();

port.on('message', (message: ToTestWorker) => {
  if (message.kind === 'calls') {
    host.receive(message.node, message.packet);
    return;
  }
  const { id, order } = message;
  host.execute(order).then(
    (result) => post({ kind: 'done', id, result }),
    (error: unknown) => {
      const { code, remedy } = error instanceof QuoinError ? error : new QuoinError('INTERNAL', '');
      post({ kind: 'failed', id, error: { code, message: asError(error).message, remedy } });
    },
  );
});
