/** A node whose syncs stall keeps its event loop, and relies on nothing that it has not stored. */
import { expect, onTestFinished, test } from 'vitest';
import { DiskView } from '../../../sim/env/disk.js';
import { patchMethod } from '../../../sim/patch.js';
import { newUser } from '../../../src/access/user.js';
import { editUser } from '../../../src/api/auth/user-editor.js';
import { THIS_RELEASE } from '../../../src/base/levels.js';
import { EVENTUAL_BUCKET, NodeWorld, SPREAD_BUCKET, type StartOptions } from '../../support/nodes/nodes.js';

async function startCluster(options: StartOptions = {}) {
  const world = new NodeWorld('stalled syncs', 3);
  const nodes = await world.startAll(options);
  await world.pass(3000);
  const { disk } = world.machines[2]!;
  const blockingSyncs: string[] = [];
  disk.onBlockingSync = (path) => blockingSyncs.push(path);
  return { world, first: nodes[0]!, last: nodes[2]!, disk, blockingSyncs };
}

test.each(['always', 'never'] as const)(
  'buckets, users, checkpoints and restarts of peers block nothing (sync: %s)',
  async (sync) => {
    const { world, first, last, blockingSyncs } = await startCluster({ sync });
    await world.settled(
      first.admin.buckets.create({ ...SPREAD_BUCKET, name: 'shop', historyBytes: 2 ** 20 }),
    );
    await world.settled(first.admin.users.set(newUser('ada')));
    world.crash(1, 'keep');
    await world.start(1, { sync });
    for (let key = 0; key < 20; key++) {
      expect(await world.run(last, ['SET', key, 1], { bucket: 'shop' })).toBe('+OK');
      await world.pass(100);
    }
    expect(blockingSyncs).toEqual([]);
  },
);

test('a node uses a bucket only once its map is stored, but forgets a removed user at once', async () => {
  const { world, first, last, disk } = await startCluster();
  await world.settled(first.admin.users.set(newUser('ada')));
  disk.hang();
  await world.settled(first.admin.buckets.create(EVENTUAL_BUCKET));
  await world.settled(first.admin.users.remove(['ada']));
  expect(last.data.bucketByName('eventual')).toBeUndefined();
  expect(JSON.stringify(last.status.users() ?? [])).not.toContain('ada');
  disk.resume();
  await world.until('the node has the bucket', () => last.data.bucketByName('eventual') !== undefined, 100);
});

async function hangWithRecord() {
  const cluster = await startCluster();
  const { world, first, last, disk } = cluster;
  await world.settled(first.admin.buckets.create(EVENTUAL_BUCKET));
  const options = { bucket: EVENTUAL_BUCKET.name };
  expect(await world.run(last, ['SET', 'k', 'old'], options)).toBe('+OK');
  await world.pass(100);
  disk.hang();
  return { ...cluster, options };
}

test('a node that has not stored a flush returns no flushed record', async () => {
  const { world, first, last, disk, options } = await hangWithRecord();
  expect(await world.run(first, ['FLUSHDB'], options)).toBe('+OK');
  expect(await world.run(last, ['GET', 'k'], options)).toBeNull();
  expect(await world.run(first, ['SET', 'other', 'new'], options)).toBe('+OK');
  expect(await world.run(last, ['GET', 'other'], options)).toBe('new');
  world.crash(1, 'keep');
  expect(await world.run(first, ['GET', 'k'], options)).toBeNull();
  // By now the disk counts as hung, so a scan does not wait for it.
  expect(JSON.stringify(await world.run(last, ['KEYS', 'k'], options))).toContain(
    'waits for its disk to store a flush',
  );
  disk.resume();
  await world.pass(100);
  expect(await world.run(last, ['KEYS', 'k'], options)).toEqual([]);
});

test('a scan waits for a flush that the disk stores late', async () => {
  const { world, first, last, disk, options } = await hangWithRecord();
  world.submit(first, ['FLUSHDB'], options);
  await world.pass(200);
  const replies = world.submit(last, ['KEYS', 'k'], options);
  await world.pass(100);
  expect(replies).toEqual([]);
  disk.resume();
  await world.until('the scan is answered', () => replies.length > 0);
  expect(replies).toEqual([[]]);
});

test('a node that has not stored a drop rejects requests for the bucket', async () => {
  const { world, first, last, options } = await hangWithRecord();
  await world.settled(first.admin.buckets.drop(options.bucket));
  for (const words of [['DBSIZE'], ['GET', 'k'], ['SET', 'k', 'new']])
    expect(JSON.stringify(await world.run(last, words, options))).toMatch(/UNKNOWN_BUCKET|was dropped/);
});

test('a user can be disabled at a node that has not stored its last change', async () => {
  const { world, first, last, disk } = await startCluster();
  disk.stallUntil(world.scheduler.nowMs + 2000);
  await world.settled(editUser(first, 'ada', ['on', 'nopass']));
  const user = await world.settled(editUser(last, 'ada', ['off']));
  expect(user).toMatchObject({ enabled: false, withoutPassword: true });
});

test('changes of a ring that wait for one sync all count, and are answered after it', async () => {
  const { world, first } = await startCluster({ topology: 'chord' });
  const untilMs = world.scheduler.nowMs + 500;
  world.machines[0]!.disk.stallUntil(untilMs);
  const names = ['a', 'b', 'c'];
  await world.settled(
    Promise.all(names.map((name) => first.admin.buckets.create({ ...EVENTUAL_BUCKET, name }))),
  );
  expect(world.scheduler.nowMs).toBeGreaterThanOrEqual(untilMs);
  expect(names.map((name) => first.data.bucketByName(name)?.name)).toEqual(names);
});

test.each(['the start of a peer', 'a higher level'])(
  'the log takes nothing until %s is stored',
  async (change) => {
    const options = { raiseLevelAfterMs: 600_000 };
    const release = { ...THIS_RELEASE, highestLevel: THIS_RELEASE.highestLevel - 1 };
    const { world, first } = await startCluster({ ...options, release });
    const restart = async (number: number) => {
      world.crash(number, 'keep');
      const node = await world.start(number, options);
      await world.pass(1000);
      return node;
    };
    expect(await world.run(first, ['SET', 'k', 0])).toBe('+OK');
    const nodes = [await restart(0), await restart(1), await restart(2)];
    const delayed: (() => void)[] = [];
    const undo = patchMethod(
      DiskView.prototype,
      'replaceInBackground',
      (original) =>
        function (this: DiskView, path, bytes, callback) {
          const replace = (): void => original.call(this, path, bytes, callback);
          if (this.process.node === 2 && /(starts|node)\.json/.test(path)) delayed.push(replace);
          else replace();
        },
    );
    onTestFinished(undo);
    if (change === 'a higher level') await world.settled(nodes[0]!.admin.level.raise());
    else await restart(1);
    const measure = () => nodes[2]!.status.counters().logWrittenBytes;
    const writtenBytes = measure();
    expect(await world.run(nodes[0]!, ['SET', 'k', 1])).toBe('+OK');
    await world.pass(100);
    expect([delayed.length, measure()]).toEqual([1, writtenBytes]);
    expect(nodes[2]!.status.map()?.level).toBe(release.highestLevel);
    delayed[0]!();
    await world.until('the log continues', () => measure() > writtenBytes, 100);
  },
);
