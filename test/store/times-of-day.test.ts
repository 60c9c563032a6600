import { describe, expect, test } from 'vitest';
import { encodeTransaction, parseTransaction } from '../../src/commands/internal/transaction.js';
import type { Reply } from '../../src/keyspace/reply.js';
import { ClockDifference, translateTimes } from '../../src/store/expiry/times-of-day.js';
import { bytes, command, type Word } from '../support/nodes/test-machine.js';

const AHEAD_MS = 60_500;
const AT_MS = 1_750_000_000_000;

function translated(words: readonly Word[], aheadMs = AHEAD_MS) {
  return translateTimes(command(String(words[0])), words.slice(1).map(bytes), aheadMs);
}

function textOf(words: readonly Word[], aheadMs?: number): string | undefined {
  const other = translated(words, aheadMs);
  return other && [other.definition.name, ...other.args].join(' ');
}

describe('a time of day on a clock that is ahead', () => {
  test.each<[string, string | undefined]>([
    [`set k v PXAT ${AT_MS}`, `set k v PXAT ${AT_MS + AHEAD_MS}`],
    [`set k v NX EXAT ${AT_MS / 1000} GET`, `set k v NX PXAT ${AT_MS + AHEAD_MS} GET`],
    [`getex k exat ${AT_MS / 1000}`, `getex k PXAT ${AT_MS + AHEAD_MS}`],
    [`expireat k ${AT_MS / 1000} GT`, `pexpireat k ${AT_MS + AHEAD_MS} GT`],
    [`pexpireat k ${AT_MS}`, `pexpireat k ${AT_MS + AHEAD_MS}`],
    ['expiretime k', 'pexpiretime k'],
    ['set PXAT PXAT', undefined],
    ['set k v', undefined],
    ['set k v PX 1000', undefined],
    ['set k v EX 10 EXAT 1000', undefined],
    ['get k', undefined],
    ['expire k 10', undefined],
    // Redis refuses these, and its words name the command.
    ['set k v PXAT 0', undefined],
    ['set k v PXAT soon', undefined],
    ['expireat k 9223372036854775807', undefined],
    ['pexpireat k -1', undefined],
  ])('%s reads %s', (words, expected) => {
    expect(textOf(words.split(' '))).toBe(expected);
    expect(textOf(words.split(' '), 0)).toBe(undefined);
  });

  test('stays past when it is past', () => {
    expect(textOf(['set', 'k', 'v', 'PXAT', 5], -AHEAD_MS)).toBe('set k v PXAT 1');
  });

  test.each<[string, Reply, Reply]>([
    ['pexpiretime', AT_MS + AHEAD_MS, AT_MS],
    ['expiretime', AT_MS + AHEAD_MS, AT_MS / 1000],
    ['pexpiretime', -1, -1],
    ['expiretime', -2, -2],
    ['quoin.get', [Buffer.from('v'), 7, AT_MS + AHEAD_MS], [Buffer.from('v'), 7, AT_MS]],
    ['quoin.get', [Buffer.from('v'), 7, 0], [Buffer.from('v'), 7, 0]],
    ['quoin.get', null, null],
  ])('is converted back in the reply of %s', (name, reply, expected) => {
    expect(translated([name, 'k'])?.restore?.(reply)).toEqual(expected);
  });

  test('is converted in the arguments and replies of a transaction', () => {
    const queue = (...words: Word[]) => ({
      bucketId: 3,
      definition: command(String(words[0])),
      args: words.slice(1).map(bytes),
    });
    const watched = [{ bucketId: 3, key: bytes('k'), version: 9 }];
    const commands = [queue('set', 'k', 'v', 'PXAT', AT_MS), queue('get', 'k'), queue('pexpiretime', 'k')];
    const other = translated(['quoin.exec', ...encodeTransaction(bytes('k'), watched, commands)]);
    const expected = [queue('set', 'k', 'v', 'PXAT', AT_MS + AHEAD_MS), commands[1]!, commands[2]!];
    expect(other?.args).toEqual(encodeTransaction(bytes('k'), watched, expected));
    expect(parseTransaction(other!.args[1]!)).toMatchObject({ watched });
    expect(other?.restore?.([5, 6, AT_MS + AHEAD_MS])).toEqual([5, 6, AT_MS]);
    expect(other?.restore?.(null)).toBe(null);
    expect(translated(['quoin.exec', ...encodeTransaction(bytes('k'), watched, [commands[1]!])])).toBe(
      undefined,
    );
  });
});

test('ClockDifference ignores small differences and jitter', () => {
  const difference = new ClockDifference();
  expect([3, -60, 99, 60_000, 60_040, 59_960, 60_150, 40].map((ms) => difference.of(ms))).toEqual([
    0, 0, 0, 60_000, 60_000, 60_000, 60_150, 0,
  ]);
});
