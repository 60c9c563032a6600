/** Every kind of write takes its request id and its fencing token to the log, over every transport, and keeps an unknown outcome. */
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import type { Bucket } from '../../../src/client/index.js';
import { parseTransaction } from '../../../src/commands/internal/transaction.js';
import { ErrorReply } from '../../../src/keyspace/reply.js';
import { type OpenWay, openWay } from '../../support/bucket-ways.js';
import { FakeStore } from '../../support/fake-store.js';

type Write = (bucket: Bucket, options: { token?: number }) => Promise<unknown>;

const WRITES = Object.entries<Write>({
  set: (bucket, options) => bucket.set('key', '1', options),
  delete: (bucket, options) => bucket.delete('key', options),
  increment: (bucket, options) => bucket.increment('key', 1, options),
  'increment with a TTL': (bucket, options) => bucket.increment('key', 1, { ...options, ttlMs: 60_000 }),
  touch: (bucket, options) => bucket.touch('key', 60_000, options),
  getAndDelete: (bucket, options) => bucket.getAndDelete('key', options),
  'a write to a hash': (bucket, options) => bucket.hash('hash').set('field', '1', options),
  'a transaction': (bucket, options) => bucket.transaction((view) => view.set('key', '1'), options),
});

describe.each(['HTTP', 'the Redis protocol', 'an embedded node'] as const)('over %s', (name) => {
  const store = new FakeStore();
  let way: OpenWay;
  const takeWrites = () =>
    way.nodes.flatMap(({ requests }) => requests.splice(0)).filter(({ definition }) => definition.isWrite);

  beforeAll(async () => {
    way = await openWay(name, { timeoutMs: 600_000, attemptTimeoutMs: 600_000 }, store);
    for (const node of way.nodes) node.recording = true;
  });
  afterAll(() => way.close());

  test.each(WRITES)('%s has its request id and its fencing token', async (_, write) => {
    await write(way.bucket(), {});
    const writes = takeWrites();
    await expect(write(way.bucket(), { token: 12_345 })).rejects.toMatchObject({ code: 'LOCK_LOST' });
    writes.push(...takeWrites());
    expect(parseTransaction(writes[1]!.args[1]!)).toMatchObject({ fencingToken: 12_345 });
    // The calls of an embedded node are never retried.
    const isRetriable = name !== 'an embedded node';
    expect(writes.map(({ session }) => session !== undefined)).toEqual([isRetriable, isRetriable]);
  });

  if (name === 'an embedded node')
    test.each(WRITES)('%s reports an unknown outcome, and is not repeated', async (_, write) => {
      using execute = vi
        .spyOn(store, 'execute')
        .mockReturnValue(ErrorReply.of('OUTCOME_UNKNOWN', 'no reply'));
      await expect(write(way.bucket(), {})).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
      expect(execute).toHaveBeenCalledOnce();
    });
});
