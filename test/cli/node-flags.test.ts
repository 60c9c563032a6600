/** The options with which nodes are started. Node.js exits at an option of V8 that its version does not know. */
import { spawnSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { buildNodeFlags } from '../../src/cli/up/node-process.js';

test.each([
  [512, true],
  [2047, true],
  [2048, false],
])('a budget of %i MiB has options that Node.js accepts; memory reducer: %s', (budgetMb, reduces) => {
  const flags = buildNodeFlags(budgetMb * 2 ** 20);
  expect(flags.includes('--no-memory-reducer')).toBe(!reduces);
  const { status, stderr } = spawnSync(process.execPath, [...flags, '--eval', 'gc()'], { encoding: 'utf8' });
  expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
});
