/** The sections of `docs/internals/measurements.md`, in the order of the page. */

import { application } from '../bench/application/queue.js';
import { sqlite } from '../bench/application/sqlite.js';
import { near, tls } from '../bench/compare/parts.js';
import { SOAK_FAULT_SECONDS, soak } from '../bench/soak/soak.js';
import {
  OPERATIONS_PER_CONNECTION,
  SESSION_TTL_SECONDS,
  SOAK_CUSTOMERS,
  STREAM_ENTRIES,
} from '../bench/soak/workload.js';
import { describePart, type Section } from './benchmark-section.js';

export const MEASUREMENT_SECTIONS: readonly Section[] = [
  describePart(sqlite, {
    heading: 'A directory beside SQLite',
    method: [
      'One process uses a table of five short fields, with a unique index and an ordered one. Reads find their rows in memory.',
      'Quoin has a directory, and validates each row with Zod. `node:sqlite` has prepared statements, WAL and `synchronous=FULL`.',
      'Its calls block the event loop, so its 50 callers run one after the other. The CPU time is that of the whole process, for one call.',
    ],
  }),
  describePart(application, {
    heading: 'The queue beside BullMQ',
    method: [
      'One worker completes jobs that wait in a queue and do nothing. Quoin has three nodes.',
      'Redis has `appendfsync always` and two replicas, for which it does not wait. The CPU time is that of worker and servers, for one job.',
    ],
  }),
  describePart(near, {
    heading: 'Near caches',
    method: [
      'One caller reads 10,000 keys from a [near cache](../develop/near-caches.md), while another client changes 100 of them a second.',
    ],
    conclusion: ['A cached read does not leave the process, so it costs the cluster nothing.'],
  }),
  describePart(tls, {
    heading: 'The cost of TLS',
    method: [
      '64 clients of redis-benchmark send values of 64 bytes to one node, over connections that stay open.',
    ],
    conclusion: ["The cost includes the clients' share, on the same cores."],
  }),
  describePart(soak, {
    heading: 'A long run',
    method: [
      'Three nodes with the defaults of `quoin up --tls` serve four kinds of operations of `quoin/client` in equal shares:',
      '',
      '- an order, which is a row and a job. The job deletes the row and counts a shipment for its customer',
      `- a page of ${SOAK_CUSTOMERS.toLocaleString('en-US')} customers, by an index`,
      `- a session that is written and read, and expires after ${SESSION_TTL_SECONDS} s. A tenth of them is watched`,
      `- an entry of a stream that keeps ${STREAM_ENTRIES.toLocaleString('en-US')}`,
      '',
      `One operation in ${OPERATIONS_PER_CONNECTION} uses a new client. Operations start on a fixed schedule, from which their latency counts.`,
      `Every third sample begins with a fault of ${SOAK_FAULT_SECONDS} s: one node is paused, n3 is killed, or all nodes are paused.`,
      'A sample has the peaks of memory and disk in its interval. Caches and the log fill up first, so compare the last two thirds.',
    ],
    conclusion: ['Disk use rises and falls as the log is trimmed, so its peaks say more than its medians.'],
  }),
];
