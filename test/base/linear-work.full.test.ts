/** Long texts from clients. Each input is large enough that quadratic work would take many minutes, so no test needs a clock. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { describe, expect, test } from 'vitest';
import { Query } from '../../src/api/http/url.js';
import { findText } from '../../src/base/encoding/find-text.js';
import { forLongText } from '../../src/base/encoding/long-text-pattern.js';
import { parseCursor } from '../../src/commands/cursor.js';
import { parseDurationMs } from '../../src/config/units.js';
import { GlobPattern } from '../../src/keyspace/glob.js';
import { ErrorReply } from '../../src/keyspace/reply.js';
import { openServer } from '../api/resp/test-server.js';
import { bytes, TestMachine } from '../support/nodes/test-machine.js';
import { buildProgram } from '../support/processes/program.js';
import { seededRandom } from '../support/seeded-random.js';

const DIGITS = '1'.repeat(1_000_000);
const random = seededRandom(5);
const pick = (bound: number): number => Math.floor(random() * bound);

describe.each([`${DIGITS}x`, `0x${DIGITS}x`, `1.${DIGITS}x`, `${' '.repeat(1_000_000)}x`])(
  'long number %#',
  (number) => {
    test.each([
      ['ZADD', 'z', number, 'm'],
      ['ZCOUNT', 'z', `(${number}`, 1],
      ['GEOADD', 'z', number, 1, 'm'],
      ['INCRBYFLOAT', 'k', number],
      ['XADD', 's', number, 'f', 'v'],
      ['SCAN', number],
    ])('is rejected by %s', (name, ...args) => {
      expect(new TestMachine().run(name, ...args)).toBeInstanceOf(ErrorReply);
    });
  },
);

test('a long cursor is compared with the limit of 64 bits', () => {
  const zeros = '0'.repeat(1_000_000);
  expect(parseCursor(bytes(`${zeros}18446744073709551615`))).toBeDefined();
  expect(parseCursor(bytes(`${zeros}18446744073709551616`))).toBeUndefined();
  expect(parseCursor(bytes(`${zeros}3`))).toBe(12);
  expect(parseCursor(bytes(DIGITS.repeat(10)))).toBeUndefined();
});

test('an expression for long texts repeats with a star, and keeps the signs in its classes', () => {
  expect(forLongText(/^[+\]]?\d+\+[\d+]+$/i)).toEqual(/^[+\]]?\d\d*\+[\d+][\d+]*$/i);
});

test('very long numbers get the same replies when V8 does not optimize regular expressions', async () => {
  const program = await buildProgram(new URL('../support/long-numbers.ts', import.meta.url));
  const play = async (...flags: string[]): Promise<string[]> => {
    const args = [...flags, program];
    return (await promisify(execFile)(process.execPath, args)).stdout.trim().split('\n');
  };
  const replies = await play();
  expect(replies).toHaveLength(31);
  expect(await play('--no-regexp-optimization')).toEqual(replies);
});

test('a duration with many spaces is parsed or rejected', () => {
  const spaces = ' '.repeat(1_000_000);
  expect(parseDurationMs(`${spaces}1${spaces}s${spaces}`)).toBe(1000);
  expect(parseDurationMs(`1${spaces}!`)).toBeUndefined();
});

test('a query may repeat a parameter many times', () => {
  expect(new Query(`/?${'k=1&'.repeat(500_000)}`, { k: { type: 'array' } }).bytes('k')).toEqual(bytes('1'));
});

test('many prefixes are checked for an overlap, and many rules of a user are rejected', async () => {
  const client = await (await openServer()).connect();
  const prefixes = Array.from({ length: 20_000 }, (_, n) => ['PREFIX', `p${n}:`]).flat();
  await client.command('HELLO', '3');
  expect(
    await client.command('CLIENT', 'TRACKING', 'ON', 'BCAST', ...prefixes, 'PREFIX', 'p19999:x'),
  ).toMatchObject({
    message: expect.stringContaining("'p19999:' overlaps with another provided prefix 'p19999:x'") as string,
  });
  const rules = Array.from({ length: 200_000 }, (_, n) => `~k${n}`).join(' ');
  expect(await client.command('ACL', 'SETUSER', 'u', `(${rules})`)).toMatchObject({
    message: expect.stringContaining('take at most') as string,
  });
});

describe('a glob pattern', () => {
  const matches = (pattern: string, text: string): boolean =>
    new GlobPattern(bytes(pattern)).matches(bytes(text));
  const run = 'a'.repeat(500_000);

  test('with a long literal is matched without backtracking', () => {
    expect(matches(`*${run}b`, run + run)).toBe(false);
    expect(matches(`*${run}b*`, run + run)).toBe(false);
    expect(matches(`*${run}b*`, `${run}${run}b`)).toBe(true);
  });

  test('is compiled no further than a text is long', () => {
    expect(matches('[a]'.repeat(5_000_000), 'aaa')).toBe(false);
  });

  test('matches as the regular expression of the same meaning does', () => {
    const items = [
      ['a', 'a'],
      ['b', 'b'],
      ['?', '.'],
      ['[^a]', '[^a]'],
    ] as const;
    const outcomes = new Set<boolean>();
    for (let round = 0; round < 2000; round++) {
      const kinds = 2 + 2 * pick(2);
      const segments = Array.from({ length: 1 + pick(4) }, () =>
        Array.from(
          { length: pick(2) === 0 ? pick(3) : pick(70) },
          () => items[pick(8) === 0 ? pick(kinds) : 0]!,
        ),
      );
      const pattern = segments.map((segment) => segment.map(([glob]) => glob).join('')).join('*');
      const expression = segments.map((segment) => segment.map(([, source]) => source).join('')).join('.*');
      const text = segments
        .map((segment) => segment.map(([glob]) => ((glob === 'a') === pick(100) > 0 ? 'a' : 'b')).join(''))
        .join('ab'.slice(pick(3)));
      if (text === '') continue;
      const isMatch = new RegExp(`^${expression}$`).test(text);
      outcomes.add(isMatch);
      if (matches(pattern, text) !== isMatch) expect.fail(`${pattern} on ${text}`);
    }
    expect(outcomes.size).toBe(2);
  });
});

test('a long needle is found where indexOf finds it', () => {
  const text = Array.from({ length: 100_000 }, () => (pick(20) === 0 ? 'b' : 'a')).join('');
  for (let round = 0; round < 50; round++) {
    const from = pick(text.length);
    const needle = text.slice(from, from + 20 + pick(80)) + 'ab'.slice(pick(3));
    const start = pick(1000);
    expect(findText(text, needle, start)).toBe(text.indexOf(needle, start));
  }
});
