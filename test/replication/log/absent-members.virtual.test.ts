/** How long the members of a group keep their logs for one that is away. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { changeLimits, type LimitChanges } from '../../../sim/limits.js';
import { LIMITS } from '../../../src/base/limits.js';
import { defaultConfiguration } from '../../../src/config/types.js';
import { Checkpointer } from '../../../src/replication/checkpointer.js';
import { Replica } from '../../../src/replication/log/replica/replica.js';
import { SnapshotReceiver } from '../../../src/replication/log/transfer/snapshot-receiver.js';
import { campaignTest } from '../../support/campaign-test.js';
import { variants } from '../../support/effort.js';
import { NodeWorld, type StartOptions } from '../../support/nodes/nodes.js';

/** An entry has about 1 kB, so 100 of them fill 6 segments. */
const SMALL_LOG: LimitChanges = { recentLogEntries: 5, logSegmentBytes: 16_384, logFillBytes: 1024 };
const SMALL_DISK = { freeBytes: 200_000, totalBytes: 200_000 };
const SHORT_LOG_SEGMENTS = 3;
const TWO_CHECKPOINTS_MS = 2200;

async function startCluster(
  limits: LimitChanges,
  replication: 'raft' | 'mencius' | 'primary' = 'raft',
  more: StartOptions = {},
) {
  onTestFinished(changeLimits(limits));
  const world = new NodeWorld('absent members', 3);
  const options = { buckets: [{ ...defaultConfiguration().buckets[0]!, replication }], ...more };
  await world.startAll(options);
  const snapshots = vi.spyOn(SnapshotReceiver.prototype, 'receive');
  onTestFinished(() => snapshots.mockRestore());
  let keyCount = 0;
  return {
    world,
    snapshots,
    shrinkDisk: (number: number) =>
      vi.spyOn(world.machines[number]!.disk, 'space', 'get').mockReturnValue(SMALL_DISK),
    start: (number: number) => world.start(number, options),
    countSegments: () =>
      Math.max(...[0, 1].map((number) => world.machines[number]!.disk.list('/data/log').length)),
    async write(count: number): Promise<void> {
      await world.pass(TWO_CHECKPOINTS_MS);
      for (let left = count; left > 0; left--)
        expect(await world.run(world.nodes.get(0)!, ['SET', keyCount++, 'v'.repeat(1000)])).toBe('+OK');
      await world.pass(TWO_CHECKPOINTS_MS);
    },
    async expectCaughtUp(): Promise<void> {
      const node = world.nodes.get(2)!;
      await world.pass(TWO_CHECKPOINTS_MS);
      await world.until('the member is ready', () => node.status.ready());
      expect(await world.run(node, ['STRLEN', keyCount - 1], { consistency: 'stale' })).toBe(1000);
    },
  };
}

test.each(variants(['raft', 'primary', 'mencius'] as const))(
  'a returning member of a %s log catches up without a snapshot, and then logs are compacted',
  async (replication) => {
    const cluster = await startCluster(SMALL_LOG, replication);
    cluster.world.crash(2);
    await cluster.write(replication === 'mencius' ? 400 : 100);
    const segments = cluster.countSegments();
    await cluster.start(2);
    await cluster.expectCaughtUp();
    expect(cluster.snapshots).not.toHaveBeenCalled();
    await cluster.world.until('the logs shrink', () => cluster.countSegments() < segments);
  },
);

test.each(variants([0, 1]))(
  'a partitioned member catches up without a snapshot from node %i alone',
  async (number) => {
    const cluster = await startCluster(SMALL_LOG);
    const { world } = cluster;
    world.separate([0, 1], [2]);
    await cluster.write(20);
    world.crash(1 - number);
    world.fabric.healAll();
    await cluster.expectCaughtUp();
    expect(cluster.snapshots).not.toHaveBeenCalled();
  },
);

test.each(variants([{ keptLogBytes: 140_000 }, { retainedLogEntries: 100 }]))(
  'beyond %o no log is retained for an absent member, which gets a snapshot',
  async (bound) => {
    const cluster = await startCluster({ ...SMALL_LOG, ...bound });
    cluster.world.crash(2);
    for (const count of [150, 70]) {
      await cluster.write(count);
      expect(cluster.countSegments()).toBeLessThanOrEqual(SHORT_LOG_SEGMENTS);
    }
    await cluster.start(2);
    await cluster.expectCaughtUp();
    expect(cluster.snapshots).toHaveBeenCalled();

    await cluster.write(1);
    cluster.snapshots.mockClear();
    cluster.world.crash(2);
    await cluster.write(30);
    await cluster.start(2);
    await cluster.expectCaughtUp();
    expect(cluster.snapshots).not.toHaveBeenCalled();
  },
);

test.each(['reported', 'forgotten in a restart'])(
  'no log is retained for an absent member whose small disk is %s',
  async (kind) => {
    const cluster = await startCluster(SMALL_LOG);
    cluster.shrinkDisk(2);
    await cluster.world.pass(TWO_CHECKPOINTS_MS);
    cluster.world.crash(2);
    if (kind === 'forgotten in a restart') {
      cluster.world.crash(1);
      await cluster.start(1);
    }
    // A report of a full disk expires meanwhile.
    await cluster.world.pass(TWO_CHECKPOINTS_MS);
    await cluster.write(80);
    expect(cluster.countSegments()).toBeLessThanOrEqual(SHORT_LOG_SEGMENTS);
  },
);

test('the log is retained again for a member that has returned with a larger disk', async () => {
  const cluster = await startCluster(SMALL_LOG);
  const smallDisk = cluster.shrinkDisk(2);
  await cluster.world.pass(TWO_CHECKPOINTS_MS);
  cluster.world.crash(2);
  smallDisk.mockRestore();
  await cluster.start(2);
  await cluster.world.pass(4 * TWO_CHECKPOINTS_MS);
  cluster.world.crash(2);
  await cluster.write(80);
  expect(cluster.countSegments()).toBeGreaterThan(SHORT_LOG_SEGMENTS);
});

test('a leader low on disk space retains the entries that a follower lacks for one more checkpoint', async () => {
  const cluster = await startCluster(SMALL_LOG);
  const { world } = cluster;
  const requests = vi.spyOn(Checkpointer.prototype, 'request');
  const checkpointed = vi.spyOn(Replica.prototype, 'checkpointed');
  onTestFinished(() => {
    requests.mockRestore();
    checkpointed.mockRestore();
  });
  for (const { disk } of world.machines) disk.freeBytes = LIMITS.lowDiskBytes / 2;
  await cluster.write(30);
  const leader = (checkpointed.mock.contexts as Replica<unknown>[]).find(
    (replica) => replica.status().role === 'leader' && replica.appliedIndex >= 30,
  )!;
  const [number, node] = [...world.nodes].find(([, { status }]) =>
    status.groupStatus().some(({ local }) => local?.member === leader.member),
  )!;
  const checkpointAndGetDropped = async (): Promise<unknown> => {
    for (const checkpointer of new Set(requests.mock.contexts as Checkpointer[]))
      checkpointer.request(() => {});
    await world.pass(50);
    return checkpointed.mock.results[checkpointed.mock.contexts.lastIndexOf(leader)]!.value;
  };
  const sharedIndex = await checkpointAndGetDropped();
  world.separate([number], [(number + 1) % 3]);
  expect(await world.run(node, ['SET', 'missed', 'x'])).toBe('+OK');
  expect(await checkpointAndGetDropped()).toBe(sharedIndex);
  expect(await checkpointAndGetDropped()).toBe(leader.appliedIndex);
});

campaignTest('the default limits retain enough log for an absent member to avoid a snapshot', async () => {
  const cluster = await startCluster({});
  cluster.world.crash(2);
  await cluster.write(5 * LIMITS.recentLogEntries);
  await cluster.start(2);
  await cluster.expectCaughtUp();
  expect(cluster.snapshots).not.toHaveBeenCalled();
});
