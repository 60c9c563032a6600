/** Processes that call `getOrSet` for one key, in virtual time. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { QuoinError } from '../../../src/base/errors.js';
import { Computations } from '../../../src/client/bucket/computations.js';
import { openTimedBucket } from '../../support/fakes/timed-bucket.js';
import { observe, pass, separateTimers, settle, sleep } from '../../support/fakes/virtual-time.js';

separateTimers();

const compute = (value: string, delayMs: number) => vi.fn(() => sleep(delayMs).then(() => value));

test('a computation that outlasts the TTL of its marker keeps others waiting, and leaves only its value', async () => {
  const { bucket, connect } = openTimedBucket();
  const second = compute('second', 0);
  const calls = [observe(bucket.getOrSet('k', compute('first', 11_000), { ttlMs: 60_000 }).then(String))];
  await settle();
  calls.push(observe(connect().getOrSet('k', second).then(String)));
  await pass(11_200);
  expect([calls, second.mock.calls, vi.getTimerCount()]).toEqual([
    Array(2).fill({ outcome: 'first' }),
    [],
    0,
  ]);
  expect([await bucket.has('k:computing'), (await bucket.getEntry('k'))?.expiresAt]).toEqual([
    false,
    new Date(Date.now() + 59_800),
  ]);
});

test('a marker of a dead process delays a computation until it expires', async () => {
  const { bucket, connect } = openTimedBucket();
  observe(bucket.getOrSet('k', compute('first', 60_000)));
  await settle();
  vi.spyOn(bucket, 'compareAndSet').mockRejectedValue(new QuoinError('UNREACHABLE', 'cut off'));
  const call = observe(
    connect()
      .getOrSet('k', () => 'second')
      .then(String),
  );
  await pass(5300);
  expect([call.outcome, await bucket.has('k:computing:quoin')]).toEqual(['second', false]);
});

test('a value that was written just before the marker was acquired is not computed again', async () => {
  const { bucket } = openTimedBucket();
  vi.spyOn(bucket, 'compareAndSet').mockImplementationOnce(async (...args) => {
    await bucket.set('k', 'first');
    return await bucket.compareAndSet(...args);
  });
  const second = vi.fn(() => 'second');
  expect([String(await bucket.getOrSet('k', second)), second.mock.calls]).toEqual(['first', []]);
});

test('the signal of one caller does not end the computation of another', async () => {
  const { bucket } = openTimedBucket();
  const ending = new AbortController();
  const work = compute('value', 100);
  const calls = [{ signal: ending.signal }, {}].map((options) =>
    observe(bucket.getOrSet('k', work, options).then(String)),
  );
  await settle();
  ending.abort('enough');
  await pass(100);
  expect([calls, work.mock.calls.length]).toEqual([[{ outcome: 'enough' }, { outcome: 'value' }], 1]);
});

test('a computation in an eventual bucket stores its value with its TTL', async () => {
  const { store, connect } = openTimedBucket();
  store.create({ name: 'eventual', replication: 'quorum', engine: 'memory', ttlMs: 0 });
  const bucket = connect('eventual');
  await bucket.getOrSet('k', () => 'value', { ttlMs: 1000 });
  expect(await bucket.getEntry('k')).toMatchObject({
    value: Buffer.from('value'),
    expiresAt: expect.any(Date),
  });
});

test('a failure to acquire the marker fails the call, and one to remove it does not', async () => {
  const { bucket } = openTimedBucket();
  const failure = new QuoinError('NO_LEADER', 'an election');
  vi.spyOn(bucket, 'compareAndSet').mockRejectedValueOnce(failure);
  vi.spyOn(bucket, 'deleteVersion').mockRejectedValue(failure);
  await expect(bucket.getOrSet('k', () => 'first')).rejects.toBe(failure);
  expect(String(await bucket.getOrSet('k', () => 'second'))).toBe('second');
});

test('computations of the same key in two buckets do not share their value', async () => {
  const { store, bucket, connect } = openTimedBucket();
  store.create({ name: 'other', replication: 'raft', engine: 'memory', ttlMs: 0 });
  const computations = new Computations();
  const calls = [bucket, connect('other')].map((one) =>
    observe(computations.getOrSet(one, 'k', compute(one.name, 100)).then(String)),
  );
  await pass(100);
  expect(calls).toEqual([{ outcome: 'default' }, { outcome: 'other' }]);
});

test('an empty value of the application at the key of the marker delays a computation by ten seconds', async () => {
  const { bucket } = openTimedBucket();
  const emitWarning = vi.spyOn(process, 'emitWarning').mockReturnValue();
  onTestFinished(() => emitWarning.mockRestore());
  await bucket.set('slow:computing', '', { ttlMs: 3_600_000 });
  const call = observe(bucket.getOrSet('slow', () => 'value').then(String));
  await pass(10_500);
  expect(call.outcome).toBe('value');
});
