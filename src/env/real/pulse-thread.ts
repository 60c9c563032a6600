/** Starts the worker thread that sends a node's pulses (`pulse-worker.ts`), and passes orders to it. */
import type { ConnectionOptions } from 'node:tls';
import { Worker } from 'node:worker_threads';
import type { PeerSecurity } from '../../base/network/connection-security.js';
import { sourceUrl } from '../../base/source-folder.js';
import type { PulseEvents, PulseOrder, PulseThread } from '../env.js';
import { probeDescriptors } from './open-files.js';

/** The thread and its links must not take the last descriptors, which the log needs. */
const MIN_FREE_DESCRIPTORS = 32;

export interface PulseWorkerOrder extends PulseOrder {
  /** The TLS options by address. Each order has them, so that new links use a renewed certificate. */
  readonly tls: ReadonlyMap<string, ConnectionOptions | undefined>;
}

export function startPulseThread(security: PeerSecurity | undefined, events: PulseEvents): PulseThread {
  if (probeDescriptors(MIN_FREE_DESCRIPTORS) === undefined) throw new Error('too many files are open');
  // Without flags and variables, the thread loads none of the modules that an application preloads.
  const worker = new Worker(sourceUrl('env/real/pulse-worker.js'), {
    name: 'quoin pulse',
    execArgv: [],
    env: {},
  });
  let isClosed = false;
  worker.on('message', ([address, isOpen]: Parameters<PulseEvents['onLink']>) => {
    if (!isClosed) events.onLink(address, isOpen);
  });
  worker.on('error', (error) => {
    if (!isClosed) events.onFailure(error);
    isClosed = true;
  });
  worker.unref();
  const getTlsOptions = (address: string): ConnectionOptions | undefined => {
    const options = security?.dialOptions(address);
    // A function cannot be passed to a thread.
    return options && { ...options, checkServerIdentity: undefined };
  };
  return {
    order: (order) => {
      const tls = new Map(order.addresses.map((address) => [address, getTlsOptions(address)]));
      // A view would be copied with the whole pool that it lies in.
      worker.postMessage({ ...order, frame: new Uint8Array(order.frame), tls } satisfies PulseWorkerOrder);
    },
    close: () => {
      isClosed = true;
      void worker.terminate();
    },
  };
}
