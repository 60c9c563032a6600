/** Planted bugs in the notices of long work. */

import { MESSAGE } from '../../../src/peers/frame.js';
import { BusyNotices } from '../../../src/replication/busy-notices.js';
import { SimulatedProcess } from '../../env/scheduler.js';
import { patchMethod } from '../../patch.js';
import { COUNTER_KEYS } from '../../workloads/counters.js';
import { IDLE } from '../focus.js';
import type { Mutation } from '../mutation.js';
import { findLeader, isolate, wait } from '../scenarios.js';

/** The leader steps down within this time. */
const STALL_MS = 4000;
/** A group must serve again sooner than this. */
const HANG_MS = 20_000;

export const NOTICE_MUTATIONS: readonly Mutation[] = [
  {
    name: 'notice-counts-as-heartbeat',
    sentence: 'Followers wait for a former leader for as long as its node stays busy.',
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
  {
    name: 'notice-holds-without-pulses',
    sentence: 'Followers keep waiting for a busy leader whose pulses have ended.',
    checker: 'availability',
    focus: IDLE,
    nodes: 3,
    scenario: async (cluster, until) => {
      await wait(until, 1000);
      const leader = findLeader(cluster, COUNTER_KEYS[0]!);
      leader.machine.process?.workFor(STALL_MS);
      await wait(until, 1000);
      isolate(cluster, leader);
    },
    apply: () =>
      patchMethod(
        BusyNotices.prototype,
        'getHeartbeatsExcusedSinceMs',
        (original) =>
          function (this: BusyNotices, peer, nowMs) {
            this.receive(peer, MESSAGE.pulse, 0, Buffer.alloc(0));
            return original.call(this, peer, nowMs);
          },
      ),
  },
  {
    name: 'blocked-loop-pulses',
    sentence: 'The pulse thread takes an event loop that hangs for one that works.',
    checker: 'availability',
    focus: IDLE,
    nodes: 3,
    scenario: async (cluster, until) => {
      await wait(until, 1000);
      const { process } = findLeader(cluster, COUNTER_KEYS[0]!).machine;
      if (process !== undefined) process.busyUntilMs = cluster.nowMs + HANG_MS;
      await wait(until, HANG_MS);
    },
    apply: () =>
      patchMethod(
        SimulatedProcess.prototype,
        'getProcessorMs',
        () =>
          function (this: SimulatedProcess, timeMs) {
            return Math.min(timeMs, this.busyUntilMs);
          },
      ),
  },
];
