/** Faults that Quoin has had in the bucket `default`. They have no focus, because plain seeds must find them. */
import { RequestKeys } from '../../src/api/operations/request-keys.js';
import { isElementsBucket, toElementsBucketId } from '../../src/base/key-mapping.js';
import { Staging } from '../../src/cli/backup/staging.js';
import { padKey } from '../../src/engine/legacy/truncated-keys.js';
import { OpenBuckets } from '../../src/store/buckets/open-buckets.js';
import { patchMethod, undoAll } from '../patch.js';
import type { Mutation } from './mutation.js';

/** Disk engines store a hash of longer keys. */
const MAX_PLAIN_KEY_BYTES = 1900;

export const DEFAULT_BUCKET_MUTATIONS: readonly Mutation[] = [
  {
    name: 'migration-keeps-removed-elements',
    sentence:
      'A group that fetches a slot does not clear the elements that another group of its node has left there.',
    checker: 'adopted slots',
    focus: {},
    apply: () =>
      undoAll([
        patchMethod(OpenBuckets.prototype, 'shareElements', () => () => {}),
        patchMethod(
          OpenBuckets.prototype,
          'join',
          (original) =>
            function (this: OpenBuckets, slots) {
              for (const id of this.descriptions.keys()) this.target(toElementsBucketId(id));
              original.call(this, slots);
            },
        ),
      ]),
  },
  {
    name: 'read-sees-later-write',
    sentence: 'A pipelined write does not wait for the earlier reads of its key.',
    checker: 'pipelines',
    focus: {},
    apply: () => patchMethod(RequestKeys.prototype, 'overlaps', () => () => false),
  },
  {
    name: 'backup-pads-long-members',
    sentence: 'Long members and field names come back from a backup with zeros appended.',
    checker: 'backups',
    focus: {},
    apply: () =>
      patchMethod(
        Staging.prototype,
        'add',
        (original) =>
          function (this: Staging, record) {
            const isPadded = isElementsBucket(record.bucketId) && record.key.length > MAX_PLAIN_KEY_BYTES;
            original.call(this, isPadded ? { ...record, key: padKey(record.key) } : record);
          },
      ),
  },
];
