/** The conditions of a transaction, in the log and as a read, and what an error in it undoes. */
import { describe, expect, test } from 'vitest';
import { toLockKey } from '../../../src/commands/internal/locks.js';
import { encodeTransaction, type WatchedKey } from '../../../src/commands/internal/transaction.js';
import { NULL_ARRAY, OK, type Reply } from '../../../src/keyspace/reply.js';
import { concernsTimes, translateTimes } from '../../../src/store/expiry/times-of-day.js';
import { bytes, command, TestMachine } from '../../support/nodes/test-machine.js';

function encode(lines: readonly string[], watched: readonly WatchedKey[] = [], token?: number): Buffer[] {
  const commands = lines.map((line) => {
    const [name = '', ...args] = line.split(' ');
    return { bucketId: 0, definition: command(name), args: args.map(bytes) };
  });
  return encodeTransaction(bytes('a'), watched, commands, token);
}

describe.each(['quoin.exec', 'quoin.exec-ro'])('%s', (name) => {
  /** The keys a, b and z are live, and c has expired. */
  function createMachine(): TestMachine {
    const machine = new TestMachine();
    machine.run('mset', 'a', 1, 'b', 1, 'z', 1);
    machine.run('set', 'c', 1, 'PX', 1);
    machine.nowMs += 10;
    return machine;
  }

  test.each([
    ['a d 2', true],
    ['a d 1', false],
    ['a d 3', false],
    ['a b 1', true],
    ['d e 0', true],
    ['b b 0', true],
    ['b b 1', false],
    ['b  2', true],
  ])('with a check of the range and count %s runs: %s', (range, runs) => {
    const reply = createMachine().run(name, ...encode(['exists a', `quoin.check-range ${range}`]));
    expect(reply).toEqual(runs ? [1, OK] : NULL_ARRAY);
  });

  test('runs only if every key has its version, which is 0 for an expired one', () => {
    const machine = createMachine();
    const version = Number(machine.run('quoin.version', 'a'));
    const run = (versions: Record<string, number>): Reply => {
      const watched = Object.entries(versions).map(([key, at]) => ({
        bucketId: 0,
        key: bytes(key),
        version: at,
      }));
      return machine.run(name, ...encode(['quoin.version a'], watched));
    };
    expect(run({ a: version, c: 0, absent: 0 })).toEqual([version]);
    for (const versions of [
      { a: version, b: 0 },
      { a: version - 1 },
      { a: version + 1 },
      { absent: version },
    ])
      expect(run(versions)).toBe(NULL_ARRAY);
  });

  test('runs only while its fencing token holds the lock, also on another clock', () => {
    const machine = createMachine();
    const [token] = machine.run('quoin.lock', toLockKey(bytes('gate')), 0, 1000) as [number];
    const args = encode(['pexpiretime a'], [], token);
    expect(concernsTimes(command(name), args)).toBe(true);
    const translated = translateTimes(command(name), args, 5000)!.args;
    expect(machine.run(name, ...translated)).toEqual([-1]);
    machine.nowMs += 1000;
    expect(machine.run(name, ...translated)).toMatchObject({ code: 'LOCK_LOST' });
  });

  test('replies with the error of one command, and runs the others', () => {
    const replies = createMachine().run(name, ...encode(['llen a', 'get', 'flushdb', 'exists a']));
    const codes = ['WRONG_TYPE', 'WRONG_ARGUMENTS', 'NOT_SUPPORTED'].map((code) => ({ code }));
    expect(replies).toMatchObject([...codes, 1]);
  });
});

test('a transaction outside the log writes nothing', () => {
  const machine = new TestMachine();
  expect(machine.run('quoin.exec-ro', ...encode(['incr a', 'exists a']))).toMatchObject([
    { code: 'NOT_SUPPORTED' },
    0,
  ]);
});

test.each([
  ['an error undoes it', 'lpop a', { code: 'WRONG_TYPE' }, 0],
  [
    'a skipped conditional write does not',
    'quoin.put a 5 -1 absent',
    [OK, 1, { code: 'CONDITION_FAILED' }],
    1,
  ],
])('in an atomic transaction %s', (_, line, reply, keys) => {
  const machine = new TestMachine();
  expect(machine.run('quoin.exec', ...encode(['quoin.atomic a', 'incr a', line]))).toMatchObject(reply);
  expect(machine.run('exists', 'a')).toBe(keys);
});

test('a transaction writes no key of another slot', () => {
  const machine = new TestMachine({ keys: 'spread' });
  expect(machine.run('quoin.exec', ...encode(['incr b', 'incr a']))).toMatchObject([
    { code: 'CROSS_SLOT' },
    1,
  ]);
});

test('a transaction runs no command above the level of its entry, which older replicas would not know', () => {
  const machine = new TestMachine({ level: 3 });
  expect(machine.run('quoin.exec', ...encode(['quoin.check-range a b 1', 'quoin.atomic a']))).toMatchObject([
    { code: 'NOT_SUPPORTED' },
    OK,
  ]);
});
