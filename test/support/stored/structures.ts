/** The tables and queues of a recording, which the client of its release writes. Each phase has its own. */
import { ok, rejects } from 'node:assert/strict';
import { z } from 'zod';
import { waitFor } from '../../../bench/support/wait.js';
import type { Bucket, Client } from '../../../src/client/index.js';
import { TIMEOUT_MS } from '../processes/fleet.js';
import { hasFeature, type Phase } from './recording.js';

/** More rows than a migration rewrites in one transaction. */
export const GUESTS = 300;
const CENTURY_MS = 100 * 365 * 86_400_000;

const User = z.object({ id: z.string(), email: z.string() });
const Order = z.object({ userId: z.string(), number: z.int(), day: z.coerce.date() });
const Post = z.object({
  id: z.int(),
  author: z.object({ id: z.string() }),
  tags: z.array(z.string()),
  slug: z.string().nullish(),
});
const Guest = z.object({ id: z.int() });

export function openStructures(bucket: Bucket, phase: Phase) {
  return {
    users: bucket.table(`${phase}-users`, User, { key: ['id'], unique: { byEmail: ['email'] } }),
    orders: bucket.table(`${phase}-orders`, Order, {
      key: ['userId', 'number'],
      indexes: { byDay: ['day'] },
    }),
    mails: bucket.queue(`${phase}-mails`, z.object({ to: z.string() }), {
      attempts: 2,
      backoffMs: 0,
      leaseMs: 3000,
    }),
  };
}

export function openPosts(bucket: Bucket, phase: Phase) {
  return bucket.table(`${phase}-posts`, Post, {
    key: ['id'],
    unique: { bySlug: ['slug'] },
    indexes: {
      byTag: { fields: ['tags[]'] },
      byAuthor: { fields: ['author.id'] },
      published: { fields: ['slug'], sparse: true },
    },
  });
}

export function openEvents(bucket: Bucket, phase: Phase, attempts = 2) {
  return bucket.queue(`${phase}-events`, z.object({ state: z.string() }), {
    orderedBy: 'state',
    attempts,
    backoffMs: CENTURY_MS,
    leaseMs: 3000,
  });
}

/** Version 2 of the table adds a field and an index. */
export function openMigratedGuests(bucket: Bucket, onRow: (id: unknown) => void = () => undefined) {
  return bucket.table('guests', Guest.extend({ team: z.string() }), {
    key: ['id'],
    indexes: { byTeam: ['team'] },
    version: 2,
    upgrade(stored) {
      onRow(stored.id);
      return { team: 'none', ...stored };
    },
  });
}

export async function assertPartlyMigrated(bucket: Bucket): Promise<void> {
  const stored = bucket.table('guests', z.looseObject({ id: z.int() }), { key: ['id'], version: 1 });
  const migrated = (await Array.fromAsync(stored.entries())).filter(({ value }) => 'team' in value).length;
  ok(migrated > 0 && migrated < GUESTS, `${migrated} of ${GUESTS} rows are migrated`);
}

async function writeTables(bucket: Bucket, phase: Phase): Promise<void> {
  const { users, orders } = openStructures(bucket, phase);
  await Promise.all([users.prepare(), orders.prepare()]);
  await users.set({ id: 'ada', email: 'former@example.com' });
  await users.set({ id: 'eve', email: 'eve@example.com' });
  await users.delete('eve');
  await bucket.transaction(async (tx) => {
    await tx.table(users).set({ id: 'ada', email: 'ada@example.com' });
    await tx.table(users).set({ id: 'bob', email: 'bob@example.com' });
    for (const number of [-1, 2, 10])
      await tx.table(orders).set({ userId: 'ada', number, day: new Date(Date.UTC(2026, 0, 20 - number)) });
  });
}

/** Leaves a job in each state. The id of a job names that state. */
async function writeJobs(connect: () => Client, bucket: Bucket, phase: Phase): Promise<void> {
  const { mails } = openStructures(bucket, phase);
  const add = (id: string, delayMs = 0) => mails.add({ to: `${id}@example.com` }, { id, delayMs });
  await Promise.all([add('completed'), add('dead'), add('delayed', CENTURY_MS)]);
  const options = { onError: () => undefined };
  const worker = mails.work(async ({ id, value, complete }) => {
    if (id === 'dead') throw new Error('no mailbox');
    await complete((tx) => tx.list(`${phase}:sent`).push(value.to));
  }, options);
  while ((await Array.fromAsync(mails.dead())).length === 0) await worker.idle();
  await worker.stop();

  await add('running');
  const crashing = connect();
  await new Promise((started) => {
    openStructures(crashing.bucket(), phase).mails.work(() => new Promise(() => started(undefined)), options);
  });
  crashing.close();
  await add('ready');
}

async function writePosts(bucket: Bucket, phase: Phase): Promise<void> {
  const posts = openPosts(bucket, phase);
  await posts.prepare();
  await posts.setMany([
    { id: 1, author: { id: 'bob' }, tags: ['tea', 'cake'], slug: 'first' },
    { id: 2, author: { id: 'ada' }, tags: ['tea'], slug: null },
    { id: 3, author: { id: 'ada' }, tags: [] },
  ]);
}

/** Each state is a key with two jobs: `STATE 1` is in that state, and blocks `STATE 2`. The delayed one waits for a retry. */
async function writeOrderedJobs(connect: () => Client, bucket: Bucket, phase: Phase): Promise<void> {
  const events = openEvents(bucket, phase);
  const add = async (state: string): Promise<void> => {
    for (const number of [1, 2]) await events.add({ state }, { id: `${state} ${number}` });
  };
  const options = { onError: () => undefined };
  for (const state of ['dead', 'delayed'] as const) {
    await add(state);
    const failing = openEvents(bucket, phase, state === 'dead' ? 1 : 2);
    const worker = failing.work(() => Promise.reject(new Error('no mailbox')), options);
    await waitFor(`a ${state} job`, TIMEOUT_MS, async () => (await events.counts())[state] > 0 || undefined);
    await worker.stop();
  }

  await add('running');
  const crashing = connect();
  await new Promise((started) => {
    openEvents(crashing.bucket(), phase).work(() => new Promise(() => started(undefined)), options);
  });
  crashing.close();
  await add('ready');
}

/** The client that migrates the table ends at the last row that it rewrites. Later releases check all rows before they rewrite the first. */
async function interruptMigration(connect: () => Client, bucket: Bucket, version: string): Promise<void> {
  const guests = bucket.table('guests', Guest, { key: ['id'], version: 1 });
  await guests.setMany(Array.from({ length: GUESTS }, (_, id) => ({ id })));
  const crashing = connect();
  let stage = hasFeature(version, 'checked migrations') ? 'checking' : 'rewriting';
  const migration = openMigratedGuests(crashing.bucket(), (id) => {
    if (id === 0 && stage === 'checked') stage = 'rewriting';
    if (id !== GUESTS - 1) return;
    if (stage === 'rewriting') crashing.close();
    else stage = 'checked';
  }).prepare();
  await rejects(migration, { code: /^(CLOSED|LOCK_LOST)$/ });
  await assertPartlyMigrated(bucket);
}

export async function writeStructures(connect: () => Client, version: string, phase: Phase): Promise<void> {
  const client = connect();
  try {
    await writeTables(client.bucket(), phase);
    await writeJobs(connect, client.bucket(), phase);
    if (hasFeature(version, 'indexes of paths and nulls')) await writePosts(client.bucket(), phase);
    if (hasFeature(version, 'ordered jobs')) await writeOrderedJobs(connect, client.bucket(), phase);
    if (phase === 'late' && hasFeature(version, 'table versions'))
      await interruptMigration(connect, client.bucket(), version);
  } finally {
    client.close();
  }
}
