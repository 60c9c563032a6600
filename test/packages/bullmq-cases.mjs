/** What BullMQ promises, after the subjects of its own test suite. Each case has a queue of its own. */
import assert from 'node:assert/strict';
import { QueueEventsProducer, UnrecoverableError, WaitingChildrenError, Worker } from 'bullmq';
import { until } from './bullmq-scene.mjs';

const HOUR_MS = 3_600_000;
const numbers = (count) => Array.from({ length: count }, (_, number) => number);
const dataOf = (jobs) => jobs.map(({ data }) => data);

function fail() {
  throw new Error('no luck');
}

/** Runs all waiting jobs one by one. Returns their data in that order. */
async function orderOfWork(scene, count) {
  const order = [];
  scene.worker(async ({ data }) => order.push(data));
  await scene.untilCount('completed', count);
  return order;
}

export const CASES = {
  async 'an idle worker is woken, and events tell the life of the job'(scene) {
    const events = scene.events();
    const told = [];
    for (const name of ['added', 'waiting', 'active', 'progress', 'completed', 'drained'])
      events.on(name, () => told.push(name));
    const worker = scene.worker(async (job) => {
      await job.updateProgress(50);
      await job.log('half done');
      return job.data * 2;
    });
    await new Promise((resolve) => worker.once('drained', resolve));
    const job = await scene.queue.add('double', 21);
    assert.equal(await job.waitUntilFinished(events), 42);
    await until('the queue is drained', () => told.at(-1) === 'drained');
    assert.deepEqual(told, ['added', 'waiting', 'active', 'progress', 'completed', 'drained']);
    assert.deepEqual(await scene.queue.getJobLogs(job.id), { logs: ['half done'], count: 1 });
    assert.equal(await scene.countWorkers(), 1);
  },

  async 'applications publish events of their own, and old events are trimmed'(scene) {
    const heard = new Promise((resolve) => scene.events().once('invoice', resolve));
    const producer = new QueueEventsProducer(scene.name, { connection: scene.redis });
    await producer.publishEvent({ eventName: 'invoice', total: '12' });
    assert.deepEqual(await heard, { total: '12' });
    await producer.close();
    await scene.queue.trimEvents(0);
    assert.equal(await scene.redis.xlen(scene.queue.keys.events), 0);
  },

  async 'several workers share a bulk, and each job runs once'(scene) {
    const done = [];
    for (let count = 0; count < 3; count++)
      scene.worker(async ({ data }) => done.push(data), { concurrency: 4 });
    await scene.add(60);
    await scene.untilCount('completed', 60);
    assert.deepEqual(
      done.sort((one, other) => one - other),
      numbers(60),
    );
  },

  async 'delayed jobs run in the order of their times, and not before'(scene) {
    const timestamp = Date.now();
    await scene.queue.add('next year', 'never', { delay: 9000 * HOUR_MS });
    await scene.add(3, (number) => ({ timestamp, delay: 300 - 100 * number }));
    assert.deepEqual(await orderOfWork(scene, 3), [2, 1, 0]);
    for (const { processedOn, data } of await scene.queue.getCompleted())
      assert.ok(processedOn >= timestamp + 300 - 100 * data);
    const [late] = await scene.queue.getDelayed();
    await late.changeDelay(1);
    await scene.untilCount('completed', 4);
  },

  async 'priorities and LIFO decide the order'(scene) {
    const options = [{ priority: 5 }, { priority: 1 }, { priority: 5 }, {}, { lifo: true }, { priority: 9 }];
    const jobs = await scene.add(options.length, (number) => options[number]);
    await jobs[5].changePriority({ priority: 2 });
    assert.deepEqual(await scene.queue.getCountsPerPriority([0, 2, 5]), { 0: 2, 2: 1, 5: 2 });
    assert.deepEqual(await orderOfWork(scene, 6), [4, 3, 1, 5, 0, 2]);
  },

  async 'a failed job is tried again after its backoff, until it has no attempts left'(scene) {
    const timesMs = [];
    scene.worker(async ({ name, attemptsMade }) => {
      if (name === 'fatal') throw new UnrecoverableError('hopeless');
      timesMs.push(Date.now());
      if (attemptsMade < 3) fail();
    });
    const { id } = await scene.queue.add('flaky', 0, {
      attempts: 3,
      backoff: { type: 'exponential', delay: 50 },
    });
    const fatal = await scene.queue.add('fatal', 0, { attempts: 3 });
    await scene.untilCount('failed', 2);
    assert.ok(timesMs[1] - timesMs[0] >= 50 && timesMs[2] - timesMs[1] >= 100);
    const job = await scene.queue.getJob(id);
    assert.deepEqual([job.attemptsMade, job.failedReason, job.stacktrace.length], [3, 'no luck', 3]);
    assert.equal((await scene.queue.getJob(fatal.id)).attemptsMade, 1);
    await job.retry();
    await scene.untilCount('completed', 1);
  },

  async 'a rate limit holds for all workers together'(scene) {
    const startedMs = Date.now();
    const limiter = { max: 2, duration: 150 };
    for (let count = 0; count < 2; count++) scene.worker(async () => {}, { limiter, concurrency: 3 });
    await scene.add(6);
    await scene.untilCount('completed', 6);
    assert.ok(Date.now() - startedMs >= 2 * limiter.duration);
  },

  async 'a worker sets a rate limit by hand, and its job waits again'(scene) {
    const work = async ({ attemptsStarted }) => {
      if (attemptsStarted > 1) return;
      await scene.queue.rateLimit(200);
      throw Worker.RateLimitError();
    };
    scene.worker(work, { limiter: { max: 100, duration: 10 } });
    await scene.add(1);
    await scene.untilCount('completed', 1);
    const [{ processedOn, timestamp, attemptsStarted }] = await scene.queue.getCompleted();
    assert.ok(attemptsStarted === 2 && processedOn - timestamp >= 199);
  },

  async 'global concurrency bounds the active jobs'(scene) {
    await scene.queue.setGlobalConcurrency(2);
    await scene.add(3);
    const worker = scene.worker(null);
    const take = () => worker.getNextJob('token', { block: false });
    const [first, second, third] = [await take(), await take(), await take()];
    assert.deepEqual([first.data, second.data, third], [0, 1, undefined]);
    await first.moveToCompleted('done', 'token', false);
    assert.equal((await take()).data, 2);
  },

  async 'the jobs of a worker that is gone go to another one, or fail when they stall too often'(scene) {
    await scene.add(2);
    const gone = scene.worker(null, { lockDuration: 50, skipStalledCheck: true });
    const [job] = [await gone.getNextJob('token'), await gone.getNextJob('token')];
    await scene.redis.hset(scene.queue.toKey(job.id), 'stc', 1);
    scene.worker(async () => {}, { stalledInterval: 100 });
    await scene.untilCount('completed', 1);
    await scene.untilCount('failed', 1);
    assert.match((await scene.queue.getJob(job.id)).failedReason, /stalled/);
    await assert.rejects(job.moveToCompleted('late', 'token'), /lock|state/i);
  },

  async 'a worker renews the lock of a long job'(scene) {
    await scene.add(1);
    // The job never ends, so no renewal can cross its end.
    const worker = scene.worker(() => new Promise(() => {}), { lockRenewTime: 400 });
    const { jobIds } = await new Promise((resolve) => worker.once('locksRenewed', resolve));
    assert.deepEqual(jobIds, ['1']);
    await scene.redis.pexpire(`${scene.queue.toKey('1')}:lock`, HOUR_MS / 4);
    await until(
      'the lock is renewed again',
      async () => (await scene.redis.pttl(`${scene.queue.toKey('1')}:lock`)) > HOUR_MS / 2,
    );
    await worker.close(true);
  },

  async 'a parent runs after its children, and gets their results'(scene) {
    const parents = scene.otherQueue(`${scene.name}-parents`);
    const sum = async (job) => Object.values(await job.getChildrenValues()).reduce((a, b) => a + b, job.data);
    const child = (data, children) => ({ name: 'part', queueName: scene.name, data, children });
    const flows = scene.flows();
    const children = [child(1), child(2, [child(3), child(4)])];
    const { job } = await flows.add({ name: 'whole', queueName: parents.name, data: 100, children });
    assert.equal(await job.getState(), 'waiting-children');
    assert.equal((await flows.getFlow({ id: job.id, queueName: parents.name })).children.length, 2);
    scene.worker(sum, {}, parents.name);
    scene.worker(sum);
    await scene.untilCount('completed', 1, parents);
    assert.equal((await parents.getJob(job.id)).returnvalue, 110);
  },

  async 'a child fails its parent, or is ignored'(scene) {
    const flowWith = (opts) => ({
      name: 'parent',
      queueName: scene.name,
      children: [{ name: 'child', queueName: scene.name, opts }],
    });
    const flows = [flowWith({ failParentOnFailure: true }), flowWith({ ignoreDependencyOnFailure: true })];
    const [failed, spared] = await scene.flows().addBulk(flows);
    scene.worker(async ({ name }) => name === 'child' && fail());
    await scene.untilCount('failed', 3);
    await scene.untilCount('completed', 1);
    assert.equal(await failed.job.getState(), 'failed');
    assert.deepEqual(Object.values(await spared.job.getIgnoredChildrenFailures()), ['no luck']);
  },

  async 'a job adds children while it runs, and goes on after them'(scene) {
    const steps = [];
    scene.worker(async (job, token) => {
      steps.push(job.data);
      if (job.data !== 'begin') return;
      await scene.queue.add('child', 'child', { parent: { id: job.id, queue: job.queueQualifiedName } });
      await job.updateData('end');
      if (await job.moveToWaitingChildren(token)) throw new WaitingChildrenError();
    });
    await scene.queue.add('parent', 'begin');
    await scene.untilCount('completed', 2);
    assert.deepEqual(steps, ['begin', 'child', 'end']);
  },

  async 'a scheduler repeats its job, and is replaced and removed by its name'(scene) {
    const { queue } = scene;
    await queue.upsertJobScheduler('yearly', { pattern: '0 0 1 1 *' });
    await queue.upsertJobScheduler('yearly', { pattern: '0 0 2 1 *' });
    assert.deepEqual(
      (await queue.getJobSchedulers()).map(({ pattern }) => pattern),
      ['0 0 2 1 *'],
    );
    await queue.upsertJobScheduler('often', { every: 100, limit: 3 }, { data: 'tick' });
    assert.deepEqual(await orderOfWork(scene, 3), ['tick', 'tick', 'tick']);
    assert.equal(await queue.removeJobScheduler('yearly'), true);
    assert.equal(await queue.getDelayedCount(), 0);
  },

  async 'a job with a known id, or a duplicate, is not added again'(scene) {
    const options = [{ jobId: 'once' }, { deduplication: { id: 'mail' } }];
    await scene.add(4, (number) => options[number % 2]);
    assert.deepEqual(await orderOfWork(scene, 2), [0, 1]);
    await scene.add(2, (number) => options[number]);
    await scene.untilCount('completed', 3);
  },

  async 'a paused queue gives no jobs until it is resumed'(scene) {
    await scene.queue.pause();
    await scene.add(2);
    assert.equal(await scene.worker(null).getNextJob('token', { block: false }), undefined);
    const worker = scene.worker(async () => {});
    await new Promise((resolve) => worker.once('drained', resolve));
    assert.deepEqual([await scene.queue.isPaused(), await scene.queue.count()], [true, 2]);
    await scene.queue.resume();
    await scene.untilCount('completed', 2);
  },

  async 'finished jobs are kept up to a number, counted, and cleaned'(scene) {
    const { queue } = scene;
    await scene.add(5, () => ({ removeOnComplete: 2 }));
    scene.worker(async () => {}, { metrics: { maxDataPoints: 10 } });
    await until('all are counted', async () => (await queue.getMetrics('completed')).meta.count === 5);
    assert.deepEqual(dataOf(await queue.getCompleted()), [4, 3]);
    await until(
      'all are cleaned',
      async () =>
        (await queue.clean(0, 1, 'completed')).length === 0 && (await queue.getCompletedCount()) === 0,
    );
  },

  async 'jobs are promoted, removed and drained, and obliterate leaves no key'(scene) {
    const { queue } = scene;
    const jobs = await scene.add(6, (number) => (number < 3 ? { delay: HOUR_MS } : {}));
    await jobs[0].promote();
    await jobs[4].remove();
    assert.deepEqual(dataOf(await queue.getWaiting()), [3, 5, 0]);
    await scene.worker(null).getNextJob('token', { block: false });
    await queue.drain();
    assert.deepEqual(await queue.getJobCounts('active', 'wait', 'delayed'), {
      active: 1,
      wait: 0,
      delayed: 2,
    });
    await assert.rejects(queue.obliterate(), /active/);
    await queue.obliterate({ force: true });
    assert.deepEqual(await scene.keys(), []);
  },
};
