/** The entry of the pulse thread. The build makes one small file of it, to keep the thread's memory low. */
import { parentPort, workerData } from 'node:worker_threads';
import { SharedReads } from '../../base/network/shared-reads.js';
import { PulseSender } from '../pulse-sender.js';
import { RealClock } from './clock.js';
import { type DialSecurity, dialLink } from './grpc-dial.js';
import type { PulseWorkerData, PulseWorkerOrder } from './pulse/pulse-thread.js';
import { openProcessorTime, openProcessTimes, openQueuedTime, SharedLoop } from './pulse/shared-loop.js';
import { RealRandom } from './random.js';

const { cells, statisticsPath, isEmbedded, overdueMs } = workerData as PulseWorkerData;
const loop = new SharedLoop(cells);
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
  {
    clock: new RealClock(),
    random: new RealRandom(),
    network: { dial: (address, events) => dialLink(reads, security, address, events) },
  },
  {
    readDueMs: () => loop.readDueMs(),
    readProcessorMs: openProcessorTime(statisticsPath),
    readQueuedMs: openQueuedTime(statisticsPath),
    process: openProcessTimes(isEmbedded),
    addWork: (durationMs) => loop.addWork(durationMs),
    setStarvedMs: (durationMs) => loop.setStarvedMs(durationMs),
  },
  overdueMs,
);

parentPort?.on('message', (message: PulseWorkerOrder) => {
  tls = message.tls;
  sender.order(message.order, message.proof);
});
