/** A trial has no undo, so the writes of a transaction that rolls back must not reach the log through one. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { changeLimits } from '../../sim/limits.js';
import { encodeTransaction } from '../../src/commands/internal/transaction.js';
import type { Node } from '../../src/node/node.js';
import { BucketKeySpace } from '../../src/store/buckets/bucket-key-space.js';
import { NodeWorld, SPREAD_BUCKET } from '../support/nodes/nodes.js';
import { bytes, command, plain } from '../support/nodes/test-machine.js';
import { evalWords } from '../support/nodes/trial-machine.js';

test.each([
  ['between scripts', 1],
  ['that enters the log in chunks', 5000],
])('a transaction %s leaves nothing behind when it rolls back', async (_kind, noteBytes) => {
  onTestFinished(changeLimits({ maxWholeValueBytes: 1024, valueChunkBytes: 1024 }));
  const world = new NodeWorld('rolled back', 1);
  const [node] = (await world.startAll({ buckets: [{ ...SPREAD_BUCKET, keys: 'together' }] })) as [Node];
  await world.run(node, ['SET', 'balance', 0]);
  const commands = [
    ['quoin.atomic', 'balance'],
    ['SET', 'balance', '100'],
    ['RPUSH', 'balance', 'x'.repeat(noteBytes)],
  ].map(([name, ...words]) => ({ bucketId: 0, definition: command(name!), args: words.map(bytes) }));
  const increment = evalWords("return redis.call('INCR', KEYS[1])", 'balance');
  const client = {};
  world.submit(node, increment, { client });
  const replies = world.submit(node, ['quoin.exec', ...encodeTransaction(bytes('balance'), [], commands)], {
    client,
  });
  expect(await world.run(node, increment, { client })).toBe(2);
  expect(plain(replies[0]!)).toMatch(/^-WRONGTYPE/);
});

test('an atomic transaction saves a large value once, however often it changes it', async () => {
  const world = new NodeWorld('large undo', 1);
  const [node] = (await world.startAll({ buckets: [{ ...SPREAD_BUCKET, keys: 'together' }] })) as [Node];
  await world.run(node, ['SETRANGE', 'large', 9999, 'x']);
  const restore = vi.spyOn(BucketKeySpace.prototype, 'restoreRecord');
  onTestFinished(() => restore.mockRestore());
  const commands = [
    ['quoin.atomic', 'large'],
    ...Array.from({ length: 20 }, () => ['APPEND', 'large', 'y']),
    ['RPUSH', 'large', 'x'],
  ].map(([name, ...words]) => ({ bucketId: 0, definition: command(name!), args: words.map(bytes) }));
  await world.run(node, ['quoin.exec', ...encodeTransaction(bytes('large'), [], commands)]);
  expect([await world.run(node, ['STRLEN', 'large']), restore.mock.calls.length]).toEqual([10_000, 1]);
});

test('the check of a range has the same result in a trial and in the log', async () => {
  const world = new NodeWorld('range between scripts', 1);
  const [node] = (await world.startAll({ buckets: [{ ...SPREAD_BUCKET, keys: 'together' }] })) as [Node];
  const increment = evalWords("return redis.call('INCR', KEYS[1])", 'balance');
  const client = {};
  world.submit(node, increment, { client });
  const replies = ['0', '1', '2'].map((count) => {
    const commands = [
      ['INCRBY', 'balance', '10'],
      ['quoin.check-range', 'a', 'c', count],
    ].map(([name, ...words]) => ({ bucketId: 0, definition: command(name!), args: words.map(bytes) }));
    return world.submit(node, ['quoin.exec', ...encodeTransaction(bytes('balance'), [], commands)], {
      client,
    });
  });
  expect(await world.run(node, increment, { client })).toBe(12);
  expect(replies.map(([reply]) => Array.isArray(reply))).toEqual([false, true, false]);
});
