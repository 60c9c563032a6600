/** How a node waits for a lock on behalf of a client, on a manual clock. */
import { setImmediate as nextIteration } from 'node:timers/promises';
import { expect, test, vi } from 'vitest';
import { LockQueue, type LockRequest } from '../../../src/api/operations/locks.js';
import { QuoinError } from '../../../src/base/errors.js';
import { LIMITS } from '../../../src/base/limits.js';
import type { Reply } from '../../../src/keyspace/reply.js';
import { FakeStore } from '../../support/fake-store.js';
import { FakeNode } from '../../support/fakes/fake-node.js';
import { ManualClock } from '../../support/fakes/manual-env.js';
import { CLIENT_SESSION } from '../../support/fakes/scripted-routes.js';

type RightsGuard = NonNullable<LockRequest['guard']>;
type Watch = ReturnType<FakeNode['data']['watch']>;

/** Another client holds the lock for 10 s. Watches report only what the test emits. */
async function openContest() {
  const [node, clock, ending] = [new FakeNode(), new ManualClock(), new AbortController()];
  node.store.nowMs = () => clock.nowMs;
  const events: object[] = [];
  let wake = (): void => {};
  const close = vi.fn();
  node.data.watch = (_bucket, _prefix, _after, onEvents) => {
    wake = onEvents;
    events.push({ kind: 'begun', changes: [] });
    const watch: Partial<Watch> = { take: () => events.splice(0) as ReturnType<Watch['take']>, close };
    return watch as Watch;
  };
  const locks = new LockQueue(node, clock);
  const [bucket, name] = [node.store.bucket('default'), Buffer.from('gate')];
  const request = { bucket, name, fencingToken: 0, leaseMs: 10_000, waitMs: 0 };
  const holder = await locks.take(request, ending.signal);
  node.recording = true;
  const outcomes: unknown[] = [];
  const settle = async (passedMs: number): Promise<unknown[]> => {
    clock.advance(passedMs);
    await nextIteration();
    return outcomes;
  };
  return {
    node,
    ending,
    close,
    settle,
    join: () => locks.take(request, ending.signal),
    release: () => locks.leave(bucket, name, holder.fencingToken),
    wait: (changes: Partial<LockRequest> = {}): Promise<unknown[]> => {
      locks.take({ ...request, leaseMs: 60_000, waitMs: 60_000, ...changes }, ending.signal).then(
        ({ isHeld }) => outcomes.push(isHeld ? 'held' : 'waiting'),
        (error: QuoinError) => outcomes.push(error.code),
      );
      return settle(0);
    },
    emit: (kind: string, ...types: string[]): Promise<unknown[]> => {
      events.push({ kind, changes: types.map((type) => ({ type })) });
      wake();
      return settle(0);
    },
  };
}

test.each(['together', 'spread'] as const)(
  'a full queue rejects a client only until its leases have ended (keys: %s)',
  async (keys) => {
    const [node, clock] = [
      new FakeNode({ store: new FakeStore(keys === 'spread' ? { keys } : {}) }),
      new ManualClock(),
    ];
    node.store.nowMs = () => clock.nowMs;
    const locks = new LockQueue(node, clock);
    const [bucket, name] = [node.store.bucket('default'), Buffer.from('gate')];
    const join = () =>
      locks.take({ bucket, name, fencingToken: 0, leaseMs: 10_000, waitMs: 0 }, new AbortController().signal);
    for (let count = 0; count < LIMITS.maxLockQueue; count++) await join();
    await expect(join()).rejects.toMatchObject({ code: 'OVERLOADED' });
    clock.advance(10_000);
    // The rejection of one client is delayed until another has joined.
    const submit = node.data.submit.bind(node.data);
    let deliver = (): void => {};
    vi.spyOn(node.data, 'submit').mockImplementationOnce((request) => {
      const complete = (reply: Reply): void => {
        deliver = () => request.completion.complete(reply);
      };
      submit({ ...request, completion: { complete } });
    });
    const late = join();
    expect(await join()).toMatchObject({ isHeld: true });
    deliver();
    expect(await late).toMatchObject({ isHeld: false });
  },
);

test('a waiter gets the lock when the lease ahead ends, and keeps its own short lease meanwhile', async () => {
  const { node, wait, settle } = await openContest();
  await wait({ leaseMs: 3000, session: CLIENT_SESSION });
  for (let seconds = 0; seconds < 9; seconds++) expect(await settle(1000)).toEqual([]);
  expect(await settle(1002)).toEqual(['held']);
  // Under the client's session, each renewal would get the reply to the first request.
  expect(node.requests.flatMap(({ session }) => session ?? [])).toEqual([CLIENT_SESSION]);
});

test('a waiter with a long lease wakes when the lease ahead ends', async () => {
  const { wait, settle } = await openContest();
  await wait();
  expect(await settle(10_002)).toEqual(['held']);
});

test.each([
  ['changes', ['delete']],
  ['reset', []],
])('a waiter gets a released lock at once, when its watch reports %s', async (kind, types) => {
  const { wait, release, emit, close } = await openContest();
  await wait();
  await release();
  expect(await emit(kind, ...types)).toEqual(['held']);
  expect(close).toHaveBeenCalledOnce();
});

test('a waiter gets a lock that is released before its watch has begun', async () => {
  const { wait, release } = await openContest();
  const waiting = wait();
  await release();
  expect(await waiting).toEqual(['held']);
});

test('a waiter polls where it cannot watch', async () => {
  const { node, wait, release, settle } = await openContest();
  node.data.watch = () => {
    throw new QuoinError('OVERLOADED', 'too many watches');
  };
  await wait();
  await release();
  expect(await settle(0)).toEqual([]);
  expect(await settle(100)).toEqual(['held']);
});

test('a wait ends without the lock at its timeout', async () => {
  const { wait, settle } = await openContest();
  await wait({ waitMs: 500 });
  expect(await settle(499)).toEqual([]);
  expect(await settle(1)).toEqual(['waiting']);
});

test('a wait ends without the lock when its client leaves', async () => {
  const { wait, settle, ending } = await openContest();
  await wait();
  ending.abort();
  expect(await settle(0)).toEqual(['waiting']);
});

test.each([
  ['leaves the queue if its client has no token yet', false],
  ['keeps an entry whose token its client knows', true],
])('a waiter that loses its rights %s', async (_, knows) => {
  const { node, join, wait, settle } = await openContest();
  let isRevoked = false;
  const check = (): void => {
    if (isRevoked) throw new QuoinError('NOT_AUTHENTICATED', 'the user was removed');
  };
  const guard: Partial<RightsGuard> = { check, onRevoked: () => () => {} };
  await wait({ fencingToken: knows ? (await join()).fencingToken : 0, guard: guard as RightsGuard });
  isRevoked = true;
  await settle(10_002);
  expect(await settle(100)).toEqual(['NOT_AUTHENTICATED']);
  expect(node.requests.some(({ definition }) => definition.name === 'quoin.unlock')).toBe(!knows);
});
