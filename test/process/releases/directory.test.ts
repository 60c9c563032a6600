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
import { quoin } from '../../cli/memory-io.js';
import { TIMEOUT_MS } from '../../support/processes/fleet.js';
import { buildProgram } from '../../support/processes/program.js';
import { createTestDirectory } from '../../support/test-directory.js';
import { requireTools } from '../../support/tools.js';

requireTools('tar');

const WROTE = 'wrote ';

async function prepareDirectory() {
  const root = createTestDirectory();
  const directory = join(root, 'data');
  const folders = { earlier: unpackRelease(LAST_RELEASE, join(root, 'earlier')).folder, next: ROOT };
  const program = await buildProgram(new URL('../programs/directory-application.ts', import.meta.url));
  const acknowledged: string[] = [];

  /** Starts an application. It rejects with the output of one that cannot open the directory. */
  const start = async (
    release: keyof typeof folders,
    tableVersion: 1 | 2,
    ...flags: ('shared' | 'held')[]
  ) => {
    const args = [program, folders[release], directory, String(tableVersion), ...flags];
    const child = await startProcess(process.execPath, args);
    onTestFinished(() => child.stop('SIGKILL'));
    await child.line((line) => line === 'ready', TIMEOUT_MS);
    child.onLine((line) => line.startsWith(WROTE) && acknowledged.push(line.slice(WROTE.length)));
    const readLine = async (isWrite: boolean): Promise<string> => {
      const printed = new Promise<string>((resolve) =>
        child.onLine((line) => line.startsWith(WROTE) === isWrite && resolve(line)),
      );
      const line = await Promise.race([printed, child.exited]);
      return typeof line === 'string' ? line : expect.fail(child.output());
    };
    return {
      async call(step: string): Promise<unknown> {
        const reply = readLine(false);
        child.write(`${step}\n`);
        return JSON.parse(await reply);
      },
      /** The first write may have been acknowledged before this call. */
      async untilWriting(): Promise<void> {
        await readLine(true);
        await readLine(true);
      },
      signal: (signal: NodeJS.Signals) => child.kill(signal),
      kill: () => child.stop('SIGKILL'),
      async close(): Promise<void> {
        child.write('close\n');
        expect(await child.exited, child.output()).toBe(0);
      },
    };
  };

  return {
    start,
    acknowledged,
    command: (name: string) => quoin(['cluster', name, '--url', directory]),
    readLevel: () =>
      (JSON.parse(readFileSync(join(directory, 'node.json'), 'utf8')) as { level: number }).level,
  };
}

const toListing = (...names: readonly string[]) => ({ rows: names, byEmail: names, delayed: names.length });

test('an upgrade and a rollback after kills keep all rows, indexes and jobs, and each job completes once', async () => {
  const { start } = await prepareDirectory();
  const first = await start('earlier', 1);
  await first.call('add ada');
  expect(await first.call('start')).toBe('ada');
  await first.kill();

  const upgraded = await start('next', 2, 'held');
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

  const last = await start('next', 2, 'held');
  await last.call('rewrite');
  expect(await last.call('listTeam')).toEqual(['ada', 'bob', 'cy']);
  expect(await last.call('list')).toEqual(toListing('ada', 'bob', 'cy'));
  await last.close();
});

test('a shared directory is upgraded, rolled back and upgraded again without a failed call or a lost write, and its level waits for the last earlier process', async () => {
  const { start, acknowledged, command, readLevel } = await prepareDirectory();
  const startBusy = async (name: string, ...words: Parameters<typeof start>) => {
    const application = await start(...words, 'shared');
    await application.call(`keepBusy ${name}`);
    await application.untilWriting();
    return application;
  };
  const first = await startBusy('first', 'earlier', 2);
  await expect(start('next', 2)).rejects.toThrow('DIRECTORY_IN_USE');

  // This process declares the older version of the table, so it leaves marks.
  const upgraded = await startBusy('upgraded', 'next', 1, 'held');
  await first.kill();
  await upgraded.untilWriting();
  expect((await command('status')).out).toMatch(/cluster.raiseLevelAfter keeps the level for 8\d{4} s more/);
  await expect(start('earlier', 2)).rejects.toThrow('DIRECTORY_IN_USE');

  const rolledBack = await startBusy('rolledBack', 'earlier', 2);
  await upgraded.close();
  await rolledBack.untilWriting();
  await rolledBack.close();
  const reopened = await startBusy('reopened', 'earlier', 2);

  const late = await startBusy('late', 'earlier', 2);
  const last = await startBusy('last', 'next', 2);
  // The pause decides which of the two takes over.
  late.signal('SIGSTOP');
  await reopened.close();
  await last.untilWriting();
  late.signal('SIGCONT');
  await Promise.all([late.untilWriting(), delay(DEFAULT_RAISE_LEVEL_AFTER_MS + 2000)]);
  const reason = 'a process of Quoin 0.9 has the directory open';
  expect((await command('raise-level')).err).toContain(`UPDATE_INCOMPLETE: the level stays 5: ${reason}`);
  expect((await command('status')).out).toContain(reason);
  expect(readLevel()).toBe(HIGHEST_LEVEL - 1);

  const reader = await start('next', 2, 'shared');
  await late.close();
  await expect.poll(readLevel, { timeout: TIMEOUT_MS, interval: 200 }).toBe(HIGHEST_LEVEL);
  await last.untilWriting();
  await last.close();

  const sent = (await reader.call('work')) as string[];
  const listing = (await reader.call('list')) as ReturnType<typeof toListing>;
  expect({ ...listing, byEmail: listing.byEmail.toSorted() }).toEqual(toListing(...sent));
  expect(sent).toEqual(expect.arrayContaining(acknowledged));
  await reader.close();
});
