/** Workers that compete for one job, step by step. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import { QuoinError } from '../../../src/base/errors.js';
import { JobDeliveries } from '../../../src/client/queues/deliveries.js';
import { JobExecution } from '../../../src/client/queues/execution.js';
import { type JobAttempt, JobStore } from '../../../src/client/queues/job-store.js';
import { parseJobPolicy } from '../../../src/client/queues/options.js';
import type { QueueWorker } from '../../../src/client/queues/types.js';
import { unlessAborted } from '../../../src/client/signals.js';
import type { StructureBucket } from '../../../src/client/transactions/structures.js';
import { openWay } from '../../support/bucket-ways.js';
import { FakeStore } from '../../support/fake-store.js';

const CLAIM_FIRST = { mustClaim: true, isNewFirst: false };

const LEASE_MS = 60_000;
const { signal: NEVER } = new AbortController();

/** Returns a queue with the job `a`. */
async function openQueue() {
  const store = new FakeStore();
  let nowMs = Date.now();
  store.nowMs = () => nowMs;
  const open = await openWay('an embedded node', {}, store);
  onTestFinished(() => open.close());
  const bucket = open.bucket() as StructureBucket;
  const queue = bucket.queue('q', z.number());
  await queue.add(1, { id: 'a' });
  const jobs = new JobStore(bucket, 'q', parseJobPolicy({ leaseMs: LEASE_MS }));
  const deliveries = new JobDeliveries(jobs, undefined);
  const take = async (): Promise<JobAttempt> =>
    (await jobs.start((await deliveries.fetch(1, CLAIM_FIRST))[0]!))!;
  const passLease = (): void => {
    nowMs += LEASE_MS;
  };
  return { store, bucket, queue, jobs, deliveries, take, passLease };
}

test('a lease that is renewed just before its claim stays with its worker', async () => {
  const { bucket, deliveries, take, passLease } = await openQueue();
  const { entryId } = await take();
  passLease();
  const runCommand = bucket.runCommand.bind(bucket);
  const commands = vi.spyOn(bucket, 'runCommand').mockImplementation(async (...args) => {
    const reply = await runCommand(...args);
    if (args[0].name === 'XPENDING') await deliveries.renew([entryId], NEVER);
    return reply;
  });
  expect(await deliveries.fetch(1, CLAIM_FIRST)).toEqual([]);
  expect(commands.mock.calls.filter(([{ name }]) => name === 'XCLAIM')).toHaveLength(2);
});

test('a delivery stays if its job was missing only during a restore', async () => {
  const { queue, jobs, take } = await openQueue();
  const { entryId, id, ticket } = await take();
  vi.spyOn(jobs, 'read').mockResolvedValueOnce({ job: undefined, version: 0 });
  await jobs.start({ entryId, id, ticket });
  expect(await queue.counts()).toMatchObject({ running: 1 });
});

test('an attempt whose job was claimed can neither complete, fail nor release it', async () => {
  const { queue, jobs, take, passLease } = await openQueue();
  const former = await take();
  passLease();
  const successor = await take();
  await expect(jobs.complete(former, () => undefined)).rejects.toMatchObject({ code: 'LOCK_LOST' });
  await jobs.fail(former, { error: 'late' });
  await jobs.markDead(former, { error: 'late' });
  await jobs.release(former);
  expect(await queue.get('a')).toMatchObject({ state: 'running', attempts: 2 });
  await jobs.complete(successor, () => undefined);
  expect(await queue.get('a')).toBeUndefined();
});

test('a worker that was paused after its claim does not end the attempt of its successor', async () => {
  const { queue, jobs, deliveries, take, passLease } = await openQueue();
  await take();
  passLease();
  const [claimed] = await deliveries.fetch(1, CLAIM_FIRST);
  passLease();
  const successor = await take();
  expect(await jobs.start(claimed!)).toBeUndefined();
  expect(await queue.get('a')).toMatchObject({ state: 'running', attempts: 2 });
  expect(await jobs.isCurrent(successor)).toBe(true);
});

test('the delivery of a deleted job does not start a new job with its id', async () => {
  const { queue, jobs, take } = await openQueue();
  const { entryId, id, ticket } = await take();
  await queue.delete(id);
  await queue.add(2, { id });
  expect(await jobs.start({ entryId, id, ticket })).toBeUndefined();
  expect(await queue.get(id)).toMatchObject({ state: 'ready', attempts: 0 });
});

test('a handler that returns because its signal is aborted does not complete its job', async () => {
  const { queue, jobs, deliveries, take } = await openQueue();
  const complete = vi.spyOn(deliveries, 'complete');
  const handling = { jobs, decode: async () => 1, report: () => {}, handler: () => execution.stop() };
  const execution: JobExecution<number> = new JobExecution(handling, deliveries, await take());
  await execution.ended;
  expect(complete).not.toHaveBeenCalled();
  expect(await queue.get('a')).toMatchObject({ state: 'ready', attempts: 0 });
});

/** Starts a worker in virtual time. It resolves when the handler, which never ends, has begun. */
async function startLongJob() {
  const { bucket } = await openQueue();
  // Fake nodes cannot wait.
  vi.spyOn(bucket, 'waitUntilReady').mockImplementation((_command, _waitMs, signal) =>
    unlessAborted(new Promise<never>(() => {}), signal),
  );
  const renew = vi.spyOn(JobDeliveries.prototype, 'renew').mockResolvedValue();
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
  onTestFinished(() => {
    vi.useRealTimers();
    renew.mockRestore();
  });
  return await new Promise<{ worker: QueueWorker; signal: AbortSignal; renew: typeof renew }>((onStart) => {
    const worker: QueueWorker = bucket
      .queue('q', z.number(), { leaseMs: LEASE_MS })
      .work(({ signal }) => new Promise(() => onStart({ worker, signal, renew })), { onError: () => {} });
    onTestFinished(async () => {
      vi.useRealTimers();
      await worker.stop({ waitMs: 0 });
    });
  });
}

test('a long job survives a failed renewal, and is aborted once none has succeeded for a lease', async () => {
  const { signal, renew } = await startLongJob();
  const failure = new QuoinError('NO_LEADER', 'an election');
  await vi.advanceTimersByTimeAsync(2 * LEASE_MS);
  renew.mockRejectedValueOnce(failure);
  await vi.advanceTimersByTimeAsync(LEASE_MS);
  expect(signal.aborted).toBe(false);
  renew.mockRejectedValue(failure);
  await vi.advanceTimersByTimeAsync(1.1 * LEASE_MS);
  expect(signal.reason).toMatchObject({ code: 'LOCK_LOST' });
});

test('a worker that is stopping renews the leases of the jobs that it waits for', async () => {
  const { worker, renew } = await startLongJob();
  void worker.stop({ waitMs: 10 * LEASE_MS });
  await vi.advanceTimersByTimeAsync(LEASE_MS);
  renew.mockClear();
  await vi.advanceTimersByTimeAsync(LEASE_MS);
  expect(renew.mock.lastCall?.[0]).toHaveLength(1);
});

test('of two workers that start a job at once, only one gets an attempt', async () => {
  const { jobs, deliveries, take, passLease } = await openQueue();
  await take();
  passLease();
  const [claimed] = await deliveries.fetch(1, CLAIM_FIRST);
  const attempts = await Promise.all([jobs.start(claimed!), jobs.start(claimed!)]);
  expect(attempts.filter((attempt) => attempt !== undefined)).toHaveLength(1);
});

test('completions that share a command each get their own outcome', async () => {
  const { queue, deliveries, take } = await openQueue();
  await queue.add(2, { id: 'b' });
  const attempts = [await take(), await take()];
  await queue.delete('b');
  const outcomes = await Promise.allSettled(attempts.map((attempt) => deliveries.complete(attempt)));
  expect(outcomes).toMatchObject([{ status: 'fulfilled' }, { reason: { code: 'LOCK_LOST' } }]);
});

test('retry does not change a running job', async () => {
  const { queue, jobs, take } = await openQueue();
  const attempt = await take();
  expect([await queue.retry('a'), await jobs.isCurrent(attempt)]).toEqual([false, true]);
});

test('add, retry and delete change nothing under the fencing token of a lost lock', async () => {
  const { bucket, queue, jobs, take } = await openQueue();
  await jobs.markDead(await take(), { error: 'failed' });
  const stale = await bucket.lock('door', ({ token }) => ({ token }));
  for (const change of [
    () => queue.add(2, stale),
    () => queue.retry('a', stale),
    () => queue.delete('a', stale),
  ])
    await expect(change()).rejects.toMatchObject({ code: 'LOCK_LOST' });
  expect(await queue.counts()).toEqual({ ready: 0, running: 0, delayed: 0, dead: 1 });
});

/** Returns a queue with one job in each state, which is also its id. */
async function openWithAllStates() {
  const opened = await openQueue();
  const { queue, jobs, take } = opened;
  await jobs.complete(await take(), () => undefined);
  for (const id of ['dead', 'running', 'ready']) await queue.add(1, { id });
  await queue.add(1, { id: 'delayed', delayMs: LEASE_MS });
  await jobs.markDead(await take(), { error: 'failed' });
  const listIds = async (options?: Parameters<typeof queue.jobs>[0]): Promise<string[]> => {
    const ids: string[] = [];
    for await (const { id } of queue.jobs(options)) ids.push(id);
    return ids;
  };
  await take();
  return { ...opened, listIds };
}

const STATES = ['running', 'ready', 'delayed', 'dead'] as const;

test.each([
  ['ready', 0],
  ['delayed', 1000],
] as const)('replace turns a job in any state into a new %s one', async (state, delayMs) => {
  const { queue, listIds } = await openWithAllStates();
  for (const id of STATES) {
    expect(await queue.add(2, { id, delayMs, replace: true })).toBe(id);
    expect(await queue.get(id)).toMatchObject({ state, value: 2, attempts: 0 });
  }
  expect((await listIds({ state })).sort()).toEqual(STATES.toSorted());
  expect(await queue.counts()).toMatchObject({ dead: 0, delayed: delayMs === 0 ? 0 : 4 });
});

test('the attempt of a replaced job ends only its own delivery', async () => {
  const { queue, jobs, deliveries, take } = await openQueue();
  const former = await take();
  await queue.add(2, { id: 'a', replace: true });
  const successor = await take();
  await expect(deliveries.complete(former)).rejects.toMatchObject({ code: 'LOCK_LOST' });
  await jobs.fail(former, { error: 'late' });
  await jobs.markDead(former, { error: 'late' });
  await jobs.release(former);
  await deliveries.renew([former.entryId], NEVER);
  expect(await jobs.isCurrent(successor)).toBe(true);
  expect(await queue.counts()).toEqual({ ready: 0, running: 1, delayed: 0, dead: 0 });
});

test('replace keeps the earlier job if it has no id or an invalid value', async () => {
  const { bucket, queue } = await openQueue();
  await expect(queue.add(2, { replace: true })).rejects.toThrow('replace needs the id');
  await bucket.transaction((tx) =>
    expect(tx.queue(queue).add('x' as never, { id: 'a', replace: true })).rejects.toThrow(),
  );
  expect(await queue.get('a')).toMatchObject({ value: 1 });
});

test('a transaction deletes jobs only if it commits, also one that it has added', async () => {
  const { bucket, queue, listIds } = await openWithAllStates();
  const deleteAll = (commits: boolean) =>
    bucket.transaction(async (tx) => {
      await tx.queue(queue).add(1, { id: 'new', delayMs: 1000 });
      const outcomes = await Promise.all([...STATES, 'new', 'new'].map((id) => tx.queue(queue).delete(id)));
      if (!commits) throw new Error('rolled back');
      return outcomes;
    });
  await expect(deleteAll(false)).rejects.toThrow('rolled back');
  expect(await listIds()).toEqual(['running', 'ready', 'delayed']);
  expect(await deleteAll(true)).toEqual([true, true, true, true, true, false]);
  expect([await listIds(), await queue.counts()]).toMatchObject([[], { delayed: 0, dead: 0 }]);
});

test('jobs lists the jobs of one state, and rejects any other argument', async () => {
  const { listIds } = await openWithAllStates();
  for (const state of STATES) expect(await listIds({ state })).toEqual([state]);
  for (const options of [{ state: 'waiting' }, { status: 'dead' }, 'dead'])
    await expect(listIds(options as never)).rejects.toMatchObject({ code: 'WRONG_ARGUMENTS' });
});

test('a loop that replaces each job meets it once', async () => {
  const { queue } = await openWithAllStates();
  const ids: unknown[] = [];
  for await (const { id } of queue.jobs()) ids.push(await queue.add(2, { id, delayMs: 1000, replace: true }));
  expect(ids).toEqual(['running', 'ready', 'delayed']);
});

test('jobs accepts a held lock as its options, like the other reads', async () => {
  const { listIds } = await openWithAllStates();
  const held = { signal: new AbortController().signal, token: 1 };
  expect(await listIds(held)).toEqual(['running', 'ready', 'delayed']);
});
