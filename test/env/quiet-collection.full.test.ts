/** What `quiet-collection.test.ts` cannot show with a fake: that this version of V8 gives the memory back. */
import { pathToFileURL } from 'node:url';
import { expect, test } from 'vitest';
import { runProcess } from '../../bench/support/processes.js';
import { buildNodeFlags } from '../../src/cli/up/node-process.js';
import { buildProgram } from '../support/processes/program.js';
import { requireTools } from '../support/tools.js';

requireTools('linux');

const BUDGET_BYTES = 8 * 2 ** 30;

/** The program skips the minutes of rest. It waits only for the 5 s over which V8 averages its rate of allocation. */
const PROGRAM = `
  import { readFileSync } from 'node:fs';
  import { setTimeout as delay } from 'node:timers/promises';
  const { collectWhenQuiet } = await import(process.argv[1]);
  const readKb = () => Number(/RssAnon:\\s+(\\d+)/.exec(readFileSync('/proc/self/status', 'utf8'))[1]);
  let check;
  globalThis.setInterval = (callback) => ((check = callback), { unref() {} });
  process.cpuUsage = () => ({ user: 0, system: 0 });
  collectWhenQuiet(() => 0);
  const emptyKb = readKb();
  const requests = [];
  for (let count = 0; count < 4_000_000; count++) requests[count % 400_000] = { args: [count] };
  requests.length = 0;
  const busyKb = readKb() - emptyKb;
  for (let count = 0; count < 18; count++) check();
  await delay(5500);
  for (let count = 0; count < 18; count++) check();
  await delay(500);
  console.log((readKb() - emptyKb) / busyKb);
`;

test('an idle node returns the memory by which its heap has grown', async () => {
  const module = await buildProgram(new URL('../../src/env/real/quiet-collection.ts', import.meta.url));
  const keptShare = await runProcess(process.execPath, [
    ...buildNodeFlags(BUDGET_BYTES),
    ...['--input-type=module', '--eval', PROGRAM, pathToFileURL(module).href],
  ]);
  expect(Number.parseFloat(keptShare)).toBeLessThan(0.25);
});
