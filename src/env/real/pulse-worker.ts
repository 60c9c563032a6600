/** The entry of the pulse thread. The build makes one small file of it, because long work waits for its start. */
import { parentPort } from 'node:worker_threads';
import { SharedReads } from '../../base/network/shared-reads.js';
import { PulseSender } from '../pulse-sender.js';
import { RealClock } from './clock.js';
import { type DialSecurity, dialLink } from './grpc-dial.js';
import type { PulseWorkerOrder } from './pulse-thread.js';

const reads = new SharedReads();
let tls: PulseWorkerOrder['tls'] = new Map();

const security: DialSecurity = {
  dialOptions: (address) => {
    const options = tls.get(address);
    // Any certificate of the cluster's authority will do: a pulse carries no data, and nothing is accepted from these links.
    return options && { ...options, checkServerIdentity: () => undefined };
  },
  // The node's main link to the same address reports the failure.
  dialFailed: () => {},
  speaksFor: () => false,
};

const sender = new PulseSender(
  new RealClock(),
  { dial: (address, events) => dialLink(reads, security, address, events) },
  (...event) => parentPort?.postMessage(event),
);

parentPort?.on('message', (order: PulseWorkerOrder) => {
  tls = order.tls;
  sender.order(order);
});
