/**
 * Tables beside the plain calls, and the queue beside BullMQ, from one process against three nodes. The two loads of a pair
 * alternate in short runs, so that a change in the machine's speed meets both.
 */
import * as z from 'zod';
import { type Bucket, open } from '../../src/client/index.js';
import type { Part } from '../compare/part.js';
import { QuoinCluster } from '../support/quoin-cluster.js';
import { median } from '../support/statistics.js';
import { measureJobRate } from '../types/bullmq.js';

const ROWS = 1000;
const CALLERS = 50;
const FIRST_JOBS = 100;
const ADDED_AT_ONCE = 100;
const WARM_UP_ROUNDS = 2;
/** No round begins that would end after this time, unless none has counted yet. */
const BUDGET_MS = 75_000;
const User = z.object({ id: z.int(), email: z.string(), team: z.int(), name: z.string() });

/** Runs for about the given time, and returns its rate per second. */
type TimedLoad = (durationMs: number) => Promise<number>;

export interface PairRates {
  readonly name: string;
  readonly rates: number[];
  readonly baselineRates: number[];
}

const toUser = (id: number) => ({ id, email: `user${id}@example.com`, team: id % 100, name: 'Ada' });

function repeatCall(callers: number, call: (count: number) => Promise<unknown>): TimedLoad {
  return async (durationMs) => {
    const startedAtMs = performance.now();
    let count = 0;
    const repeat = async (): Promise<void> => {
      while (performance.now() - startedAtMs < durationMs) await call(count++);
    };
    await Promise.all(Array.from({ length: callers }, repeat));
    return (count * 1000) / (performance.now() - startedAtMs);
  };
}

function sizeByLastRate(run: (jobCount: number) => Promise<number>): TimedLoad {
  let rate = 0;
  return async (durationMs) => {
    rate = await run(Math.max(FIRST_JOBS, Math.round((rate * durationMs) / 1000)));
    return rate;
  };
}

/** As for BullMQ, the jobs do nothing, and are added before the clock starts. */
async function measureQueueRate(bucket: Bucket, workerCount: number, jobCount: number): Promise<number> {
  const queue = bucket.queue('mails', z.object({ to: z.string() }));
  for (let left = jobCount; left > 0; left -= ADDED_AT_ONCE)
    await Promise.all(Array.from({ length: Math.min(left, ADDED_AT_ONCE) }, () => queue.add({ to: 'ada' })));
  const startedAtMs = performance.now();
  const workers: { stop(): Promise<void> }[] = [];
  await new Promise<void>((resolve, onError) => {
    let left = jobCount;
    while (workers.length < workerCount)
      workers.push(queue.work(() => --left === 0 && resolve(), { onError }));
  }).finally(() => Promise.all(workers.map((worker) => worker.stop())));
  return (jobCount * 1000) / (performance.now() - startedAtMs);
}

async function preparePairs(bucket: Bucket, port: number): Promise<[string, TimedLoad, TimedLoad][]> {
  const users = bucket.table('users', User, {
    key: ['id'],
    unique: { byEmail: ['email'] },
    indexes: { byTeam: ['team'] },
  });
  await users.prepare();
  let [rows, keys] = [0, 0];
  const addRow = () => users.set(toUser(rows++));
  const addKey = () => bucket.set(`user:${keys}`, JSON.stringify(toUser(keys++)));
  while (rows < ROWS)
    await Promise.all(Array.from({ length: CALLERS }, () => Promise.all([addRow(), addKey()])));
  return [1, CALLERS].flatMap((count): [string, TimedLoad, TimedLoad][] => [
    [
      `read by a unique index beside get, ${count} at once`,
      repeatCall(count, (at) => users.index('byEmail').get(toUser(at % ROWS).email)),
      repeatCall(count, (at) => bucket.get(`user:${at % ROWS}`)),
    ],
    [
      `new row with two indexes beside set, ${count} at once`,
      repeatCall(count, addRow),
      repeatCall(count, addKey),
    ],
    [
      `jobs beside BullMQ, ${count} ${count === 1 ? 'worker' : 'workers'}`,
      sizeByLastRate((jobCount) => measureQueueRate(bucket, count, jobCount)),
      sizeByLastRate((jobCount) => measureJobRate(port, count, jobCount)),
    ],
  ]);
}

export const application: Part<readonly PairRates[]> = {
  name: 'application',
  async measure({ options: { rounds, seconds }, say }) {
    const deadlineMs = performance.now() + BUDGET_MS;
    const durationMs = Math.min(seconds, 10) * 60;
    const cluster = await QuoinCluster.start();
    try {
      await using store = await open(cluster.nodes.map(({ http }) => `http://${http}`).join());
      const pairs = await preparePairs(store.bucket(), await cluster.findLeaderPort());
      const figures = pairs.map(([name]): PairRates => ({ name, rates: [], baselineRates: [] }));
      for (let round = 1 - Math.min(WARM_UP_ROUNDS, rounds - 1); round <= rounds; round++) {
        const startedAtMs = performance.now();
        for (const [at, [name, load, baseline]] of pairs.entries()) {
          const [rate, baselineRate] = [await load(durationMs), await baseline(durationMs)];
          if (round < 1) continue;
          figures[at]!.rates.push(rate);
          figures[at]!.baselineRates.push(baselineRate);
          say(`round ${round}/${rounds}  ${name}  ${Math.round(rate)}/s, ${Math.round(baselineRate)}/s`);
        }
        if (round >= 1 && 2 * performance.now() - startedAtMs > deadlineMs) break;
      }
      return figures;
    } finally {
      await cluster.stop();
    }
  },
  tables: (figures) => [
    {
      title: 'Tables and the queue from one process: medians of the rounds',
      rows: [
        ['', 'a second', 'beside', 'ratio'],
        ...figures.map(({ name, rates, baselineRates }) => [
          name,
          median(rates).toFixed(0),
          median(baselineRates).toFixed(0),
          median(rates.map((rate, round) => rate / baselineRates[round]!)).toFixed(2),
        ]),
      ],
    },
  ],
};
