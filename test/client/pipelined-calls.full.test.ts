/** Calls over the Redis protocol when connections break, nodes are silent, leaders change and others write the same keys. */
import { afterEach, describe, expect, test, vi } from 'vitest';
import { StoreRequest } from '../../src/api/resp/session/pending.js';
import type { QuoinError } from '../../src/base/errors.js';
import { LIMITS } from '../../src/base/limits.js';
import type { Bucket } from '../../src/client/bucket/bucket.js';
import type { ConnectOptions } from '../../src/client/index.js';
import { ErrorReply } from '../../src/keyspace/reply.js';
import type { Request } from '../../src/replication/request.js';
import { type OpenWay, openWay } from '../support/bucket-ways.js';
import type { FakeNode } from '../support/fakes/fake-node.js';
import { useLoopTime } from '../support/fakes/loop-time.js';
import { RespClient } from '../support/resp-client.js';

let open: OpenWay;

afterEach(async () => {
  vi.restoreAllMocks();
  for (const node of open.nodes) node.holding = false;
  await open.close();
});

async function start(options: Partial<ConnectOptions> = {}): Promise<Bucket> {
  open = await openWay('the Redis protocol', options);
  open.nodes[0]!.store.create({ name: 'eventual', replication: 'quorum', engine: 'memory', ttlMs: 0 });
  return open.bucket();
}

const requests = (): Request[] => open.nodes.flatMap((node) => node.requests);

const rejection = (promise: Promise<unknown>): Promise<unknown> =>
  promise.then(
    () => {
      throw new Error('it succeeded');
    },
    (error: unknown) => error,
  );

async function until(condition: () => boolean): Promise<void> {
  const deadline = performance.now() + 120_000;
  while (!condition()) {
    if (performance.now() > deadline) throw new Error('the condition did not come true');
    await new Promise((resolve) => setImmediate(resolve));
  }
}

/** Breaks all connections to a node's Redis port. */
async function cut(node: FakeNode): Promise<void> {
  const port = Number(node.status.self().resp.split(':')[1]);
  const killer = await RespClient.open(port);
  await killer.call('CLIENT', 'KILL', 'TYPE', 'normal');
  killer.close();
}

/** The node that leads the third of the slots in which the key `a` lies. */
const leader = (): FakeNode => open.nodes[2]!;

/** Lets the leader execute a call, and drops its reply. */
async function losingAnswer<T>(call: () => Promise<T>, meanwhile?: () => void): Promise<T> {
  leader().holding = true;
  const outcome = call();
  await until(() => leader().held.length > 0);
  leader().holding = false;
  meanwhile?.();
  await cut(leader());
  return outcome;
}

describe('a call whose connection breaks', () => {
  test.each(['default', 'eventual'])(
    'is retried on another node with the same request id (write to the bucket %s)',
    async (name) => {
      await start();
      const bucket = open.bucket(name);
      await losingAnswer(() => bucket.set('a', 'value'));
      expect(await bucket.getText('a')).toBe('value');
      const stamps = requests().flatMap(({ session }) => session ?? []);
      expect(stamps).toHaveLength(2);
      expect(stamps[1]).toEqual(stamps[0]);
      expect(stamps[0]?.version).toBeGreaterThan(0);
    },
  );

  test('fails with OUTCOME_UNKNOWN if it is a write without a session', async () => {
    const bucket = await start({ session: false });
    const error = await losingAnswer(() => rejection(bucket.set('a', 'value')));
    expect(error).toMatchObject({ code: 'OUTCOME_UNKNOWN', definite: false });
    expect(requests()).toHaveLength(1);
  });

  test('fails with OUTCOME_UNKNOWN if it is a write whose process has slept for as long as a session lives', async () => {
    const bucket = await start();
    const sleep = (): void => void vi.spyOn(Date, 'now').mockReturnValue(Date.now() + LIMITS.sessionIdleMs);
    const error = await losingAnswer(() => rejection(bucket.increment('a')), sleep);
    expect(error).toMatchObject({ code: 'OUTCOME_UNKNOWN', message: expect.stringContaining('forgotten') });
    expect(requests().filter(({ session }) => session !== undefined)).toHaveLength(1);
  });

  test.each([
    { leapMs: LIMITS.requestIdLifetimeMs - 600_000, outcome: 'success', attempts: 2 },
    { leapMs: LIMITS.sessionIdleMs, outcome: 'OUTCOME_UNKNOWN', attempts: 1 },
  ])(
    'gives $outcome for a write if all nodes return with a cluster time $leapMs ms later',
    async (expected) => {
      const bucket = await start();
      for (const node of open.nodes) node.holding = true;
      const outcome = bucket.set('a', 'value').then(
        () => 'success',
        ({ code }: QuoinError) => code,
      );
      await until(() => leader().held.length > 0);
      for (const node of open.nodes) {
        node.holding = false;
        vi.spyOn(node.status, 'clusterTimeMs').mockReturnValue(node.status.clusterTimeMs() + expected.leapMs);
      }
      for (const node of open.nodes) await cut(node);
      expect(await outcome).toBe(expected.outcome);
      expect(requests().filter(({ session }) => session !== undefined)).toHaveLength(expected.attempts);
    },
  );

  test('is retried if it is a write that began just after its process had slept', async () => {
    const bucket = await start({ attemptTimeoutMs: 500, timeoutMs: 120_000 });
    for (const node of open.nodes) {
      node.holding = true;
      const timeMs = node.status.clusterTimeMs() + LIMITS.sessionIdleMs;
      vi.spyOn(node.status, 'clusterTimeMs').mockReturnValue(timeMs);
    }
    vi.spyOn(Date, 'now').mockReturnValue(Date.now() + LIMITS.sessionIdleMs);
    const outcome = bucket.set('a', 'value').then(
      () => 'success',
      ({ message }: QuoinError) => message,
    );
    await until(() => open.nodes.some(({ held }) => held.length > 0));
    for (const node of open.nodes) node.holding = false;
    for (const node of open.nodes) await cut(node);
    expect(await outcome).toBe('success');
  });

  test('is retried if it is a read', async () => {
    const bucket = await start();
    await bucket.set('a', 'value');
    expect(await losingAnswer(() => bucket.getText('a'))).toBe('value');
  });
});

describe('a write to an eventual bucket that meets a newer version', () => {
  const OVERTAKEN = ErrorReply.of('OVERTAKEN', 'version 9000000000000000 of the key is newer');

  test('is retried with a higher version if no earlier attempt was applied', async () => {
    await start();
    const { store } = open.nodes[0]!;
    const execute = store.execute.bind(store);
    let writes = 0;
    store.execute = (request, owners) =>
      request.definition.isWrite && ++writes === 1 ? OVERTAKEN : execute(request, owners);
    await open.bucket('eventual').set('a', 'value');
    const [first, second] = requests().map(({ session }) => session);
    expect(second).toMatchObject({ session: first?.session, sequence: first?.sequence });
    expect(second?.version).toBeGreaterThan(9_000_000_000_000_000);
  });

  test('fails with OUTCOME_UNKNOWN if an earlier attempt may have been applied', async () => {
    await start();
    const { store } = open.nodes[0]!;
    const execute = store.execute.bind(store);
    let writes = 0;
    store.execute = (request, owners) =>
      request.definition.isWrite && ++writes > 1 ? OVERTAKEN : execute(request, owners);
    const error = await losingAnswer(() => rejection(open.bucket('eventual').set('a', 'mine')));
    expect(error).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    expect(String(error)).toContain('written since');
    expect(writes).toBe(2);
  });
});

describe('a client', () => {
  test('fails unanswered calls at the deadline: reads definitely, writes with OUTCOME_UNKNOWN', async () => {
    useLoopTime();
    const bucket = await start({ timeoutMs: 400, attemptTimeoutMs: 400 });
    for (const node of open.nodes) node.holding = true;
    const [read, write] = await Promise.all([rejection(bucket.get('a')), rejection(bucket.set('a', ''))]);
    expect(read).toMatchObject({ definite: true });
    expect(write).toMatchObject({ code: 'OUTCOME_UNKNOWN', definite: false });
  });

  test('times out all calls that are queued behind an unanswered one', async () => {
    const bucket = await start({ timeoutMs: 300, attemptTimeoutMs: 300, maxInflight: 1 });
    for (const node of open.nodes) node.holding = true;
    const calls = Array.from({ length: 9000 }, () => rejection(bucket.get('a')));
    expect(new Set((await Promise.all(calls)).map((error) => (error as QuoinError).definite))).toEqual(
      new Set([true]),
    );
  });

  test('retries on another node when the leader does not respond', async () => {
    const bucket = await start({ attemptTimeoutMs: 200 });
    await bucket.set('a', 'value');
    leader().holding = true;
    expect(await bucket.getText('a')).toBe('value');
  });

  test('rejects in-flight calls when it is closed', async () => {
    const bucket = await start();
    for (const node of open.nodes) node.holding = true;
    const outcomes = Promise.all([rejection(bucket.get('a')), rejection(bucket.set('a', 'value'))]);
    await until(() => leader().held.length === 2);
    open.end();
    expect(await outcomes).toMatchObject([{ code: 'CLOSED' }, { code: 'OUTCOME_UNKNOWN' }]);
    expect(await rejection(bucket.get('a'))).toMatchObject({ code: 'CLOSED' });
  });

  test('sends commits to the leader, so that a paused follower delays none', async () => {
    const bucket = await start({ timeoutMs: 120_000, attemptTimeoutMs: 120_000 });
    for (const value of 'abc') await bucket.transaction((tx) => tx.set('a', value));
    expect(open.nodes.map((node) => node.requests.length)).toEqual([0, 0, 3]);
  });

  test('routes to the new leader after the old one has disconnected', async () => {
    const bucket = await start();
    await bucket.set('a', 'value');
    const [next] = open.nodes;
    for (const node of open.nodes) node.leaders.set(3, next!.id);
    await cut(leader());
    const deadline = performance.now() + 120_000;
    while (!(next!.requests.at(-1) instanceof StoreRequest) || leader().requests.length > 0) {
      if (performance.now() > deadline) throw new Error('calls do not go to the new leader');
      for (const node of open.nodes) node.requests.length = 0;
      expect(await bucket.getText('a')).toBe('value');
    }
  });
});
