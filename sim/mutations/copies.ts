/** Planted bugs that give up a copy too early. The random faults of `--snapshots` find most of them. */
import { ImportWait } from '../../src/replication/log/migration/import-wait.js';
import { SlotExporter } from '../../src/replication/log/migration/slot-exporter.js';
import { UnsettledImport } from '../../src/replication/log/migration/unsettled-import.js';
import { SnapshotEntries } from '../../src/replication/log/primary/snapshot-entries.js';
import { ReplicaState } from '../../src/replication/log/replica/state/replica-state.js';
import { LastCopy } from '../../src/replication/log/set-aside/last-copy.js';
import { SnapshotReceiver } from '../../src/replication/log/transfer/snapshot-receiver.js';
import { SetAsideWriter } from '../../src/services/backup/set-aside-file.js';
import { CopyTotals } from '../../src/store/machine/copy-totals.js';
import { GroupCopy } from '../../src/store/machine/record-copies.js';
import { SHARD_WITH_SNAPSHOTS, WITH_SNAPSHOTS } from '../draws/snapshots.js';
import { patchGetter, patchMethod, undoAll } from '../patch.js';
import { deposeWithInheritedImport, PRIMARIES_WITHOUT_LOG } from '../scenarios/inherited-import.js';
import { loseSlotWhileReplicaIsAway, returnWithFullDisk, SHARD_WITHOUT_LOG } from '../scenarios/last-copy.js';
import { stallBackupPastSnapshot } from '../scenarios/stalled-backup.js';
import { IDLE } from './focus.js';
import type { Mutation } from './mutation.js';

const SHARD = { nodes: 2, focus: SHARD_WITH_SNAPSHOTS };
const RAFT_GROUPS = { nodes: 4, focus: WITH_SNAPSHOTS };

const overwriteInPlace = () => patchGetter(SnapshotReceiver.prototype, 'keepsState', () => false);
const importAtOnce = () => patchMethod(ImportWait.prototype, 'holds', () => () => false);
const forgetAtOnce = () =>
  patchMethod(
    SlotExporter.prototype,
    'lead',
    (original) =>
      function (this: SlotExporter, map, nowMs) {
        original.call(this, { ...map, keptMoves: [] }, nowMs);
      },
  );

export const COPY_MUTATIONS: readonly Mutation[] = [
  {
    name: 'snapshot-overwrites-second-copy',
    sentence: 'A snapshot overwrites the replica of a shard of two, which is then lost with its primary.',
    checker: 'recoverable writes',
    ...SHARD,
    apply: overwriteInPlace,
  },
  {
    name: 'snapshot-lacks-reflected-entries',
    sentence: 'The slots of a snapshot are ahead of its log, so an appointed primary drops writes.',
    checker: 'whole copies',
    ...SHARD,
    apply: () =>
      undoAll([
        patchGetter(SnapshotEntries.prototype, 'areComplete', () => true),
        patchMethod(
          ReplicaState.prototype,
          'install',
          (original) =>
            function (this: ReplicaState, incoming, spool, done) {
              const lastIndex = incoming.snapshot.baseIndex;
              original.call(this, incoming, spool && { ...spool, lastIndex }, done);
            },
        ),
      ]),
  },
  {
    name: 'migration-leaves-one-copy',
    sentence:
      'Neither imports, sources nor snapshots wait for a new copy, so a Raft slot is lost with one machine.',
    checker: 'recoverable writes',
    nodes: 4,
    focus: {
      ...WITH_SNAPSHOTS,
      slowTransferRate: 1,
      transferFaultRate: 0,
      crashEveryMs: 1000,
      downMeanMs: 500,
      powerLossRate: 0,
      checkpointIntervalMs: 150,
      moveSlotsEveryMs: 100,
      thinkMeanMs: 100,
    },
    firstSeed: 1,
    apply: () => undoAll([overwriteInPlace(), importAtOnce(), forgetAtOnce()]),
  },
  {
    name: 'snapshot-is-not-spooled',
    sentence: 'A member gives up its state as soon as a snapshot begins.',
    checker: 'whole copies',
    ...RAFT_GROUPS,
    apply: overwriteInPlace,
  },
  {
    name: 'source-forgets-early',
    sentence: 'The source forgets a slot that a member of the target still lacks.',
    checker: 'whole copies',
    ...RAFT_GROUPS,
    apply: forgetAtOnce,
  },
  {
    name: 'primary-imports-without-majority',
    sentence: 'A new primary applies an import while its majority waits for a snapshot, and is then deposed.',
    checker: 'whole copies',
    nodes: 3,
    focus: PRIMARIES_WITHOUT_LOG,
    scenario: deposeWithInheritedImport,
    apply: () => patchMethod(UnsettledImport.prototype, 'mayApply', () => () => true),
  },
  {
    name: 'snapshot-erases-last-copy',
    sentence: 'A replica gives up its intact slot for a snapshot that lacks it, and sets nothing aside.',
    checker: 'set aside',
    nodes: 2,
    focus: SHARD_WITHOUT_LOG,
    scenario: loseSlotWhileReplicaIsAway,
    apply: () =>
      undoAll([
        patchMethod(LastCopy.prototype, 'advance', () => () => {}),
        patchGetter(LastCopy.prototype, 'isSafe', () => true),
      ]),
  },
  {
    name: 'full-disk-erases-last-copy',
    sentence: 'A replica gives up its intact slot although the file for it has failed.',
    checker: 'set aside',
    nodes: 2,
    focus: { ...SHARD_WITHOUT_LOG, limits: { ...SHARD_WITHOUT_LOG.limits, maxSetAsideFiles: 0 } },
    scenario: returnWithFullDisk,
    apply: () => patchGetter(SetAsideWriter.prototype, 'hasFailed', () => false),
  },
  {
    name: 'backup-is-not-verified',
    sentence: 'A backup ends as whole although a snapshot has removed the keys that it had yet to read.',
    checker: 'backups',
    nodes: 4,
    focus: { ...IDLE, keysTogether: true, limits: { retainedLogEntries: 0 }, checkpointIntervalMs: 300 },
    scenario: stallBackupPastSnapshot,
    apply: () =>
      undoAll([
        patchMethod(CopyTotals.prototype, 'findMismatch', () => () => undefined),
        patchMethod(GroupCopy.prototype, 'replacing', () => () => {}),
      ]),
  },
];
