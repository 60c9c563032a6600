import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { ROOT } from '../../../bench/support/checkout.js';
import { requireTools } from '../../support/tools.js';

requireTools('protoc');

test('the descriptors in the source are those of the .proto files', () => {
  expect(
    execFileSync(process.execPath, ['scripts/grpc-descriptors.mjs', '--check'], {
      cwd: ROOT,
      encoding: 'utf8',
    }),
  ).toBe('');
});
