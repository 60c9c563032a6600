/** The leader finds each expired key, and finds it again if its removal is lost. */
import { expect, test } from 'vitest';
import { computeSlot } from '../../../src/base/slots.js';
import { encodeFreeze } from '../../../src/store/slots/slot-entries.js';
import { bytes, TestMachine, type Word } from '../../support/nodes/test-machine.js';
import { encodeAdopt } from '../earlier-entries.js';

/** Returns the arguments of the removal. */
function find(machine: TestMachine, passedMs: number, work = 100_000): Word[] {
  machine.nowMs += passedMs;
  const found: Word[] = [];
  machine.machine.retention.findExpired(work, machine.nowMs, (_bucketId, key, version) =>
    found.push(String(key), version),
  );
  return found;
}

/** Returns the keys that are removed. */
function expire(machine: TestMachine, passedMs: number, work?: number): Word[] {
  const found = find(machine, passedMs, work);
  if (found.length > 0) machine.control('quoin.expire', ...found);
  return found.filter((_, at) => at % 2 === 0);
}

test('keys are found when they are due, whether they were written before or after a search', () => {
  const machine = new TestMachine();
  for (const ttlMs of [100, 300]) machine.run('set', ttlMs, 'v', 'PX', ttlMs);
  machine.run('set', 'lasting', 'v');
  expect(expire(machine, 0)).toEqual([]);
  for (const ttlMs of [200, 400]) machine.run('set', ttlMs, 'v', 'PX', ttlMs);
  const rounds = [99, 1, 100, 100, 100].map((passedMs) => expire(machine, passedMs));
  expect(rounds).toEqual([[], ['100'], ['200'], ['300'], ['400']]);
});

test('a key whose removal is lost is found again after a second', () => {
  const machine = new TestMachine();
  machine.run('set', 'a', 'v', 'PX', 100);
  expect([100, 999, 1].map((passedMs) => find(machine, passedMs)[0])).toEqual(['a', undefined, 'a']);
});

test('many keys are all found in rounds of little work', () => {
  const machine = new TestMachine();
  for (let key = 0; key < 200; key++) machine.run('set', key, 'v', 'PX', 100);
  machine.nowMs += 100;
  const counts = Array.from({ length: 200 }, () => expire(machine, 0, 50).length);
  expect([Math.max(...counts) <= 13, machine.run('dbsize')]).toEqual([true, 0]);
});

test('a missing slot delays no other', () => {
  const machine = new TestMachine({ keys: 'spread' });
  for (const key of ['a', 'b']) machine.run('set', key, 'v', 'PX', 100);
  machine.machine.declareMissing([computeSlot(bytes('a'))]);
  expect(expire(machine, 100)).toEqual(['b']);
});

test('a key is found in the group to which its slot has migrated', () => {
  const [source, target] = [
    new TestMachine({ keys: 'spread' }),
    new TestMachine({ keys: 'spread', slots: [] }),
  ];
  const move = { slot: computeSlot(bytes('a')), move: 1 };
  source.run('set', 'a', 'v', 'PX', 100);
  expect(expire(target, 0)).toEqual([]);
  source.apply(encodeFreeze([move]));
  target.apply(encodeAdopt(source.machine, [move]));
  expect(expire(target, 100)).toEqual(['a']);
});
