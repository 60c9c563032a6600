/** Workers that compete for one job, step by step. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import { QuoinError } from '../../../src/base/errors.js';
import { JobDeliveries } from '../../../src/client/queues/deliveries.js';
import { JobExecution } from '../../../src/client/queues/execution.js';
import { type JobAttempt, JobStore } from '../../../src/client/queues/job-store.js';
import { parseJobPolicy } from '../../../src/client/queues/options.js';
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
  return { bucket, queue, jobs, deliveries, take, passLease };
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

test('an attempt whose job was claimed can neither complete, fail nor release it', async () => {
  const { queue, jobs, take, passLease } = await openQueue();
  const former = await take();
  passLease();
  const successor = await take();
  await expect(jobs.complete(former, () => undefined)).rejects.toMatchObject({ code: 'LOCK_LOST' });
  await jobs.fail(former, { error: 'late' });
  await jobs.markDead(former, { error: 'late' });
  await jobs.release(former, 0);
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

test('a long job survives a failed renewal, and is aborted once none has succeeded for a lease', async () => {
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
  const signal = await new Promise<AbortSignal>((onStart) => {
    const worker = bucket
      .queue('q', z.number(), { leaseMs: LEASE_MS })
      .work((job) => new Promise(() => onStart(job.signal)), { onError: () => {} });
    onTestFinished(async () => {
      vi.useRealTimers();
      await worker.stop({ waitMs: 0 });
    });
  });
  const failure = new QuoinError('NO_LEADER', 'an election');
  await vi.advanceTimersByTimeAsync(2 * LEASE_MS);
  renew.mockRejectedValueOnce(failure);
  await vi.advanceTimersByTimeAsync(LEASE_MS);
  expect(signal.aborted).toBe(false);
  renew.mockRejectedValue(failure);
  await vi.advanceTimersByTimeAsync(1.1 * LEASE_MS);
  expect(signal.reason).toMatchObject({ code: 'LOCK_LOST' });
});
