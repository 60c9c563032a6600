/** A worker that meets the deliveries of deleted and replaced jobs. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import { abortableDelay } from '../../../src/client/signals.js';
import type { StructureBucket } from '../../../src/client/transactions/structures.js';
import { openWay } from '../../support/bucket-ways.js';
import { FakeStore } from '../../support/fake-store.js';

const JOBS = 400;

test.each([
  ['deleted', 1],
  ['deleted', 50],
  ['replaced', 1],
] as const)(
  '%s jobs cost a worker with %i slots few writes, and each other job runs once',
  async (fate, concurrency) => {
    const open = await openWay('an embedded node', {}, new FakeStore());
    onTestFinished(() => open.close());
    const bucket = open.bucket() as StructureBucket;
    // Fake nodes cannot wait.
    vi.spyOn(bucket, 'waitUntilReady').mockImplementation((_, waitMs, signal) =>
      abortableDelay(waitMs, signal).then(() => false),
    );
    const queue = bucket.queue('q', z.number());
    const kept = [5, 200, JOBS - 1];
    await bucket.transaction(async (tx) => {
      for (let value = 0; value < JOBS; value++) {
        const isKept = kept.includes(value);
        const id = fate === 'replaced' && !isKept ? String(JOBS - 1) : String(value);
        await tx.queue(queue).add(value, { id, replace: true });
        if (fate === 'deleted' && !isKept) await tx.queue(queue).delete(id);
      }
    });
    const node = open.nodes[0]!;
    node.recording = true;
    const values: number[] = [];
    const worker = queue.work(({ value }) => values.push(value), { concurrency });
    await worker.idle();
    await worker.stop();
    const writes = node.requests.filter(({ definition }) => definition.flags.includes('write'));
    expect(writes.length).toBeLessThan(JOBS / 10);
    expect(values.sort((a, b) => a - b)).toEqual(kept);
    expect(await queue.counts()).toEqual({ ready: 0, running: 0, delayed: 0, dead: 0 });
  },
);
