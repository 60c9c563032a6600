/**
 * Requests to an eventual bucket that meet a change of the map. On a ring, a change of replicas that has ended begins again when an earlier
 * change of the map turns up.
 */
import { describe, expect, test } from 'vitest';
import type { BucketSpecification } from '../../../src/cluster/map.js';
import type { Reply } from '../../../src/keyspace/reply.js';
import type { Node } from '../../../src/node/node.js';
import { ReplicaSets } from '../../../src/replication/quorum/replica-sets.js';
import { readBackup } from '../../../src/services/backup/format.js';
import { NodeWorld, type StartOptions } from '../../support/nodes/nodes.js';
import { plain } from '../../support/nodes/test-machine.js';

const BUCKET: BucketSpecification = {
  name: 'default',
  replication: 'quorum',
  engine: 'lmdb',
  ttlMs: 0,
  quorum: { r: 1, w: 1, durable: true },
};
const KEYS = Array.from({ length: 60 }, (_, number) => `k${number}`).sort();
const COORDINATOR = 2;
const NEWCOMER = 3;

interface Fork {
  readonly replicas: number;
  readonly ownChanges: number;
  /** Whether the former replicas restart before the parts meet. */
  readonly restarts?: boolean;
  /** Whether the coordinator removes one former replica, so that the other one keeps all slots. */
  readonly removes?: boolean;
}

const isChanging = ({ status }: Node): boolean => (status.map()?.replicas?.begun ?? 0) > 0;

/** A coordinator makes changes of its own while a join ends, and the former replicas drop their records. */
async function forkDuringJoin(world: NodeWorld, fork: Fork): Promise<Node[]> {
  const { replicas, ownChanges, restarts, removes } = fork;
  const join = world.machines.slice(0, NEWCOMER).map(({ address }) => address);
  const ring: StartOptions = { topology: 'chord', replicas, buckets: [BUCKET], join };
  const nodes = [await world.start(0, ring), await world.start(1, ring)];
  const coordinator = await world.start(COORDINATOR, { ...ring, roles: ['coordinator'] });
  nodes.push(coordinator);
  await world.until('the founders serve', () => nodes.every(({ status }) => status.ready()));
  for (const key of KEYS) expect(await world.run(nodes[0]!, ['SET', key, 'v'])).toBe('+OK');
  await world.pass(1000);
  world.separate([COORDINATOR], [0, 1, NEWCOMER]);
  await world.until('the coordinator is alone', () =>
    coordinator.status.membership.states().every(({ id, reachable }) => id === 'n3' || !reachable),
  );
  for (let change = 1; change <= ownChanges; change++)
    await world.settled(coordinator.admin.buckets.update('default', { ttlMs: change * 3_600_000 }));
  if (removes === true) await world.settled(coordinator.admin.nodes.remove('n2'));
  nodes.push(await world.start(NEWCOMER, ring));
  await world.until('the join has begun', () => isChanging(nodes[0]!));
  await world.until('the join has ended', () => !nodes.toSpliced(COORDINATOR, 1).some(isChanging));
  await world.pass(2000);
  for (const number of restarts === true ? [0, 1] : []) {
    await world.settled(nodes[number]!.stop());
    world.ended(number);
    nodes[number] = await world.start(number, ring);
    await world.pass(5000);
  }
  return nodes;
}

const sleep = (world: NodeWorld) =>
  new Promise<void>((resolve) => world.scheduler.schedule(1, undefined, resolve));

/** Unlike `world.run`, this leaves it to the caller to advance the time, so several may run at once. */
async function run(world: NodeWorld, node: Node, words: readonly string[]): Promise<unknown> {
  const replies = world.submit(node, words);
  while (replies.length === 0) await sleep(world);
  return plain(replies[0]!);
}

/** Resolves to the sorted keys, or to the error that ends the scan. */
async function scanAll(world: NodeWorld, node: Node): Promise<unknown> {
  const keys: string[] = [];
  let cursor = '0';
  do {
    const reply = (await run(world, node, ['SCAN', cursor, 'COUNT', '1000'])) as string | [string, string[]];
    if (typeof reply === 'string') return reply;
    cursor = reply[0];
    keys.push(...reply[1]);
  } while (cursor !== '0');
  return keys.sort().join();
}

/** Returns the distinct results of SCAN and DBSIZE at the storage nodes, from the merge until the join has ended again. */
async function listDuringMerge(fork: Fork): Promise<Set<unknown>> {
  const world = new NodeWorld('late changes', 4);
  const nodes = await forkDuringJoin(world, fork);
  const members = fork.removes === true ? [nodes[0]!, nodes[NEWCOMER]!] : nodes.toSpliced(COORDINATOR, 1);
  const scans: Promise<unknown>[] = [];
  const sizes: (readonly Reply[])[] = [];
  world.fabric.healAll();
  await world.until('the parts meet', () => members.some(isChanging));
  while (members.some(isChanging)) {
    scans.push(...members.map((node) => scanAll(world, node)));
    sizes.push(...members.map((node) => world.submit(node, ['DBSIZE'])));
    await world.pass(scans.length < 60 ? 1 : 100);
  }
  const listed = await world.settled(Promise.all(scans));
  await world.until('all have replied', () => sizes.every(({ length }) => length > 0));
  return new Set([...listed, ...sizes.flat().map((reply) => plain(reply))]);
}

const WHOLE = new Set<unknown>([KEYS.join(), KEYS.length]);

test.each([3, 6])('SCAN and DBSIZE have all keys while %i late changes repeat a join', async (ownChanges) => {
  expect(await listDuringMerge({ replicas: 2, ownChanges })).toEqual(WHOLE);
});

test('SCAN and DBSIZE have all keys if the former replicas have restarted since they dropped their records', async () => {
  expect(await listDuringMerge({ replicas: 2, ownChanges: 3, restarts: true })).toEqual(WHOLE);
});

test.each([
  { when: 'the only former replica has dropped its records', replicas: 1, ownChanges: 3 },
  { when: 'a late removal gives dropped slots back', replicas: 2, ownChanges: 0, removes: true },
])('SCAN and DBSIZE wait or fail, and omit no key, if $when', async (fork) => {
  const results = await listDuringMerge(fork);
  expect(results.isSupersetOf(WHOLE)).toBe(true);
  for (const other of results.difference(WHOLE)) expect(other).toMatch(/^-CLUSTERDOWN /);
});

async function fillFounders(world: NodeWorld, founders: number, options: StartOptions) {
  const join = world.machines.slice(0, founders).map(({ address }) => address);
  const start = (number: number, own: StartOptions = {}) =>
    world.start(number, { buckets: [BUCKET], ...options, join, ...own });
  const nodes: Node[] = [];
  for (let number = 0; number < founders; number++) nodes.push(await start(number));
  await world.until('the founders serve', () => nodes.every(({ status }) => status.ready()));
  for (const key of KEYS) expect(await world.run(nodes[0]!, ['SET', key, 'v'])).toBe('+OK');
  await world.pass(1000);
  return { nodes, start };
}

describe.each(['chord', 'managed'] as const)('in the topology %s', (topology) => {
  test('SCAN and DBSIZE succeed when the map changes while they wait for a replica', async () => {
    const world = new NodeWorld('a', 3);
    const { nodes, start } = await fillFounders(world, 2, { topology, replicas: 2 });
    nodes.push(await start(2));
    await world.until('the join has begun', () => nodes.every(isChanging));
    const results = new Set<unknown>();
    const repeat = async (list: () => Promise<unknown>): Promise<void> => {
      while (nodes.some(isChanging)) {
        results.add(await list());
        await sleep(world);
      }
    };
    const lists = nodes.flatMap((node) => [() => scanAll(world, node), () => run(world, node, ['DBSIZE'])]);
    await world.settled(Promise.all(lists.map(repeat)));
    expect(results).toEqual(WHOLE);
  });

  test('DBSIZE does not need a newcomer that has died before it got any slot', async () => {
    const world = new NodeWorld('a', 4);
    const { nodes, start } = await fillFounders(world, 3, { topology, replicas: 1 });
    await start(3);
    await world.until('the newcomer is in the map', () => nodes[0]!.status.map()!.nodes.length === 4);
    world.crash(3);
    await world.pass(5000);
    expect(await world.run(nodes[0]!, ['DBSIZE'])).toBe(KEYS.length);
  });

  test('DBSIZE combines no counts of two maps while a node leaves at level 5', async () => {
    const world = new NodeWorld('a', 6);
    const release = { version: '0.9.0', lowestLevel: 5, highestLevel: 5 };
    const { nodes, start } = await fillFounders(world, 4, { topology, replicas: 3, release });
    const staying = nodes.with(3, await start(5, { roles: ['coordinator'] }));
    await world.until('the coordinator serves', () => staying[3]!.status.ready());
    await world.pass(1000);
    const sizes: (readonly Reply[])[] = [];
    const removal = nodes[0]!.admin.nodes.remove('n4');
    await world.until('the change has begun', () => staying.some(isChanging));
    while (staying.some(isChanging)) {
      sizes.push(...staying.map((node) => world.submit(node, ['DBSIZE'])));
      await world.pass(0.5);
    }
    await world.settled(removal);
    await world.until('all have replied', () => sizes.every(({ length }) => length > 0));
    expect(new Set(sizes.flat().map((reply) => plain(reply)))).toEqual(new Set([KEYS.length]));
  });

  test('a node that has missed a join uses the new map for the requests that it has held at its start', async () => {
    const world = new NodeWorld('a', 5);
    const { nodes, start } = await fillFounders(world, 3, { topology, replicas: 1 });
    const away = await start(4, { roles: ['coordinator'] });
    await world.until('the coordinator serves', () => away.status.ready());
    await world.settled(away.stop());
    world.ended(4);
    await start(3);
    await world.pass(4000);
    expect(nodes[0]!.status.map()).toMatchObject({ nodes: { length: 5 }, replicas: { begun: 0 } });
    const back = await start(4, { roles: ['coordinator'] });
    await world.until('it takes requests', () => world.submit(back, ['DBSIZE']).length === 0);
    const replies = [['DBSIZE'], ...KEYS.map((key) => ['SET', key, 'new'])].map((words) =>
      world.submit(back, words),
    );
    await world.until('all have replied', () => replies.every(({ length }) => length > 0));
    expect(replies.flat().map((reply) => plain(reply))).toEqual([KEYS.length, ...KEYS.map(() => '+OK')]);
    await world.pass(3000);
    expect(await world.run(nodes[0]!, ['MGET', ...KEYS])).toEqual(KEYS.map(() => 'new'));
  });
});

test('a page of SCAN that is repeated in a former group asks the replicas of its cursor', async () => {
  const { nodes } = await fillFounders(new NodeWorld('a', 3), 3, { replicas: 1 });
  const map = nodes[0]!.status.map()!;
  const sets = new ReplicaSets('n1');
  sets.take(map);
  const owner = map.slotOwners[0]!;
  const former = map.slotOwners.find((group) => group !== owner)!;
  const list = (group: number) => sets.listServingReplicas(group, map.buckets[0]!.id, 0);
  expect(list(owner)).toMatchObject([{ members: [expect.any(String)] }]);
  expect(list(former)).toEqual(list(owner));
});

test('writes that a node holds at its start get the TTL that the bucket has by then', async () => {
  const world = new NodeWorld('a', 4);
  const { nodes, start } = await fillFounders(world, 3, { buckets: [{ ...BUCKET, ttlMs: 2000 }] });
  const away = await start(3, { roles: ['coordinator'] });
  await world.until('the coordinator serves', () => away.status.ready());
  await world.settled(away.stop());
  world.ended(3);
  await world.settled(nodes[0]!.admin.buckets.update('default', { ttlMs: 0 }));
  await world.pass(500);
  const back = await start(3, { roles: ['coordinator'] });
  await world.until('it takes requests', () => world.submit(back, ['DBSIZE']).length === 0);
  expect(await world.run(back, ['SET', 'kept', 'v'])).toBe('+OK');
  await world.pass(2500);
  expect(await world.run(nodes[0]!, ['GET', 'kept'])).toBe('v');
});

describe.each([
  ['an eventual bucket', { ...BUCKET, name: 'new' }],
  ['a bucket with a new replication', { name: 'new', replication: 'primary', engine: 'lmdb', ttlMs: 0 }],
] as const)('FLUSHALL empties %s', (_, bucket) => {
  test.each(['down', 'cut off'])('that was created while its node was %s', async (absence) => {
    const world = new NodeWorld('a', 3);
    const [first, , away] = await world.startAll();
    if (absence === 'down') world.crash(2, 'keep');
    else world.separate([2], [0, 1]);
    await world.pass(5000);
    await world.settled(first!.admin.buckets.create(bucket));
    expect(await world.run(first!, ['SET', 'key', 'v'], { bucket: 'new' })).toBe('+OK');
    world.fabric.healAll();
    const back = absence === 'down' ? await world.start(2) : away!;
    let replies: readonly Reply[] = [];
    await world.until('it takes the command', () => {
      replies = world.submit(back, ['FLUSHALL']);
      return replies.length === 0;
    });
    await world.until('it has replied', () => replies.length > 0);
    expect(plain(replies[0]!)).toBe('+OK');
    await world.pass(500);
    expect(await world.run(first!, ['GET', 'key'], { bucket: 'new' })).toBe(null);
  });
});

test.each(['raft', 'primary', 'quorum'] as const)(
  'FLUSHALL succeeds at a node that has missed the drop of a %s bucket',
  async (replication) => {
    const world = new NodeWorld('a', 3);
    const [first, , away] = await world.startAll();
    for (const name of ['dropped', 'kept']) {
      await world.settled(first!.admin.buckets.create({ name, replication, engine: 'lmdb', ttlMs: 0 }));
      expect(await world.run(first!, ['SET', 'key', 'v'], { bucket: name })).toBe('+OK');
    }
    await world.settled(first!.admin.buckets.create({ name: 'last', replication, engine: 'lmdb', ttlMs: 0 }));
    world.separate([2], [0, 1]);
    await world.pass(3000);
    for (const name of ['dropped', 'last']) await world.settled(first!.admin.buckets.drop(name));
    world.fabric.healAll();
    expect(await world.run(away!, ['FLUSHALL'])).toBe('+OK');
    await world.pass(500);
    expect(await world.run(first!, ['GET', 'key'], { bucket: 'kept' })).toBe(null);
  },
);

test.each(['raft', 'primary'] as const)(
  'FLUSHALL empties a %s bucket at a node that still knows an eventual one of that name',
  async (replication) => {
    const world = new NodeWorld('a', 3);
    const [first, , away] = await world.startAll();
    const bucket = { name: 'reused', engine: 'lmdb', ttlMs: 0 } as const;
    await world.settled(first!.admin.buckets.create({ ...bucket, replication: 'quorum' }));
    await world.run(first!, ['SET', 'key', 'v'], { bucket: 'reused' });
    world.separate([2], [0, 1]);
    await world.pass(3000);
    await world.settled(first!.admin.buckets.drop('reused'));
    await world.settled(first!.admin.buckets.create({ ...bucket, replication }));
    expect(await world.run(first!, ['SET', 'key', 'v'], { bucket: 'reused' })).toBe('+OK');
    world.fabric.healAll();
    expect(await world.run(away!, ['FLUSHALL'])).toBe('+OK');
    expect(await world.run(first!, ['GET', 'key'], { bucket: 'reused' })).toBe(null);
  },
);

test.each([0, 1, 2, 3, 4])(
  'FLUSHALL succeeds %i ms after the drop of a bucket has begun',
  async (delayMs) => {
    const world = new NodeWorld('a', 3);
    const [first, , other] = await world.startAll();
    for (const name of ['x', 'y']) {
      await world.settled(
        first!.admin.buckets.create({ name, replication: 'primary', engine: 'lmdb', ttlMs: 0 }),
      );
      await world.run(first!, ['SET', 'k', 'v'], { bucket: name });
    }
    await world.pass(1000);
    const dropping = first!.admin.buckets.drop('x');
    await world.pass(delayMs);
    expect(await world.run(other!, ['FLUSHALL'])).toBe('+OK');
    await world.settled(dropping);
    expect(await world.run(first!, ['GET', 'k'], { bucket: 'y' })).toBe(null);
  },
);

test('writes of one client keep their order when the map changes before the last has started', async () => {
  const world = new NodeWorld('a', 4);
  const { nodes, start } = await fillFounders(world, 3, { buckets: [{ ...BUCKET, quorum: { r: 2, w: 2 } }] });
  const [node, client] = [nodes[1]!, {}];
  await start(3);
  const writes: (readonly Reply[])[] = [];
  await world.until('the join has begun', () => {
    if (isChanging(node)) return true;
    writes.push(world.submit(node, ['SET', 'last', writes.length + 1], { client }));
    return false;
  });
  await world.until('all have replied', () => writes.every(({ length }) => length > 0));
  expect(await world.run(node, ['GET', 'last'])).toBe(String(writes.length));
});

test('a backup fails at a former replica that is cut off, although each write needs all replicas', async () => {
  const world = new NodeWorld('a', 4);
  const buckets = [{ ...BUCKET, quorum: { n: 3, r: 2, w: 3 } }];
  const { nodes, start } = await fillFounders(world, 3, { topology: 'chord', buckets });
  await world.settled(nodes[2]!.stop());
  world.ended(2);
  await start(3);
  await world.pass(5000);
  world.separate([2], [0, 1, 3]);
  const former = await start(2);
  await world.pass(1500);
  const chunks = Array.fromAsync(readBackup(former.admin.backups.make({})));
  await expect(world.settled(chunks)).rejects.toThrow('too few replicas');
});
