/** Calls of job queues that handle many jobs, or a large one, in a single script. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from './bullmq-scene.mjs';

const IS_CAMPAIGN = process.env.QUOIN_EFFORT !== undefined;
/** Only the campaign has the time for the full numbers. */
const scaled = (count) => (IS_CAMPAIGN ? count : count / 10);
/** More than BullMQ's scripts take at a time. */
const MANY = 2100;

function flowOf({ name: queueName }, count) {
  const children = Array.from({ length: count }, (_, data) => ({ name: 'child', queueName, data }));
  return { name: 'parent', queueName, children };
}

/** Takes jobs in portions, each of which a busy machine handles within the timeout of a request. */
async function take(count, takeOne) {
  for (let taken = 0; taken < count; taken += 100) await Promise.all(Array.from({ length: 100 }, takeOne));
}

/** Takes jobs and lets their locks end. */
async function stall(scene, count) {
  await scene.add(count);
  const gone = scene.worker(null, { lockDuration: 1, skipStalledCheck: true });
  await take(count, () => gone.getNextJob('token', { block: false }));
}

async function addToBull(queue, count) {
  for (let added = 0; added < count; added += 100)
    await queue.addBulk(Array.from({ length: 100 }, () => ({ data: {} })));
}

/** One case each for many records in a script, many scripts in a transaction, and a large value. */
const BASIC_CASES = {
  async 'a long queue is listed, cleaned and drained in single calls'(scene) {
    const { queue } = scene;
    await scene.add(IS_CAMPAIGN ? 100_000 : 5200);
    assert.equal((await queue.getWaiting(0, scaled(50_000) - 1)).length, scaled(50_000));
    assert.equal((await queue.clean(0, scaled(50_000), 'wait')).length, scaled(50_000));
    await queue.drain();
    assert.equal(await queue.count(), 0);
  },

  async 'a large flow is added in one transaction'(scene) {
    const { job } = await scene.flows().add(flowOf(scene, scaled(5000)));
    assert.equal((await job.getDependenciesCount()).unprocessed, scaled(5000));
  },

  async 'a very large job is taken, and so is the one behind it'(scene) {
    const sizes = [];
    await scene.queue.add('large', 'x'.repeat(50_000_000));
    await scene.queue.add('small', 'x');
    scene.worker(async ({ data }) => void sizes.push(data.length), { lockDuration: 600_000 });
    await scene.untilCount('completed', 2);
    assert.deepEqual(sizes, [50_000_000, 1]);
  },
};

const FURTHER_CASES = {
  async 'many delayed jobs are due at once, fail, are retried and obliterated'(scene) {
    await scene.add(MANY, (number) => ({ delay: 1, priority: number % 3 }));
    const worker = scene.worker(() => Promise.reject(new Error('no luck')), { concurrency: 50 });
    await scene.untilCount('failed', MANY);
    await worker.close();
    await scene.queue.retryJobs();
    assert.equal(await scene.queue.count(), MANY);
    await scene.queue.obliterate();
    assert.deepEqual(await scene.keys(), []);
  },

  async 'a lower number of kept jobs removes many at once'(scene) {
    await scene.add(MANY);
    scene.worker(async () => {}, { concurrency: 50 });
    await scene.untilCount('completed', MANY);
    await scene.add(1, () => ({ removeOnComplete: 1 }));
    await scene.untilCount('completed', 1);
  },

  async 'many jobs stall at once'(scene) {
    await stall(scene, 10_000);
    scene.worker(async () => {}, { stalledInterval: 500, concurrency: 50, lockDuration: 600_000 });
    await scene.untilCount('completed', 10_000);
  },

  async 'Bull removes thousands of old jobs when the next one completes'(scene) {
    const queue = scene.bullQueue();
    const count = 7000;
    void queue.process(50, async () => {});
    await addToBull(queue, count);
    await until('all are completed', async () => (await queue.getCompletedCount()) >= count);
    await sleep(1100);
    await queue.add({}, { removeOnComplete: { age: 1 } });
    await until('the old jobs are gone', async () => (await queue.getCompletedCount()) <= 1);
    assert.equal(await queue.getFailedCount(), 0);
  },

  async 'Bull cleans and empties a long queue in single calls'(scene) {
    const queue = scene.bullQueue();
    await addToBull(queue, 2 * 50_000);
    assert.equal((await queue.clean(0, 'wait', 50_000)).length, 50_000);
    await scene.emptyBullQueue();
    assert.equal(await queue.count(), 0);
  },

  async 'Bull returns many stalled jobs at once, and takes a very large one'(scene) {
    const count = 10_000;
    const gone = scene.bullQueue({ lockDuration: 1 });
    await addToBull(gone, count);
    await take(count, () => gone.getNextJob());
    assert.equal(await gone.getActiveCount(), count);
    const queue = scene.bullQueue({ stalledInterval: 1, lockDuration: 600_000 });
    await until('all wait again', async () => {
      await queue.moveUnlockedJobsToWait();
      return (await queue.getWaitingCount()) === count;
    });
    await scene.emptyBullQueue();
    await queue.add({ text: 'x'.repeat(50_000_000) });
    assert.equal((await queue.getNextJob()).data.text.length, 50_000_000);
  },
};

export const LARGE_CASES = IS_CAMPAIGN ? { ...BASIC_CASES, ...FURTHER_CASES } : BASIC_CASES;
