/** What holds when this build has opened what a release has stored. */
import { join } from 'node:path';
import { expect } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { getLevel, HIGHEST_LEVEL, LOWEST_LEVEL } from '../../../src/base/levels.js';
import { RESTORE_FENCE_KEY } from '../../../src/base/restore-mark.js';
import { type Bucket, connect, isNull } from '../../../src/client/index.js';
import { quoin } from '../../cli/memory-io.js';
import { IS_CAMPAIGN } from '../effort.js';
import { type Fleet, TIMEOUT_MS } from '../processes/fleet.js';
import { readContent, readVersions, withRedis } from './keys.js';
import {
  type Content,
  hasFeature,
  type Manifest,
  PENDING_BUCKET,
  type PendingWrite,
  type Phase,
  REMOVED_ENTRY,
  RESTORED_BUCKET,
  USER,
} from './recording.js';
import { isEventual, isMigrating, listBucketNames, NODES, readStoredMap } from './stored-cluster.js';
import {
  assertPartlyMigrated,
  GUESTS,
  openEvents,
  openMigratedGuests,
  openPosts,
  openStructures,
} from './structures.js';

const SHORT_MIGRATION_SLOTS = 1000;
const SAMPLED_SLOTS = 200;
const DEADLINE = { timeout: TIMEOUT_MS, interval: 200 };

function omitPendingKeys(content: Content): Content {
  const omit = (keys: Content[string]) =>
    Object.fromEntries(Object.entries(keys).filter(([key]) => !key.startsWith('pending:')));
  return Object.fromEntries(Object.entries(content).map(([bucket, keys]) => [bucket, omit(keys)]));
}

export function readAllKeys(fleet: Fleet, manifest: Manifest, recorded?: Content): Promise<Content> {
  return readContent(
    fleet.running().map(({ resp }) => resp),
    listBucketNames(manifest),
    recorded,
  );
}

/** No key is missing, changed, or back from its deletion. */
export async function expectKeys(fleet: Fleet, manifest: Manifest): Promise<void> {
  expect(omitPendingKeys(await readAllKeys(fleet, manifest, manifest.content.late))).toEqual(
    manifest.content.late,
  );
  expect(await readVersions(fleet.running()[0]!.http, Object.keys(manifest.versions))).toEqual(
    manifest.versions,
  );
}

export async function expectUser(fleet: Fleet): Promise<void> {
  const read = async (key: string, password = USER.password): Promise<number> => {
    const authorization = `Basic ${btoa(`${USER.name}:${password}`)}`;
    const url = `http://${fleet.node('n3').http}/v1/kv/default/${key}`;
    return (await fetch(url, { method: 'HEAD', headers: { authorization } })).status;
  };
  expect([await read('early:text'), await read('late:text'), await read('early:text', 'wrong')]).toEqual([
    200, 403, 401,
  ]);
}

/** The nodes have started with entries that they have applied before, so these bring nothing back. */
export async function expectAppliedEntries(fleet: Fleet): Promise<void> {
  const users = await withRedis(fleet.node('n3').resp, 'default', (redis) => redis.call('ACL', 'USERS'));
  expect(users).toEqual([USER.name, 'default']);
  expect((await fleet.get('n3', `/v1/buckets/${REMOVED_ENTRY}`)).status).toBe(404);
}

/** The bucket still rejects the writes of earlier runs and of workers, until this build resumes the restore. */
export async function expectUnfinishedRestore(fleet: Fleet, { content }: Manifest): Promise<void> {
  const { resp } = fleet.node('n2');
  await withRedis(resp, RESTORED_BUCKET, async (redis) => {
    const runId = Number((await redis.get(RESTORE_FENCE_KEY))?.split(' ')[2]);
    const write = redis.call('QUOIN.RESTORESET', 'late', 'write', runId - 1, 'KEEP', 0);
    await expect(write).rejects.toThrow('another one has taken over');
    await expect(redis.xadd('queue:early-mails:ready', '*', 'id', 'late')).rejects.toThrow(
      'has not finished',
    );
  });
  const words = ['restore', join(fleet.directory, 'backup.quoin'), '--bucket', `default=${RESTORED_BUCKET}`];
  const { code, err } = await quoin([...words, '--url', `redis://${resp}`]);
  expect(code, err).toBe(0);
  const expected = { [RESTORED_BUCKET]: content.early.default! };
  expect(await readContent([resp], [RESTORED_BUCKET], expected)).toEqual(expected);
}

/** No command and no wait is needed for this. */
export async function expectLowestLevel(fleet: Fleet): Promise<void> {
  await expect
    .poll(() => NODES.filter((id) => getLevel(readStoredMap(fleet, id)) < LOWEST_LEVEL), DEADLINE)
    .toEqual([]);
}

/** Resolves when all nodes have stored the highest level. */
export async function raiseLevel(fleet: Fleet): Promise<void> {
  const raise = async (): Promise<true> => {
    const response = await fetch(`http://${fleet.node('n1').http}/v1/cluster/level`, { method: 'POST' });
    expect(response.ok, await response.text()).toBe(true);
    return true;
  };
  await waitFor('the level to rise', TIMEOUT_MS, raise, DEADLINE.interval);
  await expect
    .poll(() => NODES.filter((id) => readStoredMap(fleet, id).level !== HIGHEST_LEVEL), DEADLINE)
    .toEqual([]);
}

/** A short migration ends. A long one takes half a minute, so outside a campaign it only has to move further slots. */
export async function expectMigration(fleet: Fleet): Promise<void> {
  const countSlotsLeft = (): number =>
    (readStoredMap(fleet, 'n1').moves ?? []).reduce((sum, { first, last }) => sum + last - first + 1, 0);
  const before = countSlotsLeft();
  if (IS_CAMPAIGN || before <= SHORT_MIGRATION_SLOTS)
    await expect
      .poll(() => NODES.filter((id) => isMigrating(readStoredMap(fleet, id))), DEADLINE)
      .toEqual([]);
  else await expect.poll(countSlotsLeft, DEADLINE).toBeLessThan(before - SAMPLED_SLOTS);
}

function readPendingWrite(fleet: Fleet, { bucket, key }: PendingWrite): Promise<string | null> {
  return withRedis(fleet.running()[0]!.resp, bucket, (redis) => redis.get(key));
}

/** A write that a majority has logged, or that was acknowledged, takes effect once. Any other does so once or never. */
export async function expectPendingWrites(fleet: Fleet, manifest: Manifest): Promise<void> {
  for (const write of manifest.pending) {
    const { bucket, value, holders, isAcknowledged } = write;
    const read = () => readPendingWrite(fleet, write);
    if (!isAcknowledged && holders.length === 1) expect([value, null]).toContain(await read());
    else if (isEventual(manifest, bucket)) await expect.poll(read, DEADLINE).toBe(value);
    else expect(await read()).toBe(value);
  }
  if (manifest.topology === 'managed')
    expect(await fleet.fetchJson(`/v1/buckets/${PENDING_BUCKET}`)).toMatchObject({ name: PENDING_BUCKET });
}

/** Each bucket takes writes, also into its stored collections, and its versions continue above the stored ones. */
export async function expectNewWrites(fleet: Fleet, manifest: Manifest): Promise<void> {
  const { resp, http } = fleet.nodes[1] ?? fleet.node('n1');
  const write = (bucket: string) =>
    withRedis(resp, bucket, async (redis) => {
      await redis.set('late:text', 'new');
      if (isEventual(manifest, bucket)) return;
      expect(await redis.incr('counter')).toBe(43);
      if (!hasFeature(manifest.version, 'collections')) return;
      expect(await redis.rpush('early:small list', 'new')).toBe(4);
      expect(await redis.rpush('early:large list', 'new')).toBe(61);
      expect(await redis.hdel('late:large hash', 'element 7', 'absent')).toBe(1);
      expect(await redis.zpopmax('early:large zset')).toEqual(['element 0', '1001']);
    });
  const buckets = listBucketNames(manifest);
  await Promise.all(buckets.map(write));
  const paths = buckets
    .filter((bucket) => !isEventual(manifest, bucket))
    .map((bucket) => `${bucket}/late:text`);
  for (const [path, version] of Object.entries(await readVersions(http, paths)))
    expect(Number(JSON.parse(version)), path).toBeGreaterThan(Number(JSON.parse(manifest.versions[path]!)));
}

export async function expectEqualReplicas(fleet: Fleet): Promise<void> {
  const listDivergedGroups = async (): Promise<number[]> => {
    const views = (await Promise.all(NODES.map((id) => fleet.groups(id)))).flat();
    // Only a member of a group has this digest.
    const replicas = Map.groupBy(
      views.filter(({ eventualDigest }) => eventualDigest !== undefined),
      ({ id }) => id,
    );
    expect(Math.max(...replicas.values().map(({ length }) => length))).toBeGreaterThan(1);
    return [...replicas]
      .filter(
        ([, group]) =>
          new Set(group.map(({ local, eventualDigest }) => `${local?.digest} ${eventualDigest}`)).size > 1,
      )
      .map(([id]) => id);
  };
  await expect.poll(listDivergedGroups, DEADLINE).toEqual([]);
}

async function listRows<Row>(entries: AsyncIterable<{ readonly value: Row }>): Promise<Row[]> {
  return await Array.fromAsync(entries, ({ value }) => value);
}

async function expectTables(bucket: Bucket, phase: Phase): Promise<void> {
  const { users, orders } = openStructures(bucket, phase);
  const [ada, bob, eve] = ['ada', 'bob', 'eve'].map((id) => ({ id, email: `${id}@example.com` }));
  expect(await listRows(users.entries())).toEqual([ada, bob]);
  expect(await listRows(users.index('byEmail').entries())).toEqual([ada, bob]);
  expect((await listRows(orders.entries({ prefix: ['ada'] }))).map(({ number }) => number)).toEqual([
    -1, 2, 10,
  ]);
  expect((await listRows(orders.index('byDay').entries())).map(({ number }) => number)).toEqual([10, 2, -1]);
  expect(await orders.get(['ada', 2])).toEqual({ userId: 'ada', number: 2, day: new Date('2026-01-18') });

  await expect(users.insert({ ...ada!, id: 'other' })).rejects.toMatchObject({ code: 'CONDITION_FAILED' });
  await users.insert(eve!);
  await users.update('bob', { email: 'former@example.com' });
  expect((await listRows(users.index('byEmail').entries())).map(({ id }) => id)).toEqual([
    'ada',
    'eve',
    'bob',
  ]);
  expect(await users.check()).toMatchObject({ stale: 0, missing: 0, invalid: 0, duplicates: 0 });
}

async function expectJobs(bucket: Bucket, phase: Phase): Promise<void> {
  const { mails } = openStructures(bucket, phase);
  expect(await Array.fromAsync(mails.dead())).toMatchObject([
    {
      id: 'dead',
      value: { to: 'dead@example.com' },
      attempts: 2,
      error: expect.stringContaining('no mailbox'),
    },
  ]);
  const sent = bucket.list(`${phase}:sent`);
  const worker = mails.work(({ id, value, attempt, complete }) =>
    complete((tx) => tx.list(`${phase}:sent`).push(`${id} to ${value.to} in attempt ${attempt}`)),
  );
  await expect.poll(() => mails.counts(), DEADLINE).toEqual({ ready: 0, running: 0, delayed: 1, dead: 1 });
  await worker.stop();
  expect((await sent.slice()).sort()).toEqual([
    'completed@example.com',
    'ready to ready@example.com in attempt 1',
    'running to running@example.com in attempt 2',
  ]);
}

async function expectPosts(bucket: Bucket, phase: Phase): Promise<void> {
  const posts = openPosts(bucket, phase);
  const listIds = async (entries: AsyncIterable<{ readonly value: { readonly id: number } }>) =>
    (await listRows(entries)).map(({ id }) => id);
  const byTag = posts.index('byTag');
  expect(await listIds(byTag.entries({ where: { 'tags[]': 'tea' } }))).toEqual([1, 2]);
  expect(await listIds(byTag.entries({ where: { 'tags[]': isNull() } }))).toEqual([3]);
  expect(await listIds(posts.index('byAuthor').entries())).toEqual([2, 3, 1]);
  expect(await listIds(posts.index('bySlug').entries())).toEqual([2, 3, 1]);
  expect(await listIds(posts.index('published').entries())).toEqual([1]);

  await posts.update(1, { tags: ['cake'], slug: null });
  expect(await byTag.count({ where: { 'tags[]': 'tea' } })).toBe(1);
  expect(await posts.check()).toMatchObject({ stale: 0, missing: 0, invalid: 0, duplicates: 0 });
}

/** Each job runs after the one before it, and none behind the job that waits for its retry. */
async function expectOrderedJobs(bucket: Bucket, phase: Phase): Promise<void> {
  const events = openEvents(bucket, phase);
  expect(await events.counts()).toEqual({ ready: 1, running: 1, delayed: 1, dead: 1, blocked: 4 });
  expect(await events.get('delayed 1')).toMatchObject({
    state: 'delayed',
    error: expect.stringContaining('no mailbox'),
  });
  await events.add({ state: 'ready' }, { id: 'ready 3' });
  expect(await events.retry('dead 1')).toBe(true);
  const worker = events.work(({ id, value, complete }) =>
    complete((tx) => tx.list(`${phase}:handled ${value.state}`).push(id)),
  );
  await expect
    .poll(() => events.counts(), DEADLINE)
    .toEqual({ ready: 0, running: 0, delayed: 1, dead: 0, blocked: 1 });
  await worker.stop();
  const listHandled = (state: string) => bucket.list(`${phase}:handled ${state}`).slice();
  expect(await Promise.all(['dead', 'running', 'ready'].map(listHandled))).toEqual([
    ['dead 1', 'dead 2'],
    ['running 1', 'running 2'],
    ['ready 1', 'ready 2', 'ready 3'],
  ]);
}

async function expectTableMigration(bucket: Bucket): Promise<void> {
  await assertPartlyMigrated(bucket);
  const guests = openMigratedGuests(bucket);
  await guests.prepare();
  expect(await guests.index('byTeam').count({ prefix: ['none'] })).toBe(GUESTS);
}

/** The tables and queues of these phases work through this build's client. That changes them. */
export async function expectStructures(
  fleet: Fleet,
  version: string,
  phases: readonly Phase[],
): Promise<void> {
  const client = connect({ nodes: fleet.nodes.map(({ resp }) => `redis://${resp}`), timeoutMs: TIMEOUT_MS });
  try {
    for (const phase of phases) {
      await expectTables(client.bucket(), phase);
      await expectJobs(client.bucket(), phase);
      if (hasFeature(version, 'indexes of paths and nulls')) await expectPosts(client.bucket(), phase);
      if (hasFeature(version, 'ordered jobs')) await expectOrderedJobs(client.bucket(), phase);
    }
    if (phases.includes('late') && hasFeature(version, 'table versions'))
      await expectTableMigration(client.bucket());
  } finally {
    client.close();
  }
}
