/** Planted bugs in groups with log replicas, and the faults that find them. */
import { KeptLog } from '../../src/replication/log/replica/kept-log.js';
import { LogReplica } from '../../src/replication/log/replica/log-replica.js';
import { patchHidden, patchMethod } from '../patch.js';
import type { Focus } from '../swarm.js';
import { IDLE } from './focus.js';
import type { Mutation } from './mutation.js';
import { returnBehind } from './scenarios.js';

/** One of three nodes only keeps logs. Of the other two, one is down or cut off at times, and one loses its disk. */
export const LOG_REPLICAS: Focus = {
  logNodes: 1,
  registerClients: 6,
  counterClients: 4,
  transferClients: 0,
  expiryClients: 0,
  bucketClients: 0,
  eventualClients: 0,
  looseClients: 0,
  evictingClients: 0,
  crashEveryMs: 600,
  downMeanMs: 1000,
  massCrashRate: 0,
  wipeWithinMs: 5000,
  misplaceEveryMs: 0,
  checkpointIntervalMs: 500,
  electionTimeoutMs: 150,
  heartbeatIntervalMs: 30,
  thinkMeanMs: 10,
  limits: { retainedLogEntries: 0 },
};

const SHORT_LOGS: Focus = {
  ...IDLE,
  logNodes: 1,
  writeOnceClients: 4,
  checkpointIntervalMs: 200,
  limits: { retainedLogEntries: 0 },
};

export const LOG_REPLICA_MUTATIONS: readonly Mutation[] = [
  {
    name: 'log-replica-drops-needed-entries',
    sentence: 'A log replica drops entries that are committed, whether or not all data nodes have them.',
    checker: 'availability',
    nodes: 3,
    focus: SHORT_LOGS,
    scenario: returnBehind(1500),
    apply: () => patchMethod(KeptLog.prototype, 'compactableIndex', () => () => Number.MAX_SAFE_INTEGER),
  },
  {
    name: 'log-replica-stays-leader',
    sentence: 'A log replica that had to lead does not hand over to a data node that has caught up.',
    checker: 'availability',
    nodes: 3,
    focus: SHORT_LOGS,
    scenario: returnBehind(1500),
    apply: () => patchHidden(LogReplica.prototype, 'describeMissingData', () => ({})),
  },
];
