/** A bucket or a disk that is full rejects only writes that need space which no dead key can give. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { THIS_RELEASE } from '../../src/base/levels.js';
import type { Node } from '../../src/node/node.js';
import { ClusterDiskSpace } from '../../src/recovery/disk-space/cluster-disk-space.js';
import { NodeWorld, SPREAD_BUCKET } from '../support/nodes/nodes.js';
import { plain, type Word } from '../support/nodes/test-machine.js';
import { evalWords } from '../support/nodes/trial-machine.js';

const VALUE = 'v'.repeat(200);
const MEMBERS = Array.from({ length: 20 }, (_, number) => String(number).padEnd(200));

async function startNode(release = THIS_RELEASE) {
  const world = new NodeWorld('full buckets', 1);
  const retention = { maxIdleMs: 0, maxMemoryBytes: 2 ** 20, eviction: 'noeviction' } as const;
  const [node] = (await world.startAll({
    release,
    buckets: [{ ...SPREAD_BUCKET, keys: 'together', retention }],
  })) as [Node];
  const run = (words: Word[]) => world.run(node, words);
  await run(['SET', 'ready', 1]);
  /** Sends more than fits, and returns the number of writes before the first that fails. */
  const fill = async (prefix: string, ...options: Word[]): Promise<number> => {
    const replies = Array.from({ length: 5000 }, (_, key) =>
      world.submit(node, ['SET', prefix + key, VALUE, ...options]),
    );
    await world.until('all are answered', () => replies.at(-1)!.length > 0);
    return replies.flat().findIndex((reply) => plain(reply) !== '+OK');
  };
  return { world, run, fill };
}

test('a full bucket without eviction accepts writes once its keys expire, up to its limit', async () => {
  const { world, fill } = await startNode();
  const count = await fill('a', 'PX', 1000);
  expect(count).toBeGreaterThan(3000);
  await world.pass(1005);
  const countAfter = await fill('b');
  expect(countAfter).toBeGreaterThan(0.8 * count);
  expect(countAfter).toBeLessThan(1.1 * count);
});

test('a full bucket runs scripts that delete collections', async () => {
  const { run, fill } = await startNode();
  for (const key of ['a', 'b']) await run(['SADD', key, ...MEMBERS]);
  await run(['RPUSH', 'list', ...Array<Word>(300).fill('x'), ...MEMBERS]);
  await fill('k');
  const grow = evalWords("return redis.call('set', KEYS[1], 1)", 'new');
  expect(await run(grow)).toMatch(/^-OOM/);
  expect(await run(evalWords("return redis.call('del', KEYS[1])", 'a'))).toBe(1);
  expect(await run(evalWords("redis.call('del', KEYS[1]) return redis.call('incr', 'removed')", 'b'))).toBe(
    1,
  );
  expect(await run(evalWords("return redis.call('ltrim', KEYS[1], 300, -1)", 'list'))).toBe('+OK');
});

test('a node with a full disk runs scripts that only delete', async () => {
  const { run } = await startNode();
  onTestFinished(() => void vi.restoreAllMocks());
  vi.spyOn(ClusterDiskSpace.prototype, 'isLowAnywhere', 'get').mockReturnValue(true);
  vi.spyOn(ClusterDiskSpace.prototype, 'hasFreeSpace').mockReturnValue(false);
  expect(await run(evalWords("return redis.call('set', KEYS[1], 1)", 'new'))).toMatch(/disks .* are full/);
  expect(await run(evalWords("return redis.call('del', KEYS[1])", 'ready'))).toBe(1);
  expect(await run(['DBSIZE'])).toBe(0);
});

test.each(['bucket', 'disk'])('a full %s accepts cleanups and lease renewals', async (full) => {
  const { run, fill } = await startNode();
  await run(['HSET', 'h', 'f', 1]);
  await run(['XGROUP', 'CREATE', 's', 'g', '$', 'MKSTREAM']);
  const [fencingToken] = (await run(['quoin.lock', 'lock', 0, 60_000])) as [number];
  onTestFinished(() => void vi.restoreAllMocks());
  if (full === 'bucket') {
    await fill('k');
    for (let key = 0; key < 2000 && (await run(['SET', key, ''])) === '+OK'; key++);
  } else {
    vi.spyOn(ClusterDiskSpace.prototype, 'isLowAnywhere', 'get').mockReturnValue(true);
    vi.spyOn(ClusterDiskSpace.prototype, 'hasFreeSpace').mockReturnValue(false);
  }
  const rejected = /^-OOM|disks .* are full/;
  for (const line of [
    'HSET h g 1',
    'XGROUP CREATE s other $',
    'XGROUP CREATECONSUMER s g c',
    'quoin.lock other 0 1000',
  ])
    expect(await run(line.split(' ')), line).toMatch(rejected);
  const cleanups: [Word[], unknown][] = [
    [evalWords("return redis.call('hpexpire', KEYS[1], 90000, 'FIELDS', 1, 'f')", 'h'), [1]],
    [['HEXPIRE', 'h', 100, 'FIELDS', 1, 'f'], [1]],
    [
      ['quoin.lock', 'lock', fencingToken, 60_000],
      [fencingToken, 0],
    ],
    [['XGROUP', 'delconsumer', 's', 'g', 'c'], 0],
    [['XGROUP', 'SETID', 's', 'g', 0], '+OK'],
    [['XGROUP', 'DESTROY', 's', 'g'], 1],
  ];
  for (const [words, reply] of cleanups) expect(await run(words), words.join(' ')).toEqual(reply);
});

test('a small bucket with spread keys keeps its newest streams, within its limit', async () => {
  const world = new NodeWorld('small buckets', 1);
  const retention = { maxIdleMs: 0, maxMemoryBytes: 128 * 1024, eviction: 'lru' } as const;
  const [node] = (await world.startAll({ buckets: [{ ...SPREAD_BUCKET, retention }] })) as [Node];
  for (let key = 0; key < 600; key++)
    expect(await world.run(node, ['XADD', key, '1-1', 'field', VALUE])).toBe('1-1');
  const count = Number(await world.run(node, ['DBSIZE']));
  expect(count).toBeGreaterThan(100);
  expect(count * VALUE.length).toBeLessThan(retention.maxMemoryBytes / 2);
});
