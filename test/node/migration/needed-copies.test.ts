/** Slot migrations in which a node could give up a copy of the slot that is still needed. */

import { expect, onTestFinished, test } from 'vitest';
import { changeLimits } from '../../../sim/limits.js';
import { patchHidden } from '../../../sim/patch.js';
import { computeSlot } from '../../../src/base/slots.js';
import type { Node } from '../../../src/node/node.js';
import { MESSAGE } from '../../../src/peers/frame.js';
import { DataReplica } from '../../../src/replication/log/replica/data-replica.js';
import { SlotView } from '../../../src/replication/log/replica/slot-view.js';
import { SLOT_TRANSFER_KINDS } from '../../../src/replication/log/transfer/slot-transfer-codec.js';
import { readSlotImport } from '../../../src/store/slots/slot-entries.js';
import { testCaughtBugs } from '../../support/caught-bugs.js';
import { NodeWorld, SPREAD_BUCKET, type StartOptions } from '../../support/nodes/nodes.js';
import { bytes } from '../../support/nodes/test-machine.js';

/** The key is in a slot of group 1. Each group has three of the five nodes, beginning with the node of its number. */
const KEY = 'f';
const SLOT = computeSlot(bytes(KEY));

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

async function startCluster(seed: string, options: StartOptions = {}) {
  const replicas = new Map<string, DataReplica>();
  skipCalls('tick', (replica) => {
    replicas.set(`${replica.host.self}/${replica.group}`, replica);
    return false;
  });
  const world = new NodeWorld(seed, 5, { keys: 'spread' });
  const [first] = (await world.startAll(options)) as [Node];
  expect(await world.run(first, ['SET', KEY, 'kept'])).toBe('+OK');
  return {
    world,
    first,
    getReplica: (node: string, group: number) => replicas.get(`${node}/${group}`)!,
    planMove: (group: number) => world.settled(first.admin.slots.plan([{ first: SLOT, last: SLOT, group }])),
  };
}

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

test('a slot survives the loss of the only member that has applied its import', async () => {
  onTestFinished(changeLimits({ retainedLogEntries: 0 }));
  const options = { checkpointIntervalMs: 100 };
  const { world, first, getReplica, planMove } = await startCluster('one importer', options);
  await world.until('the preferred member leads', () => getReplica('n2', 2).leading);
  const lacking = getReplica('n4', 2);
  let isLacking = true;
  dropMessages(lacking, SLOT_TRANSFER_KINDS, () => isLacking);
  patchHidden(getReplica('n2', 2).slots.view, 'proposeSlots', (_, args, next) => {
    if (readSlotImport(args[0] as Buffer) !== undefined && world.nodes.has(2)) world.crash(2);
    return next(args);
  });
  await planMove(2);
  await world.until('the slot has arrived', () => first.status.map()!.slotOwners[SLOT] === 2);
  expect(await world.run(first, ['APPEND', KEY, ' and changed'])).toBe(16);
  await world.pass(12_000);
  expect(lacking.machine.slotTable.slots.owns(SLOT)).toBe(false);
  expect(getReplica('n1', 1).machine.slotTable.isHeld(SLOT)).toBe(true);
  const stopped = getReplica('n3', 2);
  await world.start(2, options);
  await world.until(
    'its snapshot begins',
    () => getReplica('n3', 2) !== stopped && getReplica('n3', 2).stateMissing,
  );
  world.crash(1);
  isLacking = false;
  expect(await world.run(first, ['GET', KEY])).toBe('kept and changed');
});

test('a slot stays at its source and moves no further, until the dead member of its target is removed', async () => {
  const { world, first, getReplica, planMove } = await startCluster('dead member');
  world.crash(3);
  await planMove(2);
  await world.until('the slot has arrived', () => first.status.map()!.slotOwners[SLOT] === 2);
  await planMove(5);
  await world.pass(5000);
  const { slotTable } = getReplica('n1', 1).machine;
  expect([slotTable.isHeld(SLOT), first.status.map()!.slotOwners[SLOT]]).toEqual([true, 2]);
  expect(first.status.map()!.keptMoves).toMatchObject([{ first: SLOT, last: SLOT, from: 1, to: 2 }]);
  await world.settled(first.admin.nodes.remove('n4'));
  await world.until('the node has left', () => first.status.map()!.nodes.length === 4);
  await world.until('the source has forgotten the slot', () => !slotTable.hasLeaving);
  expect(await world.run(first, ['GET', KEY])).toBe('kept');
});

test('a member that gets no slot from the source takes a snapshot of its own group', async () => {
  const { world, first, getReplica, planMove } = await startCluster('silent source');
  for (const node of ['n1', 'n2', 'n3']) dropMessages(getReplica(node, 1), [MESSAGE.slotRequest], () => true);
  await planMove(2);
  await world.until('the slot is kept', () => first.status.map()!.keptMoves !== undefined);
  const { machine } = getReplica('n4', 2);
  await world.until(
    'the slot is confirmed',
    () => machine.missingSlots.size > 0 || first.status.map()!.keptMoves === undefined,
  );
  expect([machine.missingSlots.size, machine.contents.getFingerprint(SLOT) !== 0]).toEqual([0, true]);
});

test('empty slots move in large batches, with the keys that they get meanwhile', async () => {
  const buckets = [SPREAD_BUCKET, { ...SPREAD_BUCKET, name: 'other', replication: 'mencius' as const }];
  const { world, first } = await startCluster('empty slots', { buckets });
  const { epoch } = first.status.map()!;
  await world.settled(first.admin.slots.plan([{ first: 0, last: 3200, group: 3 }]));
  await world.until('slots are marked', () => first.status.map()!.emptySlots !== undefined);
  const keys = Array.from({ length: 100 }, (_, number) => `k${number}`).filter(
    (key) => computeSlot(bytes(key)) < 2000,
  );
  for (const key of keys) await world.run(first, ['SET', key, key], { bucket: 'other' });
  await world.until('all have moved', () => first.status.map()!.moves === undefined);
  expect(first.status.map()!.epoch - epoch).toBeLessThan(20);
  for (const key of keys) expect(await world.run(first, ['GET', key], { bucket: 'other' })).toBe(key);
  expect(await world.run(first, ['GET', KEY])).toBe('kept');
});

testCaughtBugs({ 'migration-leaves-one-copy': 'survives the loss of the only member' });
