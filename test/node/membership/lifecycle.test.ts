/** What a node does to its directory, its clients and its peers when it stops or fails. */

import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { DiskView } from '../../../sim/env/disk.js';
import { SimulatedDiskStore } from '../../../sim/env/disk-store.js';
import { QuoinError } from '../../../src/base/errors.js';
import type { DiskFile } from '../../../src/env/env.js';
import { ErrorReply } from '../../../src/keyspace/reply.js';
import { ClockFile } from '../../../src/node/directory/clock-file.js';
import { DirectoryFiles } from '../../../src/node/directory/directory-files.js';
import { NodeLifecycle } from '../../../src/node/lifecycle.js';
import { Introductions } from '../../../src/peers/introductions.js';
import { NodeWorld, type StartOptions } from '../../support/nodes/nodes.js';

const FAILURE = new QuoinError('DISK_FAILED', 'input/output error');
const LOSS = new QuoinError('DIRECTORY_LOST', '/data was replaced while it was open');

/** Starts a cluster. The spies are those of the lock of its first node. */
async function startCluster(count: number, options: StartOptions = {}) {
  onTestFinished(() => void vi.restoreAllMocks());
  const guard = {
    findLoss: vi.fn<() => QuoinError | undefined>(),
    pollLoss: vi.fn<() => QuoinError | undefined>(),
  };
  const release = vi.fn();
  vi.spyOn(DiskView.prototype, 'lock').mockReturnValueOnce(Object.assign({ release }, { guard }));
  const open = vi.spyOn(NodeLifecycle.prototype, 'open');
  const world = new NodeWorld('lifecycle', count);
  const node = (await world.startAll({ checkpointIntervalMs: 3_600_000, ...options }))[0]!;
  const lifecycle = open.mock.contexts[0] as NodeLifecycle;
  expect(await world.run(node, ['SET', 'key', 'old'])).toBe('+OK');
  const { disk, process } = world.machines[0]!;
  const readStarts = (): unknown => JSON.parse(disk.view(process!).read('/data/starts.json').toString());
  return { world, node, lifecycle, guard, release, disk, readStarts };
}

describe('a node with `sync: never`', () => {
  test('that has stopped loses nothing in a power failure, and records that', async () => {
    const { world, node, readStarts } = await startCluster(1, { sync: 'never' });
    await world.settled(node.stop());
    expect(readStarts()).toMatchObject({ syncsLater: false });
    world.crash(0);
    const [again] = await world.startAll();
    expect(await world.run(again!, ['GET', 'key'])).toBe('old');
  });

  test('whose last sync fails does not record a clean stop', async () => {
    const { world, node, disk, readStarts } = await startCluster(1, { sync: 'never' });
    const { faults } = disk;
    disk.faults = { ...faults, syncFailureRate: 1 };
    const stopping = node.stop();
    await world.until('a sync has failed', () => disk.counters.syncFailures > 0);
    disk.faults = faults;
    await world.settled(stopping);
    expect(readStarts()).toMatchObject({ syncsLater: true });
  });

  test.each(['has failed', 'has lost its directory'])(
    'that %s writes no checkpoint and records no clean stop',
    async (cause) => {
      const { world, node, lifecycle, guard, release, readStarts } = await startCluster(1, { sync: 'never' });
      if (cause === 'has failed') lifecycle.fail(FAILURE);
      else guard.findLoss.mockReturnValue(LOSS);
      const before = new Map(world.contents[0]!.notes);
      await world.settled(node.stop());
      expect([readStarts(), release.mock.calls.length]).toMatchObject([{ syncsLater: true }, 1]);
      expect(world.contents[0]!.notes).toEqual(before);
    },
  );
});

test.each([
  ['a small file', () => vi.spyOn(DirectoryFiles.prototype, 'close')],
  ['its clock file', () => vi.spyOn(ClockFile.prototype, 'settled')],
  ['its store', () => vi.spyOn(SimulatedDiskStore.prototype, 'close')],
])('a node that stops keeps its lock while %s is being written', async (_what, spyOnWait) => {
  const { world, node, release } = await startCluster(1);
  let endWrite = (): void => {};
  spyOnWait().mockReturnValue(
    new Promise<void>((resolve) => {
      endWrite = resolve;
    }),
  );
  const stopping = node.stop();
  await world.pass(1000);
  expect(release).not.toHaveBeenCalled();
  endWrite();
  await world.settled(stopping);
  expect(release).toHaveBeenCalledTimes(1);
});

test('a node that stops keeps its lock while its log is being synced', async () => {
  const { world, node, lifecycle, disk, release } = await startCluster(1, { sync: 'never' });
  const file = disk.view(world.machines[0]!.process!).open('/data/log.end', { create: false });
  const prototype = Object.getPrototypeOf(file) as DiskFile;
  let endSync = (): void => {};
  vi.spyOn(prototype, 'sync').mockImplementation(function (this: DiskFile, callback) {
    if (this.path.startsWith('/data/log/')) endSync = () => callback(undefined);
    else queueMicrotask(() => callback(undefined));
  });
  lifecycle.fail(FAILURE);
  const stopping = node.stop();
  // A failed node has no ticks, so time alone would pass before the steps of its stop have run.
  for (let round = 0; round < 10; round++) {
    await world.pass(100);
    await new Promise(setImmediate);
  }
  expect(release).not.toHaveBeenCalled();
  endSync();
  await world.settled(stopping);
});

test('an idle node fails when it has lost its directory', async () => {
  const { world, guard } = await startCluster(1);
  guard.pollLoss.mockReturnValue(LOSS);
  await world.until('it has failed', () => world.failures.has(0));
  expect(world.failures.get(0)).toBe(LOSS);
});

test('a node reports a lost directory instead of the error that follows from it', async () => {
  const { world, lifecycle, guard } = await startCluster(1);
  guard.findLoss.mockReturnValue(LOSS);
  lifecycle.fail(FAILURE);
  expect(world.failures.get(0)).toBe(LOSS);
});

test('an error in a tick fails the node, and later errors do not replace it', async () => {
  const { world, lifecycle } = await startCluster(1);
  vi.spyOn(lifecycle.parts, 'tick').mockImplementation(() => {
    throw FAILURE;
  });
  await world.until('it has failed', () => world.failures.has(0));
  lifecycle.fail(LOSS);
  expect([world.failures.get(0), lifecycle.failure]).toEqual([FAILURE, FAILURE]);
});

test('a node that fails ends a waiting write, writes nothing more, and closes its port', async () => {
  const { world, node, lifecycle, disk } = await startCluster(1);
  const tick = vi.spyOn(lifecycle.parts, 'tick');
  const replies = world.submit(node, ['SET', 'key', 'new']);
  const { syncs } = disk.counters;
  lifecycle.fail(FAILURE);
  await world.pass(2000);
  expect(replies).toMatchObject([expect.any(ErrorReply)]);
  expect([disk.counters.syncs, tick.mock.calls.length, world.fabric.bindings.size]).toEqual([syncs, 0, 0]);
});

test('a node that is stopped twice at once releases its directory once', async () => {
  const { world, node, release } = await startCluster(1);
  await world.settled(Promise.all([node.stop(), node.stop()]));
  expect([release.mock.calls.length, world.fabric.bindings.size]).toEqual([1, 0]);
});

test('a node that cannot store a newer map fails, and does not use the map', async () => {
  const { world, lifecycle } = await startCluster(2);
  const map = lifecycle.parts.known.current!;
  vi.spyOn(DiskView.prototype, 'replaceInBackground').mockImplementation((_path, _bytes, callback) =>
    queueMicrotask(() => callback(FAILURE)),
  );
  lifecycle.applyMap({ ...map, epoch: map.epoch + 1 });
  await world.until('it has failed', () => world.failures.has(0));
  expect([world.failures.get(0), lifecycle.parts.known.epoch]).toEqual([FAILURE, map.epoch]);
});

test('a node leaves only for a newer map that lacks it', async () => {
  const { world, lifecycle } = await startCluster(2);
  const map = lifecycle.parts.known.current!;
  const nodes = map.nodes.filter(({ id }) => id !== 'n1');
  lifecycle.applyMap({ ...map, nodes });
  expect(world.failures.size).toBe(0);
  lifecycle.applyMap({ ...map, nodes, epoch: map.epoch + 1 });
  expect(world.failures.get(0)).toMatchObject({ code: 'NODE_REMOVED' });
});

test('a node records the starts of its peers before it serves with them', async () => {
  const { readStarts } = await startCluster(2);
  expect(readStarts()).toMatchObject({ seen: { n2: { number: 1 } } });
});

test.each(['/data/starts.json', '/data/newest-map.json'])(
  'a node whose reserve is used up waits for the space to replace %s',
  async (path) => {
    const options = { syncStrategy: 'blocking' } as const;
    const { world, node, disk } = await startCluster(3, options);
    const view = disk.view(world.machines[0]!.process!);
    const before = view.exists(path) ? view.read(path) : undefined;
    const allocate = vi.spyOn(disk, 'allocateSpace').mockReturnValue(0);
    if (path === '/data/starts.json') {
      world.crash(2);
      await world.start(2, options);
    } else void world.nodes.get(1)!.admin.buckets.update('default', { ttlMs: 3_600_000 });
    await world.pass(3000);
    allocate.mockRestore();
    await world.pass(3000);
    expect(world.failures.get(0)).toBeUndefined();
    expect(view.read(path)).not.toEqual(before);
    expect(await world.run(node, ['GET', 'key'])).toBe('old');
  },
);

test('a damaged page in the snapshot of a watch fails the node, and throws nothing into its event loop', async () => {
  const { world, node, lifecycle } = await startCluster(1);
  const damage = new QuoinError('CHECKPOINT_DAMAGED', 'a page is damaged');
  for (const { machine } of lifecycle.parts.logs.allData())
    vi.spyOn(machine, 'snapshotRecords')
      .mockReturnValueOnce({ records: [], nextKeyHash: 1 })
      .mockReturnValueOnce(undefined)
      .mockImplementation(() => {
        throw damage;
      });
  const watch = node.data.watch(node.data.bucketByName('default')!, Buffer.alloc(0), '0', () =>
    queueMicrotask(() => world.failures.has(0) || watch.take()),
  );
  await world.until('the node has failed', () => world.failures.has(0));
  expect(world.failures.get(0)).toMatchObject({ code: 'CHECKPOINT_DAMAGED' });
});

test('a start rejects if the node fails while it probes its former address', async () => {
  const { world } = await startCluster(3);
  world.crash(0);
  const open = vi.spyOn(NodeLifecycle.prototype, 'open').mockClear();
  const probe = vi.spyOn(Introductions.prototype, 'probe');
  const starting = world.start(0, { ports: { resp: 7001, http: 8001, grpc: 9002 } });
  await world.until('it probes', () => probe.mock.calls.length > 0);
  (open.mock.contexts[0] as NodeLifecycle).fail(FAILURE);
  await expect(world.settled(starting)).rejects.toBe(FAILURE);
});
