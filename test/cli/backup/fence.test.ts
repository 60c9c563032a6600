/** What a restore concludes from the replies to its probe of the fence. */
import { expect, test } from 'vitest';
import { type ErrorCode, QuoinError } from '../../../src/base/errors.js';
import { RestoreFence } from '../../../src/cli/backup/fence.js';

/** The probe meets these errors in turn, and then succeeds. */
function probe(codes: readonly ErrorCode[]): Promise<boolean | undefined> {
  const left = [...codes];
  const bucket = {
    read: () => Promise.resolve(Buffer.from('writing backup')),
    write: () => {
      const code = left.shift();
      return code === undefined ? Promise.resolve(0) : Promise.reject(new QuoinError(code, 'rejected'));
    },
    writeIdempotent: () => Promise.resolve(),
  };
  return new RestoreFence(bucket, 'default', 'backup').isEnforced();
}

test.each<[ErrorCode[], boolean | undefined]>([
  [['RESTORING'], true],
  [['OUTCOME_UNKNOWN', 'RESTORING'], true],
  [['TIMEOUT'], false],
  [['NOT_PERMITTED'], undefined],
])('after the errors %j, whether the fence is enforced is %s', async (codes, isEnforced) => {
  expect(await probe(codes)).toBe(isEnforced);
});

test('a probe that finds no node fails the restore', async () => {
  await expect(probe(['UNREACHABLE'])).rejects.toMatchObject({ code: 'UNREACHABLE' });
});
