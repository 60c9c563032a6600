/** The figures behind the metrics of queues. `test/process/operating/queue-metrics.test.ts` scrapes those of a real client's jobs. */
import { expect, test } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import { NodeWorld } from '../../support/nodes/nodes.js';
import type { Word } from '../../support/nodes/test-machine.js';

async function startNodes(count = 1) {
  const world = new NodeWorld('queue statistics', count);
  const nodes = await world.startAll();
  const submit = (...words: Word[]) => world.submit(nodes[0]!, words);
  let tickets = 0;
  const addJob = (queue: string, id: string, raw = '1'): void => {
    const ticket = String(tickets++);
    submit('set', `queue:${queue}:job:${id}`, JSON.stringify({ raw, attempts: 0, state: 'ready', ticket }));
    submit('xadd', `queue:${queue}:ready`, '*', 'id', id, 'ticket', ticket);
  };
  const measure = () => nodes[0]!.status.measureQueues();
  const measureAge = (): number => Math.round(measure().queues[0]!.oldestReadyMs / 1000);
  return { world, nodes, submit, addJob, measure, measureAge };
}

test.each([10, 2_000_000])('the age ignores running, replaced and deleted jobs of %i bytes', async (size) => {
  const { world, submit, addJob, measureAge } = await startNodes();
  for (const id of ['running', 'replaced']) {
    addJob('q', id, 'x'.repeat(size));
    await world.pass(10_000);
  }
  expect(measureAge()).toBe(20);
  submit('xgroup', 'create', 'queue:q:ready', 'workers', '0');
  submit('quoin.take-jobs', 'queue:q:ready', '1', '5');
  await world.pass(1000);
  expect(measureAge()).toBe(11);
  addJob('q', 'replaced');
  await world.pass(2000);
  expect(measureAge()).toBe(2);
  submit('del', 'queue:q:job:replaced');
  await world.pass(1000);
  expect(measureAge()).toBe(0);
});

test('the job of a worker that is gone ages once the longest lease has ended, until it is deleted', async () => {
  const { world, submit, measureAge } = await startNodes();
  submit('set', 'queue:q:job:a', JSON.stringify({ raw: '1', attempts: 0, state: 'ready', ticket: 't' }));
  submit('xadd', 'queue:q:ready', '1-1', 'id', 'a', 'ticket', 't');
  submit('xgroup', 'create', 'queue:q:ready', 'workers', '0');
  submit('quoin.take-jobs', 'queue:q:ready', '1', '5');
  submit('xclaim', 'queue:q:ready', 'workers', 'worker', '0', '1-1', 'idle', '3595000');
  await world.pass(1000);
  // A step of the wall clock ends no lease.
  world.machines[0]!.clock.skewMs = 7_200_000;
  expect(measureAge()).toBe(0);
  await world.pass(10_000);
  expect(measureAge()).toBe(6);
  submit('del', 'queue:q:job:a');
  await world.pass(1000);
  expect(measureAge()).toBe(0);
});

test('the age of refusals ignores ids whose jobs are gone, running, or delayed for another reason', async () => {
  const { world, submit, addJob, measure } = await startNodes();
  addJob('q', 'sound');
  const delayed = { raw: '{"isRefused":true}', attempts: 0, state: 'delayed', dueMs: 1 };
  const records = {
    running: { raw: '1', attempts: 1, state: 'ready', ticket: 't', isRefused: true, isStarted: true },
    delayed,
    refused: { ...delayed, isRefused: true },
  };
  for (const [id, job] of Object.entries(records)) submit('set', `queue:q:job:${id}`, JSON.stringify(job));
  const nowMs = world.machines[0]!.clock.wallMs(world.scheduler.nowMs);
  for (const [at, id] of ['gone', ...Object.keys(records)].entries())
    submit('zadd', 'queue:q:refused', String(Math.round(nowMs) - (4 - at) * 10_000), id);
  await world.pass(1000);
  expect(Math.round(measure().queues[0]!.oldestRefusedMs / 1000)).toBe(11);
  submit('del', 'queue:q:job:refused');
  await world.pass(1000);
  expect(measure().queues[0]!.oldestRefusedMs).toBe(0);
});

test('each replica reports a queue without counting a request, unless it is cut off', async () => {
  const { world, nodes, addJob } = await startNodes(3);
  const countQueues = () => nodes.map(({ status }) => status.measureQueues().queues.length);
  addJob('q', 'a');
  await world.pass(1000);
  expect([countQueues(), nodes[0]!.status.counters().reads]).toEqual([[1, 1, 1], 0]);
  world.separate([0], [1, 2]);
  await world.pass(20_000);
  expect(countQueues()).toEqual([0, 1, 1]);
});

test('keys of other programs are no queues, and queues beyond the limit are reported as left out', async () => {
  const { world, submit, addJob, measure } = await startNodes();
  for (const key of ['queue:', 'queue:default', 'queue:list:ready', 'queue:other:1'])
    submit('lpush', key, 'x');
  addJob('a"}\n', 'a');
  for (let number = 0; number < LIMITS.maxQueuesInMetrics; number++) addJob(`q${number}`, 'a');
  await world.pass(1000);
  expect(measure()).toMatchObject({ queues: { length: LIMITS.maxQueuesInMetrics }, isTruncated: false });
  addJob('z', 'a');
  await world.pass(1000);
  expect(measure()).toMatchObject({ queues: { length: LIMITS.maxQueuesInMetrics }, isTruncated: true });
});

test('drained queues hide no queue with jobs, and a dead job comes before a ready one', async () => {
  const { world, submit, addJob, measure } = await startNodes();
  const drain = (name: string) =>
    submit('xgroup', 'create', `queue:${name}:ready`, 'workers', '0', 'mkstream');
  const names = Array.from({ length: LIMITS.maxQueuesInMetrics }, (_, number) => `export-${number}`);
  for (const name of [...names, 'mails']) drain(name);
  submit('zadd', 'queue:mails:dead', '1', 'a');
  await world.pass(1000);
  const readLast = () => [measure().queues.at(-1)?.queue, measure().isTruncated];
  expect(readLast()).toEqual(['mails', false]);
  for (const name of names) addJob(name, 'a');
  await world.pass(1000);
  expect(readLast()).toEqual(['mails', true]);
});

test('ordered jobs count too, and their leases expire after the time that the workers have recorded', async () => {
  const { world, submit, addJob, measure, measureAge } = await startNodes();
  addJob('q:ordered', 'a');
  submit('zadd', 'queue:q:ordered:blocked', '1', 'b');
  submit('set', 'queue:q:lease', '30000');
  submit('xgroup', 'create', 'queue:q:ordered:ready', 'workers', '0');
  submit('quoin.take-jobs', 'queue:q:ordered:ready', '1', '5');
  await world.pass(29_000);
  const jobs = { ready: 0, running: 1, delayed: 0, blocked: 1, dead: 0 };
  expect(measure().queues).toMatchObject([{ queue: 'q', jobs, expiredLeases: 0, oldestReadyMs: 0 }]);
  await world.pass(11_000);
  expect([measure().queues[0]?.expiredLeases, measureAge()]).toEqual([1, 10]);
});

test('the search for queues ends at its limit of look-ups', async () => {
  const { world, submit, measure } = await startNodes();
  for (let number = 0; number <= LIMITS.maxQueueMetricLookups; number++)
    submit('set', `queue:${number}`, 'x');
  await world.pass(1000);
  expect(measure()).toEqual({ queues: [], isTruncated: true });
});
