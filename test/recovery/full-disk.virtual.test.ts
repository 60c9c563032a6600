/** Nodes with full disks reject only requests that need space, and only when too few other nodes have any. */

import { describe, expect, onTestFinished, test, vi } from 'vitest';
import type { SimulatedDisk } from '../../sim/env/disk.js';
import { LIMITS } from '../../src/base/limits.js';
import { encodeTransaction } from '../../src/commands/internal/transaction.js';
import { EngineHost } from '../../src/engine/engine-host.js';
import type { StoreFile } from '../../src/engine/types.js';
import { NodeLifecycle } from '../../src/node/lifecycle.js';
import type { Node } from '../../src/node/node.js';
import { Checkpointer } from '../../src/replication/checkpointer.js';
import { EVENTUAL_BUCKET, NodeWorld, SPREAD_BUCKET, type StartOptions } from '../support/nodes/nodes.js';
import { bytes, command } from '../support/nodes/test-machine.js';

const LITTLE_BYTES = 2 ** 29;

/** Leaves little free space at first, and then none. */
async function fill(
  world: NodeWorld,
  nodes: readonly Node[],
  disks: readonly SimulatedDisk[],
): Promise<void> {
  for (const disk of disks) disk.freeBytes = LITTLE_BYTES;
  await world.until('room runs low', () => nodes.every((node) => node.status.disk().state === 'low'));
  await world.pass(1000);
  for (const disk of disks) disk.freeBytes = 0;
  await world.until('the disks are full', () => nodes.every((node) => node.status.disk().state === 'full'));
}

const leads = (node: Node): boolean =>
  node.status.groupStatus().some(({ local }) => local?.role === 'leader');

describe('a cluster of three', () => {
  test('goes on when one disk is full: others lead its groups until space is freed', async () => {
    const world = new NodeWorld('one full disk', 3, { keys: 'spread' });
    const [first, second, third] = await world.startAll();
    await world.until('the second leads', () => leads(second!));
    const { disk } = world.machines[1]!;
    await fill(world, [second!], [disk]);
    await world.until('others lead', () => !leads(second!) && first!.status.ready() && third!.status.ready());
    for (const node of [first!, second!, third!])
      for (let key = 0; key < 20; key++)
        expect(await world.run(node, ['SET', `k${key}`, `of ${node.id}`])).toBe('+OK');
    disk.empty();
    await world.until('it leads again', () => leads(second!));
    expect(second!.status.disk().state).toBe('ample');
    expect(await world.run(second!, ['GET', 'k3'])).toBe('of n3');
  });

  test('rejects writes that need space when most disks are full, but still reads and deletes', async () => {
    const world = new NodeWorld('full disks', 3, { keys: 'spread' });
    const nodes = await world.startAll();
    const [first, second, third] = nodes;
    for (const key of ['a', 'b', 'c', 'd']) expect(await world.run(first!, ['SET', key, 'x'])).toBe('+OK');
    const disks = [0, 1].map((number) => world.machines[number]!.disk);
    await fill(world, [first!, second!], disks);
    await world.pass(2000);
    for (const node of nodes) {
      expect(await world.run(node, ['SET', 'a', 'y'])).toMatch(/^-MISCONF .*full/);
      expect(await world.run(node, ['GET', 'a'])).toBe('x');
    }
    const runInTransaction = (name: string, ...words: string[]): Promise<unknown> => {
      const commands = [{ bucketId: 0, definition: command(name), args: words.map(bytes) }];
      return world.run(first!, ['quoin.exec', ...encodeTransaction(bytes('a'), [], commands)]);
    };
    expect(await runInTransaction('SET', 'a', 'y')).toMatch(/^-MISCONF .*full/);
    expect(await runInTransaction('GET', 'a')).toEqual(['x']);
    expect(await world.run(first!, ['DEL', 'b'])).toBe(1);
    expect(await world.run(third!, ['DEL', 'c'])).toBe(1);
    world.crash(0);
    const again = await world.start(0);
    await world.until('it is ready', () => again.status.ready());
    expect(await world.run(again, ['DEL', 'd'])).toBe(1);
    for (const disk of disks) disk.empty();
    await world.until('space is freed', () =>
      [again, second!].every((node) => node.status.disk().state === 'ample'),
    );
    await world.pass(1000);
    for (const node of [again, second!, third!]) expect(await world.run(node, ['SET', 'b', 'z'])).toBe('+OK');
  });

  test('writes to eventual buckets while w replicas have space, and the others get it later', async () => {
    const world = new NodeWorld('full disk of a replica', 3, { keys: 'spread' });
    const [first, second, third] = await world.startAll();
    await world.settled(first!.admin.buckets.create(EVENTUAL_BUCKET));
    await world.until('all know the bucket', () =>
      [second!, third!].every((node) => node.data.bucketByName('eventual') !== undefined),
    );
    const options = { bucket: 'eventual' };
    const { disk } = world.machines[1]!;
    await fill(world, [second!], [disk]);
    await world.pass(1000);
    expect(await world.run(first!, ['SET', 'key', 'x'], options)).toBe('+OK');
    expect(await world.run(third!, ['GET', 'key'], options)).toBe('x');
    expect(await world.run(second!, ['SET', 'key', 'y'], options)).toMatch(/^-MISCONF /);
    disk.empty();
    await world.until('space is freed', () => second!.status.disk().state === 'ample');
    world.crash(0);
    // Only the second and the third are left.
    await world.pass(30_000);
    expect(await world.run(second!, ['GET', 'key'], { ...options, quorum: { r: 1 } })).toBe('x');
  });
});

test.each(['interval', 'never'] as const)(
  'with sync %s, a kill loses no deletion that follows a write which the disk has rejected without warning',
  async (sync) => {
    const world = new NodeWorld('suddenly full', 1);
    const quorum = { n: 1, r: 1, w: 1 };
    const options = { buckets: [SPREAD_BUCKET, { ...EVENTUAL_BUCKET, quorum }], sync };
    const eventual = { bucket: 'eventual' };
    const [node] = await world.startAll(options);
    expect(await world.run(node!, ['SET', 'deleted', 'x'], eventual)).toBe('+OK');
    const { disk } = world.machines[0]!;
    // The value outgrows the zeros at the end of the segment.
    const value = 'x'.repeat(LIMITS.logFillBytes / 2);
    expect(await world.run(node!, ['SET', 'first', value])).toBe('+OK');
    disk.freeBytes = 0;
    world.submit(node!, ['SET', 'second', value]);
    await world.until('the disk rejects the write', () => disk.counters.refusedWrites > 0);
    await world.pass(10);
    disk.empty();
    expect(await world.run(node!, ['DEL', 'deleted'], eventual)).toBe(1);
    world.crash(0, 'keep');
    const again = await world.start(0, options);
    await world.until('it is ready', () => again.status.ready());
    expect(await world.run(again, ['GET', 'deleted'], eventual)).toBeNull();
  },
);

test('a node that has failed begins no checkpoint, because it may have applied a part of an entry', async () => {
  onTestFinished(() => void vi.restoreAllMocks());
  const world = new NodeWorld('failed node', 1);
  const [node] = await world.startAll();
  const tick = vi.spyOn(Checkpointer.prototype, 'tick').mockImplementation(() => {
    throw new Error('an entry fails');
  });
  await world.until('the node fails', () => node!.status.state().phase === 'failed');
  const checkpoint = vi.spyOn(EngineHost.prototype, 'checkpoint');
  (tick.mock.contexts[0] as Checkpointer).request(() => {});
  expect(checkpoint).not.toHaveBeenCalled();
});

test('a node that meets an error while it stops writes no last checkpoint', async () => {
  onTestFinished(() => void vi.restoreAllMocks());
  const world = new NodeWorld('error in a stop', 3);
  const [node] = await world.startAll();
  const finish = vi.spyOn(Checkpointer.prototype, 'finish');
  const stop = vi.spyOn(NodeLifecycle.prototype, 'stop');
  const stopping = node!.stop();
  (stop.mock.contexts[0] as NodeLifecycle).fail(new Error('an entry fails'));
  await world.settled(stopping);
  expect(finish).not.toHaveBeenCalled();
});

describe('after a power loss with deferred syncs', () => {
  const OPTIONS: StartOptions = { buckets: [SPREAD_BUCKET, EVENTUAL_BUCKET], sync: 'interval' };
  const EVENTUAL = { bucket: 'eventual' };

  /** Starts a cluster that has one eventual key on all disks, and then fills the disk of the first node. */
  async function startWithFullDisk(): Promise<[NodeWorld, Node[]]> {
    const world = new NodeWorld('power loss and a full disk', 3);
    const nodes = await world.startAll(OPTIONS);
    expect(await world.run(nodes[0]!, ['SET', 'old', 'x'], EVENTUAL)).toBe('+OK');
    await fill(world, [nodes[0]!], [world.machines[0]!.disk]);
    await world.pass(2000);
    return [world, nodes];
  }

  test('a node with a full disk and without eventual buckets becomes ready', async () => {
    const world = new NodeWorld('no eventual bucket', 3);
    const [first] = await world.startAll({ sync: 'interval' });
    await fill(world, [first!], [world.machines[0]!.disk]);
    world.crash(0, 'lose');
    const again = await world.start(0, { sync: 'interval' });
    await world.until('it is ready', () => again.status.ready());
    expect(again.status.disk().state).toBe('full');
  });

  test('a node with a full disk that lacks no record serves reads', async () => {
    const [world] = await startWithFullDisk();
    world.crash(0, 'lose');
    const again = await world.start(0, OPTIONS);
    await world.until('it is ready', () => again.status.ready());
    expect(again.status.disk().state).toBe('full');
    expect(await world.run(again, ['GET', 'old'], { ...EVENTUAL, quorum: { r: 3 } })).toBe('x');
  });

  test('a node becomes ready although the disk of another replica is full', async () => {
    const [world, nodes] = await startWithFullDisk();
    expect(await world.run(nodes[1]!, ['SET', 'new', 'y'], EVENTUAL)).toBe('+OK');
    world.crash(1, 'lose');
    const again = await world.start(1, OPTIONS);
    await world.until('it is ready', () => again.status.ready());
    expect(await world.run(again, ['GET', 'new'], EVENTUAL)).toBe('y');
    expect(nodes[0]!.status.eventual.statistics()?.repair.keysMended).toBe(0);
  });

  test('a node with a full disk that lacks records says so, and takes them once it has space', async () => {
    const [world, nodes] = await startWithFullDisk();
    world.crash(0, 'lose');
    const again = await world.start(0, OPTIONS);
    await world.until('it has measured its disk', () => again.status.disk().state === 'full');
    expect(await world.run(nodes[1]!, ['SET', 'new', 'y'], EVENTUAL)).toBe('+OK');
    await world.until('it says why it is not ready', () =>
      again.status.lifecycle
        .readinessReasons()
        .some(({ text }) => text.includes('disk space for its records')),
    );
    world.machines[0]!.disk.empty();
    await world.until('it is ready', () => again.status.ready());
    for (const number of [1, 2]) world.crash(number);
    expect(await world.run(again, ['GET', 'new'], { ...EVENTUAL, quorum: { r: 1 } })).toBe('y');
  });
});

test('a deletion on a full disk is checkpointed at once, and free pages count while the log has space', async () => {
  let reusableBytes = 0;
  const usage: StoreFile['usage'] = {
    measureFileBytes: () => 0,
    measureReusableBytes: () => reusableBytes,
    estimateReclaimableBytes: () => 0,
  };
  const file = { usage } as StoreFile;
  const spy = vi.spyOn(EngineHost.prototype, 'storeFile', 'get');
  const request = vi.spyOn(Checkpointer.prototype, 'request');
  onTestFinished(() => {
    spy.mockRestore();
    request.mockRestore();
  });
  const world = new NodeWorld('free pages', 1);
  const node = (await world.startAll())[0]!;
  spy.mockReturnValue(file);
  const { disk } = world.machines[0]!;
  expect(await world.run(node, ['SET', 'a', 'x'.repeat(900_000)])).toBe('+OK');
  disk.freeBytes = LIMITS.minFreeDiskBytes / 2;
  await world.pass(5000);
  expect(await world.run(node, ['SET', 'b', 'x'])).toMatch(/^-MISCONF/);
  expect(file.maxTransactionWrites).toBeLessThan(1000);
  expect(node.status.counters().logBytes).toBeLessThan(900_000);
  request.mockClear();
  await world.pass(3000);
  expect(request).not.toHaveBeenCalled();
  expect(await world.run(node, ['DEL', 'a'])).toBe(1);
  await world.pass(3000);
  expect(request).toHaveBeenCalled();
  reusableBytes = 2 ** 30;
  await world.pass(3000);
  expect(await world.run(node, ['SET', 'b', 'x'])).toBe('+OK');
  disk.freeBytes = LIMITS.minFreeDiskBytes / 8;
  await world.pass(3000);
  expect(await world.run(node, ['SET', 'b', 'x'])).toMatch(/^-MISCONF/);
});

test('the journal of eventual buckets does not keep the log on a full disk', async () => {
  const world = new NodeWorld('journal on a full disk', 1);
  const node = (await world.startAll())[0]!;
  await world.settled(node.admin.buckets.create({ ...EVENTUAL_BUCKET, quorum: { n: 1, r: 1, w: 1 } }));
  await world.pass(3000);
  const value = 'x'.repeat(900_000);
  for (const key of 'ab')
    expect(await world.run(node, ['SET', key, value], { bucket: 'eventual' })).toBe('+OK');
  world.machines[0]!.disk.freeBytes = LIMITS.minFreeDiskBytes / 2;
  await world.pass(5000);
  expect(node.status.counters().logBytes).toBeLessThan(value.length);
});

describe('a node whose disk fills for the second time', () => {
  async function startOnFullDisk() {
    const world = new NodeWorld('full twice', 1);
    const [node] = await world.startAll();
    const machine = world.machines[0]!;
    await fill(world, [node!], [machine.disk]);
    const measure = (name: string): number =>
      machine.disk.image().files.find(({ path }) => path === `/data/${name}`)?.bytes.length ?? 0;
    const restart = async (): Promise<Node> => {
      world.crash(0, 'keep');
      const again = await world.settled(world.start(0));
      await world.until('it is ready', () => again.status.ready());
      return again;
    };
    return { world, machine, measure, restart };
  }

  test('starts in the space of its reserve when the small one is used up, and reserves what is left', async () => {
    const { machine, measure, restart } = await startOnFullDisk();
    machine.disk.view(machine.process!).remove('/data/reserve-small');
    machine.disk.freeBytes = 0;
    await restart();
    expect(measure('reserve')).toBeGreaterThan(LIMITS.diskReserveBytes / 2);
  });

  test('keeps its reserve when a start is rejected', async () => {
    const { world, machine, measure } = await startOnFullDisk();
    world.crash(0, 'keep');
    machine.disk.freeBytes = LITTLE_BYTES;
    await expect(world.settled(world.start(0, { id: 'misspelt' }))).rejects.toThrow('misspelt');
    expect(measure('reserve')).toBe(LIMITS.diskReserveBytes);
  });

  test('has whole reserves again, although the first time has used a part of them', async () => {
    const { world, machine, measure, restart } = await startOnFullDisk();
    const names = ['reserve', 'reserve-small'];
    const sizes = names.map(measure);
    for (const name of names) machine.disk.view(machine.process!).replace(`/data/${name}`, Buffer.alloc(0));
    machine.disk.freeBytes = LITTLE_BYTES;
    await restart();
    await world.pass(3000);
    expect(names.map(measure)).toEqual(sizes);
  });
});

describe('a node with an empty directory', () => {
  test('joins although its disk has filled up since its start', async () => {
    const world = new NodeWorld('full while joining', 2, { keys: 'spread' });
    const join = [world.machines[0]!.address];
    const first = await world.start(0, { join });
    const second = await world.start(1, { join });
    const { disk } = world.machines[1]!;
    disk.freeBytes = 0;
    await world.until('it has joined', () => second.status.state().phase !== 'starting');
    await world.pass(3000);
    expect(world.failures).toEqual(new Map());
    disk.empty();
    await world.until('it has measured the space', () => second.status.disk().state === 'ample');
    // Its peer learns of that a little later.
    await world.pass(1000);
    await world.until('both are ready', () => first.status.ready() && second.status.ready());
    expect(await world.run(second, ['SET', 'a', 'x'])).toBe('+OK');
  });

  test('does not start without space for its reserve', async () => {
    const world = new NodeWorld('no space for a reserve', 1, { keys: 'spread' });
    world.machines[0]!.disk.freeBytes = LIMITS.smallDiskReserveBytes - 1;
    await expect(world.start(0)).rejects.toMatchObject({ code: 'DISK_FULL' });
  });
});
