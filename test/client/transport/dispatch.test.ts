/** What becomes of a call that is queued, aborted, closed or pipelined. */
import { getEventListeners } from 'node:events';
import { describe, expect, test, vi } from 'vitest';
import { JsonCall } from '../../../src/client/calls/json-call.js';
import type { TransactionStep } from '../../../src/client/transactions/step.js';
import { observe, pass, separateTimers, settle } from '../../support/fakes/virtual-time.js';
import {
  BROKEN,
  DONE,
  inOrder,
  LOST,
  openScriptedCluster,
  RAFT,
  REFUSED,
  TIMEOUT_MS,
  toErrorReply,
  toProblem,
  toResponse,
} from './scripted-cluster.js';

separateTimers();

const DELETION: TransactionStep = {
  key: Buffer.from('k'),
  expected: undefined,
  write: 'delete',
  commands: [],
};
const NEVER = new AbortController().signal;

describe('a write that waits for an in-flight slot', () => {
  function queueWrite(signal?: AbortSignal) {
    const cluster = openScriptedCluster({ isPipelined: true, maxInflight: 1 });
    observe(cluster.bucket.get('first'));
    return { ...cluster, write: observe(cluster.bucket.set('k', 'v', { signal })) };
  }

  test('is rejected at once by its signal, is never sent, and frees no slot of another call', async () => {
    const ending = new AbortController();
    const { bucket, pipelined, write } = queueWrite(ending.signal);
    ending.abort('enough');
    for (const key of ['second', 'third']) observe(bucket.get(key));
    await settle();
    expect([write.outcome, pipelined.length]).toEqual(['enough', 1]);
    pipelined[0]!.request.onReply(null);
    expect(pipelined.slice(1).map((sent) => sent.readText())).toEqual([expect.stringContaining('second')]);
  });

  test('does not let an earlier call exceed the limit when it is aborted', async () => {
    const { bucket, pipelined } = queueWrite();
    const ending = new AbortController();
    observe(bucket.set('k', 'v', { signal: ending.signal }));
    ending.abort();
    expect(pipelined).toHaveLength(1);
  });

  test('is not sent after its deadline, and fails definitely', async () => {
    const { pipelined, write } = queueWrite();
    await pass(TIMEOUT_MS);
    pipelined[0]!.request.onReply(null);
    await settle();
    expect([write.outcome, pipelined.length]).toEqual(['TIMEOUT', 1]);
  });

  test('is not sent after the client is closed, and fails definitely', async () => {
    const { dispatcher, pipelined, write } = queueWrite();
    dispatcher.close();
    pipelined[0]!.request.failed(BROKEN);
    await settle();
    expect([write.outcome, pipelined.length]).toEqual(['CLOSED', 1]);
  });

  test('keeps its deadline when it is sent late', async () => {
    const { pipelined, write } = queueWrite();
    await pass(TIMEOUT_MS - 1000);
    pipelined[0]!.request.onReply(null);
    pipelined[1]!.request.onReply(toErrorReply('NO_LEADER'));
    await pass(999);
    expect(write.outcome).toBe('pending');
    await pass(1);
    expect(write.outcome).toBe('OUTCOME_UNKNOWN');
  });

  test('is sent once and in order, however many wait', async () => {
    const { bucket, pipelined } = openScriptedCluster({ isPipelined: true, maxInflight: 1 });
    const numbers = Array.from({ length: 1100 }, (_, at) => at);
    const writes = numbers.map((at) => observe(bucket.set('k', String(at))));
    for (const at of numbers) pipelined[at]?.request.onReply(at);
    await settle();
    expect([writes.map(({ outcome }) => outcome), pipelined.length]).toEqual([numbers, numbers.length]);
  });

  test('does not hold up a long poll, which ends before its call times out', async () => {
    const { bucket, requests } = queueWrite();
    observe(
      bucket.transport.joinLockQueue(Buffer.from('gate'), { token: 1, ttlMs: 15_000, waitMs: 30_000 }, NEVER),
    );
    await settle();
    expect(requests).toMatchObject([
      { path: expect.stringContaining('ttl=15000ms&wait=5000ms'), waits: true },
    ]);
    expect(requests[0]!.idleTimeoutMs).toBeGreaterThan(5000);
  });
});

describe('a write whose signal is aborted', () => {
  test.each(['is rejected', 'loses its connection'])('is not sent again when it %s', async (fate) => {
    const { bucket, pipelined, requests } = openScriptedCluster({ isPipelined: true });
    const ending = new AbortController();
    const write = observe(bucket.set('k', 'v', { signal: ending.signal }));
    ending.abort('enough');
    if (fate === 'is rejected') pipelined[0]!.request.onReply(toErrorReply('NO_LEADER'));
    else pipelined[0]!.request.failed(BROKEN);
    await pass(1000);
    expect([write.outcome, pipelined.length, requests]).toEqual(['enough', 1, []]);
  });

  test('is not retried over HTTP, and frees its slot once', async () => {
    const { bucket, requests } = openScriptedCluster({
      maxInflight: 1,
      script: inOrder(REFUSED, REFUSED, REFUSED, REFUSED),
    });
    const ending = new AbortController();
    observe(bucket.set('k', 'v', { signal: ending.signal }));
    await settle();
    ending.abort();
    await pass(1000);
    for (const key of ['a', 'b']) observe(bucket.get(key));
    await settle();
    expect(requests.slice(4).map(({ path }) => path)).toEqual(['/v1/kv/default/a']);
  });
});

test('a call that has ended leaves no listener on its signal, and no timer', async () => {
  const { bucket } = openScriptedCluster({ script: () => DONE });
  const { signal } = new AbortController();
  await bucket.set('k', 'v', { signal });
  expect([getEventListeners(signal, 'abort'), vi.getTimerCount()]).toEqual([[], 0]);
});

test('closing a client ends its calls over HTTP, and it sends no more', async () => {
  const { bucket, dispatcher, requests } = openScriptedCluster();
  const call = new JsonCall('GET', '/v1/cluster');
  const startAll = () =>
    [
      bucket.get('k'),
      bucket.set('k', 'v'),
      dispatcher.wait(() => call, NEVER),
      dispatcher.sendInBackground(call, 0),
    ].map(observe);
  const open = startAll();
  await settle();
  dispatcher.close();
  requests.length = 0;
  const later = startAll();
  await settle();
  expect(open.map(({ outcome }) => outcome)).toEqual(['CLOSED', 'OUTCOME_UNKNOWN', 'CLOSED', 'CLOSED']);
  expect([later.map(({ outcome }) => outcome), requests]).toEqual([Array(4).fill('CLOSED'), []]);
});

test('closing a client fails a call that is backing off with CLOSED, and ends its locks and connections', async () => {
  const { bucket, dispatcher } = openScriptedCluster({ script: () => toProblem('NO_LEADER') });
  const { links, nodes, http } = dispatcher;
  const closes = [links!, nodes, http].map((part: { close(): void }) => vi.spyOn(part, 'close'));
  const write = observe(bucket.set('k', 'v'));
  await settle();
  dispatcher.close();
  await settle();
  expect([write.outcome, bucket.lockQueues.closing?.aborted]).toEqual(['CLOSED', true]);
  for (const close of closes) expect(close).toHaveBeenCalled();
});

test('a long poll ends with the reason of its signal, and closes its request', async () => {
  const { dispatcher, requests } = openScriptedCluster();
  const ending = new AbortController();
  const poll = () => observe(dispatcher.wait(() => new JsonCall('GET', '/v1/cluster'), ending.signal));
  const polls = [poll()];
  await settle();
  ending.abort('enough');
  polls.push(poll());
  await settle();
  expect([polls, requests.map(({ signal }) => signal.aborted)]).toEqual([
    Array(2).fill({ outcome: 'enough' }),
    [true],
  ]);
});

test('background requests stay at one node until it fails, and get their wait on top of the timeout', async () => {
  const { dispatcher, requests } = openScriptedCluster({ script: inOrder(DONE, LOST, DONE) });
  for (let count = 0; count < 3; count++)
    await dispatcher.sendInBackground(new JsonCall('GET', '/v1/cluster'), 60_000).catch(() => undefined);
  expect(requests.map(({ port }) => port === requests[0]!.port)).toEqual([true, true, false]);
  expect(requests[0]!.idleTimeoutMs).toBeGreaterThan(60_000);
});

describe('a pipelined call', () => {
  test('keeps its request id over HTTP, which later writes acknowledge only after its end', async () => {
    const { bucket, pipelined, requests } = openScriptedCluster({ isPipelined: true });
    const writeOverHttp = async () => {
      observe(bucket.set('k', 'v'));
      pipelined.at(-1)!.request.onReply(toErrorReply('NO_LEADER'));
      await settle();
      const { headers } = requests.at(-1)!;
      return [headers['quoin-sequence'], headers['quoin-acknowledged-below']];
    };
    expect([await writeOverHttp(), await writeOverHttp()]).toEqual([
      ['1', '1'],
      ['2', '1'],
    ]);
    requests[0]!.respond(DONE);
    requests[1]!.respond(toProblem('WRONG_TYPE'));
    await settle();
    expect(await writeOverHttp()).toEqual(['3', '3']);
  });

  test('goes over HTTP when its connections keep breaking, and the client looks for new leaders', async () => {
    const { bucket, dispatcher, pipelined, requests } = openScriptedCluster({ isPipelined: true });
    const refresh = vi.spyOn(dispatcher.links!, 'scheduleRefresh');
    observe(bucket.get('k'));
    for (let at = 0; at < 10; at++) pipelined[at]?.request.failed(BROKEN);
    await settle();
    expect([pipelined.length, requests.length, refresh.mock.calls.length]).toEqual([3, 1, 3]);
  });

  test('is repeated with the same bytes after a broken connection if it has a version', async () => {
    const { bucket, pipelined, reportTime } = openScriptedCluster({ isPipelined: true });
    await reportTime();
    observe(bucket.set('k', 'v'));
    await pass(1000);
    pipelined[0]!.request.failed(BROKEN);
    expect(pipelined[1]?.readText()).toBe(pipelined[0]!.readText());
  });

  test.each([
    ['is repeated in a linearizable bucket', RAFT, 7, ['GET', 'PUT']],
    [
      'is not repeated in an eventual bucket',
      toResponse({ recognizesRepeats: true }),
      'OUTCOME_UNKNOWN',
      ['GET'],
    ],
  ])('without a version %s after a broken connection', async (_, description, outcome, methods) => {
    const { bucket, pipelined, requests, learnTime, reportTime } = openScriptedCluster({
      isPipelined: true,
      script: inOrder(description, DONE),
    });
    learnTime.mockImplementation(reportTime);
    const write = observe(bucket.set('k', 'v'));
    pipelined[0]!.request.failed(BROKEN);
    await settle();
    expect([write.outcome, pipelined.length, requests.map(({ method }) => method)]).toEqual([
      outcome,
      1,
      methods,
    ]);
  });

  test.each([
    ['a final error', toErrorReply('VALUE_TOO_LARGE'), 'VALUE_TOO_LARGE'],
    ['a malformed reply', [], 'PROTOCOL_ERROR'],
  ])('fails after %s, and is not sent again', async (_, reply, code) => {
    const { bucket, pipelined, requests } = openScriptedCluster({ isPipelined: true });
    const write = observe(bucket.set('k', 'v'));
    pipelined[0]!.request.onReply(reply);
    await settle();
    expect([write.outcome, pipelined.length, requests]).toEqual([code, 1, []]);
  });
});

test.each([
  ['HTTP', false],
  ['the Redis protocol', true],
])('each write sends its fencing token over %s, and obeys its signal', async (_, isPipelined) => {
  const { bucket, pipelined, requests } = openScriptedCluster({ isPipelined });
  const ending = new AbortController();
  const options = { token: 4242, signal: ending.signal };
  const writes = [
    bucket.set('k', 'v', options),
    bucket.setMany([['k', 'v']], options),
    bucket.compareAndSet('k', 1, 'v', { ...options, ttlMs: 1000 }),
    bucket.replace('k', 'v', options),
    bucket.delete('k', options),
    bucket.increment('k', 1, options),
    bucket.touch('k', 1000, options),
    bucket.getAndDelete('k', options),
    bucket.hash('k').set('field', 'v', options),
    bucket.commit([DELETION], options),
  ].map(observe);
  await settle();
  const sent = [...requests.map(({ path }) => path), ...pipelined.map((one) => one.readText())];
  expect(sent).toEqual(writes.map(() => expect.stringMatching(/token(=|\s+\$4\s+)4242/i)));
  ending.abort('enough');
  await settle();
  expect(writes).toEqual(writes.map(() => ({ outcome: 'enough' })));
});

test.each([
  [{}, false],
  [{ eviction: 'allkeys-lru' }, true],
  [{ maxIdleMs: 1000 }, true],
])('a client knows whether a bucket with %o evicts keys', async (policy, evicts) => {
  const { bucket } = openScriptedCluster({
    script: () => toResponse({ keys: 'together', ttlMs: 5, ...policy }),
  });
  expect(await bucket.transport.readTraits()).toEqual({
    areKeysTogether: true,
    isAlwaysSpread: false,
    evicts,
    ttlMs: 5,
  });
});

describe('the connection that shows a holder alive', () => {
  const name = Buffer.from('gate');
  const HELD = { bucket: 'default', name, token: 5 };
  const TICKET = toResponse({ token: 5, held: false });

  test.each([
    ['keeps an entry whose renewal times out', () => toProblem('NO_LEADER'), []],
    ['forgets an entry that is lost', () => toProblem('LOCK_LOST'), [[HELD]]],
  ])('%s', async (_, respond, forgotten) => {
    const { bucket, hold, forget } = openScriptedCluster({
      timeoutMs: 100,
      script: ({ path }) => (path.includes('token') ? respond() : TICKET),
    });
    const join = (token: number) =>
      bucket.transport.joinLockQueue(name, { token, ttlMs: 1000, waitMs: 0 }, NEVER);
    expect(await join(0)).toEqual({ token: 5, isHeld: false });
    observe(join(5));
    await pass(100);
    expect([hold.mock.calls, forget.mock.calls]).toEqual([[[HELD]], forgotten]);
  });

  test('forgets a lock only when its release has ended, even with an error', async () => {
    const { bucket, forget, requests } = openScriptedCluster();
    observe(bucket.transport.leaveLockQueue(name, 5));
    await settle();
    expect(forget).not.toHaveBeenCalled();
    requests[0]!.respond(toProblem('LOCK_LOST'));
    await settle();
    expect(forget.mock.calls).toEqual([[HELD]]);
  });
});
