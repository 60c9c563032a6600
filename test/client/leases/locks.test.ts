/** Waiters, holders and elections in virtual time, against a lock queue whose replies the test decides. */
import { getEventListeners } from 'node:events';
import { describe, expect, test, vi } from 'vitest';
import { type ErrorCode, QuoinError } from '../../../src/base/errors.js';
import { acquireLock, elect, withLock } from '../../../src/client/locks/lock.js';
import type { LockQueueRequest, LockQueues, LockTicket } from '../../../src/client/locks/lock-queue.js';
import { type HeldLock, parseLockOptions } from '../../../src/client/locks/options.js';
import { LockPresence } from '../../../src/client/locks/presence.js';
import { startRenewals } from '../../../src/client/locks/renewals.js';
import { SYSTEM_CLOCK } from '../../../src/client/timers.js';
import type { RespClient } from '../../../src/client/transport/resp-client.js';
import {
  hang,
  observe,
  pass,
  separateTimers,
  settle,
  sleep,
  useVirtualTime,
} from '../../support/fakes/virtual-time.js';

separateTimers();

const fail = (code: ErrorCode) => (): Promise<never> => Promise.reject(new QuoinError(code, 'failed'));
const grant =
  (token: number, delayMs = 0) =>
  async (): Promise<LockTicket> => {
    if (delayMs > 0) await sleep(delayMs);
    return { token, isHeld: true };
  };
const enqueue =
  (token: number) =>
  async ({ waitMs }: LockQueueRequest): Promise<LockTicket> => {
    if (waitMs > 0) await sleep(waitMs);
    return { token, isHeld: false };
  };
const untilAborted = ({ signal }: HeldLock): Promise<unknown> =>
  new Promise((resolve) => signal.addEventListener('abort', resolve));

/** The last reply repeats. */
function openQueues(...replies: ((request: LockQueueRequest) => Promise<LockTicket>)[]) {
  useVirtualTime();
  const requests: (LockQueueRequest & { readonly atMs: number; readonly signal: AbortSignal })[] = [];
  const closing = new AbortController();
  const leave = vi.fn(async (_token: number) => {});
  const queues: LockQueues = {
    clock: SYSTEM_CLOCK,
    closing: closing.signal,
    async joinLockQueue(_name, request, signal) {
      if (requests.push({ ...request, atMs: performance.now(), signal }) > 200) return await hang();
      return await (replies.length > 1 ? replies.shift()! : replies[0]!)(request);
    },
    leaveLockQueue: (_name, token) => leave(token),
  };
  return { queues, requests, leave, closing };
}

describe('a waiter', () => {
  test('renews its entry three times in a lease, and leaves it exactly at waitMs', async () => {
    const { queues, requests, leave } = openQueues(enqueue(4));
    const waiter = observe(acquireLock(queues, 'gate', { ttlMs: 3000, waitMs: 2500 }));
    await pass(2500);
    expect(requests).toMatchObject([
      { token: 0, waitMs: 0 },
      ...[1000, 1000, 500].map((waitMs) => ({ token: 4, waitMs, ttlMs: 3000 })),
    ]);
    expect([waiter.outcome, leave.mock.calls]).toEqual(['TIMEOUT', [[4]]]);
  });

  test.each([
    ['keeps its entry and pauses after NO_LEADER', 'NO_LEADER', { token: 4, atMs: 100 }],
    ['joins again after LOCK_LOST', 'LOCK_LOST', { token: 0, atMs: 0 }],
  ] as const)('%s', async (_, code, next) => {
    const { queues, requests } = openQueues(enqueue(4), fail(code), grant(5));
    const waiter = observe(withLock(queues, 'gate', ({ token }) => token, undefined));
    await pass(100);
    expect([waiter.outcome, requests[2]]).toMatchObject([5, next]);
  });

  test('fails at a final error, and leaves the queue', async () => {
    const { queues, leave } = openQueues(enqueue(4), fail('NOT_PERMITTED'));
    const waiter = observe(acquireLock(queues, 'gate', undefined));
    await settle();
    expect([waiter.outcome, leave.mock.calls]).toEqual(['NOT_PERMITTED', [[4]]]);
  });

  test('that is aborted while it joins rejects at once, and removes the entry when it learns its token', async () => {
    const { queues, requests, leave } = openQueues(grant(4, 1000));
    const ending = new AbortController();
    const waiter = observe(acquireLock(queues, 'gate', { signal: ending.signal }));
    ending.abort('enough');
    await settle();
    expect([waiter.outcome, requests[0]!.signal.aborted]).toEqual(['enough', false]);
    await pass(1000);
    expect(leave.mock.calls).toEqual([[4]]);
  });

  test('that is aborted ends its request, and rejects with the reason of its signal', async () => {
    const { queues, requests } = openQueues(enqueue(4), () => sleep(100).then(fail('CLOSED')));
    const ending = new AbortController();
    const wait = () => observe(acquireLock(queues, 'gate', { signal: ending.signal }));
    const first = wait();
    await settle();
    ending.abort('enough');
    const second = wait();
    await pass(100);
    expect([first.outcome, second.outcome, requests.length, requests[1]!.signal.aborted]).toEqual([
      'enough',
      'enough',
      2,
      true,
    ]);
  });

  test('renews a lease of which a third has passed before its work starts', async () => {
    const { queues, requests } = openQueues(grant(4, 1000), grant(4));
    const waiter = observe(withLock(queues, 'gate', () => requests.length, { ttlMs: 3000 }));
    await pass(1000);
    expect(waiter.outcome).toBe(2);
  });

  test('takes waitMs as text, and rejects a lease or a wait that is out of range', () => {
    expect(parseLockOptions('lock', { waitMs: '5' as never })).toMatchObject({ waitMs: 5, ttlMs: 10_000 });
    for (const options of [
      { ttlMs: 999 },
      { ttlMs: 3_600_001 },
      { ttlMs: 1000.5 },
      { waitMs: -1 },
      { waitMs: Number.NaN },
    ])
      expect(() => parseLockOptions('lock', options)).toThrow('milliseconds');
  });
});

describe('a holder', () => {
  test('renews its own entry three times in a lease, and leaves nothing behind at its release', async () => {
    const { queues, requests, leave, closing } = openQueues(grant(4));
    const { signal } = new AbortController();
    const held = await acquireLock(queues, 'gate', { ttlMs: 3000, signal });
    await pass(3500);
    await held.release();
    await held.release();
    expect(requests.slice(1)).toMatchObject(
      [1000, 2000, 3000].map((atMs) => ({ atMs, token: 4, ttlMs: 3000, waitMs: 0 })),
    );
    expect([leave.mock.calls, vi.getTimerCount(), held.signal.aborted]).toEqual([[[4]], 0, false]);
    expect([signal, closing.signal].flatMap((one) => getEventListeners(one, 'abort'))).toEqual([]);
  });

  test.each([
    ['succeeds', () => sleep(500).then(grant(4))],
    ['fails', () => sleep(500).then(fail('LOCK_LOST'))],
  ])('is not disturbed by a renewal that %s after its release', async (_, renew) => {
    const { queues, requests } = openQueues(grant(4), renew);
    const held = await acquireLock(queues, 'gate', { ttlMs: 3000 });
    await pass(1100);
    await held.release();
    await pass(5000);
    expect([held.signal.aborted, requests.length]).toEqual([false, 2]);
  });

  test.each<[string, (closing: AbortController) => unknown]>([
    ['its client is closed', (closing) => closing.abort()],
    ['a renewal is rejected', () => pass(1000)],
  ])('is told at once when %s, renews no more, and does not wait for its release', async (_, lose) => {
    const { queues, requests, leave, closing } = openQueues(grant(4), fail('LOCK_LOST'), grant(4));
    leave.mockImplementation(hang);
    const held = await acquireLock(queues, 'gate', { ttlMs: 3000 });
    await lose(closing);
    expect(held.signal.reason).toMatchObject({ code: 'LOCK_LOST' });
    requests.length = 0;
    await pass(3000);
    const release = observe(held.release());
    await settle();
    expect([release.outcome, requests, leave.mock.calls]).toEqual(['LOCK_LOST', [], [[4]]]);
  });

  test('retries a failed renewal after 100 ms', async () => {
    const { queues, requests } = openQueues(grant(4), fail('NO_LEADER'), grant(4));
    await acquireLock(queues, 'gate', { ttlMs: 3000 });
    await pass(2000);
    expect(requests.map(({ atMs }) => atMs)).toEqual([0, 1000, 1100]);
  });

  test('returns its result only after its release, even if that fails', async () => {
    const { queues, leave } = openQueues(grant(4));
    leave.mockImplementation(() => sleep(100).then(fail('TIMEOUT')));
    const call = observe(withLock(queues, 'gate', () => 'done', undefined));
    await pass(99);
    expect(call.outcome).toBe('pending');
    await pass(1);
    expect(call.outcome).toBe('done');
  });

  test.each(['a callback', 'a handle'])(
    'with %s is interrupted by its signal, and keeps the lock until its work has ended',
    async (form) => {
      const { queues, requests, leave } = openQueues(grant(4));
      const ending = new AbortController();
      const options = { ttlMs: 3000, signal: ending.signal };
      const held = await new Promise<HeldLock>((resolve) => {
        if (form === 'a handle') resolve(acquireLock(queues, 'gate', options));
        else observe(withLock(queues, 'gate', (own) => Promise.resolve(resolve(own)).then(hang), options));
      });
      ending.abort('enough');
      await pass(3000);
      expect([held.signal.reason, requests.length, leave.mock.calls]).toEqual(['enough', 4, []]);
    },
  );

  test.each(['a callback', 'a handle'])('with %s notices an abort that came with the grant', async (form) => {
    const ending = new AbortController();
    const { queues, leave } = openQueues(enqueue(4), () => {
      ending.abort('enough');
      return grant(4)();
    });
    const options = { signal: ending.signal };
    if (form === 'a handle')
      expect((await acquireLock(queues, 'gate', options)).signal.reason).toBe('enough');
    else {
      await expect(withLock(queues, 'gate', () => 'has run', options)).rejects.toBe('enough');
      expect(leave.mock.calls).toEqual([[4]]);
    }
  });
});

describe('an election', () => {
  test.each([
    ['pauses and campaigns again', 'NO_LEADER', 4, [0, 100]],
    ['ends', 'NOT_PERMITTED', 'NOT_PERMITTED', [0]],
  ] as const)('%s after %s', async (_, code, outcome, timesMs) => {
    const { queues, requests } = openQueues(fail(code), grant(4));
    const election = observe(elect(queues, 'gate', ({ token }) => token, undefined));
    await pass(100);
    expect([election.outcome, requests.map(({ atMs }) => atMs)]).toEqual([outcome, timesMs]);
  });

  test.each<[string, (held: HeldLock) => Promise<unknown>, unknown]>([
    ['ends with an error of its work', fail('WRONG_TYPE'), 'WRONG_TYPE'],
    ['ends with a transient error of its work', fail('OUTCOME_UNKNOWN'), 'OUTCOME_UNKNOWN'],
    ['campaigns again after a fenced write', fail('LOCK_LOST'), 'again'],
    [
      'campaigns again after any error of work that has lost its lock',
      (held) => untilAborted(held).then(fail('CLOSED')),
      'again',
    ],
  ])('%s', async (_, first, outcome) => {
    const { queues } = openQueues(grant(4), ({ token }) => (token === 0 ? grant(5)() : fail('LOCK_LOST')()));
    const work = vi.fn<typeof first>().mockImplementationOnce(first).mockResolvedValue('again');
    const election = observe(elect(queues, 'gate', work, { ttlMs: 3000 }));
    await pass(1000);
    expect(election.outcome).toBe(outcome);
  });
});

describe('renewals', () => {
  function renewWith(renew: (count: number) => Promise<unknown>) {
    useVirtualTime();
    const [sentAtMs, renewedAtMs]: [number[], number[]] = [[], []];
    const onError = vi.fn(() => 100);
    startRenewals({
      clock: SYSTEM_CLOCK,
      leaseMs: 3000,
      sinceMs: -400,
      signal: new AbortController().signal,
      renew: () => renew(sentAtMs.push(performance.now())),
      onRenewed: (atMs) => renewedAtMs.push(atMs),
      onError,
    });
    return { sentAtMs, renewedAtMs, onError };
  }

  test('overlap while none is answered, five at most, and go on after a reply', async () => {
    const { sentAtMs } = renewWith((count) => (count === 1 ? sleep(5000) : hang()));
    await pass(10_000);
    expect(sentAtMs).toEqual([600, 1200, 1800, 2400, 3000, 6000]);
  });

  test.each([
    ['reply', () => sleep(1000)],
    ['error', () => sleep(1000).then(fail('LOCK_LOST'))],
  ])('ignore the late %s of a renewal that a later one has overtaken', async (_, first) => {
    const { renewedAtMs, onError } = renewWith(async (count) => count === 1 && (await first()));
    await pass(2200);
    expect([renewedAtMs, onError.mock.calls]).toEqual([[1200, 2200], []]);
  });
});

describe('the connection that shows a holder alive', () => {
  const toHeld = (token: number, bucket = 'default') => ({ bucket, name: Buffer.from('gate'), token });

  function openPresence() {
    useVirtualTime();
    const connections: { readonly reports: string[]; usable: boolean; close(): void }[] = [];
    const connect = vi.fn(async () => {
      let end = (): void => {};
      const reports: string[] = [];
      const connection = {
        reports,
        usable: true,
        localAddress: `here:${connections.length}`,
        ended: new Promise<void>((resolve) => {
          end = resolve;
        }),
        async command(...[, bucket, , token, address]: readonly unknown[]) {
          return reports.push([bucket, token, address].map(String).join(' '));
        },
        close() {
          connection.usable = false;
          end();
        },
      };
      connections.push(connection);
      return connection as Partial<RespClient> as RespClient;
    });
    return { presence: new LockPresence({ connect }), connections, connect };
  }

  test('reports each lock and its release, and the remaining locks after a reconnect', async () => {
    const { presence, connections, connect } = openPresence();
    presence.hold(toHeld(1));
    presence.hold(toHeld(1, 'other'));
    await settle();
    presence.hold(toHeld(2));
    presence.forget(toHeld(1));
    connect.mockRejectedValueOnce(new Error('no node'));
    connections[0]!.close();
    await pass(400);
    expect(connections.map(({ reports }) => reports)).toEqual([
      ['default 1 here:0', 'other 1 here:0', 'default 2 here:0', 'default 1 OFF'],
      ['other 1 here:1', 'default 2 here:1'],
    ]);
  });

  test('stays closed without locks, and opens for the next one', async () => {
    const { presence, connections } = openPresence();
    presence.hold(toHeld(1));
    await settle();
    presence.forget(toHeld(1));
    connections[0]!.close();
    await pass(1000);
    expect(connections).toHaveLength(1);
    presence.hold(toHeld(2));
    await settle();
    expect(connections[1]?.reports).toEqual(['default 2 here:1']);
  });

  test.each(['is open', 'opens later'])('ends with a client that holds no lock, if it %s', async (when) => {
    const { presence, connections } = openPresence();
    presence.hold(toHeld(1));
    if (when === 'is open') await settle();
    presence.forget(toHeld(1));
    presence.close();
    await settle();
    expect([connections, presence.closing.aborted]).toMatchObject([[{ usable: false }], true]);
  });
});
