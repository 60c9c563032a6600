/** KEYS with a fixed prefix uses the order of the keys, and replies as a scan of all keys does. */
import { expect, test, vi } from 'vitest';
import { getKeyMapping } from '../../src/base/key-mapping.js';
import { hash32 } from '../../src/base/slots.js';
import { encodeTransaction } from '../../src/commands/internal/transaction.js';
import { KeyOrder } from '../../src/engine/key-order/key-order.js';
import { MemoryEngine } from '../../src/engine/memory/memory-engine.js';
import { bytes, command, plain, SHIPPED_BUCKET, TestMachine } from '../support/nodes/test-machine.js';
import { evalWords } from '../support/nodes/trial-machine.js';

const KEYS = [
  ...Array.from({ length: 3000 }, (_, number) => `user:${number % 100}:${number}`),
  ...['', 'a', 'a*', 'a*b', 'a\\', 'ab', '\xff', '\xff\xff1', `${'l'.repeat(2000)}1`, `${'l'.repeat(1500)}2`],
];

function createStore(keys = KEYS) {
  const engine = new MemoryEngine(getKeyMapping(SHIPPED_BUCKET));
  engine.keyOrder = new KeyOrder(engine, new MemoryEngine());
  const store = new TestMachine({ engine: () => engine });
  store.run('mset', ...keys.flatMap((key) => [key, 1]));
  const scans = vi.spyOn(engine, 'scanVersions');
  const findKeys = (pattern: string) => {
    scans.mockClear();
    const found = plain(store.run('keys', pattern)) as string[];
    return { found, scansAll: scans.mock.calls.some(([from, to]) => to - from > 1) };
  };
  return { store, engine, findKeys, walks: vi.spyOn(engine.keyOrder, 'walk') };
}

test.each([
  ['user:7:*', 30, false],
  ['user:7:7', 1, false],
  ['user:[12]:*', 60, false],
  ['user:?:?', 10, false],
  ['user:*99', 30, false],
  ['a\\**', 2, false],
  ['a\\', 1, false],
  ['\xff*', 2, false],
  [`${'l'.repeat(1600)}*`, 1, false],
  ['none*', 0, false],
  ['user:*', 3000, true],
  ['*:7', 1, true],
  ['', 1, true],
])('pattern %# finds the same keys in the same order as a scan', (pattern, count, scansAll) => {
  const { engine, findKeys } = createStore();
  const withOrder = findKeys(pattern);
  engine.keyOrder = undefined;
  expect(withOrder).toEqual({ found: findKeys(pattern).found, scansAll });
  expect(withOrder.found).toHaveLength(count);
});

test('keys with equal hashes are listed once, and only if they match', () => {
  const [one, other] = ['twin:163706', 'twin:6718'] as const;
  expect(hash32(bytes(one))).toBe(hash32(bytes(other)));
  const { findKeys } = createStore([...KEYS, other, one]);
  expect(findKeys('twin:*')).toEqual({ found: [one, other], scansAll: false });
  expect(findKeys(other).found).toEqual([other]);
});

test('a key that has expired, or that only the order has, is not listed', () => {
  const { store, engine, findKeys } = createStore();
  store.run('set', 'job:kept', 1, 'PX', 2000);
  store.run('set', 'job:expired', 1, 'PX', 10);
  engine.keyOrder!.add(bytes('job:absent'));
  store.nowMs += 1000;
  expect(findKeys('job:*')).toEqual({ found: ['job:kept'], scansAll: false });
});

test('an order that is not built is neither used nor built', () => {
  const { engine, findKeys } = createStore();
  const { found } = findKeys('user:7:*');
  engine.keyOrder = new KeyOrder(engine, new MemoryEngine());
  for (let round = 0; round < 3; round++) expect(findKeys('user:7:*')).toEqual({ found, scansAll: true });
});

test('log entries and scripts do not use the order', () => {
  const { store, walks } = createStore();
  const commands = [{ bucketId: 0, definition: command('keys'), args: [bytes('ab*')] }];
  expect(plain(store.run('quoin.exec', ...encodeTransaction(bytes('a'), [], commands)))).toEqual([['ab']]);
  const [, ...args] = evalWords("return redis.call('KEYS', 'ab*')", 'a');
  for (const name of ['quoin.eval', 'quoin.eval-ro']) expect(plain(store.run(name, ...args))).toEqual(['ab']);
  expect(walks).not.toHaveBeenCalled();
});
