/** A cluster's only node releases its log, but not before the store can stand in for it. */
import { expect, test } from 'vitest';
import { computeKeyHash } from '../../../src/base/slots.js';
import { NodeWorld, SPREAD_BUCKET, type StartOptions } from '../../support/nodes/nodes.js';

const OPTIONS: StartOptions = { buckets: [{ ...SPREAD_BUCKET, engine: 'lmdb' }] };
const IN_BUCKET = { bucket: SPREAD_BUCKET.name };
const MIB = 2 ** 20;
/** Their values take 2 MiB, all of which the log of a busy node keeps. */
const KEYS = Array.from({ length: 20 }, (_, number) => `key-${number}`);
const toValue = (key: string): string => key.padEnd(MIB / 10, '.');

async function startAndWrite(count = 1, keys = KEYS): Promise<NodeWorld> {
  const world = new NodeWorld('tidier', count);
  const [node] = await world.startAll(OPTIONS);
  for (const key of keys) expect(await world.run(node!, ['SET', key, toValue(key)], IN_BUCKET)).toBe('+OK');
  return world;
}

function measureLog({ machines }: NodeWorld): number {
  const { disk } = machines[0]!;
  return disk.list('/data/log').reduce((sum, name) => sum + disk.lookup(`/data/log/${name}`)!.sizeBytes, 0);
}

async function expectAllKeys(world: NodeWorld): Promise<void> {
  for (const key of KEYS) {
    const value = await world.run(world.nodes.get(0)!, ['GET', key], IN_BUCKET);
    expect(value === toValue(key), key).toBe(true);
  }
}

test.each([
  { nodes: 1, keepsLog: false },
  { nodes: 3, keepsLog: true },
])('an unused node keeps its log in a cluster of $nodes: $keepsLog', async ({ nodes, keepsLog }) => {
  const world = await startAndWrite(nodes);
  expect(measureLog(world)).toBeGreaterThan(2 * MIB);
  await world.pass(20_000);
  expect(measureLog(world) > MIB).toBe(keepsLog);
});

test.each([false, true])('a stop keeps the log if others wait for the directory: %s', async (isAwaited) => {
  const world = await startAndWrite();
  await world.settled(world.nodes.get(0)!.stop({ isAwaited }));
  world.crash(0);
  expect(measureLog(world) > MIB).toBe(isAwaited);
  await world.startAll(OPTIONS);
  await expectAllKeys(world);
});

test('a node that has written little stops with a single checkpoint', async () => {
  const world = await startAndWrite(1, KEYS.slice(0, 2));
  const node = world.nodes.get(0)!;
  const { checkpoints } = node.status.counters();
  await world.settled(node.stop());
  expect(node.status.counters().checkpoints).toBe(checkpoints);
});

test.each(['lose', 'tear'] as const)(
  'a power failure (%s) at any moment of that loses nothing',
  async (mode) => {
    for (let afterMs = 0, hasStopped = false; !hasStopped; afterMs += 4) {
      const world = await startAndWrite();
      void world.nodes
        .get(0)!
        .stop()
        .then(() => {
          hasStopped = true;
        });
      await world.pass(afterMs);
      world.crash(0, mode);
      await world.startAll(OPTIONS);
      await expectAllKeys(world);
    }
  },
);

test('a record that the disk has garbled is repaired before the log goes', async () => {
  const world = await startAndWrite();
  const node = world.nodes.get(0)!;
  const { checkpoints } = node.status.counters();
  await world.until('the first checkpoint', () => node.status.counters().checkpoints > checkpoints);
  const key = Buffer.from(KEYS[0]!);
  world.contents[0]!.damage(String(node.data.bucketByName(IN_BUCKET.bucket)!.id), computeKeyHash(key), key);
  await world.pass(20_000);
  await world.settled(node.stop());
  world.crash(0);
  await world.startAll(OPTIONS);
  await expectAllKeys(world);
});

test('a short log is no reason to read back a large bucket of the engine memory', async () => {
  const world = new NodeWorld('tidier', 1);
  const [node] = await world.startAll({ buckets: [{ ...SPREAD_BUCKET, engine: 'memory' }] });
  const write = async (count: number): Promise<void> => {
    for (let number = 0; number < count; number++)
      await world.run(node!, ['SET', `key-${number}`, toValue('')], IN_BUCKET);
    await world.pass(70_000);
  };
  await write(160);
  expect(measureLog(world)).toBeLessThan(MIB);
  await write(13);
  expect(measureLog(world)).toBeGreaterThan(MIB);
});
