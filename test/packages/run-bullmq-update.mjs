/**
 * Queues of BullMQ in the bucket `default`, while its cluster is updated. The arguments are a route (`node`, `HAProxy` or `Sentinel`)
 * and its addresses with a login. The program prints `completed` for each job of the busy queue, and obeys two lines on standard input:
 *
 * - `park NAME` fills a new queue with active, waiting, prioritized and delayed jobs and a parent, and prints `parked NAME`;
 * - `finish` lets all jobs complete. The exit code is 0 if no call has failed and each job has completed once.
 *
 * A client that fails over repeats commands whose reply it has lost (`docs/start/failover.md`). So on those routes jobs have ids,
 * a job may run again, and a repeated completion may be rejected. On the route `node` none of this is allowed.
 */
import assert from 'node:assert/strict';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { Scene, until } from './bullmq-scene.mjs';
import { Place } from './place.mjs';
import { connection } from './sentinel-options.mjs';

const PAUSE_MS = 300;
const HOUR_MS = 3_600_000;
const ACTIVE_JOBS = 2;
/** BullMQ also emits these when its node restarts. They are not failed calls, because ioredis connects again. */
const CONNECTION_ERRORS = ['ECONNREFUSED', 'ECONNRESET', 'EPIPE'];
/** ioredis emits this when no Sentinel names a master, as in an election that takes longer than they wait. Its calls go on waiting. */
const NO_MASTER = /^All sentinels are unreachable\. Retrying from scratch/;
/** The kinds of jobs in the busy queue. A job with `attempts` fails once. */
const KINDS = [{}, { delay: 400 }, { priority: 3 }, { attempts: 2, backoff: 100 }];
/** A job whose delivery is lost returns when its lock has expired. */
const FAILOVER_TIMERS = { drainDelay: 5, lockDuration: 5000, skipLockRenewal: true, maxStalledCount: 100 };
const REPEATED_COMPLETION = /^(Missing lock|Lock mismatch) for job|is not in the active state/;

const [route, ...addresses] = process.argv.slice(2);
const failsOver = route !== 'node';
const places = addresses.map((address) => new Place(`redis://${address}/0`, `bullmq:${route}`));
const [place] = places;
if (route === 'Sentinel') {
  const { username, password } = place.options;
  const sentinels = places.map(({ options: { host, port } }) => ({ host, port }));
  const login = { username, password, sentinelUsername: username, sentinelPassword: password };
  place.options = { ...connection, ...login, sentinels };
}

const isExpected = ({ code, message }) =>
  CONNECTION_ERRORS.includes(code) ||
  NO_MASTER.test(message) ||
  (failsOver && REPEATED_COMPLETION.test(message));

/** A queue that records which jobs were added, ran to their end, and were reported as completed. */
class CountedQueue {
  added = [];
  #ran = [];
  #reported = [];

  constructor(name) {
    this.scene = new Scene(place, name);
    this.scene.events().on('completed', ({ jobId }) => this.#reported.push(jobId));
  }

  async add(options) {
    const jobId = failsOver ? `job-${this.added.length}` : undefined;
    const job = await this.scene.queue.add('job', {}, { ...options, jobId });
    this.added.push(job.id);
    return job;
  }

  work(run) {
    const runAndRecord = async (job) => {
      await run(job);
      this.#ran.push(job.id);
    };
    const timers = { stalledInterval: 2000, ...(failsOver ? FAILOVER_TIMERS : {}) };
    return this.scene.worker(runAndRecord, { concurrency: ACTIVE_JOBS, ...timers });
  }

  async check() {
    const { scene, added } = this;
    const listErrors = () => scene.errors.filter((error) => !isExpected(error));
    const isOver = () => listErrors().length > 0 || this.#reported.length >= added.length;
    await until(`all jobs of ${scene.name} are reported`, isOver);
    assert.deepEqual(listErrors(), []);
    const ran = failsOver ? [...new Set(this.#ran)] : this.#ran;
    assert.deepEqual(ran.toSorted(), added.toSorted());
    assert.deepEqual(this.#reported.toSorted(), added.toSorted());
    const counts = Object.entries(await scene.queue.getJobCounts()).filter(([, count]) => count > 0);
    assert.deepEqual(counts, [['completed', added.length]]);
  }
}

/** Resolves with a function that lets the queue's jobs complete, and checks them. */
async function park(name) {
  const parked = new CountedQueue(name);
  const { scene } = parked;
  let release;
  const released = new Promise((resolve) => {
    release = resolve;
  });
  parked.work(() => released);
  for (let count = 0; count < ACTIVE_JOBS; count++) await parked.add();
  await scene.untilCount('active', ACTIVE_JOBS);
  for (const options of [{}, {}, { priority: 2 }, { priority: 1 }]) await parked.add(options);
  const delayed = [await parked.add({ delay: HOUR_MS }), await parked.add({ delay: HOUR_MS })];
  const child = { name: 'child', queueName: scene.name };
  const flow = await scene.flows().add({ name: 'parent', queueName: scene.name, children: [child] });
  parked.added.push(flow.job.id, flow.children[0].job.id);
  return async () => {
    const expected = { active: ACTIVE_JOBS, waiting: 3, prioritized: 2, delayed: 2, 'waiting-children': 1 };
    assert.deepEqual(await scene.queue.getJobCounts(...Object.keys(expected)), expected);
    await delayed[0].promote();
    await delayed[1].changeDelay(PAUSE_MS);
    release();
    await parked.check();
  };
}

/** Returns a function that ends the load, and checks the queue. */
function keepBusy() {
  const busy = new CountedQueue('busy');
  const failOnce = ({ opts, attemptsMade }) => {
    if (opts.attempts > 1 && attemptsMade === 0) throw new Error('the first attempt fails');
  };
  busy.work(failOnce).on('completed', () => console.log('completed'));
  let isOver = false;
  const adding = (async () => {
    for (let count = 0; !isOver; count++) {
      await busy.add(KINDS[count % KINDS.length]);
      await sleep(PAUSE_MS);
    }
  })();
  return async () => {
    isOver = true;
    await adding;
    await busy.check();
  };
}

const finishers = [keepBusy()];
for await (const line of createInterface({ input: process.stdin })) {
  if (line === 'finish') break;
  const name = line.slice('park '.length);
  finishers.unshift(await park(name));
  console.log(`parked ${name}`);
}
for (const finish of finishers) await finish();
await place.close();
process.exit(0);
