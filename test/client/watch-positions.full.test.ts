/** A watch that is left after any change, and resumed at that change's position. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { z } from 'zod';
import type { Changes, InvalidValueError } from '../../src/client/index.js';
import { openWay, type Way } from '../support/bucket-ways.js';
import { FakeStore } from '../support/fake-store.js';

interface Positioned {
  readonly position: string;
  readonly endsCommit: boolean;
}

async function openBucket(way: Way = 'an embedded node') {
  const store = new FakeStore();
  const open = await openWay(way, {}, store);
  onTestFinished(() => open.close());
  const bucket = open.bucket();
  const commit = (values: Readonly<Record<string, string>>) =>
    bucket.transaction((tx) => {
      for (const [key, value] of Object.entries(values)) tx.set(key, value);
    });
  return { store, bucket, commit, urls: open.urls };
}

async function take<Item>(changes: Changes<Item>, count: number): Promise<Item[]> {
  const taken: Item[] = [];
  for await (const change of changes) if (taken.push(change) === count) break;
  return taken;
}

/** Checks that the position of each change leads to exactly the later ones, and returns all. */
async function resumeEverywhere<Item extends Positioned>(
  watch: (options: { after?: string }) => Changes<Item>,
  write: () => Promise<unknown>,
  count: number,
): Promise<Item[]> {
  const first = watch({});
  await first.ready();
  await write();
  const all = await take(first, count);
  for (const [at, { position: after }] of all.slice(0, -1).entries())
    expect(await take(watch({ after }), count - at - 1)).toEqual(all.slice(at + 1));
  return all;
}

const describeEnds = (changes: readonly { key: unknown; endsCommit: boolean }[]): string =>
  changes.map(({ key, endsCommit }) => `${String(key)}${endsCommit ? '.' : ''}`).join(' ');

describe.each(['HTTP', 'an embedded node'] as const)('over %s', (way) => {
  test('a bucket resumes with the next change, also inside a commit', async () => {
    const { bucket, commit } = await openBucket(way);
    const write = async () => {
      await commit({ a: '1', b: '1', c: '1' });
      await commit({ a: '2', b: '2' });
      await bucket.set('d', '1');
    };
    const all = await resumeEverywhere((options) => bucket.watch(options), write, 6);
    expect(describeEnds(all)).toBe('a b c. a b. d.');
  });

  test('a table resumes with the next row, also inside a commit', async () => {
    const { bucket } = await openBucket(way);
    const orders = bucket.table('orders', z.object({ id: z.int() }), { key: ['id'] });
    const write = async () => {
      await orders.setMany([{ id: 1 }, { id: 2 }, { id: 3 }]);
      await orders.set({ id: 4 });
    };
    expect(describeEnds(await resumeEverywhere((options) => orders.watch(options), write, 4))).toBe(
      '1 2 3. 4.',
    );
  });
});

test('a position inside a commit resets a watcher whose prefix shows another part of that commit', async () => {
  const { bucket, commit } = await openBucket();
  const first = bucket.watch({ prefix: 'b' });
  await first.ready();
  await commit({ a1: '', b1: '', b2: '' });
  const [{ position: after } = { position: '' }] = await take(first, 1);
  expect(await take(bucket.watch({ after }), 1)).toMatchObject([{ type: 'reset', endsCommit: true }]);
});

test('a position inside a commit that has left the history resets its watcher', async () => {
  const { store, bucket, commit } = await openBucket();
  const first = bucket.watch();
  await first.ready();
  await commit({ a: '', b: '' });
  const [{ position: after } = { position: '' }] = await take(first, 1);
  store.changes.lose();
  const [reset, ...snapshot] = await take(bucket.watch({ after }), 3);
  expect([reset?.type, snapshot.map(({ key }) => key).sort()]).toEqual(['reset', ['a', 'b']]);
});

test('a JSON watch ends a commit with its last valid value, and reports an invalid one at its own position', async () => {
  const { bucket, commit } = await openBucket();
  const invalid: InvalidValueError[] = [];
  const numbers = bucket.json(z.number(), { onInvalid: (error) => void invalid.push(error) });
  const write = async () => {
    await commit({ a: '1', b: 'x', c: '3', d: 'x' });
    await commit({ e: '5' });
  };
  expect(describeEnds(await resumeEverywhere((options) => numbers.watch(options), write, 3))).toBe('a c. e.');
  expect(describeEnds(await take(numbers.watch({ after: invalid[0]!.position! }), 2))).toBe('c. e.');
});

test('the error of a JSON watch that is left inside a commit has a position that misses no valid value', async () => {
  const { bucket, commit } = await openBucket();
  const numbers = bucket.json(z.number());
  const first = numbers.watch();
  await first.ready();
  await commit({ a: 'x', b: '2', c: '3' });
  const error = (await take(first, 1).catch((thrown: unknown) => thrown)) as InvalidValueError;
  expect(error.key).toBe('a');
  expect(describeEnds(await take(numbers.watch({ after: error.position! }), 1))).toBe('c.');
});
