/** Background work that grows with the data runs in short steps. The tests charge virtual time for each call to an engine. */
import { afterEach, expect, test, vi } from 'vitest';
import { changeLimits } from '../../sim/limits.js';
import { computeSlot } from '../../src/base/slots.js';
import { MemoryEngine } from '../../src/engine/memory/memory-engine.js';
import { SlotSummaries } from '../../src/replication/log/transfer/slot-summaries.js';
import { EVENTUAL_BUCKET, NodeWorld, SPREAD_BUCKET } from '../support/nodes/nodes.js';
import { bucketOf, bytes, TestMachine } from '../support/nodes/test-machine.js';

afterEach(() => void vi.restoreAllMocks());

test('FLUSHDB with a concurrent write does not block the node', async () => {
  const world = new NodeWorld('flush', 1);
  const options = {
    replicas: 1,
    buckets: [SPREAD_BUCKET, { ...EVENTUAL_BUCKET, quorum: { n: 1, r: 1, w: 1 } }],
  };
  const inBucket = { bucket: EVENTUAL_BUCKET.name };
  const [node] = await world.startAll(options);
  for (let number = 0; number < 2000; number++) world.submit(node!, ['SET', `old ${number}`, 'v'], inBucket);
  await world.pass(100);
  let longestMs = 0;
  const clearSlot: MemoryEngine['clearSlot'] = Reflect.get(MemoryEngine.prototype, 'clearSlot');
  const spy = vi.spyOn(MemoryEngine.prototype, 'clearSlot').mockImplementation(function (
    this: MemoryEngine,
    slot,
  ) {
    const process = world.machines[0]!.process!;
    process.busyUntilMs = Math.max(process.busyUntilMs, world.scheduler.nowMs) + 1;
    longestMs = Math.max(longestMs, process.busyUntilMs - world.scheduler.nowMs);
    clearSlot.call(this, slot);
  });
  const flushed = world.submit(node!, ['FLUSHDB'], inBucket);
  world.submit(node!, ['SET', 'new', 'v'], inBucket);
  await world.until('the flush is answered', () => flushed.length > 0);
  const look = async () => [
    await world.run(node!, ['KEYS', '*'], inBucket),
    await world.run(node!, ['DBSIZE'], inBucket),
  ];
  expect(await look()).toEqual([['new'], 1]);
  await world.until(
    'all is swept',
    () => (spy.mock.contexts.at(-1) as MemoryEngine | undefined)?.keyCount() === 1,
  );
  expect(await look()).toEqual([['new'], 1]);
  expect(longestMs).toBeLessThan(10);
});

test('the fingerprints of a large slot are computed in short steps', ({ onTestFinished }) => {
  onTestFinished(changeLimits({ sectionKeys: 2 }));
  const replica = new TestMachine({ engine: () => new MemoryEngine(), buckets: [bucketOf(0)] });
  for (let number = 0; number < 100; number++) replica.run('SET', `{t}${number}`, 'v');
  let nowMs = 0;
  vi.spyOn(MemoryEngine.prototype, 'digestOfRange').mockImplementation(() => {
    nowMs += 3;
    return { digest: 1, count: 2 };
  });
  const summaries = new SlotSummaries(replica.machine, { monotonicMs: () => nowMs });
  const slot = computeSlot(bytes('t'));
  replica.machine.declareMissing([slot], true);
  replica.machine.awaitMissing(100);
  for (; nowMs < 10_000 && summaries.getSections(slot) === undefined; nowMs += 20) {
    const beganMs = nowMs;
    summaries.advance();
    expect(nowMs - beganMs).toBeLessThan(10);
  }
  expect(summaries.getSections(slot)).toHaveLength(50);
});
