/** The loads on jobs that run in the order of their keys, for Quoin and for a queue in a table of `node:sqlite`. */
import type { DatabaseSync } from 'node:sqlite';
import * as z from 'zod';
import type { Bucket } from '../../src/client/index.js';
import { type ApplicationLoad, BULK_ROWS, CALLERS, checkFound, completeJobs, repeatCall } from './loads.js';

/** In the large loads, this many jobs wait behind one that does not end. */
const HELD_JOBS = 10_000;
const HELD_USER = -1;

export const ORDERED_JOB_LOADS = {
  'add of an ordered job': 'ordered-add',
  [`add of an ordered job behind ${HELD_JOBS.toLocaleString('en-US')}`]: 'ordered-add-large',
  'ordered jobs of one key': 'ordered-jobs-1',
  [`ordered jobs of ${CALLERS} keys`]: 'ordered-jobs',
  [`ordered jobs of ${CALLERS} keys, beside ${HELD_JOBS.toLocaleString('en-US')} blocked ones`]:
    'ordered-jobs-large',
} as const;

type OrderedJobLoadName = (typeof ORDERED_JOB_LOADS)[keyof typeof ORDERED_JOB_LOADS];
type OrderedJobLoads = Record<OrderedJobLoadName, ApplicationLoad>;

interface OrderedQueue {
  /** Adds a job for each user in one commit. */
  add(users: readonly number[]): Promise<unknown>;
  /** Makes the first job of `HELD_USER` dead. */
  hold(): Promise<void>;
  work(concurrency: number, onJob: () => void, onError: (error: unknown) => void): { stop(): Promise<void> };
}

function withHeldJobs(queue: OrderedQueue, load: ApplicationLoad): ApplicationLoad {
  let filled: Promise<void> | undefined;
  const fill = async (): Promise<void> => {
    for (let count = 0; count < HELD_JOBS; count += BULK_ROWS)
      await queue.add(Array.from({ length: BULK_ROWS }, () => HELD_USER));
    await queue.hold();
  };
  return {
    ...load,
    async setUp(seconds) {
      filled ??= fill();
      await filled;
      await load.setUp?.(seconds);
    },
  };
}

function createLoads(openQueue: (name: string) => OrderedQueue): OrderedJobLoads {
  const runJobs = (queue: OrderedQueue, keys: number): ApplicationLoad =>
    completeJobs({
      add: (length) => queue.add(Array.from({ length }, (_, at) => at % keys)),
      work: (onJob, onError) => queue.work(keys, onJob, onError),
    });
  const [fresh, long, held] = [openQueue('fresh'), openQueue('long'), openQueue('held')];
  return {
    'ordered-add': repeatCall(1, (count) => fresh.add([count])),
    'ordered-add-large': withHeldJobs(
      long,
      repeatCall(1, () => long.add([HELD_USER])),
    ),
    'ordered-jobs-1': runJobs(openQueue('single'), 1),
    'ordered-jobs': runJobs(openQueue('many'), CALLERS),
    'ordered-jobs-large': withHeldJobs(held, runJobs(held, CALLERS)),
  };
}

/** It declares nothing before a load runs, because a build before 0.10 rejects `orderedBy`. */
export function createOrderedJobLoads(bucket: Bucket): OrderedJobLoads {
  const schema = z.object({ user: z.int() });
  return createLoads((name) => {
    const declare = () => bucket.queue(`ordered-${name}`, schema, { orderedBy: 'user', attempts: 1 });
    let declared: ReturnType<typeof declare> | undefined;
    const getQueue = () => (declared ??= declare());
    return {
      add: (users) =>
        bucket.transaction(async (tx) => {
          for (const user of users) await tx.queue(getQueue()).add({ user });
        }),
      async hold() {
        await using worker = getQueue().work(() => Promise.reject(new Error('held')), { onError: () => {} });
        await worker.idle();
      },
      work: (concurrency, onJob, onError) => getQueue().work(onJob, { concurrency, onError }),
    };
  });
}

/** As in Quoin, a job's start and its end are commits, which the jobs that run side by side share. */
export function createSqliteOrderedJobLoads(database: DatabaseSync): OrderedJobLoads {
  const commit = <Result>(work: () => Result): Result => {
    database.exec('BEGIN');
    const result = work();
    database.exec('COMMIT');
    return result;
  };
  const prepareQueue = (table: string) => {
    database.exec(`
      CREATE TABLE ${table} (id INTEGER PRIMARY KEY, user INTEGER, state TEXT);
      CREATE INDEX ${table}_user ON ${table} (user);
      CREATE INDEX ${table}_ready ON ${table} (id) WHERE state = 'ready'`);
    return {
      insert: database.prepare(`INSERT INTO ${table} (user, state)
        VALUES (:user, iif(EXISTS (SELECT 1 FROM ${table} WHERE user = :user), 'blocked', 'ready'))`),
      take: database.prepare(`UPDATE ${table} SET state = 'running'
        WHERE id IN (SELECT id FROM ${table} WHERE state = 'ready' ORDER BY id LIMIT ?) RETURNING id, user`),
      remove: database.prepare(`DELETE FROM ${table} WHERE id = ?`),
      unblock: database.prepare(
        `UPDATE ${table} SET state = 'ready' WHERE id = (SELECT min(id) FROM ${table} WHERE user = ?)`,
      ),
    };
  };
  return createLoads((name) => {
    // The tables are created late, so that they do not count towards the size of the other loads' files.
    let prepared: ReturnType<typeof prepareQueue> | undefined;
    const getQueue = () => (prepared ??= prepareQueue(`jobs_${name}`));
    return {
      add(users) {
        const { insert } = getQueue();
        return Promise.resolve(commit(() => users.map((user) => insert.run({ user }))));
      },
      hold: () => Promise.resolve(checkFound(getQueue().take.all(1).length === 1)),
      work(concurrency, onJob) {
        const { take, remove, unblock } = getQueue();
        for (let jobs = take.all(concurrency); jobs.length > 0; jobs = take.all(concurrency)) {
          const taken = jobs;
          for (const _job of taken) onJob();
          commit(() => taken.map(({ id, user }) => [remove.run(id!), unblock.run(user!)]));
        }
        return { stop: () => Promise.resolve() };
      },
    };
  });
}
