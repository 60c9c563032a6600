/** The checker of log agreement accepts the replacement of a damaged entry only where no second node had committed it. */
import { expect, test } from 'vitest';
import { LogAgreement } from '../../../sim/checkers/log-agreement.js';

const GROUP = 1;
const WRITE = { index: 7, term: 2, payload: Buffer.from('write') };
const REPLACEMENT = { ...WRITE, payload: Buffer.alloc(0) };

function createChecker(...holders: readonly string[]): LogAgreement {
  const checker = new LogAgreement((payload) => payload.length, { nowMs: 0 });
  for (const node of holders) checker.committed(node, GROUP, WRITE, true);
  return checker;
}

test('a primary may replace an entry that only it has committed, and no follower may commit the old one then', () => {
  const checker = createChecker('primary', 'primary');
  checker.replaced(GROUP, WRITE.index);
  checker.committed('primary', GROUP, REPLACEMENT, true);
  expect(() => checker.committed('follower', GROUP, WRITE, true)).toThrow(/index 7/);
});

test('a primary may not replace an entry that a follower has committed too', () => {
  const checker = createChecker('primary', 'follower');
  checker.replaced(GROUP, WRITE.index);
  expect(() => checker.committed('primary', GROUP, REPLACEMENT, true)).toThrow(/index 7/);
});

test('the replacement of one entry excuses no other', () => {
  const checker = createChecker('primary');
  checker.replaced(GROUP, WRITE.index + 1);
  expect(() => checker.committed('primary', GROUP, REPLACEMENT, true)).toThrow(/index 7/);
});
