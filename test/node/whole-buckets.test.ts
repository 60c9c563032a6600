/** FLUSHDB inside a transaction, and the counts of INFO, on whole nodes. */
import { expect, test } from 'vitest';
import type { BucketSpecification } from '../../src/cluster/map.js';
import { encodeTransaction } from '../../src/commands/internal/transaction.js';
import { NodeWorld, SPREAD_BUCKET } from '../support/nodes/nodes.js';
import { bytes, command, type Word } from '../support/nodes/test-machine.js';
import { evalWords } from '../support/nodes/trial-machine.js';

function toTransaction(...commands: (readonly Word[])[]): Word[] {
  const queued = commands.map(([name, ...args]) => ({
    bucketId: 0,
    definition: command(String(name).toLowerCase()),
    args: args.map(bytes),
  }));
  return ['quoin.exec', ...encodeTransaction(bytes(''), [], queued)];
}

async function startNodes(bucket: Partial<BucketSpecification>) {
  const world = new NodeWorld('whole-buckets', 3);
  const nodes = await world.startAll({ buckets: [{ ...SPREAD_BUCKET, ...bucket }] });
  return { world, nodes, run: (...words: Word[]) => world.run(nodes[1]!, words) };
}

test('a transaction removes all keys, with scripts too, and none when its script is ended', async () => {
  const { run } = await startNodes({ keys: 'together' });
  const flush = ['quoin.remove-all', ''];
  await run('HSET', 'hash', 'old', 1);
  await run('SET', 'a', 1);
  const flushed = await run(...toTransaction(['SET', 'b', 1], flush, ['HSET', 'hash', 'new', 1], ['DBSIZE']));
  expect(flushed).toEqual(['+OK', '+OK', 1, 1]);
  expect(await run('HKEYS', 'hash')).toEqual(['new']);

  const endless = evalWords("while true do redis.call('ping') end", 'a');
  expect(await run(...toTransaction(flush, endless))).toContain('it has changed nothing');
  expect(await run('HKEYS', 'hash')).toEqual(['new']);

  const script = evalWords("return redis.call('incr', KEYS[1])", 'a');
  expect(await run(...toTransaction(script, flush, script))).toEqual([1, '+OK', 1]);
  expect(await run('KEYS', '*')).toEqual(['a']);
});

test.each(['raft', 'quorum'] as const)(
  'the keys of a %s bucket are counted in all groups',
  async (replication) => {
    const { world, nodes, run } = await startNodes({ replication });
    for (let i = 0; i < 9; i++) await run('SET', `key${i}`, 1, ...(i < 4 ? ['EX', 1000] : []));
    await world.pass(1000);
    const [keys, expires, averageTtlMs] = (await run('quoin.count-keys')) as number[];
    expect([keys, expires, Math.round(averageTtlMs! / 100_000)]).toEqual([9, 4, 10]);
    if (replication === 'quorum') return;
    await run('SET', 'short', 1, 'PX', 10);
    await world.pass(5000);
    expect(nodes.map((node) => node.status.counters().expiredKeys)).toEqual([1, 1, 1]);
  },
);

test('evicted keys are counted', async () => {
  const retention = { maxIdleMs: 0, maxMemoryBytes: 64 * 1024, eviction: 'lru' } as const;
  const { world, nodes, run } = await startNodes({ keys: 'together', engine: 'memory', retention });
  for (let i = 0; i < 30; i++) await run('SET', `key${i}`, 'x'.repeat(4000));
  await world.pass(1000);
  const evicted = 30 - Number(await run('DBSIZE'));
  expect(evicted).toBeGreaterThan(0);
  expect(nodes.map((node) => node.status.counters().evictedKeys)).toEqual([evicted, evicted, evicted]);
});
