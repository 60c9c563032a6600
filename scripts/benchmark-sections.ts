/** The sections of `docs/internals/measurements.md`, in the order of the page. */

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
  }),
];
