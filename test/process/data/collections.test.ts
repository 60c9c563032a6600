/** Typed handles on real nodes: calls that wait, and a leader that stops meanwhile. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { parsePort } from '../../../bench/support/quoin-cluster.js';
import { clusterSlots } from '../../../bench/support/redis-cli.js';
import { waitFor } from '../../../bench/support/wait.js';
import type { Bucket } from '../../../src/index.js';
import { connect, quoin, TIMEOUT_MS } from '../../support/processes/applications.js';

const FOREVER = { waitMs: Number.POSITIVE_INFINITY };

let cluster: Awaited<ReturnType<typeof quoin.startCluster>>;
let client: ReturnType<typeof connect>;
const addresses = (): string[] => cluster.nodes.map(({ addresses }) => `http://${addresses.http}`);

beforeAll(async () => {
  cluster = await quoin.startCluster();
  client = connect({ nodes: addresses() });
});
afterAll(async () => {
  client.close();
  await cluster.close();
});

describe.each(['an embedded cluster', 'a client'])('through %s', (way) => {
  let bucket: Bucket;
  beforeAll(() => {
    bucket = way === 'a client' ? client.bucket() : cluster.bucket();
  });

  /** Resolves once an earlier call must be blocked, because a short wait that began after it has timed out. */
  async function untilWaiting(): Promise<void> {
    expect(await bucket.list('empty').shift({ waitMs: 50 })).toBeUndefined();
  }

  test('blocking pops and reads return elements that are written later', async () => {
    const [list, sorted] = [bucket.list(`${way} list`), bucket.sortedSet(`${way} sorted`)];
    const stream = bucket.stream(`${way} stream`);
    await stream.group('g').create();
    const waiting = [list.pop(FOREVER), sorted.shift(FOREVER), stream.group('g').read('c', FOREVER)];
    await untilWaiting();
    await Promise.all([list.push('a'), sorted.add('b', 2), stream.add({ c: '3' }, { id: '1' })]);
    expect(await Promise.all(waiting)).toEqual([
      'a',
      { member: 'b', score: 2 },
      [{ id: '1-0', fields: { c: '3' } }],
    ]);
    expect([await sorted.pop({ waitMs: 1 }), await stream.group('g').read('c', { waitMs: 1 })]).toEqual([
      undefined,
      [],
    ]);
  });

  test('an aborted blocking pop takes nothing, and the next waiter gets the element', async () => {
    const list = bucket.list(`${way} aborted`);
    const ending = new AbortController();
    const { signal } = ending;
    const following = bucket.stream(`${way} silent`).follow({ signal })[Symbol.asyncIterator]();
    const ended = Promise.allSettled([list.shift({ ...FOREVER, signal }), following.next()]);
    await untilWaiting();
    const next = list.shift(FOREVER);
    await untilWaiting();
    ending.abort('enough');
    expect(await ended).toEqual(Array(2).fill({ status: 'rejected', reason: 'enough' }));
    await list.pushMany(['a', 'b']);
    expect([await next, await list.slice()]).toEqual(['a', ['b']]);
  });

  test('a blocking pop takes nothing if its lock was lost while it waited', async () => {
    const list = bucket.list(`${way} locked`);
    const [refused] = await bucket.lock('lock', async ({ token }) => {
      const popping = list.shift({ ...FOREVER, token }).catch((error: unknown) => error);
      await untilWaiting();
      return [popping];
    });
    await list.push('a');
    expect([await refused, await list.slice()]).toMatchObject([{ code: 'LOCK_LOST' }, ['a']]);
  });
});

test('following a stream fails with CLOSED when the client is closed', async () => {
  const passing = connect({ nodes: addresses() });
  const waiting = passing.bucket().stream('silent').follow()[Symbol.asyncIterator]().next();
  await passing.bucket().list('empty').shift({ waitMs: 50 });
  passing.close();
  await expect(waiting).rejects.toMatchObject({ code: 'CLOSED' });
});

test('each element is consumed once, and a stream reader sees each entry once, across a leader stop', async () => {
  const port = parsePort(cluster.nodes[0]!.addresses.resp);
  const range = await waitFor('a leader', TIMEOUT_MS, async () => (await clusterSlots(port))[0]);
  const leader = cluster.nodes.find(
    ({ addresses }) => parsePort(addresses.resp) === parsePort(range.leader),
  )!;
  const buckets = [client.bucket(), cluster.nodes.find((node) => node !== leader)!.bucket()];
  const ending = new AbortController();
  const { signal } = ending;
  const taken: string[] = [];
  const followed = [client.bucket(), cluster.bucket()].map((bucket) => ({ bucket, seen: [] as string[] }));
  const loops = Promise.allSettled([
    ...[...buckets, ...buckets].map(async (bucket) => {
      for (;;) taken.push((await bucket.list('jobs').shift({ ...FOREVER, signal }))!);
    }),
    ...followed.map(async ({ bucket, seen }) => {
      for await (const { fields } of bucket.stream('log').follow({ signal })) seen.push(fields.job!);
    }),
  ]);
  const jobs = Array.from({ length: 40 }, (_, index) => String(100 + index));
  for (const [index, job] of jobs.entries()) {
    if (index === 15) void leader.close();
    const bucket = buckets[index % 2]!;
    await Promise.all([bucket.list('jobs').push(job), bucket.stream('log').add({ job })]);
  }
  const lists = [taken, ...followed.map(({ seen }) => seen)];
  await waitFor(
    'all have arrived',
    TIMEOUT_MS,
    () => lists.every(({ length }) => length >= jobs.length) || undefined,
  );
  ending.abort('enough');
  expect(await loops).toEqual(Array(6).fill({ status: 'rejected', reason: 'enough' }));
  taken.sort();
  expect(lists).toEqual([jobs, jobs, jobs]);
});
