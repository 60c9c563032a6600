/** What an application does with tables, transactions and queues. The loads run on any build, so this file imports only types of Quoin. */
import { readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import * as z from 'zod';
import type { Bucket } from '../../src/client/index.js';
import type { Load } from '../compare/rounds.js';
import type { Tally } from '../compare/totals.js';

export const CALLERS = 50;
export const STORED_ROWS = 2000;
export const PAGE_ROWS = 20;
export const BULK_ROWS = 100;
export const IMPORTED_ROWS = 1000;
export const TEAMS = 50;
const READS_PER_UPDATE = 100;
const FIRST_JOBS = 200;
const PAUSE_MS = 3;
const EARLIER_READS = 3;

const User = z.object({ id: z.int(), email: z.string(), team: z.int(), name: z.string(), visits: z.int() });
type User = z.infer<typeof User>;

export function toUser(id: number): User {
  return { id, email: `user${id}@example.com`, team: id % TEAMS, name: 'Ada Lovelace', visits: 0 };
}

export type ApplicationLoad = Pick<Load<Tally>, 'setUp' | 'run'>;

/** Each caller calls at least once. `call` gets the number of earlier calls, and the number of its caller. */
export function repeatCall(
  callers: number,
  call: (count: number, caller: number) => unknown,
): ApplicationLoad {
  let count = 0;
  return {
    async run(seconds) {
      const [before, startedMs] = [count, performance.now()];
      const repeat = async (_: unknown, caller: number): Promise<void> => {
        do await call(count++, caller);
        while (performance.now() - startedMs < seconds * 1000);
      };
      await Promise.all(Array.from({ length: callers }, repeat));
      return { amount: count - before, weight: (performance.now() - startedMs) / 1000 };
    },
  };
}

/** One caller repeats a call that handles many rows. The load counts the rows, because a rate of a few calls would be too coarse. */
export function repeatForRows(rows: number, call: () => unknown): ApplicationLoad {
  const load = repeatCall(1, call);
  return {
    async run(seconds) {
      const { amount, weight } = await load.run(seconds);
      return { amount: amount * rows, weight };
    },
  };
}

/** A load's `setUp` is called before each of its runs. This one works only before the first. */
function once(setUp: () => Promise<unknown>): () => Promise<unknown> {
  let started: Promise<unknown> | undefined;
  return () => (started ??= setUp());
}

/** A read that finds nothing would be measured as a fast one. */
export function checkFound(isFound: boolean): void {
  if (!isFound) throw new Error('a read has not found what was stored');
}

/** The pauses between the calls do not count, so the rate is the inverse of a call's duration. */
function spaceCalls(call: (count: number) => Promise<unknown>): ApplicationLoad {
  let count = 0;
  return {
    async run(seconds) {
      const [before, endMs] = [count, performance.now() + seconds * 1000];
      let callsMs = 0;
      do {
        await delay(PAUSE_MS);
        const startedMs = performance.now();
        await call(count++);
        callsMs += performance.now() - startedMs;
      } while (performance.now() < endMs);
      return { amount: count - before, weight: callsMs / 1000 };
    },
  };
}

/** Makes no call, and measures the milliseconds of CPU time that all threads use in a second. */
const idle: ApplicationLoad = {
  async run(seconds) {
    const [before, startedMs] = [process.cpuUsage(), performance.now()];
    await delay(seconds * 1000);
    const { user, system } = process.cpuUsage(before);
    return { amount: (user + system) / 1000, weight: (performance.now() - startedMs) / 1000 };
  },
};

/** Makes no call, and measures the megabytes of the process without its mapped files. */
const memory: ApplicationLoad = {
  run() {
    const kilobytes = Number(/^RssAnon:\s*(\d+)/m.exec(readFileSync('/proc/self/status', 'latin1'))?.[1]);
    return Promise.resolve({ amount: (1024 * kilobytes) / 1e6, weight: 1 });
  },
};

/** Makes one call a second, and measures the CPU time as `idle` does. */
function callRarely(call: (count: number) => Promise<unknown>): ApplicationLoad {
  let count = 0;
  return {
    async run(seconds) {
      const measured = idle.run(seconds);
      for (let second = 0; second < seconds; second++) await Promise.all([call(count++), delay(1000)]);
      return measured;
    },
  };
}

/** Adds what most applications keep running: a worker without jobs, a watch, and a key that expires later. */
function withBackground(bucket: Bucket, load: ApplicationLoad): ApplicationLoad {
  const start = async (): Promise<void> => {
    await bucket.set('session', 'open', { ttlMs: 3_600_000 });
    bucket.queue('rare-jobs', z.string()).work(() => {});
    const changes = bucket.watch({ prefix: 'user:' });
    const follow = async (): Promise<void> => {
      for await (const change of changes) checkFound(change !== undefined);
    };
    follow().catch((error: unknown) => {
      if ((error as { code?: string }).code !== 'CLOSED') throw error;
    });
  };
  return { ...load, setUp: once(start) };
}

interface JobLibrary {
  add(count: number): Promise<unknown>;
  work(onJob: () => void, onError: (error: unknown) => void): { stop(): Promise<void> };
}

/** The jobs do nothing. The clock runs from the first job to the last, so adding them and connecting the worker do not count. */
export function completeJobs(library: JobLibrary): ApplicationLoad {
  let [rate, amount] = [0, 0];
  return {
    async setUp(seconds) {
      for (amount = 0; amount < Math.max(FIRST_JOBS, rate * seconds); amount += CALLERS)
        await library.add(CALLERS);
    },
    async run() {
      let worker: ReturnType<JobLibrary['work']> | undefined;
      const weight = await new Promise<number>((resolve, reject) => {
        let [count, startedMs] = [0, 0];
        worker = library.work(() => {
          if (++count === 1) startedMs = performance.now();
          if (count === amount) resolve((performance.now() - startedMs) / 1000);
        }, reject);
      }).finally(() => worker?.stop());
      rate = amount / weight;
      return { amount, weight };
    },
  };
}

function completeQuoinJobs(bucket: Bucket, concurrency: number): ApplicationLoad {
  const queue = bucket.queue(`jobs-${concurrency}`, z.object({ to: z.string() }));
  return completeJobs({
    add: (length) => Promise.all(Array.from({ length }, () => queue.add({ to: 'ada' }))),
    work: (onJob, onError) => queue.work(onJob, { concurrency, onError }),
  });
}

export function declareUsers(bucket: Bucket, name: string) {
  return bucket.table(name, User, {
    key: ['id'],
    unique: { byEmail: ['email'] },
    indexes: { byTeam: ['team'] },
  });
}

/** Stores the rows and keys that the loads read, and returns the loads by name. */
export async function prepareQuoinLoads(bucket: Bucket) {
  const users = declareUsers(bucket, 'users');
  let rows = 0;
  const insertBulk = () =>
    bucket.transaction(async (tx) => {
      for (let count = 0; count < BULK_ROWS; count++) await tx.table(users).insert(toUser(rows++));
    });
  const setKey = (count: number) => bucket.set(`user:${count % BULK_ROWS}`, JSON.stringify(toUser(count)));
  const getKey = async (count: number) =>
    checkFound((await bucket.get(`user:${count % BULK_ROWS}`)) !== undefined);
  const getRow = async (count: number) => checkFound((await users.get(count % STORED_ROWS)) !== undefined);
  const readPage = async (count: number): Promise<void> => {
    const range = { prefix: [count % TEAMS], limit: PAGE_ROWS } as const;
    const page: User[] = [];
    for await (const { value } of users.index('byTeam').entries(range)) page.push(value);
    checkFound(page.length === PAGE_ROWS);
  };
  const readAll = async (): Promise<void> => {
    let count = 0;
    for await (const { value } of users.entries({ limit: STORED_ROWS })) if (value.id === count) count++;
    checkFound(count === STORED_ROWS);
  };
  const light = callRarely((count) => (count % 2 === 0 ? setKey(count) : getKey(count)));
  const sessions = bucket.table('sessions', User, { key: ['id'] });
  const storeSessions = once(() =>
    sessions.setMany(
      Array.from({ length: STORED_ROWS }, (_, id) => toUser(id)),
      { ttlMs: 3_600_000 },
    ),
  );
  // A run makes fewer calls than there are rows, so it would never meet a row again, as a server that has been running does.
  const useRows = once(async () => {
    for (let count = 0; count < EARLIER_READS * STORED_ROWS; count++) await getRow(count);
  });
  const hash = bucket.hash('visits');
  await users.prepare();
  // The directory may have been filled by an earlier process.
  rows = await users.count();
  while (rows < STORED_ROWS) await insertBulk();
  await Promise.all(Array.from({ length: BULK_ROWS }, (_, count) => setKey(count)));

  return {
    'get-1': repeatCall(1, getKey),
    get: repeatCall(CALLERS, getKey),
    'set-1': repeatCall(1, setKey),
    set: repeatCall(CALLERS, setKey),
    transaction: repeatCall(CALLERS, (_, caller) =>
      bucket.transaction(async (tx) => {
        const key = `counter:${caller}`;
        tx.set(key, String(Number((await tx.getText(key)) ?? 0) + 1));
      }),
    ),
    'row-1': repeatCall(1, getRow),
    row: repeatCall(CALLERS, getRow),
    'row-spaced': { ...spaceCalls(getRow), setUp: useRows },
    'row-any': repeatCall(1, async () =>
      checkFound((await users.get(Math.floor(Math.random() * rows))) !== undefined),
    ),
    'row-updated': repeatCall(1, (count) =>
      count % READS_PER_UPDATE === 0
        ? users.update((count / READS_PER_UPDATE) % STORED_ROWS, { visits: count })
        : getRow(count),
    ),
    'row-ttl': {
      ...repeatCall(1, async (count) => checkFound((await sessions.get(count % STORED_ROWS)) !== undefined)),
      setUp: storeSessions,
    },
    // No field is asked for twice, so no earlier reply helps.
    'field-first': {
      ...repeatCall(1, (count) => hash.get(String(count))),
      setUp: () => hash.set('first', '1'),
    },
    memory,
    idle,
    light,
    'light-worker': withBackground(bucket, light),
    'insert-1': repeatCall(1, () => users.insert(toUser(rows++))),
    insert: repeatCall(CALLERS, () => users.insert(toUser(rows++))),
    bulk: repeatCall(1, insertBulk),
    'set-many': repeatForRows(IMPORTED_ROWS, () =>
      users.setMany(Array.from({ length: IMPORTED_ROWS }, () => toUser(rows++))),
    ),
    page: repeatCall(1, readPage),
    loop: repeatForRows(STORED_ROWS, readAll),
    unique: repeatCall(1, async (count) =>
      checkFound((await users.index('byEmail').get(toUser(count % STORED_ROWS).email)) !== undefined),
    ),
    'jobs-1': completeQuoinJobs(bucket, 1),
    'jobs-50': completeQuoinJobs(bucket, CALLERS),
  };
}

export type ApplicationLoadName = keyof Awaited<ReturnType<typeof prepareQuoinLoads>>;
