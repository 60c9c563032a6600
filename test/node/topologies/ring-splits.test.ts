/** Changes that two parts of a ring make during a partition, and how they merge when it heals. */
import { describe, expect, test, vi } from 'vitest';
import { newUser, type UserDescription } from '../../../src/access/user.js';
import type { BucketSpecification } from '../../../src/cluster/map.js';
import type { Node } from '../../../src/node/node.js';
import { JoinedBuckets } from '../../../src/store/eventual/joined-buckets.js';
import { computeHistoryDigest } from '../../../src/topology/chord/ring-history.js';
import { NodeWorld, type StartOptions } from '../../support/nodes/nodes.js';

const BUCKET: BucketSpecification = {
  name: 'default',
  replication: 'quorum',
  engine: 'memory',
  ttlMs: 0,
  quorum: { r: 1, w: 1 },
};
const RING: StartOptions = { topology: 'chord', buckets: [BUCKET] };
const KEYS = Array.from({ length: 30 }, (_, number) => `k${number}`);

/** A ring of four whose first two nodes do not see the others. */
class SplitRing {
  readonly world: NodeWorld;
  nodes: readonly Node[] = [];

  constructor(seed: string) {
    this.world = new NodeWorld(seed, 4);
  }

  get left(): Node {
    return this.nodes[0]!;
  }

  get right(): Node {
    return this.nodes[3]!;
  }

  async start(): Promise<void> {
    this.nodes = await this.world.startAll(RING);
  }

  async split(): Promise<void> {
    this.world.separate([0, 1], [2, 3]);
    const missed = (node: Node): number =>
      node.status.membership.states().filter(({ reachable }) => !reachable).length;
    await this.world.until('they miss each other', () => this.nodes.every((node) => missed(node) === 2));
  }

  async join(): Promise<void> {
    this.world.fabric.healAll();
    const histories = (): Set<number> =>
      new Set(this.nodes.map((node) => computeHistoryDigest(node.status.map()!)));
    await this.world.until('all know the same changes', () => histories().size === 1);
  }

  async restart(): Promise<void> {
    for (const number of this.world.machines.keys()) this.world.crash(number);
    await this.start();
  }

  async create(node: Node, name: string, changes: Partial<BucketSpecification> = {}): Promise<number> {
    return (await this.world.settled(node.admin.buckets.create({ ...BUCKET, name, ...changes }))).id;
  }

  /** Returns the keys whose writes were accepted; some keys have no replica in this part. */
  async write(node: Node, bucket: string, part: string): Promise<string[]> {
    const taken: string[] = [];
    for (const key of KEYS.map((name) => `${name}-${part}`))
      if ((await this.world.run(node, ['SET', key, `${bucket} ${part}`], { bucket })) === '+OK')
        taken.push(key);
    expect(taken.length).toBeGreaterThan(10);
    return taken;
  }

  /** Every node has these keys in the bucket, and no others. */
  async expectKeys(bucket: string, keys: readonly string[]): Promise<void> {
    const wanted = [...keys].sort().join();
    for (const node of this.nodes) {
      let found: string;
      do {
        await this.world.pass(50);
        found = ((await this.world.run(node, ['KEYS', '*'], { bucket })) as string[]).sort().join();
      } while (found.length < wanted.length);
      expect(found).toBe(wanted);
    }
  }
}

type BucketAction = 'write' | 'update' | 'flush' | 'drop' | 'create again';

const ACTIONS: readonly BucketAction[] = ['write', 'update', 'flush', 'drop', 'create again'];

/** Performs the action. Then the part writes a key with its own name, if it still has the bucket. */
async function act(ring: SplitRing, node: Node, name: string, action: BucketAction): Promise<void> {
  const { world } = ring;
  if (action === 'update') await world.settled(node.admin.buckets.update(name, { ttlMs: 3_600_000 }));
  if (action === 'flush') expect(await world.run(node, ['FLUSHDB'], { bucket: name })).toBe('+OK');
  if (action === 'drop' || action === 'create again') await world.settled(node.admin.buckets.drop(name));
  if (action === 'create again') await ring.create(node, name);
  const key = node === ring.left ? 'left' : 'right';
  if (action !== 'drop') expect(await world.run(node, ['SET', key, 'v'], { bucket: name })).toBe('+OK');
}

/** Returns a bucket's keys after the left part's action and then the right part's, or undefined if the bucket is gone. */
function keysAfter(left: BucketAction, right: BucketAction): string | undefined {
  const goes = (action: BucketAction): boolean => action === 'drop' || action === 'create again';
  if ((left === 'drop' && right !== 'create again') || (right === 'drop' && left !== 'create again'))
    return undefined;
  const keys: string[] = [];
  if (!goes(left) && !goes(right) && left !== 'flush' && right !== 'flush') keys.push('before');
  if (left === 'create again' || (!goes(left) && !goes(right) && right !== 'flush')) keys.push('left');
  if (right === 'create again' || (!goes(right) && !goes(left))) keys.push('right');
  return keys.join();
}

/** Keys of a bucket that both parts have created, and that are lost some time after they see each other. */
async function lostOfBoth(): Promise<number> {
  const ring = new SplitRing('lost');
  await ring.start();
  await ring.split();
  // A link that survives the partition delivers the writes afterwards, so that no record would have to be moved.
  await ring.world.until('the links have closed', () =>
    ring.nodes.every(
      ({ status }) =>
        ring.nodes.filter((other) => status.peers.getProblem(other.status.self().id) !== undefined).length ===
        2,
    ),
  );
  let written = 0;
  for (const [node, part] of [
    [ring.left, 'left'],
    [ring.right, 'right'],
  ] as const) {
    await ring.create(node, 'orders');
    written += (await ring.write(node, 'orders', part)).length;
  }
  await ring.join();
  await ring.world.pass(5000);
  return written - ((await ring.world.run(ring.left, ['DBSIZE'], { bucket: 'orders' })) as number);
}

describe('parts of a ring that see each other again', () => {
  test('agree on each bucket, whatever both have done with it', async () => {
    const ring = new SplitRing('pairs');
    await ring.start();
    const pairs = ACTIONS.flatMap((left) => ACTIONS.map((right) => ({ left, right })));
    const nameOf = (position: number): string => `b-${position}`;
    // A key that has a replica in both parts.
    for (const position of pairs.keys()) {
      await ring.create(ring.left, nameOf(position));
      expect(await ring.world.run(ring.left, ['SET', 'before', 'v'], { bucket: nameOf(position) })).toBe(
        '+OK',
      );
    }
    await ring.world.pass(2000);
    await ring.split();
    for (const [position, { left }] of pairs.entries()) await act(ring, ring.left, nameOf(position), left);
    for (const [position, { right }] of pairs.entries()) await act(ring, ring.right, nameOf(position), right);
    await ring.join();
    await ring.world.pass(30_000);
    for (const node of ring.nodes) {
      const found: (string | undefined)[] = [];
      for (const position of pairs.keys()) {
        const bucket = nameOf(position);
        const isThere = node.data.bucketByName(bucket) !== undefined;
        const keys = isThere
          ? ((await ring.world.run(node, ['KEYS', '*'], { bucket })) as string[])
          : undefined;
        found.push(keys?.sort().join());
      }
      const wanted = pairs.map(({ left, right }) => keysAfter(left, right));
      const describeAll = (all: readonly (string | undefined)[]): string[] =>
        pairs.map(({ left, right }, position) => `${left}, ${right}: ${all[position] ?? 'gone'}`);
      expect(describeAll(found)).toEqual(describeAll(wanted));
    }
    expect(ring.world.failures.size).toBe(0);
  });

  test('lose nothing of a bucket that both have created', async () => {
    expect(await lostOfBoth()).toBe(0);
    // Planted: nodes leave the records where they are.
    const planted = vi.spyOn(JoinedBuckets.prototype, 'moveRecords').mockReturnValue([]);
    try {
      expect(await lostOfBoth()).toBeGreaterThan(0);
    } finally {
      planted.mockRestore();
    }
  });

  test('have all buckets of both, each with its own keys and number', async () => {
    const ring = new SplitRing('other names');
    await ring.start();
    await ring.split();
    const numbers = [await ring.create(ring.left, 'orders'), await ring.create(ring.right, 'carts')];
    const orders = await ring.write(ring.left, 'orders', 'left');
    const carts = await ring.write(ring.right, 'carts', 'right');
    await ring.join();
    const check = async (): Promise<void> => {
      await ring.expectKeys('orders', orders);
      await ring.expectKeys('carts', carts);
      for (const node of ring.nodes)
        expect(['orders', 'carts'].map((name) => node.data.bucketByName(name)!.id)).toEqual(numbers);
    };
    await check();
    await ring.restart();
    await check();
  });

  test('have one bucket of a name that both have created, with the keys of both', async () => {
    const ring = new SplitRing('one name');
    await ring.start();
    await ring.split();
    await ring.create(ring.left, 'first');
    const numbers = [
      await ring.create(ring.left, 'orders'),
      await ring.create(ring.right, 'orders', { engine: 'lmdb', ttlMs: 3_600_000 }),
    ];
    const keys = [
      ...(await ring.write(ring.left, 'orders', 'left')),
      ...(await ring.write(ring.right, 'orders', 'right')),
    ];
    await ring.join();
    await ring.expectKeys('orders', keys);
    // Connections that have selected it by either number go on.
    for (const node of ring.nodes)
      expect(numbers.map((number) => node.data.bucketById(number)?.name)).toEqual(['orders', 'orders']);
    await ring.restart();
    await ring.expectKeys('orders', keys);
    await ring.world.settled(ring.right.admin.buckets.drop('orders'));
    await ring.world.until('it is gone', () =>
      ring.nodes.every((node) => node.data.bucketByName('orders') === undefined),
    );
    await ring.create(ring.left, 'orders');
    await ring.expectKeys('orders', []);
  });

  test('keep a bucket that was created again while the other part dropped the former one', async () => {
    const ring = new SplitRing('dropped');
    await ring.start();
    await ring.create(ring.left, 'orders');
    await ring.split();
    await ring.world.settled(ring.left.admin.buckets.drop('orders'));
    await ring.create(ring.left, 'orders');
    const keys = await ring.write(ring.left, 'orders', 'left');
    await ring.create(ring.right, 'later');
    await ring.create(ring.right, 'even-later');
    await ring.world.settled(ring.right.admin.buckets.drop('orders'));
    await ring.join();
    await ring.expectKeys('orders', keys);
  });

  test('allow no user what either of them has forbidden', async () => {
    const ring = new SplitRing('users');
    await ring.start();
    const set = async (node: Node, name: string, changes: Partial<UserDescription>): Promise<void> => {
      const user = node.status.map()!.users?.find((known) => known.name === name) ?? newUser(name);
      await ring.world.settled(node.admin.users.set({ ...user, ...changes }));
    };
    for (const name of ['ada', 'eve'])
      await set(ring.left, name, {
        enabled: true,
        passwords: ['old', 'kept'],
        keys: ['~*'],
        commands: ['+@all'],
      });
    await ring.split();
    // Makes the change numbers differ between the two parts.
    await ring.create(ring.left, 'orders');
    await set(ring.left, 'ada', { passwords: ['kept'] });
    await set(ring.left, 'eve', { enabled: false });
    await set(ring.right, 'ada', { keys: ['~app:*'] });
    await set(ring.right, 'eve', { passwords: ['old', 'kept', 'new'] });
    await set(ring.right, 'eve', { commands: ['+@all', '-flushall'] });
    await ring.join();
    for (const node of ring.nodes) {
      const users = new Map(node.status.map()!.users!.map((user) => [user.name, user]));
      expect(users.get('ada')).toMatchObject({ enabled: true, passwords: ['kept'], keys: ['~app:*'] });
      expect(users.get('eve')).toMatchObject({
        enabled: false,
        passwords: ['old', 'kept', 'new'],
        commands: ['+@all', '-flushall'],
      });
    }
    // A later change of a user includes both.
    await set(ring.right, 'eve', { enabled: true });
    await ring.world.until('all know it', () =>
      ring.nodes.every((node) => node.status.map()!.users!.find(({ name }) => name === 'eve')!.enabled),
    );
  });
});
