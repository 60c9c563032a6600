/** A primary that is short of disk space writes while all its replicas are away, and then its store is damaged. */
import { expect, onTestFinished, test } from 'vitest';
import { changeLimits } from '../../sim/limits.js';
import { patchHidden } from '../../sim/patch.js';
import { LIMITS } from '../../src/base/limits.js';
import { computeSlot } from '../../src/base/slots.js';
import { DataReplica } from '../../src/replication/log/replica/data-replica.js';
import { NodeWorld } from '../support/nodes/nodes.js';
import { BUCKETS, expectAll, shardsOn, write } from '../support/nodes/shards.js';

const SHARED_KEYS = 5;
const FREE_BYTES = { low: LIMITS.lowDiskBytes / 2, full: LIMITS.minFreeDiskBytes / 2 };
/** Nodes measure their disks and take several checkpoints in this time. */
const SETTLE_MS = 2500;
const LARGE_VALUE_BYTES = 25_000;

async function writeAlone(replicas: readonly number[], disk: keyof typeof FREE_BYTES, valueBytes: number) {
  let primary: DataReplica | undefined;
  onTestFinished(
    patchHidden(DataReplica.prototype, 'tick', (replica, args, next) => {
      if (replica instanceof DataReplica && replica.host.self === 'shard0') primary = replica;
      return next(args);
    }),
  );
  const options = { shards: shardsOn([0, ...replicas]), buckets: BUCKETS, checkpointIntervalMs: 300 };
  const world = new NodeWorld('unreplicated entries', 1 + replicas.length);
  await world.startAll(options);
  const node = world.nodes.get(0)!;
  await write(world, node, 0, SHARED_KEYS);
  await world.pass(SETTLE_MS);
  for (const number of replicas) world.crash(number, 'keep');
  for (let count = 0; count < 5; count++)
    expect(await world.run(node, ['SET', 'alone', 'v'.repeat(valueBytes)])).toBe('+OK');
  world.machines[0]!.disk.freeBytes = FREE_BYTES[disk];
  await world.pass(SETTLE_MS);
  return { world, getPrimary: () => primary!, start: (number: number) => world.start(number, options) };
}

test.each([
  { replicas: [1], disk: 'low', valueBytes: LARGE_VALUE_BYTES, restarts: false },
  { replicas: [1], disk: 'full', valueBytes: 10, restarts: false },
  { replicas: [1], disk: 'full', valueBytes: 10, restarts: true },
  { replicas: [1, 2], disk: 'full', valueBytes: 10, restarts: false },
] as const)(
  'replicas $replicas repair a primary whose disk was $disk (restart: $restarts)',
  async ({ replicas, disk, valueBytes, restarts }) => {
    const { world, getPrimary, start } = await writeAlone(replicas, disk, valueBytes);
    if (restarts) {
      world.crash(0, 'keep');
      await start(0);
      await world.pass(SETTLE_MS);
    }
    const { slots, machine } = getPrimary();
    const slot = computeSlot(Buffer.from('k0'));
    expect(slots.repair([slot])).toBe(true);
    machine.transfers.clearSlot(slot);
    world.machines[0]!.disk.empty();
    await world.pass(SETTLE_MS);
    for (const number of replicas) await start(number);
    await world.until('the slot is back', () => machine.missingSlots.size === 0);
    await expectAll(world, world.nodes.get(0)!, SHARED_KEYS);
  },
);

test('the entries that a low disk has kept stay when space is freed', async () => {
  onTestFinished(changeLimits({ recentLogEntries: 2 }));
  const { world, getPrimary } = await writeAlone([1], 'low', LARGE_VALUE_BYTES);
  world.machines[0]!.disk.empty();
  await world.pass(SETTLE_MS);
  const { groupLog } = getPrimary();
  expect(groupLog.payloadBytesAfter(groupLog.firstIndex() - 1)).toBeGreaterThan(5 * LARGE_VALUE_BYTES);
});

test('on a full disk the kept entries are bounded, and dropped once a replica has them', async () => {
  const { world, getPrimary, start } = await writeAlone([1], 'full', LARGE_VALUE_BYTES);
  const { groupLog } = getPrimary();
  const countBytes = (): number => groupLog.payloadBytesAfter(groupLog.firstIndex() - 1);
  expect(countBytes()).toBeGreaterThan(LARGE_VALUE_BYTES);
  expect(countBytes()).toBeLessThanOrEqual(LIMITS.retainedUnreplicatedBytes);
  await start(1);
  await world.until('the log is short', () => countBytes() < LARGE_VALUE_BYTES);
});

test('the logs of a node share the bound of a full disk', async () => {
  const { world, getPrimary } = await writeAlone([1], 'full', LARGE_VALUE_BYTES);
  const { groupLog, host } = getPrimary();
  expect(host.countLogs()).toBe(1);
  host.countLogs = () => 2;
  expect(await world.run(world.nodes.get(0)!, ['DEL', 'k0'])).toBe(1);
  await world.pass(SETTLE_MS);
  const keptBytes = groupLog.payloadBytesAfter(groupLog.firstIndex() - 1);
  expect(keptBytes).toBeGreaterThan(LARGE_VALUE_BYTES);
  expect(keptBytes).toBeLessThanOrEqual(LIMITS.retainedUnreplicatedBytes / 2);
});
