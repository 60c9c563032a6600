/** Planted bugs in the clean stop of a node. */
import { ErrorReply } from '../../../src/keyspace/reply.js';
import { Checkpointer } from '../../../src/replication/checkpointer.js';
import { RoutedRequest } from '../../../src/replication/log/routing/routed-request.js';
import { patchMethod } from '../../patch.js';
import type { Scenario } from '../../scenario.js';
import { COUNTER_KEYS } from '../../workloads/counters.js';
import { IDLE } from '../focus.js';
import type { Mutation } from '../mutation.js';
import { findLeader, reach, wait } from '../scenarios.js';

const STOPS = 4;

/** Followers stop one after the other, while they forward the writes of their clients. */
const stopFollowers: Scenario = async (cluster, until) => {
  for (let count = 0; count < STOPS; count++) {
    await wait(until, 200);
    const leader = findLeader(cluster, COUNTER_KEYS[0]!);
    const follower = cluster.nodes.find((node) => node !== leader)!;
    await reach(until, 'a write at the follower', () => follower.underWay.size > 1);
    cluster.stops.restart(follower, 'keep', 0);
    await reach(
      until,
      'a follower that is ready again',
      () => follower.server?.status.ready() === true && follower.state === 'running',
    );
  }
};

const FOLLOWERS_STOP = {
  nodes: 3,
  focus: { ...IDLE, keysTogether: true, counterClients: 8, thinkMeanMs: 10 },
  scenario: stopFollowers,
};

export const STOP_MUTATIONS: readonly Mutation[] = [
  {
    name: 'stop-denies-forwarded-writes',
    sentence: 'A node that stops rejects a write as not executed, although it has sent it to the leader.',
    checker: 'exactly once',
    ...FOLLOWERS_STOP,
    apply: () =>
      patchMethod(
        RoutedRequest.prototype,
        'respond',
        (original) =>
          function (this: RoutedRequest, reply) {
            const isStopping = reply instanceof ErrorReply && reply.text.includes('the node is stopping');
            const isDenied = isStopping && !this.mayHaveHappened;
            original.call(this, isDenied ? ErrorReply.of('SHUTTING_DOWN', 'the node is stopping') : reply);
          },
      ),
  },
  {
    name: 'stop-waits-forever',
    sentence: 'A node that stops waits for its last checkpoint without a deadline, and misses its end.',
    checker: 'clean stop',
    ...FOLLOWERS_STOP,
    apply: () => patchMethod(Checkpointer.prototype, 'finish', () => () => new Promise<boolean>(() => {})),
  },
];
