/** Human-readable formatting of numbers. */
import { expect, test } from 'vitest';
import { formatAge, formatBytes, formatCount, formatMs } from '../../../src/api/status/figures.js';

test.each([
  [0, '0 B'],
  [999, '999 B'],
  [1024, '1 kB'],
  [1536, '1.5 kB'],
  [2.4 * 1024 ** 3, '2.4 GB'],
  [undefined, '–'],
])('%d bytes are %s', (bytes, text) => {
  expect(formatBytes(bytes)).toBe(text);
});

test.each([
  [0, '0'],
  [0.4, '0.4'],
  [1234.4, '1234'],
  [12_345, '12.3 k'],
  [1_200_000, '1.2 M'],
])('a count of %d is %s', (count, text) => {
  expect(formatCount(count)).toBe(text);
});

test('durations have the unit that keeps them short', () => {
  expect([0.123, 12.34, 999.9, 1500, null].map(formatMs)).toEqual([
    '0.12 ms',
    '12.3 ms',
    '1 s',
    '1.5 s',
    '–',
  ]);
  expect([400, 59_000, 3_600_000, 273_600_000].map(formatAge)).toEqual(['0 s', '59 s', '1 h', '3 d 4 h']);
});
