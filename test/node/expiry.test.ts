/** The removal of expired keys and deleted collections follows its backlog, not the number of keys or buckets. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { changeLimits } from '../../sim/limits.js';
import { MemoryEngine } from '../../src/engine/memory/memory-engine.js';
import type { Node } from '../../src/node/node.js';
import { ExpiryMaintenance } from '../../src/replication/log/replica/writes/expiry-maintenance.js';
import { ElementSpace } from '../../src/store/buckets/element-space.js';
import { EVENTUAL_BUCKET, NodeWorld, SPREAD_BUCKET } from '../support/nodes/nodes.js';
import type { Word } from '../support/nodes/test-machine.js';

async function startCluster(nodeCount: number, bucketCount = 1) {
  const world = new NodeWorld('expiry', nodeCount);
  const buckets = Array.from({ length: bucketCount }, (_, number) => ({
    ...SPREAD_BUCKET,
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

test.each([
  { ...SPREAD_BUCKET, keys: 'together' as const },
  { ...EVENTUAL_BUCKET, name: 'default', quorum: { n: 1, r: 1, w: 1 } },
])(
  'commands skip a bounded number of dead keys in a $replication bucket, and SCAN misses no live one',
  async (bucket) => {
    const world = new NodeWorld('dead keys', 1);
    const [node] = (await world.startAll({ buckets: [bucket] })) as [Node];
    onTestFinished(changeLimits({ maxScanKeys: 50 }));
    onTestFinished(() => void vi.restoreAllMocks());
    vi.spyOn(ExpiryMaintenance.prototype, 'tick').mockReturnValue();
    for (let number = 0; number < 1000; number++) world.submit(node, ['SET', `{a}${number}`, 'v', 'PX', 100]);
    await world.pass(500);
    for (const key of ['{a}x', '{a}y']) await world.run(node, ['SET', key, 'v']);
    // An eventual bucket counts the live keys of a slot once after some have expired.
    await world.run(node, ['DBSIZE']);
    let visited = 0;
    const scanVersions = Reflect.get(MemoryEngine.prototype, 'scanVersions');
    vi.spyOn(MemoryEngine.prototype, 'scanVersions').mockImplementation(function (
      this: MemoryEngine,
      from,
      to,
      visit,
    ) {
      scanVersions.call(this, from, to, (...record) => ++visited > 0 && visit(...record));
    });
    const run = async (...words: Word[]): Promise<unknown> => {
      visited = 0;
      const reply = await world.run(node, words);
      expect(visited, words.join(' ')).toBeGreaterThan(0);
      expect(visited, words.join(' ')).toBeLessThan(120);
      return reply;
    };
    await run('RANDOMKEY');
    await run('quoin.count-keys');
    await run('quoin.list', 0, '', 10);
    const pages: [string, string[]][] = [];
    while (pages.at(-1)?.[0] !== '0')
      pages.push((await run('SCAN', pages.at(-1)?.[0] ?? 0)) as [string, string[]]);
    expect(pages.flatMap(([, keys]) => keys).sort()).toEqual(['{a}x', '{a}y']);
  },
);

test('the removal of deleted collections keeps up with a writer that outruns its usual rounds', async () => {
  const { world, node } = await startCluster(1);
  const members = Array.from({ length: 20 }, (_, member) => String(member).padEnd(200));
  const remove = vi.spyOn(ElementSpace.prototype, 'removeExpired');
  for (let number = 1; number <= 2000; number++) {
    world.submit(node, ['SADD', number, ...members]);
    world.submit(node, ['DEL', number]);
    if (number % 125 === 0) await world.pass(20);
  }
  expect(remove.mock.calls.length).toBeGreaterThan(1400);
});
