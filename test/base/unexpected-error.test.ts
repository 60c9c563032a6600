import { expect, test } from 'vitest';
import { QuoinError } from '../../src/base/errors.js';
import { unexpectedError } from '../../src/base/unexpected-error.js';

test('an unexpected error is reported as a defect, except for a missing binary', () => {
  const own = new QuoinError('TIMEOUT', 'late');
  expect(unexpectedError(own)).toBe(own);
  expect(unexpectedError(new TypeError('x is undefined'), 'it died: ')).toMatchObject({
    code: 'INTERNAL',
    message: 'it died: x is undefined',
  });
  const missing = new Error('No native build was found for platform=linux arch=arm64');
  expect(unexpectedError(missing)).toMatchObject({
    code: 'PACKAGE_MISSING',
    remedy: expect.stringContaining('--omit=optional') as string,
  });
});
