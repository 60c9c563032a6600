/** Queues of BullMQ that are large for the limits of scripts. `docs/queues.md` has these numbers. */
import assert from 'node:assert/strict';
import { until } from './bullmq-scene.mjs';

const TOO_MUCH = /does too much/;
/** More than BullMQ's scripts take at a time. */
const MANY = 2100;

function flowOf({ name: queueName }, count) {
  const children = Array.from({ length: count }, (_, data) => ({ name: 'child', queueName, data }));
  return { name: 'parent', queueName, children };
}

/** Takes jobs and lets their locks end. */
async function stall(scene, count) {
  await scene.add(count);
  const gone = scene.worker(null, { lockDuration: 1, skipStalledCheck: true });
  await Promise.all(Array.from({ length: count }, () => gone.getNextJob('token', { block: false })));
}

export const LARGE_CASES = {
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

  async 'too many jobs for one script stay as they are, and go in portions'(scene) {
    const { queue } = scene;
    await scene.add(MANY, () => ({ delay: 3_600_000 }));
    await queue.promoteJobs();
    await assert.rejects(queue.drain(), TOO_MUCH);
    assert.equal(await queue.count(), MANY);
    for (const count of [500, 500, 100]) assert.equal((await queue.clean(0, count, 'wait')).length, count);
    assert.equal((await queue.getWaiting()).length, 1000);
    await queue.drain();
    assert.equal(await queue.count(), 0);
  },

  async 'a lower number of kept jobs removes many at once'(scene) {
    await scene.add(1000);
    scene.worker(async () => {}, { concurrency: 50 });
    await scene.untilCount('completed', 1000);
    await scene.add(1, () => ({ removeOnComplete: 1 }));
    await scene.untilCount('completed', 1);
  },

  async 'a flow is added whole or not at all'(scene) {
    const flows = scene.flows();
    await assert.rejects(flows.add(flowOf(scene, 1000)), TOO_MUCH);
    assert.equal(await scene.queue.count(), 0);
    const { job } = await flows.add(flowOf(scene, 300));
    await scene.add(1000, () => ({ parent: { id: job.id, queue: job.queueQualifiedName } }));
    assert.equal((await job.getDependenciesCount()).unprocessed, 1300);
  },

  async 'many jobs stall at once'(scene) {
    await stall(scene, 500);
    scene.worker(async () => {}, { stalledInterval: 500, concurrency: 50 });
    await scene.untilCount('completed', 500);
  },

  async 'too many stalled jobs are moved back by hand'(scene) {
    await stall(scene, 1500);
    const worker = scene.worker(async () => {}, { stalledInterval: 500 });
    await until('the check fails', () => scene.errors.length > 0);
    await worker.close();
    for (const error of scene.errors.splice(0)) assert.match(error.message, TOO_MUCH);
    for (let round = 0; round < 3; round++)
      await Promise.all((await scene.queue.getActive(0, 499)).map((job) => job.moveToWait('0')));
    assert.equal(await scene.queue.getWaitingCount(), 1500);
  },
};
