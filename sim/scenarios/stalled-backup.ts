/**
 * The reader of a backup stalls after the cut. Its node is cut off while the bucket migrates away, and then installs a snapshot
 * without the bucket's slot. The backup must fail, or have the key that was written before it.
 */
import { QuoinError } from '../../src/base/errors.js';
import { DataReplica } from '../../src/replication/log/replica/data-replica.js';
import { readBackup } from '../../src/services/backup/format.js';
import { SimulationViolation } from '../checkers/violation.js';
import type { SimulatedCluster } from '../cluster.js';
import type { ClusterNode } from '../cluster-node.js';
import { findLeader, isolate, reach, wait } from '../mutations/scenarios.js';
import { getReplicaNode } from '../observe.js';
import { patchGetter, patchMethod } from '../patch.js';
import type { RunUntil, Scenario } from '../scenario.js';

const KEY = 'saved';
/** The source forgets the slot and drops its log within this time. */
const SETTLE_MS = 1000;

async function writeKey(cluster: SimulatedCluster, until: RunUntil): Promise<void> {
  let isWritten = false;
  const args = [Buffer.from(KEY), Buffer.from('value')];
  const send = (): void =>
    cluster.attemptAt(
      findLeader(cluster, KEY),
      {
        command: 'set',
        bucket: 'default',
        args,
        consistency: 'linearizable',
        session: undefined,
        home: undefined,
      },
      ({ kind }) => {
        isWritten = kind === 'reply';
        if (!isWritten) send();
      },
    );
  send();
  await reach(until, 'a write', () => isWritten);
}

async function migrateAway(cluster: SimulatedCluster, until: RunUntil, victim: ClusterNode): Promise<void> {
  const slot = cluster.slotOfKey(KEY);
  const group = cluster.layout.groups.find(({ id, members }) => id !== 0 && !members.includes(victim.id))!.id;
  const { id, server } = cluster.nodes.find((node) => node !== victim)!;
  const { admin, status } = server!;
  isolate(cluster, victim);
  await reach(until, 'new leaders', () =>
    status.groupStatus().every(({ leader }) => leader !== undefined && leader !== victim.id),
  );
  cluster.within(id, () => {
    admin.slots.plan([{ first: slot, last: slot, group }]).catch((error: unknown) => cluster.report(error));
  });
  await reach(until, 'the end of the migration', () => {
    const { slotOwners, moves = [], keptMoves = [] } = status.map()!;
    return slotOwners[slot] === group && moves.length + keptMoves.length === 0;
  });
  await wait(until, SETTLE_MS);
}

async function returnBySnapshot(
  cluster: SimulatedCluster,
  until: RunUntil,
  victim: ClusterNode,
): Promise<void> {
  const slot = cluster.slotOfKey(KEY);
  let isRemoved = false;
  const restore = patchMethod(
    DataReplica.prototype,
    'replaceState',
    (original) =>
      function (this: DataReplica, metadata) {
        const wasHeld = this.machine.slotTable.isHeld(slot);
        original.call(this, metadata);
        isRemoved ||= wasHeld && !this.machine.slotTable.isHeld(slot) && getReplicaNode(this) === victim.id;
      },
  );
  cluster.fabric.healAll();
  await reach(until, 'a snapshot without the slot', () => isRemoved).finally(restore);
}

export const stallBackupPastSnapshot: Scenario = async (cluster, until) => {
  await writeKey(cluster, until);
  const leader = findLeader(cluster, KEY);
  let resume: (() => void) | undefined;
  let hasEnded = false;
  const download = async (): Promise<void> => {
    let hasKey = false;
    try {
      for await (const chunk of readBackup(leader.server!.admin.backups.make({ buckets: ['default'] })))
        if (chunk.kind === 'records') hasKey ||= chunk.records.some(({ key }) => key.toString() === KEY);
        else if (chunk.kind === 'head')
          await new Promise<void>((resolve) => {
            resume = resolve;
          });
      if (!hasKey) throw new SimulationViolation('backups', `a whole backup lacks the key '${KEY}'`);
    } catch (error) {
      if (!(error instanceof QuoinError && error.code === 'BACKUP_FAILED')) cluster.report(error);
    }
    hasEnded = true;
  };
  cluster.within(leader.id, () => void download());
  await reach(until, 'the cut', () => resume !== undefined);
  // A snapshot that began before the end of the migration would still contain the slot.
  const allowSnapshots = patchGetter(DataReplica.prototype, 'isStateWithheld', () => true);
  await migrateAway(cluster, until, leader).finally(allowSnapshots);
  await returnBySnapshot(cluster, until, leader);
  // The links to the other sources must be back, or the backup fails for that reason.
  await wait(until, SETTLE_MS);
  cluster.within(leader.id, resume!);
  await reach(until, 'the end of the backup', () => hasEnded);
};
