/** Stores whose shards are listed in a file, as whole nodes on simulated machines. */
import { afterEach, describe, expect, test } from 'vitest';
import { SimulatedDiskContents } from '../../../sim/env/disk-store.js';
import { changeLimits } from '../../../sim/limits.js';
import { SILENT_LOGGER } from '../../../src/base/logger.js';
import { computeSlot } from '../../../src/base/slots.js';
import type { Node } from '../../../src/node/node.js';
import { NodeWorld } from '../../support/nodes/nodes.js';
import { BUCKETS, expectAll, httpOf, shardsOn, write } from '../../support/nodes/shards.js';

let restoreLimits = (): void => undefined;
afterEach(() => restoreLimits());

const appliedOf = (node: Node): number | undefined => node.status.groupStatus()[0]?.local?.appliedIndex;

describe('a store of two shards with a replica each', () => {
  const SHARDS = shardsOn([0, 2], [1, 3]);

  test('answers for every key at every node, and after a restart', async () => {
    const world = new NodeWorld('two shards', 4);
    const nodes = await world.startAll({ shards: SHARDS, buckets: BUCKETS });
    expect(nodes.map(({ id }) => id)).toEqual(['shard0', 'shard1', 'shard0-replica1', 'shard1-replica1']);
    await write(world, nodes[0]!, 0, 20);
    for (const node of nodes) await expectAll(world, node, 20);
    for (const number of [0, 1, 2, 3]) world.crash(number);
    const again = await world.startAll({ shards: SHARDS, buckets: BUCKETS });
    await expectAll(world, again[3]!, 20);
  });

  test('loses nothing with the disk of a replica, nor with that of a primary once another is named', async () => {
    const world = new NodeWorld('lost disks', 4);
    const options = { shards: SHARDS, buckets: BUCKETS };
    const nodes = await world.startAll(options);
    const loseDisk = (number: number): void => {
      world.crash(number);
      const empty = new NodeWorld('empty', 1).machines[0]!.disk.image();
      world.machines[number]!.disk.putBack(empty, { copied: true });
      world.contents[number]!.putBack(new SimulatedDiskContents());
    };
    // A member counts only once it has learned of its own membership.
    const isMember = (node: Node): boolean =>
      node.status.groupStatus()[0]?.local?.voters.includes(`${node.id}@${node.status.self().incarnation}`) ===
      true;
    await write(world, nodes[1]!, 0, 20);
    loseDisk(2);
    await write(world, nodes[1]!, 20, 25);
    const replica = await world.start(2, options);
    await world.until('the replica is a member again', () => isMember(replica));
    loseDisk(0);
    await world.until('its end is known', () => !nodes[1]!.status.peerConnected('shard0'));
    expect(await world.settled(nodes[1]!.admin.failovers.order(1))).toBe('shard0-replica1');
    await expectAll(world, nodes[1]!, 25);
    const former = await world.start(0, options);
    await world.until('the former primary is a member again', () => isMember(former));
    await expectAll(world, former, 25);
    const all = [former, nodes[1]!, replica, nodes[3]!];
    await world.until(
      'all have the same map',
      () => new Set(all.map((node) => node.status.map()!.epoch)).size === 1,
    );
  });

  test('fails over to the replica without loss when a primary is admitted with an empty directory', async () => {
    const world = new NodeWorld('lost directory', 4);
    const options = { shards: SHARDS, buckets: BUCKETS };
    const nodes = await world.startAll(options);
    await write(world, nodes[1]!, 0, 20);
    await world.until('the replica has it all', () => appliedOf(nodes[0]!) === appliedOf(nodes[2]!));
    world.crash(0);
    world.machines[0]!.disk.wipe();
    world.contents[0]!.putBack(new SimulatedDiskContents());
    const former = await world.start(0, options);
    await world.until('it waits', () => former.status.state().reason.includes('quoin cluster admit'));
    await world.settled(nodes[1]!.admin.nodes.admit('shard0', true));
    await world.until(
      'the replica leads',
      () => nodes[1]!.admin.failovers.getPrimary(1) === 'shard0-replica1',
    );
    await world.until('all are ready', () =>
      [former, ...nodes.slice(1)].every((node) => node.status.ready()),
    );
    await expectAll(world, nodes[1]!, 20);
    await write(world, former, 20, 25);
    expect(world.failures.size).toBe(0);
  });

  test('refuses changes by command, and names the file', async () => {
    const world = new NodeWorld('refusals', 4);
    const [node] = await world.startAll({ shards: SHARDS, buckets: BUCKETS });
    const bucket = { name: 'more', replication: 'raft', engine: 'memory', ttlMs: 0 } as const;
    const changes: readonly Promise<unknown>[] = [
      node!.admin.buckets.create(bucket),
      node!.admin.nodes.remove('shard1'),
      node!.admin.slots.plan([{ first: 0, last: 0, group: 2 }]),
    ];
    for (const refused of changes) await expect(world.settled(refused)).rejects.toThrow(/shards\.yaml/);
  });

  test('refuses to keep the keys of a bucket together, and says why', async () => {
    const world = new NodeWorld('keys together', 4);
    const buckets = BUCKETS.map((bucket) => ({ ...bucket, keys: 'together' as const }));
    await expect(world.startAll({ shards: SHARDS, buckets })).rejects.toThrow(
      /'default': keys must be spread in a sharded store, which divides every bucket among its shards/,
    );
  });
});

test('a lost primary is not replaced while an absent replica may have the longest log', async () => {
  const world = new NodeWorld('two replicas', 3);
  const options = { shards: shardsOn([0, 1, 2]), buckets: BUCKETS };
  const nodes = await world.startAll(options);
  await write(world, nodes[0]!, 0, 10);
  world.crash(1);
  await write(world, nodes[0]!, 10, 20);
  await world.until('one replica has it all', () => appliedOf(nodes[2]!) === appliedOf(nodes[0]!));
  for (const number of [0, 2]) world.crash(number, 'keep');
  world.machines[0]!.disk.wipe();
  world.contents[0]!.putBack(new SimulatedDiskContents());
  const behind = await world.start(1, options);
  await world.start(0, options);
  await world.until('it waits', () => behind.status.renewals.getWaitReason('shard0') !== undefined);
  await world.settled(behind.admin.nodes.admit('shard0', true));
  await world.pass(10_000);
  expect(behind.admin.failovers.getPrimary(1)).toBeUndefined();
  await world.start(2, options);
  await world.until(
    'the one with most leads',
    () => behind.admin.failovers.getPrimary(1) === 'shard0-replica2',
  );
  await expectAll(world, behind, 20);
});

test('nodes whose files differ refuse each other and say where', async () => {
  const world = new NodeWorld('other files', 2);
  await world.start(0, { shards: shardsOn([0], [1]) });
  const other = [
    { name: 'shard0', address: httpOf(0), replicas: [] },
    { name: 'shard1', address: httpOf(1), replicas: [httpOf(2)] },
  ];
  await world.start(1, { shards: other });
  await world.until('both have ended', () => world.failures.size === 2);
  expect(String(world.failures.get(0))).toContain(
    `replicas of shard 1 (shard1) is none here and ${httpOf(2)} there`,
  );
});

test('a node warns when its file no longer lists a replica that may have been the primary', async () => {
  const world = new NodeWorld('removed replica', 2);
  const warnings: object[] = [];
  const logger = { ...SILENT_LOGGER, warn: (fields: object) => void warnings.push(fields) };
  await world.startAll({ shards: shardsOn([0, 1]) });
  world.crash(1);
  world.crash(0);
  const node = await world.start(0, { shards: shardsOn([0]), logger });
  await world.until('it serves', () => node.status.ready());
  expect(warnings.filter((fields) => 'removed' in fields)).toEqual([
    { shard: 'shard0', removed: ['shard0-replica1'] },
  ]);
});

test('nodes whose files have different numbers of shards begin no store', async () => {
  const world = new NodeWorld('other counts', 3);
  await world.start(0, { shards: shardsOn([0, 1]) });
  const other = await world.start(1, { shards: shardsOn([0, 1], [2]) });
  await world.until('the node that has met all of its file has ended', () => world.failures.has(0));
  expect(String(world.failures.get(0))).toContain('there are 1 shards here and 2 there');
  expect(other.status.map()).toBeUndefined();
});

test('a replica that has lost its disk and a new shard both wait for the store, although their files differ', async () => {
  const world = new NodeWorld('empty during a doubling', 3);
  const [old, doubled] = [{ shards: shardsOn([0, 1]) }, { shards: shardsOn([0, 1], [2]) }];
  const primary = await world.start(0, old);
  await world.start(1, old);
  await world.until('it serves', () => primary.status.ready());
  world.crash(1);
  world.machines[1]!.disk.wipe();
  world.contents[1]!.wipe();
  await world.settled(primary.admin.shards.reshard(doubled.shards));
  world.separate([0], [1, 2]);
  const empty = [await world.start(1, old), await world.start(2, doubled)];
  await world.pass(2000);
  expect([...world.failures]).toEqual([]);
  world.fabric.healAll();
  await world.until('both serve', () => empty.every(({ status }) => status.state().phase === 'serving'));
});

test('a store of two shards becomes one of four while it is written', async () => {
  restoreLimits = changeLimits({ maxMigratingSlots: 512 });
  const world = new NodeWorld('reshard', 4);
  const before = shardsOn([0], [1]);
  const after = shardsOn([0], [1], [2], [3]);
  const nodes = [
    await world.start(0, { shards: before, buckets: BUCKETS }),
    await world.start(1, { shards: before, buckets: BUCKETS }),
  ];
  await world.until('they serve', () => nodes.every((node) => node.status.ready()));
  await write(world, nodes[0]!, 0, 60);
  // One of the new nodes begins with a copy of the shard whose keys it gets.
  const copy = world.image(0);
  // Twice: the first files of a simulated disk have the numbers that those of the other one have.
  for (let time = 0; time < 2; time++) world.putBack(2, copy);
  await expect(world.start(2, { shards: after, buckets: BUCKETS })).rejects.toThrow(
    "belongs to node 'shard0'",
  );
  world.ended(2);
  for (const number of [2, 3])
    nodes.push(await world.start(number, { shards: after, buckets: BUCKETS, acceptsCopy: true }));
  const moved = [{ ...after[0]!, address: httpOf(3) }, ...after.slice(1)];
  for (const wrong of [moved, after.slice(0, 3), []])
    await expect(nodes[0]!.admin.shards.reshard(wrong)).rejects.toMatchObject({ code: 'WRONG_ARGUMENTS' });
  await world.settled(nodes[0]!.admin.shards.reshard(after));
  await write(world, nodes[1]!, 60, 100);
  // The old file still holds.
  world.crash(1);
  nodes[1] = await world.start(1, { shards: before, buckets: BUCKETS });
  await world.until(
    'all slots are at home',
    () => nodes.every((node) => node.status.ready() && node.status.map()!.moves === undefined),
    300_000,
  );
  for (const node of nodes) await world.settled(node.admin.clean());
  await expectAll(world, nodes[3]!, 100);
  expect(await world.run(nodes[2]!, ['DBSIZE'])).toBe(100);
  world.crash(0);
  const first = await world.start(0, { shards: after, buckets: BUCKETS });
  await world.until('it serves', () => first.status.ready());
  await expectAll(world, first, 100);
});

test.each([
  ['gets', 2, 3],
  ['gives', 0, 1],
])(
  'no key is lost with the primary of the shard that %s keys while its replica is away',
  async (_, primary, replica) => {
    restoreLimits = changeLimits({ maxMigratingSlots: 512 });
    const world = new NodeWorld(`lost primary ${primary}`, 4);
    const before = { shards: shardsOn([0, 1]), buckets: BUCKETS };
    const after = { shards: shardsOn([0, 1], [2, 3]), buckets: BUCKETS };
    const nodes = [await world.start(0, before), await world.start(1, before)];
    await world.until('they serve', () => nodes.every((node) => node.status.ready()));
    await write(world, nodes[0]!, 0, 40);
    const digests = (node: Node): string =>
      Array.from({ length: 40 }, (__, key) =>
        node.status.digestOfSlot(computeSlot(Buffer.from(`k${key}`))),
      ).join();
    await world.until('the replica has all', () => digests(nodes[0]!) === digests(nodes[1]!));
    for (const number of [2, 3]) nodes.push(await world.start(number, after));
    if (replica === 3) world.crash(replica);
    const other = nodes[2 - primary]!;
    await world.settled(nodes[0]!.admin.shards.reshard(after.shards));
    if (replica === 1) {
      await world.until(
        'the first slots have moved',
        () => other.status.map()?.slotOwners.includes(2) === true,
      );
      world.crash(replica);
    }
    const hasMoved = (): boolean =>
      other.status.map()?.groups.length === 2 && other.status.map()!.moves === undefined;
    await world.until('all slots have moved', hasMoved);
    if (replica === 3)
      await expect(world.settled(nodes[0]!.admin.clean())).rejects.toMatchObject({
        code: 'UNREACHABLE',
        message: expect.stringMatching(
          new RegExp(`^all keys have moved to their shards, and 8192 slots .*; ${nodes[3]!.id} is down$`),
        ) as string,
      });
    world.crash(primary);
    const named = await world.start(replica, after);
    await world.until('it knows the store', () => named.status.map()?.groups.length === 2);
    await world.until(
      'the end of the other one is known',
      () => !named.status.peerConnected(nodes[primary]!.id),
    );
    expect(await world.settled(named.admin.failovers.order(primary / 2 + 1))).toBe(named.id);
    await expectAll(world, other, 40);
    await world.until('no key is counted twice', () => named.status.ready());
    expect(await world.run(other, ['DBSIZE'])).toBe(40);
    const former = await world.start(primary, after);
    await world.until('the former primary serves', () => former.status.ready());
    for (const node of [former, named, other]) await world.settled(node.admin.clean());
    await expectAll(world, former, 40);
  },
);

test('no key is lost with the only node that had it, when its replica knows from the log alone that it moved', async () => {
  restoreLimits = changeLimits({ maxMigratingSlots: 4096 });
  const world = new NodeWorld('lost while it comes', 4);
  const before = { shards: shardsOn([0, 1]), buckets: BUCKETS };
  const after = { shards: shardsOn([0, 1], [2, 3]), buckets: BUCKETS };
  const nodes = [await world.start(0, before), await world.start(1, before)];
  await world.until('they serve', () => nodes.every((node) => node.status.ready()));
  await write(world, nodes[0]!, 0, 40);
  for (const number of [2, 3]) nodes.push(await world.start(number, after));
  world.crash(3);
  await world.settled(nodes[0]!.admin.shards.reshard(after.shards));
  const hasMoved = (): boolean =>
    nodes[2]!.status.map()?.groups.length === 2 && nodes[2]!.status.map()!.moves === undefined;
  await world.until('all slots have moved', hasMoved);
  await write(world, nodes[0]!, 40, 60);
  const replica = await world.start(3, after);
  const committed = (node: Node): number | undefined =>
    node.status.groupStatus().find(({ group }) => group === 2)?.local?.commitIndex;
  await world.until('it has the log', () => (committed(replica) ?? 0) >= committed(nodes[2]!)!);
  world.crash(2);
  await world.until('the end of the other one is known', () => !replica.status.peerConnected(nodes[2]!.id));
  expect(await world.settled(replica.admin.failovers.order(2))).toBe(replica.id);
  await expectAll(world, nodes[0]!, 60);
});
