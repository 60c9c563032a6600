/** Jobs a second that BullMQ's workers take from a queue and complete. The jobs do nothing, and the workers run in this process. */
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { installPackages, PACKAGES_FOLDER } from '../support/redis-packages.js';

const ADDED_AT_ONCE = 500;
const RUN_TIMEOUT_MS = 120_000;

/** The parts of BullMQ that are used here. It is not a package of this project, so its types are not at hand. */
interface Connected {
  waitUntilReady(): Promise<unknown>;
  on(event: 'error', listener: (error: Error) => void): unknown;
  close(): Promise<void>;
}

interface JobQueue extends Connected {
  addBulk(jobs: readonly object[]): Promise<unknown>;
}

interface JobWorker extends Connected {
  run(): Promise<void>;
  on(event: 'error' | 'completed', listener: (error: Error) => void): unknown;
}

interface BullMqPackage {
  readonly Queue: new (name: string, options: object) => JobQueue;
  readonly Worker: new (name: string, work: () => Promise<void>, options: object) => JobWorker;
}

export const loadBullMq = (): BullMqPackage =>
  createRequire(join(PACKAGES_FOLDER, 'package.json'))('bullmq') as BullMqPackage;

let queueCount = 0;

/** Each call uses a new queue, whose jobs are added before the clock starts. It starts when `untimedCount` further jobs are completed. */
export async function measureJobRate(
  port: number,
  workerCount: number,
  jobCount: number,
  untimedCount = 0,
): Promise<number> {
  await installPackages();
  const { Queue, Worker } = loadBullMq();
  const name = `bench-${++queueCount}`;
  const connection = { host: '127.0.0.1', port };
  const queue = new Queue(name, { connection });
  const workers = Array.from(
    { length: workerCount },
    () => new Worker(name, () => Promise.resolve(), { connection, autorun: false }),
  );
  try {
    const job = { name: 'job', data: { to: 'ada' }, opts: { removeOnComplete: true } };
    for (let left = jobCount + untimedCount; left > 0; left -= ADDED_AT_ONCE)
      await queue.addBulk(Array.from({ length: Math.min(left, ADDED_AT_ONCE) }, () => job));
    await Promise.all(workers.map((worker) => worker.waitUntilReady()));
    let startedMs = performance.now();
    await complete(workers, jobCount + untimedCount, (left) => {
      if (left === jobCount) startedMs = performance.now();
    });
    return (jobCount * 1000) / (performance.now() - startedMs);
  } finally {
    await Promise.all([queue, ...workers].map((each) => each.close()));
  }
}

function complete(
  workers: readonly JobWorker[],
  jobCount: number,
  onCompleted: (left: number) => void,
): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  return new Promise<void>((resolve, reject) => {
    let left = jobCount;
    timer = setTimeout(
      () => reject(new Error(`${left} of ${jobCount} jobs were not completed`)),
      RUN_TIMEOUT_MS,
    );
    for (const worker of workers) {
      worker.on('error', reject);
      worker.on('completed', () => {
        onCompleted(--left);
        if (left === 0) resolve();
      });
      worker.run().catch(reject);
    }
  }).finally(() => clearTimeout(timer));
}
