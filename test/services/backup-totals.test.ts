/** A copy adds up to the totals at its cut, or fails. The faults here bypass the key space, as a defect would. */
import { expect, test } from 'vitest';
import { computeKeyHash, computeSlot } from '../../src/base/slots.js';
import { MemoryEngine } from '../../src/engine/memory/memory-engine.js';
import type { Engine } from '../../src/engine/types.js';
import { GroupCopy } from '../../src/store/machine/record-copies.js';
import { bytes, TestMachine } from '../support/nodes/test-machine.js';

const KEY = bytes('a');
const HASH = computeKeyHash(KEY);

function prepare() {
  const engine = new MemoryEngine();
  const unused = [engine];
  const store = new TestMachine({ keys: 'spread', engine: () => unused.pop() ?? new MemoryEngine() });
  for (const key of ['a', 'b', 'c']) store.run('set', key, 'old');
  return { store, engine, begin: (follows = false) => store.machine.beginCopy(new Set([0]), 0, follows) };
}

/** Returns the number of records, or the failure. */
function drain(copy: GroupCopy): number | string {
  let records = 0;
  for (let block = copy.take(); block !== undefined; block = copy.take()) records += block.records;
  return copy.failure ?? records;
}

test.each<[string, (engine: Engine) => unknown, string]>([
  ['loses a record', (engine) => engine.remove(HASH, KEY), '2 records instead of 3'],
  ['loses all records', (engine) => engine.clear(), '0 records instead of 3'],
  [
    'changes a value',
    (engine) => engine.put(HASH, KEY, bytes('new'), engine.getVersion(HASH, KEY), 0),
    'digest',
  ],
])('a copy fails if its engine %s', (_, harm, failure) => {
  const { engine, begin } = prepare();
  const copy = begin();
  harm(engine);
  expect(drain(copy)).toContain(failure);
});

test('a copy fails if a bucket is dropped with unread records', () => {
  const copy = prepare().begin();
  copy.dropped(0);
  expect(drain(copy)).toContain('0 records instead of 3');
});

test('expired, overwritten and flushed records add up', () => {
  const { store, begin } = prepare();
  store.run('pexpire', 'a', 5);
  store.nowMs += 10;
  store.run('set', 'd', 'old');
  const copy = begin();
  store.run('set', 'b', 'new');
  store.run('flushdb');
  expect(drain(copy)).toBe(3);
});

test('a record that rollbacks put back is copied once', () => {
  const { store, engine, begin } = prepare();
  const { value, version } = engine.get(HASH, KEY)!;
  const copy = begin();
  for (const next of ['first', 'second']) {
    store.run('set', 'a', next);
    store.machine.transfers.installRecord(0, KEY, value, version, 0);
  }
  expect(drain(copy)).toBe(3);
});

test('a damaged slot is reported, and the other slots are still verified', () => {
  const { engine, begin } = prepare();
  engine.damage.addLost(HASH, KEY);
  const [first, second] = [begin(), begin()];
  engine.clearSlot(computeSlot(KEY));
  expect([drain(first), first.totals.listDamagedBuckets()]).toEqual([2, [0]]);
  engine.clear();
  expect(drain(second)).toContain('0 records instead of 2');
});

test.each(['reset', 'replaceState'] as const)('%s fails an archive, but not a finished copy', (method) => {
  const { store, begin } = prepare();
  const copies = [begin(true), begin()];
  expect(copies.map(drain)).toEqual([3, 3]);
  store.machine[method](store.machine.encodeMetadata());
  expect(copies.map(drain)).toEqual([expect.stringContaining('replaced its state'), 0]);
});

test('the base of an archive does not end before its last block has been taken', () => {
  const engines = new Map([0, 1].map((id) => [id, new MemoryEngine()]));
  for (const engine of engines.values()) engine.put(HASH, KEY, Buffer.alloc(300_000), 1, 0);
  const cut = { logNumber: 1, throughVersion: 1, logTimeMs: 0, aheadMs: 0 };
  const copy = new GroupCopy({ ...cut, slots: [computeSlot(KEY)], engines, follows: true });
  let records = 0;
  while (copy.slotsLeft > 0) records += copy.take()!.records;
  expect(records).toBe(2);
});
