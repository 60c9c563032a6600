/** The simulated storage of disk engines. */
import { expect, it } from 'vitest';
import { SimulatedDisk } from '../../sim/env/disk.js';
import { SeededRandom } from '../../sim/env/random.js';
import { NodeStorage } from '../../sim/env/storage.js';
import { commitTo } from '../../src/engine/repair/salvaged-store.js';
import { NodeWorld } from '../support/nodes/nodes.js';

/** The slowest disk that a seed draws. */
const SYNC_MEAN_MS = 25;
const WRITES = 5000;

it('takes seconds for a large checkpoint on a slow disk, and still divides a small one after it', async () => {
  const world = new NodeWorld('storage', 1);
  const { scheduler } = world;
  const machine = world.machines[0]!;
  const random = new SeededRandom('storage');
  const faults = { syncFailureRate: 0, syncMeanMs: SYNC_MEAN_MS, slowSyncRate: 0 };
  const files = new SimulatedDisk(scheduler, random.fork('files'), faults);
  const storage = new NodeStorage(random, SYNC_MEAN_MS, machine.disk, files);
  const { env, process } = machine.start();
  const store = storage.open(env.clock, process);
  await world.settled(store.recover!());
  store.openTable('table');
  const checkpoint = async (writeCount: number): Promise<{ tookMs: number; commits: number }> => {
    const writes = Array.from({ length: writeCount }, (_, keyHash) => {
      const key = Buffer.from(`key-${keyHash}`);
      return { keyHash, key, value: key, version: 1, expiresAtMs: 0 };
    });
    const [beganMs, commitsBefore] = [scheduler.nowMs, storage.commits];
    await world.settled(
      commitTo(store, {
        tables: new Map([['table', writes]]),
        notes: new Map([['note', Buffer.from('note')]]),
        throttle: { writeCount, dueShare: () => 1 },
      }),
    );
    return { tookMs: scheduler.nowMs - beganMs, commits: storage.commits - commitsBefore };
  };
  expect((await checkpoint(WRITES)).tookMs).toBeLessThan(3000);
  expect(storage.stores[0]!.tables.get('table')?.count).toBe(WRITES);
  // The commit point, two transactions with writes, and the note that they are applied.
  expect((await checkpoint(5)).commits).toBe(4);
});
