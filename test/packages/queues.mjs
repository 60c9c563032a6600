/** Job queues. */
import assert from 'node:assert/strict';
import BeeQueue from 'bee-queue';
import Bull from 'bull';
import { CASES } from './bullmq-cases.mjs';
import { LARGE_CASES } from './bullmq-large-cases.mjs';
import { Scene, until } from './bullmq-scene.mjs';

const IS_CAMPAIGN = process.env.QUOIN_EFFORT !== undefined;

async function play(place, [name, run], number) {
  const scene = new Scene(place, number);
  try {
    await run(scene);
    assert.deepEqual(scene.errors, []);
  } catch (error) {
    throw new Error(`${name}: ${error.stack}\n${scene.errors[0] ?? ''}`, { cause: error });
  }
}

/** Runs the large cases one at a time, because each of them keeps the group busy. */
export async function playLargeCases(place) {
  for (const [number, each] of Object.entries(LARGE_CASES).entries()) {
    const startMs = performance.now();
    await play(place, each, `large-${number}`);
    console.error(`${each[0]}: ${((performance.now() - startMs) / 1000).toFixed(0)} s`);
  }
}

export default {
  async bullmq(place) {
    await Promise.all(Object.entries(CASES).map((each, number) => play(place, each, number)));
    // Only a campaign also kills a leader during the large cases.
    if (IS_CAMPAIGN) await playLargeCases(place);
  },

  async bull(place) {
    const queue = new Bull(place.name, { redis: place.options });
    place.atEnd(() => queue.close());
    let ticks = 0;
    void queue.process('*', async ({ name, data, attemptsMade }) => {
      if (name === 'flaky' && attemptsMade === 0) throw new Error('no luck');
      if (name === 'tick') ticks++;
      return data.number * 2;
    });
    const jobs = [
      await queue.add('plain', { number: 1 }),
      await queue.add('late', { number: 2 }, { delay: 100 }),
      await queue.add('flaky', { number: 3 }, { attempts: 2, backoff: 50, priority: 1 }),
    ];
    assert.deepEqual(await Promise.all(jobs.map((job) => job.finished())), [2, 4, 6]);
    await queue.add('tick', { number: 0 }, { repeat: { every: 100, limit: 2 } });
    await until('the job is repeated', () => ticks === 2);
    await assert.rejects(queue.empty(), ({ previousErrors }) =>
      /NOPERM.*keys/.test(previousErrors[0].message),
    );
    const privileged = new Bull(place.name, { redis: place.withExtraRights().options });
    place.atEnd(() => privileged.close());
    await privileged.empty();
    await queue.obliterate({ force: true });
    assert.equal(await queue.getCompletedCount(), 0);
  },

  async 'bee-queue'(place) {
    // Its node-redis 3 has another name for the option.
    const redis = { ...place.options, user: place.options.username };
    const queue = new BeeQueue(place.name, { redis, activateDelayedJobs: true });
    place.atEnd(() => queue.close());
    await queue.ready();
    const results = [];
    queue.on('job succeeded', (_id, result) => results.push(result));
    let failures = 0;
    queue.process(async ({ data }) => {
      if (data.number === 2 && failures++ === 0) throw new Error('no luck');
      return data.number * 2;
    });
    await queue.createJob({ number: 1 }).save();
    await queue.createJob({ number: 2 }).retries(1).save();
    await queue
      .createJob({ number: 3 })
      .delayUntil(Date.now() + 100)
      .save();
    await until('all have succeeded', () => results.length === 3);
    assert.deepEqual(results.sort(), [2, 4, 6]);
    assert.equal((await queue.checkHealth()).succeeded, 3);
  },
};
