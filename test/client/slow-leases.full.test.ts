/** Leases while writes are slow, or a node hangs. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { QuoinError } from '../../src/base/errors.js';
import { WORKER_GROUP } from '../../src/base/job-record.js';
import { parseNodeUrl } from '../../src/client/discovery/node-selector.js';
import { acquireLock } from '../../src/client/locks/lock.js';
import type { LockQueues } from '../../src/client/locks/lock-queue.js';
import { LockPresence } from '../../src/client/locks/presence.js';
import { JobDeliveries } from '../../src/client/queues/deliveries.js';
import { JobStore } from '../../src/client/queues/job-store.js';
import { parseJobPolicy } from '../../src/client/queues/options.js';
import { SYSTEM_CLOCK } from '../../src/client/timers.js';
import type { StructureBucket } from '../../src/client/transactions/structures.js';
import { Coordinators } from '../../src/client/transport/proxy-redirects.js';
import { RespClient } from '../../src/client/transport/resp-client.js';
import { ErrorReply } from '../../src/keyspace/reply.js';
import { openWay } from '../support/bucket-ways.js';
import type { FakeNode } from '../support/fakes/fake-node.js';

const DEADLINE = { timeout: 120_000 };
const NAME = Buffer.from('gate');
const { signal } = new AbortController();

/** Each function prepares a call, which is repeated after 200 ms without a reply. */
const CALLS: Record<string, (bucket: StructureBucket) => Promise<() => Promise<unknown>>> = {
  'the request for a lock':
    async ({ lockQueues }) =>
    () =>
      lockQueues.joinLockQueue(NAME, { token: 0, ttlMs: 1000, waitMs: 0 }, signal),
  'the renewal of a lock': async ({ lockQueues }) => {
    const { token } = await lockQueues.joinLockQueue(NAME, { token: 0, ttlMs: 1000, waitMs: 0 }, signal);
    return () => lockQueues.joinLockQueue(NAME, { token, ttlMs: 1000, waitMs: 0 }, signal);
  },
  'the renewal of a job': async (bucket) => {
    const jobs = new JobStore(bucket, 'q', parseJobPolicy({ leaseMs: 1000 }));
    await bucket.stream(jobs.toKey('ready')).group(WORKER_GROUP).create();
    return () => new JobDeliveries(jobs, undefined).renew(['1-1'], signal);
  },
};

describe.each(['the Redis protocol', 'a proxy'] as const)('over %s', (way) => {
  describe.each(Object.entries(CALLS))('%s', (_, prepare) => {
    test.each([
      ['takes the late reply of a slow node', 0],
      ['reaches another node if one hangs', 1],
    ])('%s', async (_behaviour, responding) => {
      const open = await openWay(way);
      const { nodes } = open;
      onTestFinished(() => {
        for (const node of nodes) node.release();
        return open.close();
      });
      vi.spyOn(nodes[0]!.store, 'nowMs').mockReturnValue(Date.now());
      const call = await prepare(open.bucket() as StructureBucket);
      const reached = new Set<FakeNode>();
      for (const node of nodes) {
        const submit = node.data.submit.bind(node.data);
        node.data.submit = (request) => {
          reached.add(node);
          node.holding = !(responding === 1 && reached.size > 1);
          submit(request);
        };
      }
      const calling = call();
      await expect.poll(() => reached.size, DEADLINE).toBeGreaterThan(1);
      const [first] = reached;
      if (responding === 0) {
        const { request, reply } = first!.held.shift()!;
        request.completion.complete(reply);
      }
      await calling;
    });
  });

  test.each([
    ['resolves if its first attempt has released the lock', 'OUTCOME_UNKNOWN', undefined],
    ['rejects if the lock was gone, and its first attempt had no effect', 'NO_LEADER', 'LOCK_LOST'],
  ] as const)('a repeated release %s', async (_, failure, expected) => {
    const open = await openWay(way);
    onTestFinished(() => open.close());
    const held = await open.bucket().lock('gate', { ttlMs: 3_600_000 });
    if (failure === 'NO_LEADER') await open.bucket().delete('{lock:gate}');
    let attempts = 0;
    for (const { data } of open.nodes) {
      const submit = data.submit.bind(data);
      data.submit = (request) => {
        const { definition, completion } = request;
        if (definition.name === 'quoin.unlock' && attempts++ === 0) {
          const complete = completion.complete.bind(completion);
          completion.complete = () => complete(ErrorReply.of(failure, 'the leader has failed'));
        }
        submit(request);
      };
    }
    expect([await held.release().catch(({ code }: QuoinError) => code), attempts]).toEqual([expected, 2]);
  });
});

test(
  'a pipelined write ends at its deadline with an unknown outcome, however long an attempt may take',
  DEADLINE,
  async () => {
    const open = await openWay('the Redis protocol', { timeoutMs: 1000, attemptTimeoutMs: 3_600_000 });
    onTestFinished(() => {
      for (const node of open.nodes) node.release();
      return open.close();
    });
    for (const node of open.nodes) node.holding = true;
    await expect(open.bucket().set('a', 'v')).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  },
);

test('a proxy is asked for another node while a request to an unresponsive one is pending', async () => {
  const proxy = parseNodeUrl('http://127.0.0.1:1');
  const coordinators = new Coordinators();
  const ports: number[] = [];
  for (const location of ['http://127.0.0.1:2', 'http://127.0.0.1:3'])
    await new Promise<void>((onSilence) => {
      const request = { method: 'POST', path: '/', headers: {}, body: undefined, onSilence } as const;
      void coordinators.send(proxy, request, async (node, sent) => {
        ports.push(node.port);
        if (node !== proxy) await new Promise(() => sent.onSilence?.());
        return { status: 307, headers: { location }, body: Buffer.alloc(0) };
      });
    });
  expect(ports).toEqual([1, 2, 1, 3]);
});

describe('a lock with the default lease', () => {
  /** Resolves to its signal after a minute in virtual time. */
  async function holdLock(computeLatencyMs: (request: number) => number): Promise<AbortSignal> {
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    let requests = 0;
    const queues: LockQueues = {
      clock: SYSTEM_CLOCK,
      closing: undefined,
      joinLockQueue: () =>
        new Promise((resolve) =>
          setTimeout(resolve, computeLatencyMs(requests++), { token: 1, isHeld: true }),
        ),
      leaveLockQueue: async () => {},
    };
    const acquiring = acquireLock(queues, NAME, undefined);
    await vi.advanceTimersByTimeAsync(60_000);
    return (await acquiring).signal;
  }

  test.each<[string, (request: number) => number]>([
    ['each renewal takes 4.5 s', (request) => (request === 0 ? 0 : 4500)],
    ['a wait has used most of the lease', (request) => (request === 0 ? 7000 : 3000)],
    ['replies overtake each other', (request) => (request % 2 === 0 ? 0 : 9000)],
  ])('is kept if %s', async (_, computeLatencyMs) => {
    expect((await holdLock(computeLatencyMs)).aborted).toBe(false);
  });

  test('is lost if no reply comes within the lease', async () => {
    expect((await holdLock((request) => (request === 0 ? 0 : 4700))).reason).toMatchObject({
      code: 'LOCK_LOST',
    });
  });
});

describe('the holder of a lease of 10 s', () => {
  /** The first requests have these outcomes, and all later ones hang. A grant takes 3 s. */
  async function acquire(...outcomes: (QuoinError | 'held')[]) {
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    const sentAtMs: number[] = [];
    const queues: LockQueues = {
      clock: SYSTEM_CLOCK,
      closing: undefined,
      async joinLockQueue() {
        const outcome = outcomes.shift();
        if (outcome === 'held') sentAtMs.push(Date.now());
        await new Promise((resolve) => outcome && setTimeout(resolve, outcome === 'held' ? 3000 : 0));
        if (outcome instanceof QuoinError) throw outcome;
        return { token: 1, isHeld: true };
      },
      leaveLockQueue: async () => {},
    };
    let lostAtMs = Number.NaN;
    const acquiring = acquireLock(queues, NAME, { ttlMs: 10_000 });
    await vi.advanceTimersByTimeAsync(3000);
    const lock = await acquiring;
    lock.signal.addEventListener('abort', () => {
      lostAtMs = Date.now();
    });
    await vi.advanceTimersByTimeAsync(60_000);
    return { lock, renewals: sentAtMs.length - 1, heldForMs: lostAtMs - sentAtMs.at(-1)! };
  }

  test.each([0, 1, 2])(
    'gives up the lock 8 s after sending the last confirmed request (%i renewals)',
    async (count) => {
      const { renewals, heldForMs } = await acquire(...Array<'held'>(1 + count).fill('held'));
      expect(renewals).toBe(count);
      expect(heldForMs).toBeCloseTo(8000, -1);
    },
  );

  test.each([
    ['OUTCOME_UNKNOWN', 1],
    ['NO_LEADER', 1],
    ['LOCK_LOST', 0],
  ] as const)('after a renewal that fails with %s renews it %i times', async (code, renewals) => {
    expect(await acquire('held', new QuoinError(code, 'failed'), 'held')).toMatchObject({ renewals });
  });

  test('gets LOCK_LOST from release if it has lost the lock', async () => {
    const { lock } = await acquire('held');
    await expect(lock.release()).rejects.toMatchObject({ code: 'LOCK_LOST' });
  });
});

test.each([
  ['resolves if the lease ends only while it is delayed', 0, 20_000, undefined],
  ['rejects if the lease has ended while the event loop was blocked', 20_000, 0, 'LOCK_LOST'],
])('the release of a lock %s', async (_, workMs, releaseMs, expected) => {
  let nowMs = 0;
  const queues: LockQueues = {
    clock: { ...SYSTEM_CLOCK, monotonicMs: () => nowMs, startTimer: () => () => {} },
    closing: undefined,
    joinLockQueue: async () => ({ token: 1, isHeld: true }),
    async leaveLockQueue() {
      nowMs += releaseMs;
      throw new QuoinError('LOCK_LOST', 'the lease has ended');
    },
  };
  const held = await acquireLock(queues, NAME, undefined);
  nowMs += workMs;
  expect(await held.release().catch(({ code }: QuoinError) => code)).toBe(expected);
});

describe('a caller that waits for a lock of 10 s', () => {
  function beginWaiting(joinLockQueue: LockQueues['joinLockQueue']) {
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    const clock = {
      ...SYSTEM_CLOCK,
      runtime: { ...SYSTEM_CLOCK.runtime, startTimer: SYSTEM_CLOCK.startTimer },
    };
    const queues = { clock, closing: undefined, joinLockQueue, leaveLockQueue: async () => {} };
    const outcomes: unknown[] = [];
    acquireLock(queues, NAME, { ttlMs: 10_000, waitMs: 30_000 }).then(
      (lock) => outcomes.push({ isLost: lock.signal.aborted }),
      ({ code }: QuoinError) => outcomes.push(code),
    );
    return outcomes;
  }

  test('gets a lock that is already lost if each grant arrives after its lease', async () => {
    const outcomes = beginWaiting(
      () => new Promise((resolve) => setTimeout(resolve, 11_000, { token: 1, isHeld: true })),
    );
    await vi.advanceTimersByTimeAsync(60_000);
    expect(outcomes).toEqual([{ isLost: true }]);
  });

  test('does not get the lock while its requests fail', async () => {
    const outcomes = beginWaiting(async (_name, { token }) => {
      if (token !== 0) throw new QuoinError('NO_LEADER', 'an election');
      return { token: 1, isHeld: false };
    });
    await vi.advanceTimersByTimeAsync(60_000);
    expect(outcomes).toEqual(['TIMEOUT']);
  });
});

test('without a session, a renewal is retried after an unknown outcome, and a request for a lock is not', async () => {
  const open = await openWay('HTTP', { session: false });
  onTestFinished(() => open.close());
  const { lockQueues } = open.bucket() as StructureBucket;
  const join = (token: number) =>
    lockQueues.joinLockQueue(NAME, { token, ttlMs: 3_600_000, waitMs: 0 }, signal);
  const { token } = await join(0);
  let losesReply = false;
  for (const { data } of open.nodes) {
    const submit = data.submit.bind(data);
    data.submit = (request) => {
      if (losesReply) request.completion.complete(ErrorReply.of('OUTCOME_UNKNOWN', 'the leader has failed'));
      else submit(request);
      losesReply = false;
    };
  }
  losesReply = true;
  expect(await join(token)).toEqual({ token, isHeld: true });
  losesReply = true;
  await expect(join(0)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
});

test('a closed client keeps its liveness connection until its last lock is released', async () => {
  const close = vi.fn();
  const command = vi.fn(() => new Promise<never>(() => {}));
  const ended = new Promise<never>(() => {});
  const connection: Partial<RespClient> = { usable: true, localAddress: '', ended, command, close };
  const presence = new LockPresence({ connect: async () => connection as RespClient });
  const [first, last] = [1, 2].map((token) => ({ bucket: 'default', name: NAME, token }));
  presence.hold(first!);
  presence.hold(last!);
  await expect.poll(() => command.mock.calls.length, DEADLINE).toBe(2);
  presence.close();
  presence.forget(first!);
  expect(close).not.toHaveBeenCalled();
  presence.forget(last!);
  expect(close).toHaveBeenCalledOnce();
});

test('the connection that shows a holder alive stays open when replies are late', async () => {
  const open = await openWay('the Redis protocol');
  const connect = vi.spyOn(RespClient, 'connect');
  onTestFinished(() => {
    connect.mockRestore();
    return open.close();
  });
  await using _held = await open.bucket().lock('gate', { ttlMs: 3_600_000 });
  await expect
    .poll(() => connect.mock.calls.find(([{ listener }]) => listener)?.[0], DEADLINE)
    .toMatchObject({ toleratesLateReplies: true });
});
