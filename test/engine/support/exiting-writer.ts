/** Ends its process in the middle of a throttled commit: `node exiting-writer DIRECTORY main|worker exit|throw|terminate|crash|overflow`. */
import { isMainThread, parentPort } from 'node:worker_threads';
import type { DiskWrite } from '../../../src/engine/types.js';
import { GuardedWorker } from '../../../src/env/real/exit-guard.js';
import { writeOf } from './disk-writes.js';
import { openLmdb } from './lmdb.js';

const WRITES = 2000;
const [directory = '', thread, ending] = process.argv.slice(2);

function end(): void {
  if (ending === 'exit') process.exit(7);
  if (ending === 'overflow') for (const kept = []; ;) kept.push(new Array(100_000).fill(0.5));
  throw new Error('a defect');
}

function* generateWrites(): Generator<DiskWrite> {
  const endsItself = isMainThread || ending === 'crash' || ending === 'overflow';
  setImmediate(() => (endsItself ? end() : parentPort?.postMessage('writing')));
  for (let i = 0; i < WRITES; i++) yield writeOf(`key ${i}`, 'value');
}

if (isMainThread && thread === 'worker') {
  const worker = new GuardedWorker(new URL(import.meta.url), {
    argv: [directory, 'worker', ending],
    resourceLimits: { maxOldGenerationSizeMb: 48 },
  });
  if (ending === 'crash') worker.once('error', (error) => console.error(error));
  worker.once('message', ending === 'terminate' ? () => void worker.terminate() : end);
} else {
  const store = openLmdb(directory);
  store.openTable('a');
  const throttle = { writeCount: WRITES, dueShare: () => 0 };
  const commit = (): void =>
    store.commit({ tables: new Map([['a', generateWrites()]]), notes: new Map(), throttle }, commit);
  commit();
}
