/** Slot migrations in which a node could give up a copy of the slot that is still needed. */
import { expect, onTestFinished, test } from 'vitest';
import { patchHidden } from '../../../sim/patch.js';
import { computeSlot } from '../../../src/base/slots.js';
import type { Node } from '../../../src/node/node.js';
import { SLOT_MIGRATION_KINDS } from '../../../src/replication/log/migration/slot-migrator.js';
import { DataReplica } from '../../../src/replication/log/replica/data-replica.js';
import { SlotView } from '../../../src/replication/log/replica/slot-view.js';
import { SLOT_TRANSFER_KINDS } from '../../../src/replication/log/transfer/slot-transfer-codec.js';
import { readSlotImport } from '../../../src/store/slots/slot-entries.js';
import { NodeWorld } from '../../support/nodes/nodes.js';
import { bytes } from '../../support/nodes/test-machine.js';

/** The key is in a slot of group 1. Each group has three of the five nodes, beginning with the node of its number. */
const KEY = 'f';
const SLOT = computeSlot(bytes(KEY));
/** This key is in a slot of group 2. */
const KEY_OF_TARGET = 'b';

/** Skips the calls of a replica's method for which `isSkipped` is true. */
function skipCalls(method: string, isSkipped: (replica: DataReplica, args: unknown[]) => boolean): void {
  onTestFinished(
    patchHidden(DataReplica.prototype, method, (replica, args, next) =>
      isSkipped(replica as DataReplica, args) ? undefined : next(args),
    ),
  );
}

/** Drops the messages of these kinds about a replica's slots while `isDropped` is true. */
function dropMessages({ slots }: DataReplica, kinds: readonly unknown[], isDropped: () => boolean): void {
  patchHidden(slots, 'receive', (_, args, next) =>
    kinds.includes(args[1]) && isDropped() ? undefined : next(args),
  );
}

async function startCluster(seed: string) {
  const replicas = new Map<string, DataReplica>();
  skipCalls('tick', (replica) => {
    replicas.set(`${replica.host.self}/${replica.group}`, replica);
    return false;
  });
  const world = new NodeWorld(seed, 5);
  const [first] = (await world.startAll()) as [Node];
  expect(await world.run(first, ['SET', KEY, 'kept'])).toBe('+OK');
  return {
    world,
    first,
    getReplica: (node: string, group: number) => replicas.get(`${node}/${group}`)!,
    planMove: (group: number) => world.settled(first.admin.slots.plan([{ first: SLOT, last: SLOT, group }])),
  };
}

test('a replica that has missed the end of a migration leaves the slot to its next owner', async () => {
  const { world, first, getReplica, planMove } = await startCluster('ended migration');
  const behind = getReplica('n4', 2);
  const { incomingSlots } = behind.machine;
  dropMessages(behind, SLOT_TRANSFER_KINDS, () => true);
  let isCutOff = false;
  const checkCutOff = (): boolean => {
    isCutOff ||= incomingSlots.has(SLOT);
    return isCutOff;
  };
  skipCalls('receive', (replica) => checkCutOff() && replica === behind);
  dropMessages(behind, SLOT_MIGRATION_KINDS, checkCutOff);
  for (const group of [2, 3]) {
    await planMove(group);
    await world.until('the slot has arrived', () => first.status.map()!.slotOwners[SLOT] === group);
  }
  expect(isCutOff).toBe(true);
  await world.pass(10_000);
  const { slotTable, missingSlots } = getReplica('n4', 3).machine;
  expect([slotTable.isOwnedHere(SLOT), missingSlots.has(SLOT)]).toEqual([true, false]);
});

test('a node that leaves the target before the import keeps the frozen slot for the source', async () => {
  const { world, first, getReplica, planMove } = await startCluster('leaves the target');
  onTestFinished(
    patchHidden(
      SlotView.prototype,
      'proposeSlots',
      (_, args, next) => readSlotImport(args[0] as Buffer) === undefined && next(args),
    ),
  );
  skipCalls('changeMembers', ({ group }) => group === 1);
  const [source, target] = [getReplica('n3', 1), getReplica('n3', 2)];
  await planMove(2);
  await world.until('the target has taken the slot over', () => target.machine.incomingSlots.has(SLOT));
  expect(source.machine.slotTable.isHeld(SLOT)).toBe(false);
  await world.settled(first.admin.nodes.remove('n3'));
  await world.until('the node has left the target', () => target.failed);
  expect(source.machine.slotTable.isHeld(SLOT)).toBe(true);
  expect(source.machine.contents.getFingerprint(SLOT)).not.toBe(0);
});

test('the copy of a member that is behind in the log does not count for the import', async () => {
  const { world, first, getReplica, planMove } = await startCluster('holder behind');
  await world.until('the preferred member leads', () => getReplica('n2', 2).leading);
  const [behind, lacking] = [getReplica('n3', 2), getReplica('n4', 2)];
  let isFaulty = true;
  skipCalls('receive', (replica) => isFaulty && replica === behind);
  dropMessages(lacking, SLOT_TRANSFER_KINDS, () => isFaulty);
  expect(await world.run(first, ['SET', KEY_OF_TARGET, 'missed'])).toBe('+OK');
  await planMove(2);
  await world.until('the member has the slot', () => behind.machine.incomingSlots.has(SLOT));
  await world.pass(2000);
  expect(getReplica('n2', 2).machine.slotTable.slots.owns(SLOT)).toBe(false);
  isFaulty = false;
  expect(await world.run(first, ['GET', KEY])).toBe('kept');
});
