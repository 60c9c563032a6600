/** The tours of `docs/develop/locks.md`. */
import type { ScheduledRun, ScheduleOptions } from '../../../src/client/locks/options.js';
import { DeliberateError } from '../write-outcomes.js';
import { catchCode, DAY_MS, HOUR_MS, hang, type Tour, type TourScripts } from './tour.js';

/** This zone has no summer time. */
const ZONE = { name: 'Asia/Tokyo', offsetHours: 9 };
const LONG_LEASE = { ttlMs: HOUR_MS };
const [SHORTEST_TTL_MS, DEFAULT_TTL_MS] = [1000, 10_000];

async function takeLocks(tour: Tour): Promise<void> {
  const { bucket, name } = tour;
  const take = () => bucket.delete(`{lock:${name}}`);
  const held = await bucket.lock(name, LONG_LEASE);
  const { token } = held;
  const other = tour.openBucket();
  await other.set(name, 'passed on', { token });
  await take();
  for (const write of [
    () => other.set(name, 'lost', { token }),
    () => other.hash(`${name}:hash`).set('field', 'lost', { token }),
  ])
    tour.expect('a write of the former holder', await catchCode(write()), 'LOCK_LOST');
  tour.expect('the guarded value', await bucket.getText(name), 'passed on');
  tour.expect('the release', await catchCode(held.release()), 'LOCK_LOST');
  tour.expect('the call', await catchCode(bucket.lock(name, take, LONG_LEASE)), 'LOCK_LOST');

  const { signal } = await bucket.lock(name, LONG_LEASE);
  const waiter = catchCode(other.lock(name, { ttlMs: SHORTEST_TTL_MS }));
  await tour.settle();
  await take();
  tour.expect('the error of a waiter', await waiter, undefined);
  await tour.advance(0.4 * HOUR_MS);
  tour.expect('the signal after a renewal', signal.aborted, true);
}

async function keepToLeases(tour: Tour): Promise<void> {
  const { bucket, name } = tour;
  for (const ttlMs of [SHORTEST_TTL_MS - 1, HOUR_MS + 1])
    tour.expect(`a lease of ${ttlMs} ms`, await catchCode(bucket.lock(name, { ttlMs })), 'WRONG_ARGUMENTS');
  tour.expect('the result of lock', await bucket.lock(name, () => 'result', LONG_LEASE), 'result');
  const { signal } = await bucket.lock(name);
  tour.intercept = hang;
  await tour.advance(0.75 * DEFAULT_TTL_MS);
  tour.expect('the signal within the default lease', signal.aborted, false);
  await tour.advance(0.2 * DEFAULT_TTL_MS);
  tour.expect('the signal before that lease ends', signal.aborted, true);
}

/** Schedules a daily job that has missed three runs, and throws. Returns what has happened. */
async function missRuns(tour: Tour, dueMs: number, options: ScheduleOptions): Promise<unknown[]> {
  const { bucket } = tour;
  const name = `${tour.name}:${options.maxDelayMs}`;
  await bucket.set(`${name}:last`, new Date(dueMs - 3 * DAY_MS).toISOString());
  const events: unknown[] = [];
  const job = bucket.once(
    name,
    `0 ${(new Date(dueMs).getUTCHours() + ZONE.offsetHours) % 24} * * *`,
    ({ time }) => {
      events.push(time.getTime());
      throw new Error('the job fails');
    },
    { ...options, ...LONG_LEASE, timeZone: ZONE.name, onError: () => void events.push('onError') },
  );
  await tour.settle();
  await job.stop();
  return events;
}

async function mergeMissedRuns(tour: Tour): Promise<void> {
  // The latest missed run is between two and three hours late.
  const dueMs = (Math.floor(tour.clock.wallMs() / HOUR_MS) - 2) * HOUR_MS;
  tour.expect('without maxDelayMs', await missRuns(tour, dueMs, {}), [dueMs, 'onError']);
  tour.expect('within maxDelayMs', await missRuns(tour, dueMs, { maxDelayMs: 4 * HOUR_MS }), [
    dueMs,
    'onError',
  ]);
  tour.expect('beyond maxDelayMs', await missRuns(tour, dueMs, { maxDelayMs: HOUR_MS }), []);
}

async function stopSchedules(tour: Tour): Promise<void> {
  const { bucket, clock, name } = tour;
  const runs: ScheduledRun[] = [];
  let endRun = (): void => {};
  const work = async (run: ScheduledRun): Promise<void> => {
    if (runs.push(run) === 2)
      await new Promise<void>((resolve) => {
        endRun = resolve;
      });
    throw new DeliberateError(`${name} fails`);
  };
  const job = bucket.once(name, '0 0 * * *', work, LONG_LEASE);
  const midnightMs = (Math.floor(clock.wallMs() / DAY_MS) + 1) * DAY_MS;
  tour.expect('the next run', job.next?.getTime(), midnightMs);
  await tour.advance(midnightMs - clock.wallMs());
  tour.expect('the runs and warnings of a job that throws', [runs.length, tour.warnings.length], [1, 1]);

  await tour.advance(DAY_MS);
  const stopping = job.stop().then(() => 'stopped');
  tour.expect('a stop during a run', await Promise.race([stopping, tour.settle()]), undefined);
  tour.expect('the signal of that run', runs[1]?.signal.aborted, true);
  endRun();
  await stopping;

  const ending = new AbortController();
  tour.openBucket().once(name, '0 0 * * *', work, { ...LONG_LEASE, signal: ending.signal });
  await tour.settle();
  ending.abort();
  await tour.advance(DAY_MS);
  const days = runs.map(({ time }) => (time.getTime() - midnightMs) / DAY_MS);
  tour.expect('the days of all runs', days, [0, 1, 1]);
}

export const LOCK_TOURS: TourScripts = { 'taken locks': takeLocks, 'lock leases': keepToLeases };
export const SCHEDULE_TOURS: TourScripts = {
  'missed runs': mergeMissedRuns,
  'schedule stops': stopSchedules,
};
