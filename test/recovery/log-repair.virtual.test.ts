/** Nodes whose logs have lost records: they get them back from each other before they take part in anything. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { rot, takesOnlyUnsynced, withRottenEntries } from '../../sim/faults/rotten-log.js';
import { changeLimits } from '../../sim/limits.js';
import { LIMITS } from '../../src/base/limits.js';
import type { BucketSpecification } from '../../src/cluster/map.js';
import type { Node } from '../../src/node/node.js';
import { variants } from '../support/effort.js';
import { segmentsOf, spoil, tailOf, tamper } from '../support/nodes/damage.js';
import { EVENTUAL_BUCKET, NodeWorld, SPREAD_BUCKET } from '../support/nodes/nodes.js';

const OPEN_BUCKET = { ...SPREAD_BUCKET, name: 'open', replication: 'mencius' as const };
const LED_BUCKET: BucketSpecification = {
  ...SPREAD_BUCKET,
  name: 'led',
  replication: 'primary',
  primary: { acks: 1 },
};
const BUCKETS = {
  buckets: [SPREAD_BUCKET, EVENTUAL_BUCKET, OPEN_BUCKET, LED_BUCKET],
  checkpointIntervalMs: 3_600_000,
};

/** A repair waits this long for an absent member before it may give up. Until then it only repeats its requests. */
const SHORT_WAIT = { powerLossTimeoutMs: 3000 };

const NAMES = BUCKETS.buckets.map(({ name }) => name);

async function write(world: NodeWorld, from: number, to: number): Promise<void> {
  const node = [...world.nodes.values()][0]!;
  for (let i = from; i < to; i++)
    for (const bucket of NAMES)
      expect(await world.run(node, ['SET', `k${i}`, `v${i}`], { bucket })).toBe('+OK');
}

async function expectAll(world: NodeWorld, count: number): Promise<void> {
  for (const node of world.nodes.values())
    for (let i = 0; i < count; i++)
      for (const bucket of NAMES)
        expect(await world.run(node, ['GET', `k${i}`], { bucket }), `${node.id} ${bucket} ${i}`).toBe(
          `v${i}`,
        );
}

function loseLog(world: NodeWorld, number: number): void {
  world.crash(number, 'keep');
  const { disk } = world.machines[number]!;
  const { directories, files } = disk.image();
  disk.putBack({ directories, files: files.filter(({ path }) => !path.endsWith('.log')) }, { copied: false });
}

test('the simulator damages only the whole batches of a segment that a full disk has cut short', async () => {
  const world = new NodeWorld('cut short', 1);
  const [node] = await world.startAll();
  for (const key of ['a', 'b']) expect(await world.run(node!, ['SET', key, 'v'])).toBe('+OK');
  const { disk } = world.machines[0]!;
  const path = segmentsOf(disk)[0]!;
  const { bytes } = disk.image().files.find((file) => file.path === path)!;
  const tail = tailOf(disk, path);
  for (let end = tail - 40; end < tail; end++)
    expect(rot(Buffer.from(bytes.subarray(0, end)), 0, 1)).toBeGreaterThan(0);
});

test('the simulator damages no entry after the last deferred sync', async () => {
  const world = new NodeWorld('unsynced', 1);
  const [node] = await world.startAll({ sync: 'never', checkpointIntervalMs: 3_600_000 });
  const { disk } = world.machines[0]!;
  const path = segmentsOf(disk)[0]!;
  const tail = tailOf(disk, path);
  for (const key of ['a', 'b']) expect(await world.run(node!, ['SET', key, 'v'])).toBe('+OK');
  const [intact, rotten] = [disk.image(), withRottenEntries(disk.image(), 0, 1)].map(({ files }) =>
    files.find((file) => file.path === path)!.bytes.subarray(tail, tailOf(disk, path)),
  );
  expect(intact!.length).toBeGreaterThan(0);
  expect(rotten).toEqual(intact);
});

test.each([
  ['never', true],
  ['always', false],
] as const)(
  'with sync %s, the simulator spares a log that would lose its last write: %s',
  async (sync, isSpared) => {
    const world = new NodeWorld('cut', 1);
    const [node] = await world.startAll({ sync, checkpointIntervalMs: 3_600_000 });
    const { disk } = world.machines[0]!;
    const path = segmentsOf(disk)[0]!;
    expect(await world.run(node!, ['SET', 'a', 'v'])).toBe('+OK');
    const image = disk.image();
    const takesOnlyUnsyncedFrom = (end: number): boolean =>
      takesOnlyUnsynced(image, {
        ...image,
        files: image.files.map((file) =>
          file.path === path ? { ...file, bytes: file.bytes.subarray(0, end) } : file,
        ),
      });
    expect(takesOnlyUnsyncedFrom(tailOf(disk, path) - 20)).toBe(isSpared);
    expect(takesOnlyUnsyncedFrom(0)).toBe(false);
  },
);

describe('a log with damaged records', () => {
  test.each(variants([0.5, 0.999, 0.2, 0.8], 2))('is repaired from running nodes (at %d)', async (share) => {
    const world = new NodeWorld(`one ${share}`, 3);
    await world.startAll(BUCKETS);
    await write(world, 0, 30);
    world.crash(2, 'keep');
    const { disk } = world.machines[2]!;
    const path = segmentsOf(disk)[0]!;
    spoil(disk, path, Math.floor(tailOf(disk, path) * share));
    await write(world, 30, 40);
    const returned = await world.settled(world.start(2, BUCKETS));
    await world.until(
      'the node is back',
      () => returned.status.ready() && returned.status.eventual.statistics()?.filling === false,
    );
    expect(segmentsOf(disk)).not.toContain(path);
    await expectAll(world, 40);
    expect(world.failures.size).toBe(0);
  });

  test('is repaired when all nodes start with damage of their own', async () => {
    const world = new NodeWorld('all', 3);
    await world.startAll(BUCKETS);
    await write(world, 0, 40);
    let places = 0;
    for (const [number, { disk }] of world.machines.entries()) {
      world.crash(number, 'keep');
      for (const path of segmentsOf(disk))
        tamper(disk, path, (bytes) => {
          places += rot(bytes, number, 3);
        });
    }
    expect(places).toBeGreaterThan(50);
    const nodes = await world.settled(Promise.all([0, 1, 2].map((number) => world.start(number, BUCKETS))));
    await world.until('all are back', () =>
      nodes.every((node) => node.status.ready() && node.status.eventual.statistics()?.filling === false),
    );
    await expectAll(world, 40);
    expect(world.failures.size).toBe(0);
  });
});

test('a node that cannot repair its log while another one is away starts empty, when the others are enough', async () => {
  onTestFinished(changeLimits(SHORT_WAIT));
  const world = new NodeWorld('given up', 5);
  const options = { buckets: [SPREAD_BUCKET], replicas: 5 };
  const [first] = await world.startAll(options);
  for (let i = 0; i < 10; i++) expect(await world.run(first!, ['SET', `k${i}`, 'v'])).toBe('+OK');
  // The node is deposed with a log that is longer than the others'.
  world.separate([4], [0, 1, 2, 3]);
  for (let i = 0; i < 100; i++) {
    world.submit(world.nodes.get(4)!, ['SET', `lost${i}`, 'v']);
    await world.pass(2);
  }
  world.crash(3, 'keep');
  world.crash(4, 'keep');
  world.fabric.healAll();
  const { disk } = world.machines[4]!;
  const path = segmentsOf(disk)[0]!;
  const tail = tailOf(disk, path);
  tamper(disk, path, (bytes) => bytes.fill(0, tail - 10));
  const returned = await world.settled(world.start(4, options));
  await world.until('the node is back', () => returned.status.ready());
  expect(returned.status.map()?.nodes.find(({ id }) => id === 'n5')?.forgot).toBe(true);
  for (let i = 0; i < 10; i++) expect(await world.run(returned, ['GET', `k${i}`])).toBe('v');
});

test.each(['nothing', 'only its first entries'])(
  'a node that cannot repair its log keeps it while the other members have %s',
  async (what) => {
    onTestFinished(changeLimits(SHORT_WAIT));
    const world = new NodeWorld('newcomers', 5);
    const options = { replicas: 5, join: [world.machines[0]!.address], heartbeatIntervalMs: 100 };
    const first = await world.start(0, options);
    await world.until('it is ready', () => first.status.ready());
    expect(await world.run(first, ['SET', 'k', 'v'])).toBe('+OK');
    const newcomers = await Promise.all([1, 2, 3, 4].map((number) => world.start(number, options)));
    await world.until('all know the new members', () =>
      [first, ...newcomers].every(({ status }) => status.map()?.groups[1]?.members.length === 5),
    );
    if (what !== 'nothing') {
      const hasEntries = ({ status }: Node): boolean =>
        status.groupStatus().every(({ local }) => (local?.lastIndex ?? 0) > 0);
      await world.until('the new members have entries', () => newcomers.slice(0, 3).every(hasEntries));
      world.separate([0], [1, 2, 3, 4]);
      for (const key of ['a', 'b', 'c']) {
        world.submit(first, ['SET', key, 'v']);
        await world.pass(10);
      }
    }
    world.crash(0, 'keep');
    world.crash(4, 'keep');
    world.fabric.healAll();
    const { disk } = world.machines[0]!;
    const path = segmentsOf(disk)[0]!;
    const tail = tailOf(disk, path);
    tamper(disk, path, (bytes) => bytes.fill(0, tail - 10));
    const starting = world.start(0, options);
    await world.pass(LIMITS.powerLossTimeoutMs + 10_000);
    expect(world.nodes.has(0)).toBe(false);
    await world.settled(Promise.all([starting, world.start(4, options)]));
    await world.until('it is ready again', () => world.nodes.get(0)!.status.ready());
    expect(await world.run(world.nodes.get(0)!, ['GET', 'k'])).toBe('v');
  },
);

test('a departing member that has lost its log does not start before all members have reported theirs', async () => {
  const world = new NodeWorld('departing', 4);
  const options = { buckets: [SPREAD_BUCKET], checkpointIntervalMs: 3_600_000 };
  const [first, , departing] = await world.startAll(options);
  // The change cannot complete while the new member is away.
  world.crash(3, 'keep');
  await world.settled(first!.admin.nodes.remove('n3'));
  await world.pass(3000);
  const groups = departing!.status.map()!.groups.filter(({ members }) => members.includes('n2'));
  expect(groups.flatMap(({ members }) => members)).not.toContain('n3');
  expect(groups.flatMap((group) => group.departing ?? [])).toContain('n3');
  world.crash(1, 'keep');
  loseLog(world, 2);
  const starting = [world.start(2, options), world.start(3, options)];
  await world.pass(5000);
  expect(world.nodes.has(2)).toBe(false);
  await world.settled(Promise.all([...starting, world.start(1, options)]));
  await world.until('the node has left', () => world.failures.has(2));
  expect(world.failures.get(2)).toMatchObject({ code: 'NODE_REMOVED' });
});

describe('a log whose oldest segment is missing', () => {
  const options = { checkpointIntervalMs: 3_600_000 };

  /** Only that segment has the first write, and the terms and votes. */
  async function startAndLoseOldest(nodes: number): Promise<NodeWorld> {
    onTestFinished(changeLimits({ logSegmentBytes: 16_384, logFillBytes: 4096, logRelocationBytes: 0 }));
    const world = new NodeWorld('oldest segment', nodes);
    const [node] = await world.startAll(options);
    expect(await world.run(node!, ['SET', 'first', 'v'])).toBe('+OK');
    const { disk } = world.machines[0]!;
    while (segmentsOf(disk).length < 3) await world.run(node!, ['SET', 'large', 'x'.repeat(2000)]);
    world.crash(0, 'keep');
    const { directories, files } = disk.image();
    const [oldest] = segmentsOf(disk);
    disk.putBack({ directories, files: files.filter(({ path }) => path !== oldest) }, { copied: false });
    return world;
  }

  test('is repaired when all members have reported, since each may have the only other copy of an entry', async () => {
    const world = await startAndLoseOldest(3);
    world.crash(1, 'keep');
    const starting = world.start(0, options);
    await world.pass(5000);
    expect(world.nodes.has(0)).toBe(false);
    const [repaired] = await world.settled(Promise.all([starting, world.start(1, options)]));
    await world.until('all are ready', () => [...world.nodes.values()].every(({ status }) => status.ready()));
    expect(await world.run(repaired, ['GET', 'first'])).toBe('v');
  });

  test.each([false, true])(
    'keeps an only node from starting, and is named (beside a changed byte: %s)',
    async (isChanged) => {
      const world = await startAndLoseOldest(1);
      const { disk } = world.machines[0]!;
      if (isChanged)
        tamper(disk, segmentsOf(disk)[0]!, (bytes) => {
          bytes[bytes.indexOf('xxxx')] = 0;
        });
      await expect(world.settled(world.start(0, options))).rejects.toMatchObject({
        code: 'LOG_DAMAGED',
        message: expect.stringContaining('0000000001.log at offset 0: the oldest segments'),
      });
    },
  );
});

test('a log is repaired whose newest segment is missing before it has had a batch', async () => {
  onTestFinished(changeLimits({ logSegmentBytes: 16_384, logFillBytes: 4096 }));
  const world = new NodeWorld('empty newest segment', 3);
  const [node] = await world.startAll();
  expect(await world.run(node!, ['SET', 'first', 'v'])).toBe('+OK');
  const { disk } = world.machines[0]!;
  const readManifest = (): string =>
    String(disk.image().files.find(({ path }) => path === '/data/log.json')?.bytes);
  const before = readManifest();
  await world.run(node!, ['SET', 'large', 'x'.repeat(16_384)]);
  world.submit(node!, ['SET', 'next', 'v']);
  await world.until('the next segment is recorded', () => readManifest() !== before);
  world.crash(0, 'keep');
  const { directories, files } = disk.image();
  const newest = segmentsOf(disk).at(-1);
  disk.putBack({ directories, files: files.filter(({ path }) => path !== newest) }, { copied: false });
  const repaired = await world.settled(world.start(0));
  // A gap in the numbers would make a crash during the repair final.
  expect(segmentsOf(disk)[0]).toBe(newest);
  await world.until('it is ready', () => repaired.status.ready());
  expect(await world.run(repaired, ['GET', 'first'])).toBe('v');
});

describe('a small file that is damaged', () => {
  const files = ['node.json', 'log.json', 'log.end', 'starts.json', 'cluster.json'];

  test.each(files)('%s is rebuilt', async (name) => {
    const world = new NodeWorld(`small ${name}`, 3);
    const options = { ...BUCKETS, checkpointIntervalMs: 300 };
    await world.startAll(options);
    await write(world, 0, 5);
    await world.pass(1000);
    world.crash(1, 'keep');
    tamper(world.machines[1]!.disk, `/data/${name}`, (bytes) => {
      for (const at of [10, 20, 532]) if (at < bytes.length) bytes[at]! ^= 4;
    });
    const returned = await world.settled(world.start(1, options));
    await world.until('the node is back', () => returned.status.ready());
    await expectAll(world, 5);
    expect(world.failures.size).toBe(0);
  });

  test.each(files)('%s of an only node is rebuilt', async (name) => {
    const world = new NodeWorld(`small alone ${name}`, 1);
    const options = { buckets: [SPREAD_BUCKET], checkpointIntervalMs: 300 };
    const [node] = await world.startAll(options);
    expect(await world.run(node!, ['SET', 'k', 'v'])).toBe('+OK');
    await world.pass(1000);
    world.crash(0, 'keep');
    tamper(world.machines[0]!.disk, `/data/${name}`, (bytes) => {
      for (const at of [10, 20, 532]) if (at < bytes.length) bytes[at]! ^= 4;
    });
    const returned = await world.settled(world.start(0, options));
    await world.until('the node is back', () => returned.status.ready());
    expect(await world.run(returned, ['GET', 'k'])).toBe('v');
  });
});

test('a log is repaired from a log replica, and that one from the data nodes', async () => {
  const world = new NodeWorld('log replica', 3);
  const options = { buckets: [SPREAD_BUCKET], checkpointIntervalMs: 3_600_000 };
  const start = (number: number) =>
    world.start(number, number === 2 ? { ...options, roles: ['log'] } : options);
  const untilAllServe = (): Promise<void> =>
    world.until(
      'all serve',
      () => world.nodes.size === 3 && [...world.nodes.values()].every((node) => node.status.ready()),
    );
  const put = async (key: string): Promise<void> =>
    expect(await world.run(world.nodes.get(0)!, ['SET', key, 'value'])).toBe('+OK');

  for (const number of [0, 1, 2]) await start(number);
  await untilAllServe();
  for (let number = 0; number < 10; number++) await put(`on all ${number}`);
  loseLog(world, 2);
  await world.settled(start(2));
  await untilAllServe();

  world.crash(1, 'keep');
  for (let number = 0; number < 10; number++) await put(`on two ${number}`);
  loseLog(world, 0);
  await world.settled(Promise.all([start(0), start(1)]));
  await untilAllServe();
  for (const key of ['on all 9', 'on two 0', 'on two 9'])
    expect(await world.run(world.nodes.get(0)!, ['GET', key])).toBe('value');
  expect(world.failures.size).toBe(0);
});
