import { describe, expect, test } from 'vitest';
import { addressOfNode } from '../../sim/env/addresses.js';
import { splitAddress } from '../../src/base/network/address.js';
import { computeSlot } from '../../src/base/slots.js';
import type { BucketSpecification } from '../../src/cluster/map.js';
import type { ReadConsistency } from '../../src/replication/request.js';
import { testCaughtBugs } from '../support/caught-bugs.js';
import { NodeWorld, SPREAD_BUCKET, type StartOptions } from '../support/nodes/nodes.js';

const SAFE: BucketSpecification = {
  name: 'safe',
  replication: 'primary',
  engine: 'memory',
  ttlMs: 0,
  primary: { acks: 1 },
};
const OPTIONS: StartOptions = { buckets: [SPREAD_BUCKET, SAFE] };
const bucket = 'safe';
/** The slot of the key `k`. */
const SLOT = computeSlot(Buffer.from('k'));
const http = (number: number): string => `${splitAddress(addressOfNode(number)).host}:8001`;

test('a bucket with primaries keeps each write that one replica has, whichever node fails', async () => {
  const world = new NodeWorld('primary', 3);
  const nodes = await world.startAll(OPTIONS);
  for (let round = 0; round < 3; round++) {
    const asked = nodes[(round + 1) % 3]!;
    for (let key = 0; key < 12; key++)
      expect(await world.run(asked, ['INCR', `key:${key}`], { bucket })).toBe(round + 1);
    world.crash(round);
    for (let key = 0; key < 12; key++)
      expect(await world.run(asked, ['GET', `key:${key}`], { bucket })).toBe(String(round + 1));
    nodes[round] = await world.settled(world.start(round, OPTIONS));
    await world.until('it is ready', () => nodes[round]!.status.ready());
  }
  expect(world.failures.size).toBe(0);
});

test('an ordered failover makes another node the primary, and loses no write', async () => {
  const world = new NodeWorld('named', 3);
  const nodes = await world.startAll(OPTIONS);
  expect(await world.run(nodes[0]!, ['INCR', 'n'], { bucket })).toBe(1);
  const group = nodes[0]!.data.locate(0).group;
  for (const to of ['n2', 'n3', 'n1']) {
    expect(await world.settled(nodes[1]!.admin.failovers.order(group, to))).toBe(to);
    await world.until('all know', () => nodes.every((node) => node.admin.failovers.getPrimary(group) === to));
  }
  await expect(world.settled(nodes[0]!.admin.failovers.order(group))).rejects.toThrow(
    /n1 is the primary .* can be reached/,
  );
  expect(await world.run(nodes[0]!, ['INCR', 'n'], { bucket })).toBe(2);
});

test('a failover to a node that is down holds no writes, and ends when that node returns', async () => {
  const world = new NodeWorld('successor down', 3);
  const nodes = await world.startAll(OPTIONS);
  await world.run(nodes[0]!, ['INCR', 'k'], { bucket });
  const { group } = nodes[0]!.data.locate(SLOT);
  const primary = nodes.find(({ id, admin }) => id === admin.failovers.getPrimary(group))!;
  const successor = nodes.findIndex((node) => node !== primary);
  world.crash(successor);
  await world.pass(2000);
  const ordered = primary.admin.failovers.order(group, nodes[successor]!.id);
  await world.pass(100);
  const beganMs = world.scheduler.nowMs;
  expect(await world.run(primary, ['INCR', 'k'], { bucket })).toBe(2);
  expect(world.scheduler.nowMs - beganMs).toBeLessThan(1000);
  const returned = await world.settled(world.start(successor, OPTIONS));
  expect(await world.settled(ordered)).toBe(returned.id);
  expect(await world.run(returned, ['GET', 'k'], { bucket })).toBe('2');
});

test('a node without a replica of a key reads it from those that are left, and never more than the bound behind', async () => {
  const world = new NodeWorld('outside', 4);
  const nodes = await world.startAll(OPTIONS);
  const { group } = nodes[0]!.data.locate(SLOT);
  const members = nodes[0]!.status.map()!.groups.find(({ id }) => id === group)!.members;
  const outside = nodes.find(({ id }) => !members.includes(id))!;
  expect(await world.run(outside, ['SET', 'k', 'v'], { bucket })).toBe('+OK');
  const replicas = nodes.filter(({ id }) => members.includes(id));
  await world.until(
    'all replicas have it',
    () => new Set(replicas.map((node) => node.status.digestOfSlot(SLOT))).size === 1,
  );
  const primary = outside.admin.failovers.getPrimary(group);
  const [last] = replicas.filter(({ id }) => id !== primary);
  for (const node of replicas) if (node !== last) world.crash(nodes.indexOf(node));
  await world.pass(500);
  const read = (consistency: ReadConsistency): Promise<unknown> =>
    world.run(outside, ['GET', 'k'], { bucket, consistency });
  expect(await read('stale')).toBe('v');
  expect(await read({ maxStalenessMs: 100 })).toMatch(/^-/);
});

describe('a shard with one replica', () => {
  const shard = (acks: 0 | 1): StartOptions => ({
    shards: [{ name: 'shard0', address: http(0), replicas: [http(1)] }],
    buckets: [{ ...SAFE, name: 'default', primary: { acks } }],
  });

  test('goes on without the replica, and without the primary after an ordered failover', async () => {
    const world = new NodeWorld('one replica', 2);
    const options = shard(0);
    const [first, second] = await world.startAll(options);
    expect(await world.run(first!, ['SET', 'k', 'both'])).toBe('+OK');
    const digest = first!.status.digestOfSlot(SLOT);
    await world.until('the replica has it', () => second!.status.digestOfSlot(SLOT) === digest);
    world.crash(1);
    expect(await world.run(first!, ['SET', 'k', 'alone'])).toBe('+OK');
    expect(await world.run(first!, ['GET', 'k'])).toBe('alone');
    world.crash(0);
    const replica = await world.start(1, options);
    await world.until('it is back', () => replica.status.map() !== undefined);
    expect(await world.settled(replica.admin.failovers.order(1))).toBe(replica.id);
    expect(await world.run(replica, ['GET', 'k'])).toBe('both');
    expect(await world.run(replica, ['SET', 'other', 'new'])).toBe('+OK');
    const returned = await world.start(0, options);
    await world.until(
      'it follows',
      () => returned.status.ready() && returned.admin.failovers.getPrimary(1) === replica.id,
    );
    expect(await world.run(returned, ['GET', 'k'])).toBe('both');
    await world.until(
      'what only the old primary had is gone',
      () => returned.status.digestOfSlot(SLOT) === replica.status.digestOfSlot(SLOT),
    );
    expect(world.failures.size).toBe(0);
  });

  test('chooses the longest log for each of two concurrent orders', async () => {
    const world = new NodeWorld('two orders', 2);
    // After its restart the primary waits for an election timeout, so the orders find no leader.
    const options = { ...shard(0), electionTimeoutMs: 10_000 };
    const [first] = await world.startAll(options);
    world.crash(1);
    expect(await world.run(first!, ['SET', 'k', 'before'])).toBe('+OK');
    world.crash(0);
    const [primary, replica] = await world.settled(
      Promise.all([world.start(0, options), world.start(1, options)]),
    );
    await world.pass(2000);
    const { failovers } = replica.admin;
    const orders = Promise.all([failovers.order(1), failovers.order(1)]);
    await world.until('there is a primary', () => failovers.getPrimary(1) === primary.id);
    world.separate([0], [1]);
    expect(await world.run(primary, ['SET', 'k', 'after'])).toBe('+OK');
    await world.settled(orders);
    world.fabric.healAll();
    await world.pass(15_000);
    expect(await world.run(replica, ['GET', 'k'])).toBe('after');
    expect(failovers.getPrimary(1)).toBe(primary.id);
  });

  test('keeps one primary if an order is repeated during the hand-over', async () => {
    const world = new NodeWorld('repeated order', 2);
    const nodes = await world.startAll(shard(0));
    for (let round = 0; round < 6; round++) {
      const [primary, successor] = [nodes[round % 2]!, nodes[(round + 1) % 2]!];
      expect(await world.run(primary, ['INCR', 'k'])).toBe(round + 1);
      await world.pass(1000);
      const { failovers } = primary.admin;
      world.machines[(round + 1) % 2]!.process!.pauseUntil(world.scheduler.nowMs + 300 * round);
      const first = failovers.order(1, successor.id);
      await world.until('it has resigned', () => failovers.getPrimary(1) === undefined);
      const orders = Promise.all([first, failovers.order(1)]);
      const endMs = world.scheduler.nowMs + 3000;
      await world.until('the orders are over', () => {
        if (failovers.getPrimary(1) === primary.id) expect.fail('the old primary leads again');
        return world.scheduler.nowMs > endMs;
      });
      expect(await world.settled(orders)).toEqual([successor.id, successor.id]);
    }
  });

  test('refuses writes that wait for the replica once that has been away for a while', async () => {
    const world = new NodeWorld('no replica', 2);
    const [first] = await world.startAll(shard(1));
    expect(await world.run(first!, ['SET', 'k', 'v'])).toBe('+OK');
    world.crash(1);
    expect(await world.run(first!, ['SET', 'k', 'w'])).toMatch(/^-UNKNOWN no answer in time/);
    expect(await world.run(first!, ['SET', 'k', 'x'])).toBe('-NOREPLICAS Not enough good replicas to write.');
    expect(await world.run(first!, ['GET', 'k'])).toBe('w');
  });

  test('has its primary back after a restart of all nodes', async () => {
    const world = new NodeWorld('restart', 2);
    const options = shard(1);
    const [first] = await world.startAll(options);
    expect(await world.run(first!, ['SET', 'k', 'v'])).toBe('+OK');
    for (const number of [0, 1]) world.crash(number);
    const again = await world.startAll(options);
    expect(await world.run(again[1]!, ['GET', 'k'])).toBe('v');
    expect(again[1]!.admin.failovers.getPrimary(1)).toBe(again[0]!.id);
  });
});

describe('a shard with two replicas and manual failover', () => {
  const options: StartOptions = {
    shards: [{ name: 'shard0', address: http(0), replicas: [http(1), http(2)] }],
    // A bucket that waits for no replica rules out elections.
    buckets: [{ ...SAFE, name: 'default', primary: { acks: 0 } }, SAFE],
  };

  test('does not pass over a replica that is connected but slow', async () => {
    const world = new NodeWorld('slow replica', 3);
    const [primary, lagging, current] = await world.startAll(options);
    world.separate([0], [1]);
    expect(await world.run(primary!, ['SET', 'k', 'v'], { bucket })).toBe('+OK');
    world.crash(0);
    await world.pass(15_000);
    world.machines[2]!.process!.pauseUntil(world.scheduler.nowMs + 1500);
    const { failovers } = lagging!.admin;
    expect(await world.settled(failovers.order(1))).toBe(current!.id);
    expect(await world.run(lagging!, ['GET', 'k'], { bucket })).toBe('v');
  });

  test('keeps a primary that the chosen successor can still reach', async () => {
    const world = new NodeWorld('broken link', 3);
    const [primary, replica, cutOff] = await world.startAll(options);
    world.separate([0], [2]);
    expect(await world.run(primary!, ['SET', 'k', 'v'], { bucket })).toBe('+OK');
    await world.until('it knows no primary', () => cutOff!.admin.failovers.getPrimary(1) === undefined);
    // The order ends when the primary is reached through a relay.
    expect(await world.settled(cutOff!.admin.failovers.order(1))).toBe(primary!.id);
    expect(replica!.admin.failovers.getPrimary(1)).toBe(primary!.id);
  });
});

test('a primary that returns while a failover waits for a silent replica stays', async () => {
  const world = new NodeWorld('silent replica', 4);
  const [primary, best, asked] = await world.startAll({
    shards: [{ name: 'shard0', address: http(0), replicas: [http(1), http(2), http(3)] }],
    buckets: [{ ...SAFE, name: 'default', primary: { acks: 0 } }],
  });
  await world.pass(1000);
  world.separate([0], [1, 2, 3]);
  await world.pass(15_000);
  world.machines[3]!.process!.pauseUntil(world.scheduler.nowMs + 4500);
  const order = asked!.admin.failovers.order(1);
  // The primary returns so late that the best replica cannot learn of it through a relay.
  await world.pass(2000);
  world.fabric.healAll();
  world.separate([0], [1]);
  expect(await world.settled(order)).toBe(primary!.id);
  expect(await world.run(primary!, ['SET', 'k', 'v'])).toBe('+OK');
  world.fabric.healAll();
  await world.pass(15_000);
  expect(await world.run(best!, ['GET', 'k'])).toBe('v');
});

testCaughtBugs({ 'replica-is-always-recent': 'never more than the bound behind' });
