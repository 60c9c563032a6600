/**
 * An application on a directory, for `releases/directory.test.ts`: `PACKAGE DIRECTORY VERSION [shared] [held]`. PACKAGE is the folder of the
 * release that it has installed, and VERSION that of its table. It prints `ready`, and then one line of JSON for each line of its input.
 * After the step `keepBusy` it also prints `wrote NAME` for each acknowledged row, and ends at the first call that fails.
 */
import { equal } from 'node:assert/strict';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { z } from 'zod';
import type * as Quoin from '../../../src/index.js';

const DAY_MS = 86_400_000;
const PAUSE_MS = 200;

const [folder = '', directory = '', version, ...flags] = process.argv.slice(2);
const { open } = (await import(pathToFileURL(join(folder, 'dist/src/index.js')).href)) as typeof Quoin;
const shared = flags.includes('shared');
const cluster = flags.includes('held') ? { raiseLevelAfter: '24h' } : {};
const store = await open(directory, { shared, cluster, timeoutMs: 240_000 });
const bucket = store.bucket();

const User = z.object({ name: z.string(), email: z.string() });
const declaration = { key: ['name'], unique: { byEmail: ['email'] }, version: 1 } as const;
const withTeams = bucket.table('users', User.extend({ team: z.string().default('none') }), {
  ...declaration,
  indexes: { byTeam: ['team'] },
  version: 2,
});
const withoutTeams = bucket.table('users', User, declaration);
const users = version === '2' ? withTeams : withoutTeams;
const byEmail = version === '2' ? withTeams.index('byEmail') : withoutTeams.index('byEmail');
const mails = bucket.queue('mails', z.string(), { leaseMs: 1000, attempts: 100, backoffMs: 10 });
const reminders = bucket.queue('reminders', z.string());

async function listNames(entries: AsyncIterable<{ value: { name: string } }>): Promise<string[]> {
  const names: string[] = [];
  for await (const { value } of entries) names.push(value.name);
  return names;
}

function sendMails() {
  return mails.work(({ value, complete }) => complete((tx) => tx.list('sent').push(value)), {
    onError(error) {
      // The lease can end during a takeover.
      if ((error as Quoin.QuoinError).code !== 'LOCK_LOST') fail(error);
    },
  });
}

function fail(error: unknown): never {
  console.error(error);
  process.exit(1);
}

const closing = new AbortController();
let busy = Promise.resolve();

async function keepBusy(prefix: string): Promise<void> {
  const worker = sendMails();
  for (let round = 1; !closing.signal.aborted; round++) {
    const name = `${prefix}${round}`;
    await bucket.transaction(async (tx) => {
      await tx.table(users).insert({ name, email: `${name}@example.com` });
      await tx.queue(mails).add(name);
      await tx.queue(reminders).add(name, { delayMs: DAY_MS });
    });
    process.stdout.write(`wrote ${name}\n`);
    equal((await byEmail.get(`${name}@example.com`))?.name, name);
    equal(await bucket.increment(`rounds:${prefix}`), round);
    await delay(PAUSE_MS);
  }
  await worker.stop();
}

const STEPS: Readonly<Record<string, (name: string) => Promise<unknown>>> = {
  /** Adds a row, a job that is ready, and a delayed one. */
  async add(name) {
    await users.insert({ name, email: `${name}@example.com` });
    await mails.add(name);
    await reminders.add(name, { delayMs: DAY_MS });
  },
  /** Adds rows and jobs, and completes jobs, until the application closes. */
  keepBusy(prefix) {
    busy = keepBusy(prefix).catch(fail);
    return Promise.resolve();
  },
  /** Starts a job that never ends. */
  start: () => new Promise((resolve) => mails.work(({ value }) => new Promise(() => resolve(value)))),
  /** Completes all jobs, and returns those that any process has completed. */
  async work() {
    const worker = sendMails();
    for (let left = 1; left > 0;) {
      await delay(50);
      const { ready, running, delayed } = await mails.counts();
      left = ready + running + delayed;
    }
    await worker.stop();
    return (await bucket.list('sent').slice()).sort();
  },
  list: async () => ({
    rows: await listNames(users.entries()),
    byEmail: await listNames(byEmail.entries()),
    delayed: (await reminders.counts()).delayed,
  }),
  listTeam: () => listNames(withTeams.index('byTeam').entries({ prefix: ['none'] })),
  rewrite: () => users.rewrite(),
};

await users.prepare();
process.stdout.write('ready\n');
for await (const line of createInterface({ input: process.stdin })) {
  const [step = '', name = ''] = line.split(' ');
  if (step === 'close') break;
  process.stdout.write(`${JSON.stringify((await STEPS[step]!(name)) ?? null)}\n`);
}
closing.abort();
await busy;
await store.close();
process.stdin.destroy();
