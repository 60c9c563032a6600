import { expect, test } from 'vitest';
import { parseMoment } from '../../src/cli/backup/time.js';

const AT_MS = Date.UTC(2026, 11, 20, 14, 3, 7);

test.each([
  '2026-12-20 14:03:07',
  '2026-12-20T14:03:07Z',
  ' 2026-12-20 14:03:07 UTC ',
  '2026-12-20T15:03:07+01:00',
  '2026-12-20 15:03:07 +01:00',
  '2026-12-20T08:33:07-05:30',
  '2026-12-20T14:03:07.000Z',
])('parseMoment accepts %j', (text) => {
  expect(parseMoment(text)).toBe(AT_MS);
});

test('seconds may be left out, and fractions given', () => {
  expect(parseMoment('2026-12-20 14:03')).toBe(AT_MS - 7000);
  expect(parseMoment('2026-12-20 14:03:07.25')).toBe(AT_MS + 250);
});

test.each([
  '',
  'yesterday',
  '2026-12-20',
  '14:03:07',
  '20.12.2026 14:03',
  '12/20/2026 14:03',
  '2026-02-30 14:03',
  '2026-13-01 14:03',
  '2026-12-20 24:03',
  '2026-12-20 14:60',
  '2026-12-20 14:03 CET',
  '2026-12-20 14:03 UTC+1',
  '2026-12-20 02:03 PM',
])('parseMoment rejects %j', (text) => {
  expect(parseMoment(text)).toBeUndefined();
});
