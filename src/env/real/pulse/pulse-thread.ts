/** Starts the worker thread that sends a node's pulses (`../pulse-worker.ts`), and passes orders to it. */
import type { ConnectionOptions } from 'node:tls';
import { isMainThread, Worker } from 'node:worker_threads';
import type { PeerSecurity } from '../../../base/network/connection-security.js';
import { sourceUrl } from '../../../base/source-folder.js';
import type { PulseOptions, PulseOrder, PulseProof, PulseThread } from '../../env.js';
import { probeDescriptors } from '../open-files.js';
import { findThreadStatistics, SharedLoop } from './shared-loop.js';

/** The thread and its links must not take the last descriptors, which the log needs. */
const MIN_FREE_DESCRIPTORS = 32;

export interface PulseWorkerData {
  readonly cells: SharedLoop['cells'];
  readonly statisticsPath: string | undefined;
  readonly isEmbedded: boolean;
  readonly overdueMs: number;
}

export interface PulseWorkerOrder {
  readonly order: PulseOrder;
  readonly proof: PulseProof | undefined;
  /** The TLS options by address. Each order has them, so that new links use a renewed certificate. */
  readonly tls: ReadonlyMap<string, ConnectionOptions | undefined>;
}

export function startPulseThread(security: PeerSecurity | undefined, pulse: PulseOptions): PulseThread {
  if (probeDescriptors(MIN_FREE_DESCRIPTORS) === undefined) throw new Error('too many files are open');
  const loop = new SharedLoop();
  const workerData: PulseWorkerData = {
    cells: loop.cells,
    statisticsPath: findThreadStatistics(),
    isEmbedded: !isMainThread,
    overdueMs: pulse.overdueMs,
  };
  // Without flags and variables, the thread loads none of the modules that an application preloads.
  const worker = new Worker(sourceUrl('env/real/pulse-worker.js'), {
    name: 'quoin pulse',
    execArgv: [],
    env: {},
    workerData,
  });
  let isClosed = false;
  worker.on('error', (error: Error) => {
    if (!isClosed) pulse.onFailure(error);
    isClosed = true;
  });
  worker.unref();
  const getTlsOptions = (address: string): ConnectionOptions | undefined => {
    const options = security?.dialOptions(address);
    // A function cannot be passed to a thread.
    return options && { ...options, checkServerIdentity: undefined };
  };
  return {
    order: (order, proof) => {
      const tls = new Map([...order.keys()].map((address) => [address, getTlsOptions(address)]));
      worker.postMessage({ order, proof, tls } satisfies PulseWorkerOrder);
    },
    planTick: (dueMs) => loop.planTick(dueMs),
    readWorkedMs: () => loop.readWorkedMs(),
    readStarvedMs: () => loop.readStarvedMs(),
    close: () => {
      isClosed = true;
      void worker.terminate();
    },
  };
}
