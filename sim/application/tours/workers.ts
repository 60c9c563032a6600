/** The tours of workers whose jobs or stores fail, with the default options (`docs/develop/jobs.md`). */
import { QuoinError } from '../../../src/base/errors.js';
import type { JobQueue, QueueWorker, RunningJob } from '../../../src/client/queues/types.js';
import { ANY_JOB, failJob, VALID_JOB } from './jobs.js';
import { HOUR_MS, hang, type Tour, type TourScripts } from './tour.js';

const MINUTE_MS = 60_000;
const LEASE_MS = 30_000;
const STOP_WAIT_MS = 30_000;
const RELEASE_WAIT_MS = 1000;
const FIRST_PAUSE_MS = 5000;
const LONGEST_PAUSE_MS = 10 * MINUTE_MS;

type Queue = JobQueue<string, string>;

/** Lets a job run this often, and returns the pause after each run, or the job's state if it is not delayed. */
async function listPauses(tour: Tour, queue: Queue, worker: QueueWorker, runs: number): Promise<unknown[]> {
  const pauses: unknown[] = [];
  for (let pauseMs = 0; pauses.length < runs;) {
    tour.clock.advance(pauseMs);
    await worker.idle();
    const job = await queue.get('job');
    pauseMs = job?.state === 'delayed' ? Number(job.dueAt) - tour.clock.wallMs() : 0;
    pauses.push(job?.state === 'delayed' ? pauseMs : job?.state);
  }
  return pauses;
}

async function retryJobs(tour: Tour): Promise<void> {
  const { bucket, name } = tour;
  const queue = bucket.queue(name, ANY_JOB);
  await queue.add('', { id: 'job' });
  const worker = queue.work(({ attempt, complete }) =>
    attempt === 1 ? complete(failJob).catch(() => undefined) : failJob(),
  );
  tour.expect('the backoff', await listPauses(tour, queue, worker, 5), [1000, 2000, 4000, 8000, 'dead']);
  tour.expect('the warnings', tour.warnings.length, 5);
  const slow = bucket.queue(`${name}-slow`, ANY_JOB, { backoffMs: 0.75 * HOUR_MS });
  await slow.add('', { id: 'job' });
  tour.expect('a long backoff', await listPauses(tour, slow, slow.work(failJob), 2), [
    0.75 * HOUR_MS,
    HOUR_MS,
  ]);
}

async function awaitNewerWorker(tour: Tour): Promise<void> {
  const { bucket, name } = tour;
  await bucket.queue(name, ANY_JOB).add('invalid', { id: 'job' });
  const queue = bucket.queue(name, VALID_JOB, { attempts: 1 });
  const worker = queue.work(() => {});
  tour.expect('the offers', await listPauses(tour, queue, worker, 2), [FIRST_PAUSE_MS, FIRST_PAUSE_MS]);
  tour.expect('the warnings within a minute', tour.warnings.length, 1);
  tour.clock.advance(MINUTE_MS);
  await worker.idle();
  await worker.stop();
  tour.expect('the warnings after a minute', tour.warnings.length, 2);
  let errors = 0;
  tour.clock.advance(HOUR_MS);
  const listening = queue.work(() => {}, { onError: () => void errors++ });
  tour.expect('the offers after an hour', await listPauses(tour, queue, listening, 2), [
    LONGEST_PAUSE_MS,
    LONGEST_PAUSE_MS,
  ]);
  await listening.stop();
  tour.expect('the calls of onError, and the warnings', [errors, tour.warnings.length], [2, 2]);
  const newer = bucket.queue(name, ANY_JOB);
  await newer.work(() => {}).idle();
  tour.expect('the job after a newer worker has started', await newer.get('job'), undefined);
}

/** Resolves when a worker runs a job whose handler never ends. */
async function startEndlessJob(tour: Tour, queue: Queue) {
  const jobs: RunningJob<string>[] = [];
  const worker = queue.work((job) => {
    jobs.push(job);
    return hang();
  });
  await tour.waitFor('the job runs', () => jobs.length > 0);
  return { worker, jobs, signal: jobs[0]!.signal };
}

async function stopWorkers(tour: Tour): Promise<void> {
  const queue = tour.bucket.queue(tour.name, ANY_JOB);
  await queue.add('', { id: 'job' });
  const first = await startEndlessJob(tour, queue);
  void first.worker.stop();
  await tour.advance(STOP_WAIT_MS - 1);
  tour.expect('the signal within the wait', first.signal.aborted, false);
  await tour.advance(1);
  const { state, attempts } = (await queue.get('job')) ?? {};
  tour.expect('the returned job', [first.signal.aborted, state, attempts], [true, 'ready', 0]);

  const { worker } = await startEndlessJob(tour, queue);
  tour.intercept = hang;
  const stopping = worker.stop({ waitMs: 0 }).then(() => true);
  const hasStopped = await Promise.race([stopping, tour.instance.sleep(1.1 * RELEASE_WAIT_MS)]);
  tour.expect('a stop while the store does not respond', hasStopped, true);
}

async function outliveOutage(tour: Tour): Promise<void> {
  const queue = tour.bucket.queue(tour.name, ANY_JOB);
  await queue.add('');
  const { jobs, signal } = await startEndlessJob(tour, queue);
  const countOwnWarnings = () => tour.warnings.filter((warning) => !warning.includes(', job ')).length;
  await tour.settle();
  const outage = new QuoinError('UNREACHABLE', 'all nodes are down');
  tour.intercept = () => Promise.reject(outage);
  await tour.advance(LEASE_MS - 1000);
  tour.expect('within the lease', [signal.aborted, countOwnWarnings()], [false, 1]);
  await tour.advance(1000);
  tour.expect('after the lease', [signal.aborted, countOwnWarnings()], [true, 1]);
  await tour.advance(MINUTE_MS);
  // Only a commit gets through, so that a new job wakes the worker.
  tour.intercept = (command, send) => (command === 'quoin.exec' ? send() : Promise.reject(outage));
  await queue.add('');
  await tour.waitFor('a warning after a minute', () => countOwnWarnings() === 2);
  tour.intercept = undefined;
  await tour.waitFor('a job runs after the outage', () => jobs.length > 1);
}

async function completeAtTimeout(tour: Tour): Promise<void> {
  const { bucket, name } = tour;
  const timeoutMs = 1000;
  const queue = bucket.queue(name, ANY_JOB, { timeoutMs });
  await queue.add('', { id: 'job' });
  const worker = queue.work(({ complete }) => {
    tour.intercept = (command, send) => {
      if (command === 'quoin.exec') tour.clock.advance(timeoutMs);
      return send();
    };
    return complete((tx) => tx.set(name, 'done'));
  });
  await worker.idle();
  const outcome = [await queue.get('job'), await bucket.getText(name), tour.warnings];
  tour.expect('a job that times out during its commit', outcome, [undefined, 'done', []]);
}

async function ignoreTimeout(tour: Tour): Promise<void> {
  const timeoutMs = 1000;
  const queue = tour.bucket.queue(tour.name, ANY_JOB, { timeoutMs, attempts: 1 });
  for (const id of ['first', 'second']) await queue.add('', { id });
  const { jobs } = await startEndlessJob(tour, queue);
  await tour.advance(timeoutMs);
  await tour.waitFor('the next job runs beside the one that has timed out', () => jobs.length > 1);
  tour.expect('the job that has timed out', (await queue.get('first'))?.state, 'dead');
}

export const WORKER_TOURS: TourScripts = {
  'job retries': retryJobs,
  'waiting jobs': awaitNewerWorker,
  'worker stops': stopWorkers,
  'worker outages': outliveOutage,
  'late completions': completeAtTimeout,
  'ignored timeouts': ignoreTimeout,
};
