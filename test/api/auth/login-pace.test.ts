import { expect, test } from 'vitest';
import { LoginThrottle } from '../../../src/api/auth/login-throttle.js';

const HOME = '10.0.0.1';
const ELSEWHERE = '10.9.9.9';

test('failed logins slow down their address, up to a bound, and are forgotten', () => {
  const pace = new LoginThrottle();
  const waits = Array.from({ length: 60 }, () => {
    pace.failed('app', ELSEWHERE, 0);
    return pace.waitMs('app', ELSEWHERE, 0);
  });
  expect(waits.slice(0, 4)).toEqual([0, 0, 0, 0]);
  expect(waits.toSorted((left, right) => left - right)).toEqual(waits);
  expect(waits.at(-1)).toBe(2000);
  expect(pace.waitMs('app', ELSEWHERE, 3_600_000)).toBe(0);
});

test('failed logins from another address do not lock a user out', () => {
  const pace = new LoginThrottle();
  pace.succeeded('app', HOME);
  for (let failures = 0; failures < 10_000; failures++) pace.failed('app', ELSEWHERE, 0);
  expect(pace.waitMs('app', HOME, 0)).toBe(0);
  // From a new address the user waits a little and is then logged in.
  expect(pace.waitMs('app', '10.0.0.2', 0)).toBe(2000);
  expect(pace.waitMs('other', HOME, 0)).toBe(0);
});
