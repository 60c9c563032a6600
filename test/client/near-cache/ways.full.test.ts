/** The guarantees of a near cache, over every transport. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import type { Bucket } from '../../../src/client/bucket/bucket.js';
import { type OpenWay, openWay, WAYS } from '../../support/bucket-ways.js';

const TIMEOUT_MS = 120_000;

describe.each(WAYS)('a near cache over %s', (way) => {
  let open: OpenWay;
  let near: Bucket;
  /** The same bucket without a cache, as another client has it. */
  let far: Bucket;
  let tests = 0;

  beforeAll(async () => {
    open = await openWay(way);
    open.nodes[0]!.store.create({ name: 'eventual', replication: 'quorum', engine: 'memory', ttlMs: 0 });
    near = open.bucket('default', { nearCache: { maxStalenessMs: 500 } });
    far = open.bucket('default');
    for (const node of open.nodes) node.recording = true;
  });
  afterAll(() => open.close());

  /** Each test has a key of its own. */
  let key = '';
  beforeEach(() => {
    key = `key:${tests++}`;
  });

  /** Reads of the key that have reached the nodes. */
  const asked = (): number =>
    open.nodes
      .flatMap(({ requests }) => requests)
      .filter(({ definition, args }) => !definition.isWrite && args[0]?.toString() === key).length;

  /** Reads until the response comes from the cache. */
  const untilKept = async (): Promise<void> => {
    await waitFor('an answer from memory', TIMEOUT_MS, async () => {
      const before = asked();
      await near.get(key);
      return asked() === before || undefined;
    });
  };

  test('serves reads from memory until another client changes the key', async () => {
    await far.set(key, 'one');
    await untilKept();
    expect([await near.getText(key), await near.has(key)]).toEqual(['one', true]);
    await far.set(key, 'two');
    await waitFor('the new value', TIMEOUT_MS, async () => (await near.getText(key)) === 'two' || undefined);
    await far.delete(key);
    await waitFor('the end of the key', TIMEOUT_MS, async () => !(await near.has(key)) || undefined);
  });

  test('caches the absence of a key until it is created', async () => {
    await untilKept();
    expect([await near.get(key), await near.getEntry(key), await near.has(key)]).toEqual([
      undefined,
      undefined,
      false,
    ]);
    await far.set(key, 'new');
    await waitFor('the key', TIMEOUT_MS, () => near.getText(key));
  });

  test('reads its own writes immediately', async () => {
    await untilKept();
    await near.set(key, '1');
    expect(await near.getText(key)).toBe('1');
    await untilKept();
    expect([await near.increment(key, 2), await near.getText(key)]).toEqual([3, '3']);
    await untilKept();
    await near.transaction(async (tx) => tx.set(key, `${await tx.getText(key)}!`));
    expect(await near.getText(key)).toBe('3!');
    await untilKept();
    expect([await near.getAndDelete(key), await near.get(key)]).toEqual([Buffer.from('3!'), undefined]);
    await untilKept();
    expect((await near.getOrSet(key, () => 'computed')).toString()).toBe('computed');
    expect(await near.getText(key)).toBe('computed');
  });

  test('returns copies that the caller may modify', async () => {
    await far.set(key, 'value');
    await untilKept();
    (await near.get(key))!.fill(0);
    (await near.getEntry(key))!.value.fill(0);
    expect([await near.getText(key), (await near.getEntry(key))?.value.toString()]).toEqual([
      'value',
      'value',
    ]);
  });

  test('is bypassed with maxStalenessMs 0', async () => {
    await far.set(key, 'one');
    await untilKept();
    await far.set(key, 'two');
    expect((await near.get(key, { maxStalenessMs: 0 }))?.toString()).toBe('two');
    await expect(near.get(key, { r: 1 })).rejects.toMatchObject({ code: 'WRONG_ARGUMENTS' });
    await expect(near.get(key, { signal: AbortSignal.abort(new Error('enough')) })).rejects.toThrow('enough');
  });

  test('serves no stale value while the change feed is down, and resumes afterwards', async () => {
    const { changes } = open.nodes[0]!.store;
    await far.set(key, 'one');
    await untilKept();
    changes.isCut = true;
    await far.set(key, 'two');
    await waitFor('the new value', TIMEOUT_MS, async () => (await near.getText(key)) === 'two' || undefined);
    changes.isCut = false;
    await untilKept();
    expect(await near.getText(key)).toBe('two');
  });

  test('is cleared when changes may have been missed', async () => {
    await far.set(key, 'one');
    await untilKept();
    const before = asked();
    open.nodes[0]!.store.changes.lose();
    await waitFor('a read that reaches a node', TIMEOUT_MS, async () => {
      await near.get(key);
      return asked() > before || undefined;
    });
    await untilKept();
  });

  test('is rejected in an eventual bucket with NOT_SUPPORTED', async () => {
    const eventual = open.bucket('eventual', { nearCache: {} });
    await eventual.set(key, 'value');
    await expect(eventual.get(key)).rejects.toMatchObject({
      code: 'NOT_SUPPORTED',
      message: expect.stringContaining('it is eventual, so its changes have no order'),
    });
  });

  test('rejects invalid options, and options that differ between handles of a bucket', () => {
    expect(() => open.bucket('default', { nearCache: { maxStalenessMs: 3000 } })).toThrow('has one already');
    for (const nearCache of [{ maxStalenessMs: 5 }, { maxBytes: 0.5 }, true as never])
      expect(() => open.bucket('another', { nearCache })).toThrow('nearCache');
  });
});
