/** A directory with tables and jobs moves between applications of the last release and of this build. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { ROOT } from '../../../bench/support/checkout.js';
import { startProcess } from '../../../bench/support/processes.js';
import { LAST_RELEASE, unpackRelease } from '../../../bench/support/releases.js';
import { HIGHEST_LEVEL } from '../../../src/base/levels.js';
import { DEFAULT_RAISE_LEVEL_AFTER_MS } from '../../../src/config/types.js';
import { TIMEOUT_MS } from '../../support/processes/fleet.js';
import { buildProgram } from '../../support/processes/program.js';
import { createTestDirectory } from '../../support/test-directory.js';
import { requireTools } from '../../support/tools.js';

requireTools('tar');

/** Returns a function that starts an application on one new directory. It rejects with the output of one that cannot open it. */
async function prepareDirectory() {
  const root = createTestDirectory();
  const folders = { earlier: unpackRelease(LAST_RELEASE, join(root, 'earlier')).folder, next: ROOT };
  const program = await buildProgram(new URL('../programs/directory-application.ts', import.meta.url));
  return async (release: keyof typeof folders, tableVersion: 1 | 2, ...flags: 'shared'[]) => {
    const args = [program, folders[release], join(root, 'data'), String(tableVersion), ...flags];
    const child = await startProcess(process.execPath, args);
    onTestFinished(() => child.stop('SIGKILL'));
    await child.line((line) => line === 'ready', TIMEOUT_MS);
    return {
      async call(step: string): Promise<unknown> {
        const replied = new Promise<string>((resolve) => child.onLine(resolve));
        child.write(`${step}\n`);
        const reply = await Promise.race([replied, child.exited]);
        return typeof reply === 'string' ? JSON.parse(reply) : expect.fail(child.output());
      },
      readLevel: () =>
        (JSON.parse(readFileSync(join(root, 'data/node.json'), 'utf8')) as { level: number }).level,
      kill: () => child.stop('SIGKILL'),
      async close(): Promise<void> {
        child.write('close\n');
        expect(await child.exited, child.output()).toBe(0);
      },
    };
  };
}

const toListing = (...names: readonly string[]) => ({ rows: names, byEmail: names, delayed: names.length });

test('an upgrade and a rollback after kills keep all rows, indexes and jobs, and each job completes once', async () => {
  const start = await prepareDirectory();
  const first = await start('earlier', 1);
  await first.call('add ada');
  expect(await first.call('start')).toBe('ada');
  await first.kill();

  const upgraded = await start('next', 2);
  expect(await upgraded.call('list')).toEqual(toListing('ada'));
  expect(await upgraded.call('listTeam')).toEqual(['ada']);
  expect(await upgraded.call('work')).toEqual(['ada']);
  await upgraded.call('add bob');
  expect(await upgraded.call('start')).toBe('bob');
  await upgraded.kill();

  const rolledBack = await start('earlier', 1);
  await rolledBack.call('add cy');
  expect(await rolledBack.call('list')).toEqual(toListing('ada', 'bob', 'cy'));
  expect(await rolledBack.call('work')).toEqual(['ada', 'bob', 'cy']);
  await rolledBack.close();

  const last = await start('next', 2);
  await last.call('rewrite');
  expect(await last.call('listTeam')).toEqual(['ada', 'bob', 'cy']);
  expect(await last.call('list')).toEqual(toListing('ada', 'bob', 'cy'));
  await last.close();
});

test('both releases share a directory and take it over from each other, and its level rises when the earlier one has left', async () => {
  const start = await prepareDirectory();
  const owner = await start('earlier', 2, 'shared');
  await expect(start('next', 2)).rejects.toThrow('DIRECTORY_IN_USE');
  // This process declares the older version of the table, so it leaves marks.
  const next = await start('next', 1, 'shared');
  await next.call('add ada');
  await owner.kill();
  await next.call('add bob');

  await expect(start('earlier', 2)).rejects.toThrow('DIRECTORY_IN_USE');
  const earlier = await start('earlier', 2, 'shared');
  await earlier.call('add cy');
  await delay(DEFAULT_RAISE_LEVEL_AFTER_MS + 2000);
  expect(next.readLevel()).toBe(HIGHEST_LEVEL - 1);
  await next.close();
  expect(await earlier.call('list')).toEqual(toListing('ada', 'bob', 'cy'));
  expect(await earlier.call('work')).toEqual(['ada', 'bob', 'cy']);

  const last = [await start('next', 2, 'shared'), await start('next', 2, 'shared')];
  await earlier.close();
  await expect.poll(() => last[0]!.readLevel(), { timeout: TIMEOUT_MS, interval: 200 }).toBe(HIGHEST_LEVEL);
  for (const application of last) await application.close();
});
