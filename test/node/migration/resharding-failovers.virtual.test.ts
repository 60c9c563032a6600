/** A shard with manual failover gets a primary that lacks the freeze of slots which its predecessor has offered. */
import { afterEach, expect, test } from 'vitest';
import { changeLimits } from '../../../sim/limits.js';
import { patchHidden, patchMethod } from '../../../sim/patch.js';
import { computeSlot } from '../../../src/base/slots.js';
import type { Node } from '../../../src/node/node.js';
import { Appointment } from '../../../src/protocol/primary/appointment.js';
import { MigratedSlots } from '../../../src/replication/log/migration/migrated-slots.js';
import { MigrationOrder } from '../../../src/replication/log/migration/migration-order.js';
import { DataReplica } from '../../../src/replication/log/replica/data-replica.js';
import { SlotView } from '../../../src/replication/log/replica/slot-view.js';
import { readSlotImport } from '../../../src/store/slots/slot-entries.js';
import { PlanHolders } from '../../../src/topology/static/plan-holders.js';
import { variants } from '../../support/effort.js';
import { NodeWorld } from '../../support/nodes/nodes.js';
import { BUCKETS, shardsOn } from '../../support/nodes/shards.js';
import { bytes, plain } from '../../support/nodes/test-machine.js';

const [PRIMARY, REPLICA, WITNESS, TARGET, OTHER_TARGET, TARGET_REPLICA] = [0, 1, 2, 3, 4, 5];
const BEFORE = { shards: shardsOn([PRIMARY, REPLICA], [WITNESS]), buckets: BUCKETS };
const AFTER = { shards: shardsOn([PRIMARY, REPLICA], [WITNESS], [TARGET], [OTHER_TARGET]), buckets: BUCKETS };
const TARGET_GROUP = 3;

const undos: (() => void)[] = [];
afterEach(() => {
  for (const undo of undos.splice(0).reverse()) undo();
});

function findKey(firstSlot: number): string {
  return Array.from({ length: 20_000 }, (_, i) => `k${i}`).find((key) => {
    const offset = computeSlot(bytes(key)) - firstSlot;
    return offset >= 0 && offset < 32;
  })!;
}

function hasArrived(node: Node, key: string): boolean {
  return node.status.map()?.slotOwners[computeSlot(bytes(key))] === TARGET_GROUP;
}

/** Orders a resharding whose new nodes have not started. The keys are of the first batch, of the last one, and of none. */
async function planResharding({ isUnheard = false, shards = AFTER.shards } = {}) {
  const world = new NodeWorld(
    'resharding failover',
    shards.length + shards.flatMap(({ replicas }) => replicas).length,
  );
  const primary = await world.start(PRIMARY, BEFORE);
  const replica = await world.start(REPLICA, BEFORE);
  const witness = await world.start(WITNESS, BEFORE);
  await world.until('they serve', () => [primary, replica, witness].every((node) => node.status.ready()));
  if (isUnheard) world.separate([REPLICA, WITNESS], [PRIMARY, TARGET]);
  const { moves } = await world.settled(primary.admin.shards.reshard(shards));
  const { first, last } = moves!.find(({ to }) => to === TARGET_GROUP)!;
  const keys = { early: findKey(first), late: findKey(last - 31), staying: findKey(0) };
  expect(await world.run(primary, ['SET', keys.early, 'before'])).toBe('+OK');
  await world.pass(1500);
  return { world, primary, replica, ...keys };
}

/** Lets slots leave before the replica has stored the plan, as a primary of Quoin 0.8 does. */
function migrateWithoutWaiting(): void {
  undos.push(patchMethod(PlanHolders.prototype, 'mayMigrate', () => () => true));
}

/** Drops the first primary's log messages, which other nodes would relay around a broken link. */
function stopReplication(): void {
  undos.push(
    patchHidden(DataReplica.prototype, 'receive', (_replica, args, next) =>
      args[0] === 'shard0' ? undefined : next(args),
    ),
  );
}

/** Keeps the target from importing, and the replica from freezing, until `isHeld` is cleared. */
function holdMigration(): { isHeld: boolean; isOffered: boolean } {
  const state = { isHeld: true, isOffered: false };
  undos.push(
    patchHidden(SlotView.prototype, 'proposeSlots', (view, args, next) => {
      state.isOffered ||= readSlotImport(args[0] as Buffer) !== undefined;
      return state.isHeld && (view as SlotView).host.self !== 'shard0' ? false : next(args);
    }),
  );
  return state;
}

test('a successor that is cut off from the target holds writes to leaving slots, and loses none', async () => {
  const { world, replica, early, staying } = await planResharding();
  const migration = holdMigration();
  stopReplication();
  const target = await world.start(TARGET, AFTER);
  await world.until('the slot is offered', () => migration.isOffered);
  world.separate([REPLICA, WITNESS], [PRIMARY, TARGET]);
  migration.isHeld = false;
  await world.until('the slot has arrived', () => hasArrived(target, early));
  world.crash(PRIMARY);
  await world.settled(replica.admin.failovers.order(1));
  const replies = world.submit(replica, ['SET', early, 'after']);
  expect(await world.run(replica, ['SET', staying, 'served'])).toBe('+OK');
  await world.pass(300);
  world.fabric.healAll();
  await world.until('the write is answered', () => replies.length > 0);
  expect(plain(replies[0]!)).toBe('+OK');
  expect(await world.run(target, ['GET', early])).toBe('after');
  await world.pass(2000);
  expect(replica.status.listSetAsideFiles()).toEqual([]);
});

test('a successor freezes the slots that the target has imported and no map shows, and serves the others', async () => {
  const { world, replica, early, late } = await planResharding();
  stopReplication();
  const target = await world.start(TARGET, AFTER);
  let isImported = false;
  let isReportHeld = true;
  undos.push(
    patchHidden(MigrationOrder.prototype, 'committedEarlier', (_order, args, next) => {
      isImported = true;
      return isReportHeld ? [] : next(args);
    }),
  );
  await world.until('the slot is imported', () => isImported);
  world.crash(PRIMARY);
  await world.settled(replica.admin.failovers.order(1));
  expect(await world.run(replica, ['SET', late, 'served'])).toBe('+OK');
  const replies = world.submit(replica, ['SET', early, 'after']);
  await world.pass(300);
  isReportHeld = false;
  await world.until('the write is answered', () => replies.length > 0 && hasArrived(target, early));
  expect(await world.run(target, ['GET', early])).toBe('after');
});

test('a restarted target takes no offer from a replaced primary that still leads', async () => {
  const { world, replica, early } = await planResharding();
  const migration = holdMigration();
  undos.push(patchHidden(Appointment.prototype, 'isSuperseded', () => false));
  stopReplication();
  await world.start(TARGET, AFTER);
  await world.until('the slot is offered', () => migration.isOffered);
  world.separate([REPLICA, WITNESS, TARGET], [PRIMARY]);
  await world.settled(replica.admin.failovers.order(1));
  expect(await world.run(replica, ['SET', early, 'after'])).toBe('+OK');
  world.crash(TARGET, 'keep');
  world.fabric.healAll();
  world.separate([REPLICA, WITNESS], [PRIMARY, TARGET]);
  await world.pass(100);
  migration.isHeld = false;
  const target = await world.start(TARGET, AFTER);
  await world.pass(8000);
  world.fabric.healAll();
  await world.until('the slot has arrived', () => hasArrived(target, early));
  expect(await world.run(target, ['GET', early])).toBe('after');
});

test('a restart and a hand-over hold no write while the new shards have not started', async () => {
  const { world, replica, early } = await planResharding();
  world.crash(PRIMARY, 'keep');
  const primary = await world.start(PRIMARY, AFTER);
  await world.until('it serves', () => primary.status.ready());
  expect(await world.run(primary, ['SET', early, 'restarted'])).toBe('+OK');
  await world.settled(replica.admin.failovers.order(1, replica.id));
  expect(await world.run(replica, ['SET', early, 'handed over'])).toBe('+OK');
});

const UNHEARD = 'written without knowing of the resharding';

test('a replica that is promoted without having heard of the resharding loses no write', async () => {
  const { world, replica, early } = await planResharding({ isUnheard: true });
  const target = await world.start(TARGET, AFTER);
  await world.pass(3000);
  world.crash(PRIMARY);
  await world.settled(replica.admin.failovers.order(1));
  expect(await world.run(replica, ['SET', early, UNHEARD])).toBe('+OK');
  world.fabric.healAll();
  await world.start(PRIMARY, AFTER);
  await world.until('the slot has arrived', () => hasArrived(target, early));
  expect(await world.run(target, ['GET', early])).toBe(UNHEARD);
});

test('a replica that is promoted without having heard that its shard is removed loses no write', async () => {
  const world = new NodeWorld('unheard halving', 3);
  const options = { shards: shardsOn([0], [1, 2]), buckets: BUCKETS };
  const [target, , replica] = await world.startAll(options);
  const key = findKey(8192);
  await world.pass(1000);
  world.separate([0, 1], [2]);
  await world.settled(target!.admin.shards.reshard(options.shards.slice(0, 1)));
  await world.pass(3000);
  world.crash(1);
  await world.settled(replica!.admin.failovers.order(2));
  expect(await world.run(replica!, ['SET', key, UNHEARD])).toBe('+OK');
  world.fabric.healAll();
  await world.start(1, options);
  await world.until(
    'the slot has arrived',
    () => target!.status.map()!.slotOwners[computeSlot(bytes(key))] === 1,
  );
  expect(await world.run(target!, ['GET', key])).toBe(UNHEARD);
});

test('a resharding names the replica that it waits for, serves writes, and begins once that is back empty', async () => {
  const { world, primary, replica, early } = await planResharding({ isUnheard: true });
  world.crash(REPLICA);
  world.fabric.healAll();
  const target = await world.start(TARGET, AFTER);
  await world.pass(5000);
  expect(primary.admin.shards.getWaitReason?.()).toContain(`check ${replica.id}, and start`);
  expect(hasArrived(target, early)).toBe(false);
  expect(await world.run(primary, ['SET', early, 'meanwhile'])).toBe('+OK');
  world.machines[REPLICA]!.disk.wipe();
  world.contents[REPLICA]!.wipe();
  await world.start(REPLICA, AFTER);
  await world.until('the slot has arrived', () => hasArrived(target, early));
  await world.until('the wait is over', () => primary.admin.shards.getWaitReason?.() === undefined);
  expect(await world.run(target, ['GET', early])).toBe('meanwhile');
});

test('a resharding that has begun continues without the replica, also after a restart of the primary', async () => {
  undos.push(changeLimits({ maxMigratingSlots: 1024 }));
  const { world, early, late } = await planResharding();
  const target = await world.start(TARGET, AFTER);
  await world.until('a slot has arrived', () => hasArrived(target, early));
  world.crash(REPLICA);
  world.crash(PRIMARY, 'keep');
  expect(hasArrived(target, late)).toBe(false);
  await world.start(PRIMARY, AFTER);
  await world.until('the last slot has arrived', () => hasArrived(target, late));
});

/** Shows whether the successor has erased the key's slot, and how many of its set-aside files have the write. */
function watchSlot(world: NodeWorld, successor: Node, key: string) {
  let isHeld = true;
  undos.push(
    patchHidden(DataReplica.prototype, 'lead', (leader, args, next) => {
      const { host, machine } = leader as DataReplica;
      if (host.self === successor.id) isHeld = machine.slotTable.isHeld(computeSlot(bytes(key)));
      return next(args);
    }),
  );
  const countFilesWithWrite = (node: Node): number =>
    world.machines[REPLICA]!.disk.image().files.filter(
      (file) =>
        node.status.listSetAsideFiles().includes(file.path) && Buffer.from(file.bytes).includes(UNHEARD),
    ).length;
  return { countFilesWithWrite, isErased: () => !isHeld };
}

/** A successor that has never heard of the resharding writes a key that the target has imported. Then the partition ends. */
async function writeToImportedSlot() {
  migrateWithoutWaiting();
  const { world, replica, early } = await planResharding({ isUnheard: true });
  const target = await world.start(TARGET, AFTER);
  await world.until('the slot has arrived', () => hasArrived(target, early));
  world.crash(PRIMARY);
  await world.settled(replica.admin.failovers.order(1));
  const slot = watchSlot(world, replica, early);
  expect(await world.run(replica, ['SET', early, UNHEARD])).toBe('+OK');
  world.fabric.healAll();
  return { world, replica, ...slot };
}

test('a successor of a primary of Quoin 0.8 that never heard of the resharding sets its writes aside before it erases them', async () => {
  const { world, replica, countFilesWithWrite, isErased } = await writeToImportedSlot();
  await world.until('the slot is erased', isErased);
  expect(countFilesWithWrite(replica)).toBe(1);
});

test.each([
  ['the file can be written', false],
  ['the operator accepts their loss', true],
])(
  'a successor keeps the writes that it cannot set aside through a restart, until %s',
  async (_, discards) => {
    const restoreLimit = changeLimits({ maxSetAsideFiles: 0 });
    undos.push(restoreLimit);
    const { world, countFilesWithWrite, isErased } = await writeToImportedSlot();
    await world.pass(4000);
    world.crash(REPLICA, 'keep');
    const restarted = await world.start(REPLICA, AFTER);
    await world.pass(4000);
    expect(isErased()).toBe(false);
    if (discards) expect(restarted.admin.discardKeptCopy(true)).toEqual([1]);
    else restoreLimit();
    await world.until('the slot is erased', isErased, 40_000);
    expect(countFilesWithWrite(restarted)).toBe(discards ? 0 : 1);
  },
);

test('a target gives up the offer of a replaced primary although the successor sends no fence', async () => {
  const { world, replica, early } = await planResharding({ isUnheard: true });
  migrateWithoutWaiting();
  const migration = holdMigration();
  const target = await world.start(TARGET, AFTER);
  await world.until('the slot is offered', () => migration.isOffered);
  world.crash(PRIMARY);
  await world.settled(replica.admin.failovers.order(1));
  expect(await world.run(replica, ['SET', early, UNHEARD])).toBe('+OK');
  world.fabric.healAll();
  await world.pass(3000);
  migration.isHeld = false;
  await world.until('the slot has arrived', () => hasArrived(target, early));
  expect(await world.run(target, ['GET', early])).toBe(UNHEARD);
});

test.each(
  variants(
    [
      ['has imported them', true],
      ['has stopped', false],
    ] as const,
    1,
  ),
)(
  'a successor sets its writes aside if the target has a split brain, and its replaced primary %s',
  async (_, importsTwice) => {
    const shards = shardsOn([PRIMARY, REPLICA], [WITNESS], [TARGET, TARGET_REPLICA], [OTHER_TARGET]);
    const options = { shards, buckets: BUCKETS };
    const { world, replica, early } = await planResharding({ shards });
    const migration = holdMigration();
    stopReplication();
    const replaced = await world.start(TARGET, options);
    const target = await world.start(TARGET_REPLICA, options);
    await world.until('the slot is offered', () => migration.isOffered);
    world.separate([REPLICA, WITNESS, TARGET], [PRIMARY, TARGET_REPLICA]);
    await world.settled(target.admin.failovers.order(TARGET_GROUP));
    await world.settled(replica.admin.failovers.order(1));
    const { countFilesWithWrite, isErased } = watchSlot(world, replica, early);
    expect(await world.run(replica, ['SET', early, UNHEARD])).toBe('+OK');
    if (!importsTwice) world.crash(TARGET, 'keep');
    migration.isHeld = false;
    await world.until('the slot has arrived', () => hasArrived(target, early));
    if (importsTwice) await world.until('it has arrived twice', () => hasArrived(replaced, early));
    world.crash(PRIMARY);
    world.fabric.healAll();
    if (!importsTwice) await world.start(TARGET, options);
    await world.until('the slot is erased', isErased, 60_000);
    expect(await world.run(target, ['GET', early])).toBe('before');
    expect(countFilesWithWrite(replica)).toBe(1);
  },
);

test.each(
  variants(
    [
      ['all', false],
      ['half', true],
    ] as const,
    1,
  ),
)(
  'a successor that has missed %s of a doubling, and the next halving, serves the values that have come back',
  async (_, seesFirstBatch) => {
    undos.push(changeLimits({ maxMigratingSlots: 2048 }));
    const world = new NodeWorld('missed round trip', 3);
    const one = { shards: shardsOn([PRIMARY, REPLICA]), buckets: BUCKETS };
    const two = { shards: shardsOn([PRIMARY, REPLICA], [2]), buckets: BUCKETS };
    const primary = await world.start(PRIMARY, one);
    const replica = await world.start(REPLICA, one);
    await world.until('they serve', () => primary.status.ready() && replica.status.ready());
    const key = findKey(16_000);
    expect(await world.run(primary, ['SET', key, '1'])).toBe('+OK');
    await world.settled(primary.admin.shards.reshard(two.shards));
    await world.pass(1500);
    if (!seesFirstBatch) stopReplication();
    const added = await world.start(2, two);
    await world.until('a slot has left', () => primary.status.map()!.slotOwners.includes(2));
    world.crash(REPLICA, 'keep');
    if (!seesFirstBatch) undos.pop()!();
    await world.until('all have left', () => primary.status.map()!.moves === undefined);
    expect(await world.run(primary, ['INCR', key])).toBe(2);
    await world.settled(primary.admin.shards.reshard(one.shards));
    await world.until('all are back', () => primary.status.map()!.moves === undefined);
    await world.until('the source knows', () => added.status.map()!.moves === undefined);
    world.crash(PRIMARY, 'keep');
    const successor = await world.start(REPLICA, two);
    await world.pass(2000);
    const replies = [world.submit(successor, ['GET', key]), world.submit(successor, ['INCRBY', key, '0'])];
    await world.settled(successor.admin.failovers.order(1));
    await world.until('both are answered', () => replies.flat().length === 2);
    expect(await world.run(successor, ['INCR', key])).toBe(3);
    expect(replies.flat().map((reply) => String(plain(reply)))).not.toContain('1');
    await world.start(PRIMARY, two);
    await world.until('the halving ends', () => successor.status.map()!.groups.length === 1, 15_000);
    expect(await world.run(successor, ['GET', key])).toBe('3');
  },
);

test('a shard that has begun again during a halving keeps its newer values', async () => {
  undos.push(changeLimits({ maxMigratingSlots: 4096 }));
  undos.push(patchMethod(MigratedSlots.prototype, 'requestConfirmation', () => () => []));
  const world = new NodeWorld('emptied during a halving', 2);
  const options = { shards: shardsOn([0], [1]), buckets: BUCKETS };
  const [, source] = await world.startAll(options);
  const key = findKey(8192);
  expect(await world.run(source!, ['SET', key, 'before'])).toBe('+OK');
  await world.settled(source!.admin.shards.reshard(options.shards.slice(0, 1)));
  await world.until('all slots have moved', () => source!.status.map()!.moves === undefined);
  world.crash(0);
  world.machines[0]!.disk.wipe();
  world.contents[0]!.wipe();
  const emptied = await world.start(0, options);
  await world.pass(2000);
  await world.settled(source!.admin.nodes.admit('shard0', true));
  await world.until('it serves', () => emptied.status.ready());
  expect(await world.run(emptied, ['SET', key, 'after'])).toBe('+OK');
  undos.pop()!();
  await world.pass(2000);
  expect(await world.run(emptied, ['GET', key])).toBe('after');
});

test('a new primary that loses its store gets the imported slots from its replica, without a wait for each import', async () => {
  const shards = shardsOn([PRIMARY, REPLICA], [WITNESS], [TARGET, TARGET_REPLICA], [OTHER_TARGET]);
  const options = { shards, buckets: BUCKETS };
  const { world, primary, early, late } = await planResharding({ shards });
  for (const number of [TARGET, TARGET_REPLICA, OTHER_TARGET]) await world.start(number, options);
  await world.until('the last slot has arrived', () => hasArrived(primary, late));
  await world.pass(10_000);
  world.crash(TARGET, 'keep');
  world.contents[TARGET]!.wipe();
  const target = await world.settled(world.start(TARGET, options));
  await world.until('it is ready', () => target.status.ready(), 40_000);
  expect(await world.run(target, ['GETSET', early, 'after'])).toBe('before');
});
