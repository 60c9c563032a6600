/** Commits that must not be repeated, and records that must outlive the TTL of their bucket. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { z } from 'zod';
import { LastRun } from '../../../src/client/locks/last-run.js';
import { ErrorReply } from '../../../src/keyspace/reply.js';
import { openWay } from '../../support/bucket-ways.js';
import { FakeStore } from '../../support/fake-store.js';

async function openBucket(store = new FakeStore()) {
  const open = await openWay('an embedded node', {}, store);
  onTestFinished(() => open.close());
  return open.bucket();
}

describe.each(['HTTP', 'the Redis protocol', 'an embedded node'] as const)('over %s', (way) => {
  test('a commit without a session is not repeated after a node has reported an unknown outcome', async () => {
    const open = await openWay(way, { session: false }, new FakeStore());
    onTestFinished(() => open.close());
    let commits = 0;
    for (const { data } of open.nodes) {
      const submit = data.submit.bind(data);
      data.submit = (request) => {
        const { definition, completion } = request;
        if (definition.isWrite && commits++ === 0) {
          const complete = completion.complete.bind(completion);
          completion.complete = () => complete(ErrorReply.of('OUTCOME_UNKNOWN', 'the leader has failed'));
        }
        submit(request);
      };
    }
    const bucket = open.bucket();
    await expect(bucket.transaction((tx) => tx.increment('n'))).rejects.toMatchObject({
      code: 'OUTCOME_UNKNOWN',
    });
    expect([commits, await bucket.getText('n')]).toEqual([1, '1']);
  });
});

test('a transaction writes nothing under the fencing token of a lost lock', async () => {
  const bucket = await openBucket();
  const stale = await bucket.lock('door', ({ token }) => ({ token }));
  await expect(bucket.transaction((tx) => tx.increment('n'), stale)).rejects.toMatchObject({
    code: 'LOCK_LOST',
  });
  expect(await bucket.getText('n')).toBeUndefined();
});

test('a waiting job and the time of a scheduled run do not take a TTL that their bucket gets later', async () => {
  const store = new FakeStore();
  const bucket = await openBucket(store);
  const queue = bucket.queue('q', z.number());
  // A queue checks its bucket only at the first job.
  await queue.add(0);
  store.update('default', { ttlMs: 3_600_000 });
  await bucket.set('plain', 'v');
  await queue.add(1, { id: 'a' });
  await new LastRun(bucket, 'tick', () => {}).write({ key: 'tick:last', version: 'absent' }, Date.now());
  const entries = await Promise.all(
    ['plain', 'queue:q:job:a', 'tick:last'].map((key) => bucket.getEntry(key)),
  );
  expect(entries.map((entry) => entry!.expiresAt !== undefined)).toEqual([true, false, false]);
});

test('the catalog of a table does not expire in a bucket with a TTL, and its rows do', async () => {
  const store = new FakeStore();
  store.update('default', { ttlMs: 3_600_000 });
  const bucket = await openBucket(store);
  await bucket.table('t', z.object({ id: z.int() }), { key: ['id'] }).insert({ id: 1 }, { keepTtl: true });
  const expiring: string[] = [];
  for await (const key of bucket.scan())
    if ((await bucket.getEntry(key))?.expiresAt !== undefined) expiring.push(key);
  expect(expiring).toEqual([expect.stringContaining('table:t:row:')]);
});

test('the first write of a table is rejected by a bucket that evicts keys', async () => {
  const store = new FakeStore();
  store.create({ name: 'cache', replication: 'raft', engine: 'memory', ttlMs: 0, keys: 'together' });
  store.update('cache', { maxIdleMs: 3_600_000 });
  const open = await openWay('an embedded node', {}, store);
  onTestFinished(() => open.close());
  const table = open.bucket('cache').table('t', z.object({ id: z.int() }), { key: ['id'] });
  await expect(table.set({ id: 1 })).rejects.toThrow('evicts keys');
});
