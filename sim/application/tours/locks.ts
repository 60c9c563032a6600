/** The tours of `docs/develop/locks.md`. */
import type { JobOptions } from '../../../src/client/locks/options.js';
import { catchCode, type Tour } from './tour.js';

const HOUR_MS = 3_600_000;
/** This zone has no summer time. */
const ZONE = { name: 'Asia/Tokyo', offsetHours: 9 };
const POLL_MS = 20;
const TTL_MS = 1500;

export async function tourLocks(tour: Tour): Promise<void> {
  const { bucket, name } = tour;
  const expect = tour.expect.bind(tour, 'taken locks');
  const held = await bucket.lock(name, { ttlMs: TTL_MS });
  const { token } = held;
  await bucket.delete(`{lock:${name}}`);
  expect('a write of the former holder', await catchCode(bucket.set(name, 'lost', { token })), 'LOCK_LOST');
  expect('the guarded value', await bucket.getText(name), undefined);
  // The holder learns of its loss at its next renewal.
  for (let waitedMs = 0; waitedMs < TTL_MS && !held.signal.aborted; waitedMs += POLL_MS)
    await tour.instance.sleep(POLL_MS);
  expect('the release', await catchCode(held.release()), 'LOCK_LOST');
}

/** Schedules a daily job that has missed three runs, and throws. Returns what has happened once its record has changed. */
async function missRuns(tour: Tour, dueMs: number, options: JobOptions): Promise<unknown[]> {
  const { bucket, instance } = tour;
  const name = `${tour.name}:${options.maxDelayMs}`;
  const [record, lastRun] = [`${name}:last`, new Date(dueMs - 72 * HOUR_MS).toISOString()];
  await bucket.set(record, lastRun);
  const events: unknown[] = [];
  const job = bucket.once(
    name,
    `0 ${(new Date(dueMs).getUTCHours() + ZONE.offsetHours) % 24} * * *`,
    ({ time }) => {
      events.push(time.getTime());
      throw new Error('the job fails');
    },
    { ...options, timeZone: ZONE.name, onError: () => void events.push('onError') },
  );
  while ((await bucket.getText(record)) === lastRun) await instance.sleep(POLL_MS);
  await job.stop();
  return events;
}

export async function tourSchedules(tour: Tour): Promise<void> {
  const expect = tour.expect.bind(tour, 'missed runs');
  // The latest missed run is between two and three hours late.
  const dueMs = (Math.floor(tour.instance.clock.wallMs() / HOUR_MS) - 2) * HOUR_MS;
  expect('within maxDelayMs', await missRuns(tour, dueMs, { maxDelayMs: 4 * HOUR_MS }), [dueMs, 'onError']);
  expect('beyond maxDelayMs', await missRuns(tour, dueMs, { maxDelayMs: HOUR_MS }), []);
}
