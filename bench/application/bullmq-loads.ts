/** The loads on queues of `loads.ts`, for BullMQ. */
import { loadBullMq } from '../types/bullmq.js';
import { CALLERS, completeJobs } from './loads.js';

export function openBullMq(port: number) {
  const { Queue, Worker } = loadBullMq();
  const connection = { host: '127.0.0.1', port };
  const queue = new Queue('jobs', { connection });
  const job = { name: 'job', data: { to: 'ada' }, opts: { removeOnComplete: true } };
  const createLoad = (concurrency: number) =>
    completeJobs({
      add: (length) => queue.addBulk(Array.from({ length }, () => job)),
      work(onJob, onError) {
        const worker = new Worker('jobs', () => Promise.resolve(onJob()), { connection, concurrency });
        worker.on('error', onError);
        return { stop: () => worker.close() };
      },
    });
  return { loads: { 'jobs-1': createLoad(1), 'jobs-50': createLoad(CALLERS) }, close: () => queue.close() };
}
