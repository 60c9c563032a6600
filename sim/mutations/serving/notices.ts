/** Planted bugs in the notices of long work. */
import { BusyNotices } from '../../../src/replication/busy-notices.js';
import { patchMethod } from '../../patch.js';
import { COUNTER_KEYS } from '../../workloads/counters.js';
import { IDLE } from '../focus.js';
import type { Mutation } from '../mutation.js';
import { findLeader, wait } from '../scenarios.js';

/** The leader steps down within this time. */
const STALL_MS = 4000;

export const NOTICE_MUTATIONS: readonly Mutation[] = [
  {
    name: 'notice-counts-as-heartbeat',
    sentence: 'Followers wait for a former leader for as long as its node keeps announcing work.',
    checker: 'availability',
    focus: { ...IDLE, busyNodeRate: 1 },
    nodes: 3,
    scenario: async (cluster, until) => {
      await wait(until, 1000);
      const leader = findLeader(cluster, COUNTER_KEYS[0]!);
      for (const node of cluster.nodes)
        if (node !== leader) node.machine.process?.pauseUntil(cluster.nowMs + STALL_MS);
      await wait(until, STALL_MS + 300);
    },
    apply: () =>
      patchMethod(
        BusyNotices.prototype,
        'getHeartbeatsExcusedSinceMs',
        () =>
          function (this: BusyNotices, peer, nowMs) {
            return this.isBusy(peer, nowMs) ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
          },
      ),
  },
];
