/** A planted bug in nodes whose disks fill up (see `index.ts`). */
import { isTransientDiskError } from '../../src/env/system-errors.js';
import { RetryingDisk } from '../../src/recovery/disk-space/retrying-disk.js';
import { patchMethod } from '../patch.js';
import type { Focus } from '../swarm.js';
import type { Mutation } from './mutation.js';

/** Disks fill up, and nodes crash in the meantime. */
const FULL_DISKS: Focus = {
  fullDiskEveryMs: 800,
  crashEveryMs: 1000,
  thinkMeanMs: 10,
  limits: { logSegmentBytes: 64 * 1024, logFillBytes: 4096 },
};

export const FULL_DISK_MUTATIONS: readonly Mutation[] = [
  {
    name: 'refused-write-counts',
    sentence: 'A write that a full disk has rejected counts as written.',
    focus: FULL_DISKS,
    firstSeed: 59,
    steps: 30_000,
    apply: () =>
      patchMethod(
        RetryingDisk.prototype,
        'retryInBackground',
        () => (work, callback) => work((error) => callback(isTransientDiskError(error) ? undefined : error)),
      ),
  },
];
