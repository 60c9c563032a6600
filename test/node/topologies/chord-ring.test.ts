/** Rings without a master, as whole nodes on simulated machines. */
import { describe, expect, test, vi } from 'vitest';
import type { BucketSpecification } from '../../../src/cluster/map.js';
import type { Node } from '../../../src/node/node.js';
import { QuorumReplica } from '../../../src/replication/quorum/quorum-replica.js';
import { testCaughtBugs } from '../../support/caught-bugs.js';
import { NodeWorld, type StartOptions } from '../../support/nodes/nodes.js';
import { plain } from '../../support/nodes/test-machine.js';

const BUCKET: BucketSpecification = {
  name: 'default',
  replication: 'quorum',
  engine: 'memory',
  ttlMs: 0,
  quorum: { r: 1, w: 1, firstFound: true, durable: true },
};
const RING: StartOptions = { topology: 'chord', buckets: [BUCKET] };

async function write(world: NodeWorld, node: Node, from: number, end: number): Promise<void> {
  for (let number = from; number < end; number++)
    expect(await world.run(node, ['SET', `k${number}`, `v${number}`])).toBe('+OK');
}

async function expectAll(world: NodeWorld, node: Node, end: number): Promise<void> {
  for (let number = 0; number < end; number++)
    expect(await world.run(node, ['GET', `k${number}`]), `k${number}`).toBe(`v${number}`);
}

const missed = (node: Node): number =>
  node.status.membership.states().filter(({ reachable }) => !reachable).length;

/** The last node holds no keys. */
async function startWithCoordinator(world: NodeWorld, options: StartOptions): Promise<Node[]> {
  const nodes: Node[] = [];
  for (const number of world.machines.keys())
    nodes.push(await world.start(number, number < 3 ? options : { ...options, roles: ['coordinator'] }));
  await world.until('they serve', () => nodes.every((node) => node.status.ready()));
  return nodes;
}

const STOOD_STILL_MS = 1000;

/** Returns the number of acknowledged writes lost through a node that was paused while their keys migrated. */
async function lostByOldRoute(): Promise<number> {
  const world = new NodeWorld('old route', 4);
  const nodes = await startWithCoordinator(world, { ...RING, replicas: 1 });
  const coordinator = nodes[3]!;
  const process = world.machines[3]!.process!;
  process.busyUntilMs = world.scheduler.nowMs + STOOD_STILL_MS;
  // When it resumes, it can hear only the node that has left.
  for (const other of [1, 2]) world.fabric.block(other, 3);
  await world.settled(nodes[1]!.admin.nodes.remove('n1'));
  await world.until('it has left', () => world.failures.has(0), 120_000);
  expect(world.scheduler.nowMs).toBeLessThan(process.busyUntilMs);
  const replies = Array.from({ length: 30 }, (_, number) =>
    world.submit(coordinator, ['SET', `k${number}`, 'v']),
  );
  await world.until('they are answered', () => replies.every(({ length }) => length > 0));
  world.crash(0);
  world.fabric.healAll();
  let lost = 0;
  for (const [number, [reply]] of replies.entries())
    if (plain(reply!) === '+OK' && (await world.run(nodes[1]!, ['GET', `k${number}`])) !== 'v') lost++;
  return lost;
}

describe('a ring without a master', () => {
  test('answers for every key at every node, after deletions too', async () => {
    const world = new NodeWorld('ring', 3);
    const nodes = await world.startAll(RING);
    await write(world, nodes[0]!, 0, 30);
    for (const node of nodes) await expectAll(world, node, 30);
    expect(await world.run(nodes[1]!, ['DEL', 'k0'])).toBe(1);
    const answers = async (): Promise<unknown[]> => {
      const found: unknown[] = [];
      for (const node of nodes) found.push(await world.run(node, ['GET', 'k0']));
      return found;
    };
    // Until all replicas know of it, a read may end with one that does not.
    while ((await answers()).some((value) => value !== null)) await world.pass(10);
  });

  test('has its keys and its buckets when all its nodes start again', async () => {
    const world = new NodeWorld('restart', 3);
    const nodes = await world.startAll(RING);
    await write(world, nodes[0]!, 0, 20);
    await world.settled(nodes[1]!.admin.buckets.create({ ...BUCKET, name: 'more' }));
    expect(await world.run(nodes[2]!, ['SET', 'k', 'v'], { bucket: 'more' })).toBe('+OK');
    for (const number of [0, 1, 2]) world.crash(number);
    const again = await world.startAll(RING);
    await expectAll(world, again[2]!, 20);
    expect(await world.run(again[0]!, ['GET', 'k'], { bucket: 'more' })).toBe('v');
    await world.settled(again[0]!.admin.buckets.drop('more'));
    await world.until('all know it', () =>
      again.every((node) => node.data.bucketByName('more') === undefined),
    );
  });

  test.each([0, 1])('lets node %i in again when it returns at once with an empty disk', async (lost) => {
    const world = new NodeWorld('empty disk', 3);
    const nodes = await world.startAll(RING);
    await write(world, nodes[2]!, 0, 20);
    await world.pass(1000);
    world.crash(lost);
    world.machines[lost]!.disk.wipe();
    const returned = await world.start(lost, RING);
    await world.until('it is ready', () => returned.status.ready());
    await expectAll(world, returned, 20);
  });

  test('changes its map while the first node accepts links and does not respond', async () => {
    const world = new NodeWorld('hanging', 3);
    const nodes = await world.startAll(RING);
    world.machines[0]!.process!.busyUntilMs = world.scheduler.nowMs + 600_000;
    await world.until('it is missed', () => missed(nodes[1]!) === 1 && missed(nodes[2]!) === 1);
    const created = await world.settled(nodes[2]!.admin.buckets.create({ ...BUCKET, name: 'more' }));
    expect(created.name).toBe('more');
  });

  test('begun by one node goes on with two of three dead once others have joined', async () => {
    const world = new NodeWorld('begun by one', 3);
    const join = [world.machines[0]!.address];
    const nodes: Node[] = [];
    for (const number of world.machines.keys()) {
      nodes.push(await world.start(number, { ...RING, join }));
      await world.until('it serves', () => nodes[number]!.status.ready());
    }
    await world.until(
      'each key has three replicas',
      () =>
        nodes[0]!.status.map()!.replicas!.begun === 0 &&
        nodes[0]!.data.bucketByName('default')!.quorum!.n === 3,
      120_000,
    );
    for (const number of [1, 2]) world.crash(number);
    await world.until('they are missed', () => missed(nodes[0]!) === 2);
    await write(world, nodes[0]!, 0, 20);
    await expectAll(world, nodes[0]!, 20);
  });

  test('takes nodes in and lets them go, and loses no key', async () => {
    const world = new NodeWorld('comings', 5);
    const first = [0, 1, 2, 3].map((number) => world.machines[number]!.address);
    const nodes: Node[] = [];
    for (const number of [0, 1, 2, 3]) nodes.push(await world.start(number, { ...RING, join: first }));
    await world.until('they serve', () => nodes.every((node) => node.status.ready()));
    await write(world, nodes[0]!, 0, 60);
    const fifth = await world.start(4, { ...RING, join: first });
    nodes.push(fifth);
    await world.until('it serves', () => fifth.status.ready());
    await write(world, fifth, 60, 90);
    await expectAll(world, fifth, 90);
    await world.settled(nodes[1]!.admin.nodes.remove('n1'));
    await write(world, nodes[2]!, 90, 100);
    await world.until('it has left', () => world.failures.has(0), 120_000);
    world.crash(0);
    await expectAll(world, nodes[4]!, 100);
    expect(await world.run(nodes[3]!, ['DBSIZE'])).toBe(100);
  });

  test.each([
    ['holds keys', RING],
    ['holds no keys', { ...RING, roles: ['coordinator'] }],
  ] as const)('knows that its first node, which %s, has left when that one exits', async (_, first) => {
    const world = new NodeWorld('first node leaves', 5);
    const nodes: Node[] = [];
    for (const number of world.machines.keys())
      nodes.push(await world.start(number, number === 0 ? first : RING));
    await world.until('they serve', () => nodes.every((node) => node.status.ready()));
    await write(world, nodes[1]!, 0, 20);
    await world.settled(nodes[1]!.admin.nodes.remove('n1'));
    await world.until('it has left', () => world.failures.has(0), 120_000);
    // Only messages that are already in flight arrive. A report that is repeated later may be too late.
    await world.pass(20);
    world.crash(0);
    for (const node of nodes.slice(1))
      expect(node.status.map()!.nodes.map(({ id }) => id)).toEqual(['n2', 'n3', 'n4', 'n5']);
  });

  test.each([1, 3])('reports an absent key at once on the only live node of %i', async (count) => {
    const world = new NodeWorld('absent key', count);
    const node = (await world.startAll(RING))[0]!;
    for (let number = 1; number < count; number++) world.crash(number);
    await world.until('the others are missed', () => missed(node) === count - 1);
    const startMs = world.scheduler.nowMs;
    expect(await world.run(node, ['EXISTS', 'absent'])).toBe(0);
    expect(world.scheduler.nowMs - startMs).toBeLessThan(500);
  });

  test('goes on with two of five nodes dead', async () => {
    const world = new NodeWorld('deaths', 5);
    const nodes = await world.startAll(RING);
    await write(world, nodes[0]!, 0, 60);
    await world.pass(2000);
    world.crash(1);
    world.crash(3);
    await world.until('they are missed', () => missed(nodes[0]!) === 2);
    await expectAll(world, nodes[4]!, 60);
    await write(world, nodes[2]!, 60, 80);
    await expectAll(world, nodes[0]!, 80);
  });

  test('copies keys from the last of three replicas once the dead ones are given up', async () => {
    const world = new NodeWorld('given up for dead', 5);
    const nodes = await world.startAll(RING);
    await write(world, nodes[0]!, 0, 20);
    await world.pass(2000);
    const [first, third, fifth] = [nodes[0]!, nodes[2]!, nodes[4]!];
    const awaited = (): readonly string[] =>
      [first, third, fifth].flatMap((node) => node.status.eventual.statistics()!.waitsFor);
    world.crash(1);
    await world.until('n2 is missed', () => missed(first) === 1);
    await world.settled(first.admin.nodes.remove('n2', true));
    // Others copy from it now.
    world.crash(3);
    await world.until('they say that they wait for n4', () => awaited().includes('n4'));
    expect(awaited()).not.toContain('n2');
    await world.settled(third.admin.nodes.remove('n4', true));
    await world.until('its keys have three replicas again', () =>
      [first, third, fifth].every(
        (node) => node.status.map()!.nodes.length === 3 && node.status.map()!.replicas!.begun === 0,
      ),
    );
    await expectAll(world, fifth, 20);
  });

  test('merges the changes of both sides when a partition heals', async () => {
    const world = new NodeWorld('parts', 4);
    const nodes = await world.startAll(RING);
    const bucket = (name: string): BucketSpecification => ({ ...BUCKET, name });
    world.separate([0, 1], [2, 3]);
    await world.pass(3000);
    await world.settled(nodes[0]!.admin.buckets.create(bucket('left')));
    await world.settled(nodes[3]!.admin.buckets.create(bucket('right')));
    world.fabric.healAll();
    await world.until('all know both', () =>
      nodes.every((node) => ['left', 'right'].every((name) => node.data.bucketByName(name) !== undefined)),
    );
    expect(new Set(nodes.map((node) => node.data.bucketByName('left')!.id)).size).toBe(1);
    expect(new Set(nodes.map((node) => node.status.map()!.epoch)).size).toBe(1);
  });

  test('loses no key when both parts have taken in nodes and written to them', async () => {
    const world = new NodeWorld('grown parts', 6);
    const first = [0, 1, 2, 3].map((number) => world.machines[number]!.address);
    const nodes: Node[] = [];
    for (const number of [0, 1, 2, 3]) nodes.push(await world.start(number, { ...RING, join: first }));
    await world.until('they serve', () => nodes.every((node) => node.status.ready()));
    await write(world, nodes[0]!, 0, 20);
    world.separate([0, 1, 4], [2, 3, 5]);
    for (const number of [4, 5]) nodes.push(await world.start(number, { ...RING, join: first }));
    // They cannot take over from the nodes that are cut off, and others answer for them.
    await world.until('each part has taken one in', () =>
      nodes.every(
        (node) =>
          node.status.state().phase === 'serving' &&
          node.status.lifecycle.readinessReasons().every(({ isCovered }) => isCovered === true),
      ),
    );
    await write(world, nodes[4]!, 20, 60);
    await write(world, nodes[5]!, 60, 100);
    world.fabric.healAll();
    await world.until(
      'all have the same nodes, and their keys',
      () =>
        nodes.every(
          (node) => node.status.map()!.nodes.length === 6 && node.status.map()!.replicas!.begun === 0,
        ),
      120_000,
    );
    for (const node of [nodes[0]!, nodes[5]!]) await expectAll(world, node, 100);
  });

  test.each([0, 8])(
    'keeps the writes of nodes that were removed while cut off with %i map changes, and then stops them',
    async (buckets) => {
      const world = new NodeWorld('given up', 5);
      const nodes = await world.startAll({ ...RING, replicas: 2 });
      await write(world, nodes[1]!, 0, 20);
      await world.pass(1000);
      const names = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'].slice(0, buckets);
      // No key has both of its replicas there.
      world.separate([1, 2, 4], [0, 3]);
      await world.until('they miss each other', () => nodes.every((node) => missed(node) >= 2));
      for (const name of names) await world.settled(nodes[0]!.admin.buckets.create({ ...BUCKET, name }));
      for (const id of ['n1', 'n4']) await world.settled(nodes[1]!.admin.nodes.remove(id));
      await world.until('they are gone', () => nodes[1]!.status.map()!.nodes.length === 3, 120_000);
      const written: string[] = [];
      for (let number = 0; number < 40; number++)
        if ((await world.run(nodes[0]!, ['SET', `late${number}`, 'v'])) === '+OK')
          written.push(`late${number}`);
      expect(written.length).toBeGreaterThan(10);
      world.fabric.healAll();
      await world.until('they have left', () => world.failures.has(0) && world.failures.has(3));
      expect(world.failures.get(3)!.message).toBe("node 'n4' has left the cluster");
      for (const number of [0, 3]) world.crash(number);
      await expectAll(world, nodes[4]!, 20);
      for (const key of written) expect(await world.run(nodes[2]!, ['GET', key]), key).toBe('v');
      for (const name of names) expect(nodes[2]!.data.bucketByName(name)).toBeDefined();
    },
  );

  test('keeps links with neighbours alone, and answers for every key at every node all the same', async () => {
    const world = new NodeWorld('links', 20);
    const nodes = await world.startAll(RING);
    const links = nodes.map((node) => node.status.ringPosition()!.links);
    expect(links.reduce((sum, count) => sum + count) / links.length).toBeLessThan(15);
    await write(world, nodes[0]!, 0, 20);
    for (const node of [nodes[7]!, nodes[16]!]) await expectAll(world, node, 20);
    for (const number of [3, 11]) world.crash(number);
    const others = nodes.filter((_, number) => number !== 3 && number !== 11);
    await world.until('all miss them', () => others.every((node) => missed(node) === 2));
    await expectAll(world, nodes[7]!, 20);
  });

  test.each([1, 4])('knows the next %i nodes, as its configuration says', async (successors) => {
    const world = new NodeWorld('successors', 7);
    const nodes = await world.startAll({ ...RING, successors });
    await world.until('all know them', () =>
      nodes.every((node) => node.status.ringPosition()!.successors.length === successors),
    );
  });

  test('takes no write by a route that is out of date', async () => {
    expect(await lostByOldRoute()).toBe(0);
    // Planted: replicas take whatever they are sent, and coordinators go on with what they have sent by routes that changed.
    const planted = [
      vi.spyOn(QuorumReplica.prototype, 'refuses').mockReturnValue(false),
      vi.spyOn(QuorumReplica.prototype, 'replicasChanged').mockReturnValue(),
    ];
    try {
      expect(await lostByOldRoute()).toBeGreaterThan(0);
    } finally {
      for (const spy of planted) spy.mockRestore();
    }
  });

  test('reads from the replicas that answer fastest, and tells all nodes how much each has to do', async () => {
    const world = new NodeWorld('fastest', 4);
    const buckets = [{ ...BUCKET, quorum: { r: 1, w: 1 } }];
    const nodes = await startWithCoordinator(world, { ...RING, buckets });
    const coordinator = nodes[3]!;
    await write(world, coordinator, 0, 20);
    const slow = world.machines[0]!.process!;
    const standStill = (): void => {
      slow.busyUntilMs = world.scheduler.nowMs + 18;
      world.scheduler.schedule(20, undefined, standStill);
    };
    standStill();
    await expectAll(world, coordinator, 20);
    const beganMs = world.scheduler.nowMs;
    for (let round = 0; round < 3; round++) await expectAll(world, coordinator, 20);
    // If a third of the reads went to the slow node, they would take three times as long.
    expect(world.scheduler.nowMs - beganMs).toBeLessThan(60 * 2);
    const rateOf = (node: Node): number =>
      node.status.membership.states().find(({ id }) => id === coordinator.id)?.load?.requestsPerSecond ?? 0;
    await world.until('all know', () => nodes.every((node) => rateOf(node) > 0));
  });
});

test('a node drops its successor when that dies', async () => {
  const world = new NodeWorld('dead successor', 3);
  const [node] = await world.startAll(RING);
  const countSuccessors = (): number => node!.status.ringPosition()!.successors.length;
  await world.until('it knows both others', () => countSuccessors() === 2);
  for (const number of [1, 2]) world.crash(number);
  await world.until('it has dropped one', () => countSuccessors() < 2, 20_000);
});

testCaughtBugs({ 'keeps-dead-successors': 'drops its successor' });
