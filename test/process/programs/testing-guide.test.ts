/** The programs of `docs/develop/testing.md`, and `quoin/testing` as test runners load it. Each program must end by itself. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { cleanUp, end, newDirectory, ROOT, run, runNode } from '../../support/processes/applications.js';

afterEach(cleanUp);

const PAGE = readFileSync(join(ROOT, 'docs/develop/testing.md'), 'utf8');
/** They use no types, so they run as JavaScript. */
const PROGRAMS = [...PAGE.matchAll(/^```ts\n(.*?)^```/gms)].map(([, code], index) => ({
  code: code ?? '',
  index,
}));

test.each(PROGRAMS)('program $index of the guide does what it says and leaves no file', async ({ code }) => {
  const temporary = newDirectory();
  const program = await run(code, { TMPDIR: temporary });
  const printed = [...code.matchAll(/console\.log\(.*; \/\/ (.*\n)/g)].map(([, line]) => line).join('');
  const output = code.includes('node:test') ? expect.stringMatching(/pass 2\b/) : printed;
  expect([await end(program), program.output()]).toEqual([0, output]);
  expect(readdirSync(temporary)).toEqual([]);
});

test('quoin/testing loads as under Jest: without ES modules, and with fake timers', async () => {
  const code = `globalThis.setImmediate = Object.assign(() => {}, { clock: {} });
  globalThis.setTimeout = () => {};
  require('quoin/testing').createTestStore().then(async (store) => {
    store.bucket().once('daily', '0 3 * * *', () => store.bucket().increment('runs'), { ttlMs: 600000 });
    await store.clock.advance(86400000);
    console.log(require.resolve('quoin/testing').endsWith('.cjs'), await store.bucket().has('runs'));
    await store.close();
  })`;
  const program = await runNode(['--no-experimental-require-module', '-e', code]);
  expect([await end(program), program.output()]).toEqual([0, 'true true\n']);
});
