/** The removal of expired keys and deleted collections follows its backlog, not the number of keys or buckets. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { MemoryEngine } from '../../src/engine/memory/memory-engine.js';
import type { Node } from '../../src/node/node.js';
import { ElementSpace } from '../../src/store/buckets/element-space.js';
import { DEFAULT_BUCKET, NodeWorld } from '../support/nodes/nodes.js';
import type { Word } from '../support/nodes/test-machine.js';

async function startCluster(nodeCount: number, bucketCount = 1) {
  const world = new NodeWorld('expiry', nodeCount);
  const buckets = Array.from({ length: bucketCount }, (_, number) => ({
    ...DEFAULT_BUCKET,
    name: number === 0 ? 'default' : `db${number}`,
    keys: 'together' as const,
  }));
  const [node] = (await world.startAll({ buckets, checkpointIntervalMs: 60_000 })) as [Node];
  const repeat = async (count: number, toWords: (number: number) => Word[]): Promise<void> => {
    for (let number = 1; number <= count; number++) {
      if (number % 1000 === 0 || number === count) await world.run(node, toWords(number));
      else world.submit(node, toWords(number));
    }
  };
  onTestFinished(() => void vi.restoreAllMocks());
  return { world, node, repeat };
}

test('20,000 keys that expire at once in one of 16 databases are gone within a second', async () => {
  const { world, node, repeat } = await startCluster(1, 16);
  await repeat(20_000, (number) => ['SET', number, 'v', 'PX', 1000]);
  await world.pass(2000);
  expect(await world.run(node, ['DBSIZE'])).toBe(0);
});

test('a few timers among many keys are on time, and nothing is scanned until they are due', async () => {
  const { world, node, repeat } = await startCluster(1);
  await repeat(20_000, (number) => ['SET', number, 'v']);
  await world.pass(1000);
  const scan = vi.spyOn(MemoryEngine.prototype, 'scanVersions');
  await repeat(20, (number) => ['SET', `timer ${number}`, 'v', 'PX', 1000]);
  await world.pass(900);
  expect(scan.mock.calls.length).toBe(0);
  await world.pass(400);
  expect(await world.run(node, ['DBSIZE'])).toBe(20_000);
  expect(scan.mock.calls.length).toBeLessThanOrEqual(20);
});

test('the elements of 300 deleted collections are gone within a second', async () => {
  const { world, repeat } = await startCluster(1);
  const members = Array.from({ length: 20 }, (_, member) => String(member).padEnd(200));
  await repeat(300, (number) => ['SADD', number, ...members]);
  const remove = vi.spyOn(ElementSpace.prototype, 'removeExpired');
  await repeat(300, (number) => ['DEL', number]);
  await world.pass(1000);
  expect(remove.mock.results.map(({ value }) => value as boolean)).toEqual(new Array(300).fill(true));
});

test('keys expire after their slot has migrated, and under the next leader', async () => {
  const { world, node, repeat } = await startCluster(3);
  await repeat(200, (number) => ['SET', number, 'v', 'PX', number <= 100 ? 8000 : 16_000]);
  await world.pass(1000);
  const slot = node.data.bucketByName('default')!.slot!;
  const group = node.status.map()!.slotOwners[slot] === 2 ? 3 : 2;
  await world.settled(node.admin.slots.plan([{ first: slot, last: slot, group }]));
  await world.until('the slot has arrived', () => node.status.map()!.slotOwners[slot] === group, 6000);
  await world.pass(8000);
  expect(await world.run(node, ['DBSIZE'])).toBe(100);
  world.crash(group - 1);
  await world.pass(8000);
  expect(await world.run(node, ['DBSIZE'])).toBe(0);
});
