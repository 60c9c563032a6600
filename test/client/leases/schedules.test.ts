/** Scheduled jobs in virtual time, which starts at a full minute. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { QuoinError } from '../../../src/base/errors.js';
import { CronTimes } from '../../../src/client/locks/cron-times.js';
import { LastRun } from '../../../src/client/locks/last-run.js';
import type { ScheduledRun, ScheduleOptions } from '../../../src/client/locks/options.js';
import { openTimedBucket } from '../../support/fakes/timed-bucket.js';
import { hang, observe, pass, settle, sleep } from '../../support/fakes/virtual-time.js';

const MINUTE_MS = 60_000;
const START_MS = Date.UTC(2030, 0, 1);
const toTime = (minute: number): string => new Date(START_MS + minute * MINUTE_MS).toISOString();

/** The job runs each minute. `lastMinute` is that of its recorded run. */
async function openSchedule(lastMinute?: number) {
  const { bucket, connect, closing } = openTimedBucket();
  if (lastMinute !== undefined) await bucket.set('tick:last', toTime(lastMinute));
  const minutes: number[] = [];
  const errors: unknown[] = [];
  const start = (options: ScheduleOptions = {}, work?: (run: ScheduledRun) => unknown) =>
    bucket.once(
      'tick',
      '* * * * *',
      (run) => {
        minutes.push((run.time.getTime() - START_MS) / MINUTE_MS);
        return work?.(run);
      },
      { onError: (error) => errors.push(error), ...options },
    );
  return { bucket, other: connect(), closing, minutes, errors, start };
}

test('a new job records when it was scheduled, and runs at each later time and not before', async () => {
  const { bucket, minutes, start } = await openSchedule();
  const job = start();
  await pass(MINUTE_MS - 1);
  expect([minutes, await bucket.getText('tick:last'), job.next?.toISOString()]).toEqual([
    [],
    toTime(0),
    toTime(1),
  ]);
  await pass(MINUTE_MS + 1);
  expect([minutes, await bucket.getText('tick:last')]).toEqual([[1, 2], toTime(2)]);
});

test('a job reads its record only when it is due, and follows a clock that is set forward', async () => {
  const { bucket, minutes, start } = await openSchedule(0);
  start();
  await settle();
  const getEntry = vi.spyOn(bucket, 'getEntry');
  await pass(MINUTE_MS + 29_000);
  getEntry.mockClear();
  await pass(31_000 - 1);
  expect(getEntry).not.toHaveBeenCalled();
  await pass(2);
  vi.setSystemTime(START_MS + 10 * MINUTE_MS);
  await pass(30_000);
  expect(minutes).toEqual([1, 2, 10]);
});

test('a job does not run at a time that another process has recorded while it waited for the lock', async () => {
  const { bucket, other, minutes, start } = await openSchedule(-1);
  const { transport } = bucket;
  const join = vi.spyOn(transport, 'joinLockQueue').mockImplementationOnce(async (...args) => {
    await other.set('tick:last', toTime(0));
    return await transport.joinLockQueue(...args);
  });
  start({ ttlMs: 5000 });
  await pass(1000);
  expect([minutes, join.mock.calls[0]?.[1].ttlMs]).toEqual([[], 5000]);
});

test('a run holds the lock of its job, whose token it gets', async () => {
  const { bucket, other, start } = await openSchedule(-1);
  start({}, async ({ token }) => {
    const lock = await other
      .lock(Buffer.from('tick:last'), () => 'held', { waitMs: 0 })
      .catch(({ code }: QuoinError) => code);
    await bucket.set('result', lock, { token });
  });
  await settle();
  expect(await bucket.getText('result')).toBe('TIMEOUT');
});

test.each([
  [1000, [0]],
  [999, []],
])(
  'with a maxDelayMs of %i, a job that is a second late runs at %j, and records the time',
  async (maxDelayMs, expected) => {
    const { bucket, minutes, start } = await openSchedule(-5);
    await pass(1000);
    start({ maxDelayMs });
    await settle();
    expect([minutes, await bucket.getText('tick:last')]).toEqual([expected, toTime(0)]);
  },
);

test.each([
  ['at-least-once', -1],
  ['at-most-once', 0],
] as const)(
  'with %s, a running job has recorded minute %i, and one that throws counts as done',
  async (runs, minute) => {
    const { bucket, errors, start } = await openSchedule(-1);
    start({ runs }, async () => {
      throw new Error(await bucket.getText('tick:last'));
    });
    await settle();
    expect([errors, await bucket.getText('tick:last')]).toEqual([[new Error(toTime(minute))], toTime(0)]);
  },
);

test('a slow run does not set back the time that its successor has recorded', async () => {
  const { bucket, other, errors, start } = await openSchedule(-1);
  start({}, () => other.set('tick:last', toTime(1)));
  await settle();
  expect([await bucket.getText('tick:last'), errors]).toEqual([toTime(1), []]);
});

test.each(['NO_LEADER', 'OUTCOME_UNKNOWN', 'LOCK_LOST'] as const)(
  'a job tries again a second after %s',
  async (code) => {
    const { bucket, minutes, errors, start } = await openSchedule(-1);
    vi.spyOn(bucket, 'getEntry').mockRejectedValueOnce(new QuoinError(code, 'failed'));
    start();
    await pass(999);
    expect(minutes).toEqual([]);
    await pass(1);
    expect([minutes, errors]).toEqual([[0], []]);
  },
);

test.each(['NOT_PERMITTED', 'UNKNOWN_BUCKET', 'DIRECTORY_LOST', 'CLOSED'] as const)(
  'a job reports %s once, and runs again when that has passed',
  async (code) => {
    const { bucket, minutes, errors, start } = await openSchedule(-1);
    const getEntry = vi.spyOn(bucket, 'getEntry').mockRejectedValue(new QuoinError(code, 'failed'));
    start();
    await pass(10 * MINUTE_MS);
    getEntry.mockRestore();
    await pass(MINUTE_MS);
    expect([minutes, errors]).toMatchObject([[10, 11], [{ code }]]);
  },
);

test.each(['keeps', 'loses'])(
  'a job whose record fails retries only that, if it %s its lock meanwhile',
  async (lock) => {
    const { bucket, other, minutes, start } = await openSchedule(-1);
    const write = vi.spyOn(bucket, 'compareAndSet').mockRejectedValue(new QuoinError('NO_LEADER', 'failed'));
    start();
    await pass(1500);
    await expect(other.lock(Buffer.from('tick:last'), () => {}, { waitMs: 0 })).rejects.toThrow(
      'others have held',
    );
    if (lock === 'loses') await other.delete('{lock:tick:last}');
    await pass(20_000);
    write.mockRestore();
    await pass(2000);
    expect([minutes, await bucket.getText('tick:last')]).toEqual([[0], toTime(0)]);
  },
);

test('an onError that throws neither repeats a run nor ends the job', async () => {
  const { minutes, start } = await openSchedule(-1);
  const warning = vi.spyOn(process, 'emitWarning').mockReturnValue();
  onTestFinished(() => warning.mockRestore());
  const fail = (): never => {
    throw new Error('failed');
  };
  start({ onError: fail }, fail);
  await pass(MINUTE_MS);
  expect(minutes).toEqual([0, 1]);
});

test('the rejection of an async onError becomes a warning', async () => {
  const { start } = await openSchedule(-1);
  const warning = vi.spyOn(process, 'emitWarning').mockReturnValue();
  onTestFinished(() => warning.mockRestore());
  const error = new Error('the report has failed');
  start({ onError: () => Promise.reject(error) }, () => Promise.reject(new Error('the run has failed')));
  await pass(MINUTE_MS);
  expect(warning).toHaveBeenCalledWith(error);
});

test.each(['stop', 'its signal', 'the end of its client'])(
  '%s interrupts a run, which stays due and is no error',
  async (cause) => {
    const { bucket, closing, minutes, errors, start } = await openSchedule(-1);
    const getEntry = vi.spyOn(bucket, 'getEntry');
    const write = vi.spyOn(bucket, 'compareAndSet');
    const ending = new AbortController();
    const job = start({ signal: ending.signal }, ({ signal }) =>
      sleep(1000).then(() => signal.throwIfAborted()),
    );
    await settle();
    getEntry.mockClear();
    if (cause === 'stop') observe(job.stop());
    else (cause === 'its signal' ? ending : closing).abort();
    await pass(2 * MINUTE_MS);
    expect([minutes, errors, job.next, write.mock.calls, getEntry.mock.calls]).toEqual([
      [0],
      [],
      undefined,
      [],
      [],
    ]);
  },
);

test('stop ends the wait for the lock without an error', async () => {
  const { bucket, minutes, errors, start } = await openSchedule(-1);
  vi.spyOn(bucket.transport, 'joinLockQueue').mockImplementation(hang);
  const job = start();
  await settle();
  await job.stop();
  expect([minutes, errors]).toEqual([[], []]);
});

test('a run that deletes its record does not move it', async () => {
  const { bucket, errors, start } = await openSchedule(-1);
  start({}, () => bucket.delete('tick:last'));
  await settle();
  expect([await bucket.has('tick:last:quoin'), errors]).toEqual([false, []]);
});

test('stop resolves only when the run has ended', async () => {
  const { start } = await openSchedule(-1);
  const job = start({}, () => sleep(1000));
  await settle();
  const stopping = observe(job.stop());
  await pass(999);
  expect(stopping.outcome).toBe('pending');
  await pass(1);
  expect(stopping.outcome).toBeUndefined();
});

test.each([
  ['at-least-once', [1]],
  ['at-most-once', []],
] as const)(
  'with %s, a job whose record the application has overwritten runs at %j',
  async (runs, expected) => {
    const { bucket, minutes, start } = await openSchedule(0);
    start({ runs });
    await settle();
    await bucket.set('tick:last', 'mine');
    await pass(MINUTE_MS);
    expect([minutes, await bucket.getText('tick:last'), await bucket.getText('tick:last:quoin')]).toEqual([
      expected,
      'mine',
      toTime(1),
    ]);
  },
);

describe('the record of a job that has moved', () => {
  test.each([
    ['follows a later run of an earlier release', -1, -1],
    ['ignores an earlier time at the usual key', -3, -2],
    ['ignores a future time at the usual key', 1, -2],
  ])('%s', async (_, usual, expected) => {
    const { bucket } = await openSchedule(usual);
    await bucket.set('tick:last:quoin', toTime(-2));
    expect(await new LastRun(bucket, 'tick', () => {}).read(START_MS)).toMatchObject({
      key: 'tick:last:quoin',
      timeMs: Date.parse(toTime(expected)),
    });
  });

  test('is not needed by a user who may read only the usual key', async () => {
    const { bucket, other, minutes, start } = await openSchedule(-1);
    vi.spyOn(bucket, 'getEntry').mockImplementation((key) =>
      key === 'tick:last' ? other.getEntry(key) : Promise.reject(new QuoinError('NOT_PERMITTED', 'denied')),
    );
    start();
    await settle();
    expect(minutes).toEqual([0]);
  });
});

test('the latest cron time is after the start of its interval, and may be its end', () => {
  const daily = new CronTimes('0 0 * * *', 'UTC');
  const DAY_MS = 86_400_000;
  const intervals = [
    [-DAY_MS, 0],
    [0, DAY_MS - 1],
    [-3 * DAY_MS, DAY_MS - 1],
  ] as const;
  expect(intervals.map(([after, until]) => daily.latestBetween(START_MS + after, START_MS + until))).toEqual([
    START_MS,
    undefined,
    START_MS,
  ]);
});

test('a job follows its time zone', async () => {
  const { bucket } = await openSchedule();
  const job = bucket.once('tick', '0 3 * * *', () => {}, { timeZone: 'Europe/Berlin' });
  onTestFinished(() => job.stop());
  expect(job.next?.toISOString()).toBe(toTime(120));
});

test('a recorded time in the future is reported once, and the job runs again when the key is deleted', async () => {
  const { bucket, minutes, errors, start } = await openSchedule(1000);
  start();
  await pass(2 * MINUTE_MS);
  expect([minutes, errors]).toMatchObject([
    [],
    [{ key: 'tick:last', remedy: expect.stringContaining('delete') }],
  ]);
  await bucket.delete('tick:last');
  await pass(MINUTE_MS);
  expect([minutes, errors.length]).toEqual([[3], 1]);
});

test('a job cannot wait for its own lock, which other code may take', async () => {
  const { bucket, errors, start } = await openSchedule();
  start({}, () => bucket.lock('other:last', () => bucket.lock('tick:last', () => {})));
  await pass(MINUTE_MS + 1000);
  expect(errors).toMatchObject([{ code: 'WRONG_ARGUMENTS', key: 'tick:last' }]);
  expect(await bucket.lock('tick:last', () => 'held')).toBe('held');
});
