/** Planted bugs in queues and in blocking commands. */

import { Wait } from '../../src/services/blocking/wait.js';
import { WaitQueueOwner } from '../../src/services/blocking/wait-queue-owner.js';
import { SortedSet } from '../../src/types/sorted-set.js';
import { StreamGroup } from '../../src/types/stream/stream-group.js';
import { patchMethod } from '../patch.js';
import type { Focus } from '../swarm.js';
import { COLLECTIONS } from './collections.js';
import { IDLE } from './focus.js';
import type { Mutation } from './mutation.js';
import { findLeader, runFor, wait } from './scenarios.js';

/** Consumers block while slots migrate and are lost, nodes crash, and the network is partitioned. */
export const QUEUES: Focus = {
  ...COLLECTIONS,
  ticketClients: 0,
  queueClients: 10,
  partitionEveryMs: 1500,
  partitionMeanMs: 300,
};

const BUSY_QUEUES: Focus = { ...IDLE, queueClients: 10, thinkMeanMs: 10, limits: { ...COLLECTIONS.limits } };

export const QUEUE_MUTATIONS: readonly Mutation[] = [
  {
    name: 'ended-wait-goes-on',
    sentence: 'A command whose connection has ended stays in the wait queue, and takes an element later.',
    checker: 'queues',
    focus: BUSY_QUEUES,
    nodes: 3,
    scenario: runFor(500),
    apply: () =>
      patchMethod(
        Wait.prototype,
        'end',
        () =>
          function (this: Wait, reply) {
            this.request.completion.complete(reply);
          },
      ),
  },
  {
    name: 'ended-wait-drops-its-element',
    sentence: 'A command that is ended replies nil at once, although its pop is in flight.',
    checker: 'queues',
    focus: BUSY_QUEUES,
    nodes: 3,
    scenario: runFor(500),
    apply: () =>
      patchMethod(
        Wait.prototype,
        'end',
        (end) =>
          function (this: Wait, reply) {
            this.request.completion.complete(reply);
            end.call(this, reply);
          },
      ),
  },
  {
    name: 'pushes-wake-no-client',
    sentence: 'The leader does not notice that a key with blocked clients has changed.',
    checker: 'queues',
    focus: { ...IDLE, queueClients: 4 },
    nodes: 3,
    scenario: runFor(300),
    apply: () => patchMethod(WaitQueueOwner.prototype, 'keyChanged', () => () => {}),
  },
  {
    name: 'waits-stay-with-former-leader',
    sentence: 'A blocked command does not join the wait queue of a new leader.',
    checker: 'queues',
    focus: { ...IDLE, queueClients: 4 },
    nodes: 3,
    scenario: async (cluster, until) => {
      await wait(until, 300);
      cluster.kill(findLeader(cluster, 'queue-sleepers'), 'keep');
    },
    apply: () => patchMethod(Wait.prototype, 'follow', () => () => {}),
  },
  {
    name: 'group-forgets-what-it-delivered',
    sentence: 'A consumer group does not store its last delivered id.',
    checker: 'queues',
    focus: BUSY_QUEUES,
    nodes: 3,
    scenario: runFor(500),
    apply: () =>
      patchMethod(
        StreamGroup.prototype,
        'save',
        (save) =>
          function (this: StreamGroup) {
            this.lastId = 0n;
            save.call(this);
          },
      ),
  },
  {
    name: 'popped-member-stays',
    sentence: 'A pop leaves the member in its sorted set.',
    checker: 'queues',
    focus: BUSY_QUEUES,
    nodes: 3,
    scenario: runFor(500),
    apply: () => patchMethod(SortedSet.prototype, 'remove', () => () => true),
  },
];
