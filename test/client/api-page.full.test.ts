import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ROOT } from '../../bench/support/checkout.js';
import { runProcess } from '../../bench/support/processes.js';

const GC_FLAGS = ['--max-semi-space-size=64', '--single-threaded-gc'];

test('the reference of the TypeScript API is what TypeDoc finds in the source', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'quoin-api-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const generated = join(directory, 'api.md');
  // In this process, the compiler's heap would count against the memory budgets of later tests.
  await runProcess(process.execPath, [
    ...GC_FLAGS,
    '--import',
    'tsx',
    join(ROOT, 'scripts/docs/api.ts'),
    generated,
  ]);
  const page = readFileSync(join(ROOT, 'docs/reference/api.md'), 'utf8');
  expect(page, 'run `npm run docs:api`').toBe(readFileSync(generated, 'utf8'));
});
