/** Four processes write and run jobs in one shared directory, while its owner is killed again and again. */
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { z } from 'zod';
import type { RunningProcess } from '../../../bench/support/processes.js';
import { waitFor } from '../../../bench/support/wait.js';
import { findLockHolder } from '../../../src/env/real/directory-lock.js';
import { effort } from '../../support/effort.js';
import { cleanUp, newDirectory, quoin, run, TIMEOUT_MS } from '../../support/processes/applications.js';

afterEach(cleanUp);

const QUEUE = `bucket.queue('jobs', { '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) } },
  { attempts: 100, leaseMs: 2000, backoffMs: 10 })`;

/** Each counter has one writer, so a lost or repeated write shows in the next reply. Any failed call ends the process. */
const WORKLOAD = `import assert from 'node:assert';
  import { setTimeout as delay } from 'node:timers/promises';
  import { open } from 'quoin';
  const store = await open(process.env.DIRECTORY, { shared: true, timeoutMs: ${TIMEOUT_MS} });
  const bucket = store.bucket();
  const jobs = ${QUEUE};
  jobs.work(({ value, complete }) => complete((tx) => tx.increment('effect:' + value)), { concurrency: 4, onError() {} });
  const count = async (name, write) => {
    for (let next = 1; ; next++) {
      assert.equal(await write(name + ':' + process.pid), next);
      // A full pipe makes stdout buffer in this process, and the kill would lose those lines.
      await new Promise((resolve) => process.stdout.write(name + ' ' + next + '\\n', resolve));
      await delay(1);
    }
  };
  count('plain', (key) => bucket.increment(key));
  count('added', (key) => bucket.transaction(async (tx) => {
    await tx.queue(jobs).add(process.pid);
    return await tx.increment(key);
  }));`;

function countAcknowledged(program: RunningProcess, name: string): number {
  return Number([...program.output().matchAll(new RegExp(`^${name} (\\d+)\\n`, 'gm'))].at(-1)?.[1] ?? 0);
}

async function awaitProgress(programs: readonly RunningProcess[]): Promise<void> {
  await Promise.all(
    programs.map(async (program) => {
      const wanted = countAcknowledged(program, 'added') + 10;
      let hasExited = false;
      void program.exited.then(() => (hasExited = true));
      await waitFor('ten more transactions', TIMEOUT_MS, () =>
        hasExited || countAcknowledged(program, 'added') >= wanted ? true : undefined,
      );
      expect(hasExited, program.output()).toBe(false);
      expect(program.output()).not.toMatch(/Error/);
    }),
  );
}

test('when owners are killed, no write is lost or applied twice, and each job commits once', async () => {
  const directory = join(newDirectory(), 'data');
  const start = () => run(WORKLOAD, { DIRECTORY: directory });
  let running: RunningProcess[] = await Promise.all([start(), start(), start(), start()]);
  const killed: RunningProcess[] = [];
  while (running.length > 0) {
    await awaitProgress(running);
    const holder = findLockHolder(directory);
    const owner = running.find(({ pid }) => pid === holder)!;
    await owner.stop('SIGKILL');
    killed.push(owner);
    running = running.filter((program) => program !== owner);
    if (killed.length + running.length < effort(4)) running.push(await start());
  }

  await using store = await quoin.open(directory);
  const bucket = store.bucket();
  const jobs = bucket.queue('jobs', z.number(), { attempts: 100, leaseMs: 2000 });
  const worker = jobs.work(async ({ value, complete }) => {
    await complete((tx) => tx.increment(`effect:${value}`));
  });
  await waitFor('all jobs to end', TIMEOUT_MS, async () =>
    Object.values(await jobs.counts()).every((count) => count === 0) ? true : undefined,
  );
  await worker.stop();
  for (const program of killed) {
    const read = async (name: string) => Number(await bucket.getText(`${name}:${program.pid}`));
    // One write may have been in flight at the kill.
    for (const name of ['plain', 'added'])
      expect([0, 1]).toContain((await read(name)) - countAcknowledged(program, name));
    expect(await read('effect')).toBe(await read('added'));
  }
});
