/** Planted bugs in groups with log replicas, and the faults that find them. */
import { KeptLog } from '../../src/replication/log/replica/kept-log.js';
import { LogReplica } from '../../src/replication/log/replica/log-replica.js';
import { patchHidden, patchMethod } from '../patch.js';
import type { Focus } from '../swarm.js';
import type { Mutation } from './mutation.js';

/** All nodes except two only keep logs. Of these two, one is down or cut off at times, and one loses its disk. */
export const LOG_REPLICAS: Focus = {
  logNodes: 3,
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

export const LOG_REPLICA_MUTATIONS: readonly Mutation[] = [
  {
    name: 'log-replica-drops-needed-entries',
    sentence: 'A log replica drops entries that are committed, whether or not all data nodes have them.',
    focus: LOG_REPLICAS,
    apply: () => patchMethod(KeptLog.prototype, 'compactableIndex', () => () => Number.MAX_SAFE_INTEGER),
  },
  {
    name: 'log-replica-stays-leader',
    sentence: 'A log replica that had to lead does not hand over to a data node that has caught up.',
    focus: LOG_REPLICAS,
    apply: () => patchHidden(LogReplica.prototype, 'lead', () => undefined),
  },
];
