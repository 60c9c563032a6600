/** Slots return to a shard that still keeps its frozen copy of them, because their migration away from it is unconfirmed. */
import { expect, onTestFinished, test } from 'vitest';
import { changeLimits } from '../../../sim/limits.js';
import { computeSlot } from '../../../src/base/slots.js';
import { NodeWorld } from '../../support/nodes/nodes.js';
import { BUCKETS, shardsOn } from '../../support/nodes/shards.js';
import { bytes } from '../../support/nodes/test-machine.js';

const [FIRST, PRIMARY, REPLICA] = [0, 1, 2];
const ONE = { shards: shardsOn([FIRST]), buckets: BUCKETS };
const TWO = { shards: shardsOn([FIRST], [PRIMARY, REPLICA]), buckets: BUCKETS };

/** Doubles a store while the new replica is down, orders the halving at once, and stops the new primary. */
async function halveEarly() {
  onTestFinished(changeLimits({ maxMigratingSlots: 2048 }));
  const world = new NodeWorld('early halving', 3);
  const first = await world.start(FIRST, ONE);
  await world.until('it serves', () => first.status.ready());
  const key = Array.from({ length: 100 }, (_, i) => `k${i}`).find(
    (name) => computeSlot(bytes(name)) >> 11 === 4,
  )!;
  expect(await world.run(first, ['SET', key, 'kept'])).toBe('+OK');
  await world.settled(first.admin.shards.reshard(TWO.shards));
  const primary = await world.start(PRIMARY, TWO);
  await world.start(REPLICA, TWO);
  await world.until('the new shard serves', () => primary.status.ready());
  world.crash(REPLICA, 'keep');
  await world.until('all slots have left', () => first.status.map()!.moves === undefined);
  await world.settled(first.admin.shards.reshard(ONE.shards));
  await world.pass(1000);
  world.crash(PRIMARY, 'keep');
  return { world, first, key };
}

test('a halving keeps the keys of a doubling whose new primary is lost before its replica has them', async () => {
  const { world, first, key } = await halveEarly();
  const replica = await world.start(REPLICA, TWO);
  await world.pass(1000);
  await world.settled(replica.admin.failovers.order(2));
  await world.start(PRIMARY, TWO);
  await world.until('the halving ends', () => first.status.map()!.groups.length === 1, 15_000);
  expect(await world.run(first, ['GET', key])).toBe('kept');
});

test('such a halving ends after the leaving shard is admitted without its data', async () => {
  const { world, first } = await halveEarly();
  const emptied = [];
  for (const number of [PRIMARY, REPLICA]) {
    world.machines[number]!.disk.wipe();
    world.contents[number]!.wipe();
    emptied.push(await world.start(number, TWO));
  }
  await world.pass(2000);
  for (const { id } of emptied) await world.settled(first.admin.nodes.admit(id, true));
  await world.until('the halving ends', () => first.status.map()!.groups.length === 1, 15_000);
  expect(first.status.ready()).toBe(true);
});
