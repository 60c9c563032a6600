/** Planted bugs of the reads that the application's thread answers by itself (`src/embed/local-reads`). */
import { RevisionWriter } from '../../../src/base/key-revisions.js';
import { KeptReplies } from '../../../src/embed/local-reads/kept-replies.js';
import { LeaseGranter } from '../../../src/embed/local-reads/lease-granter.js';
import { ReadMeter } from '../../../src/store/buckets/read-meter.js';
import { readLocally } from '../../application/local-reads.js';
import { patchMethod } from '../../patch.js';
import type { Focus } from '../../swarm.js';
import { IDLE } from '../focus.js';
import type { Mutation } from '../mutation.js';

export const DIRECTORY_FOCUS: Focus = {
  ...IDLE,
  replication: 'raft',
  engine: 'lmdb',
  keysTogether: true,
  sync: 'always',
  checkpointIntervalMs: 150,
  limits: { backgroundRedoBytes: 0 },
};

const RUN = {
  checker: 'local reads',
  nodes: 1,
  focus: DIRECTORY_FOCUS,
  scenario: readLocally({ lives: 2, lifeMs: 2500, lastRevision: 60 }),
};

export const LOCAL_READ_MUTATIONS: readonly Mutation[] = [
  {
    ...RUN,
    name: 'write-keeps-its-revision',
    sentence: 'A write leaves the revisions of its key as they are.',
    apply: () => patchMethod(RevisionWriter.prototype, 'noteKey', () => () => {}),
  },
  {
    ...RUN,
    name: 'leases-outlive-their-epoch',
    sentence:
      'Kept replies are still used after a flush, and after the counter of the revisions has wrapped.',
    apply: () => patchMethod(RevisionWriter.prototype, 'endEpoch', () => () => {}),
  },
  {
    ...RUN,
    name: 'file-is-read-after-flush',
    sentence: 'A flush ends the leases, but the data file still counts as current.',
    apply: () =>
      patchMethod(
        RevisionWriter.prototype,
        'noteAllKeys',
        () =>
          function (this: RevisionWriter) {
            this.endEpoch();
          },
      ),
  },
  {
    ...RUN,
    name: 'checkpoint-claims-later-writes',
    sentence: 'A checkpoint takes its revision when it ends, not when it freezes the state.',
    apply: () =>
      patchMethod(
        RevisionWriter.prototype,
        'beginCheckpoint',
        (original) =>
          function (this: RevisionWriter) {
            return () => original.call(this)();
          },
      ),
  },
  {
    ...RUN,
    name: 'checkpoint-is-published-early',
    sentence: 'The data file counts as current when a checkpoint begins.',
    apply: () =>
      patchMethod(
        RevisionWriter.prototype,
        'beginCheckpoint',
        (original) =>
          function (this: RevisionWriter) {
            original.call(this)();
            return () => {};
          },
      ),
  },
  {
    ...RUN,
    name: 'kept-reply-has-later-revision',
    sentence: 'A reply is kept with the revision of a write that it may lack.',
    apply: () =>
      patchMethod(
        KeptReplies.prototype,
        'keep',
        (original) =>
          function (this: KeptReplies, name, reply, dependencies) {
            original.call(this, name, reply, { ...dependencies, revision: dependencies.revision + 1 });
          },
      ),
  },
  {
    ...RUN,
    name: 'kept-page-ignores-its-rows',
    sentence: 'The page of an index is kept while its entries are unchanged, whatever happens to its rows.',
    apply: () =>
      patchMethod(
        KeptReplies.prototype,
        'keep',
        (original) =>
          function (this: KeptReplies, name, reply, dependencies) {
            original.call(this, name, reply, { ...dependencies, cells: dependencies.cells.slice(0, 2) });
          },
      ),
  },
  {
    ...RUN,
    name: 'kept-reply-never-expires',
    sentence: 'The node does not say when the records of a reply expire.',
    apply: () => patchMethod(ReadMeter.prototype, 'noteExpiry', () => () => {}),
  },
  {
    ...RUN,
    name: 'lease-ignores-wall-clock',
    sentence: "After a step of the wall clock, local reads give expiry by the log's clock.",
    apply: () =>
      patchMethod(
        LeaseGranter.prototype,
        'offer',
        (original) =>
          function (this: LeaseGranter, bucket, validity) {
            return original.call(this, bucket, validity && { ...validity, aheadMs: 0 });
          },
      ),
  },
];
