/** A planted bug in nodes that run two log protocols side by side. */
import { toGroupId } from '../../src/replication/log/log-protocol.js';
import { ReplicatedLogs } from '../../src/replication/log/replicated-logs.js';
import { patchMethod } from '../patch.js';
import type { Focus } from '../swarm.js';
import { TWIN_REPLICATION } from '../twin.js';
import { IDLE } from './focus.js';
import type { Mutation } from './mutation.js';
import { runFor } from './scenarios.js';

/** Every linearizable bucket is used, slots and members change, and nodes crash. */
export const SIDE_BY_SIDE: Focus = {
  secondReplication: TWIN_REPLICATION,
  registerClients: 4,
  counterClients: 3,
  transferClients: 0,
  expiryClients: 0,
  bucketClients: 0,
  eventualClients: 0,
  looseClients: 0,
  evictingClients: 0,
  moveSlotsEveryMs: 100,
  exchangeEveryMs: 400,
  crashEveryMs: 1000,
  thinkMeanMs: 10,
};

export const MIXED_UP_LOGS: Mutation = {
  name: 'message-reaches-other-protocol',
  sentence: "Now and then a message about a group's log reaches the log that another protocol keeps for it.",
  checker: 'replica',
  focus: {
    ...IDLE,
    secondReplication: TWIN_REPLICATION,
    registerClients: 4,
    counterClients: 3,
    thinkMeanMs: 10,
  },
  nodes: 3,
  scenario: runFor(500),
  apply() {
    let messages = 0;
    return patchMethod(
      ReplicatedLogs.prototype,
      'receive',
      (original) =>
        function (this: ReplicatedLogs, from, kind, logNumber, body) {
          const isMisled = ++messages % 50 === 0 && toGroupId(logNumber) > 0;
          original.call(this, from, kind, isMisled ? toGroupId(logNumber) : logNumber, body);
        },
    );
  },
};
