/** Planted bugs in nodes whose disks fill up (see `index.ts`). */
import { isTransientDiskError } from '../../src/env/system-errors.js';
import { RetryingDisk } from '../../src/recovery/disk-space/retrying-disk.js';
import { SpaceWait } from '../../src/replication/log/transfer/space-wait.js';
import { DISK_STAYS_FULL } from '../draws/faults.js';
import { patchMethod } from '../patch.js';
import type { Scenario } from '../scenario.js';
import type { Focus } from '../swarm.js';
import { IDLE } from './focus.js';
import type { Mutation } from './mutation.js';
import { reach, restartAll, runFor, wait } from './scenarios.js';

const FULL_DISKS: Focus = {
  ...IDLE,
  writeOnceClients: 4,
  valueBytes: 3000,
  checkpointIntervalMs: 10_000,
  limits: { logSegmentBytes: 1024 * 1024, logFillBytes: 4096 },
};

/** Other programs take all space for a while, including what the nodes free. Then all nodes restart from their logs. */
const fillAllDisks: Scenario = async (cluster, until) => {
  const disks = cluster.nodes.map(({ machine }) => machine.disk);
  await wait(until, 200);
  await until(() => {
    for (const disk of disks) disk.freeBytes = 0;
    return false;
  }, 300);
  await reach(until, 'a rejected write', () => disks.some(({ counters }) => counters.refusedWrites > 0));
  await restartAll('keep', 0)(cluster, until);
};

export const FULL_DISK_MUTATIONS: readonly Mutation[] = [
  {
    name: 'refused-write-counts',
    sentence: 'A write that a full disk has rejected counts as written.',
    checker: 'replica',
    focus: FULL_DISKS,
    nodes: 3,
    scenario: fillAllDisks,
    apply: () =>
      patchMethod(
        RetryingDisk.prototype,
        'retryInBackground',
        () => (work, callback) => work((error) => callback(isTransientDiskError(error) ? undefined : error)),
      ),
  },
  {
    name: 'snapshot-waits-for-old-size',
    sentence: 'A replica waits for the space that a snapshot once needed, although the data has shrunk.',
    checker: 'liveness',
    focus: { ...IDLE, ...DISK_STAYS_FULL, replication: 'raft' },
    nodes: 3,
    scenario: runFor(0),
    apply: () => patchMethod(SpaceWait.prototype, 'isRetryDue', () => () => false),
  },
];
