/** Queues and watches during a rolling deploy: the real client and node of 0.9 beside today's. */
import { mkdtempSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { z } from 'zod';
import { type Release, unpackRelease } from '../../../bench/support/releases.js';
import { waitFor } from '../../../bench/support/wait.js';
import type { Bucket, Change, Changes } from '../../../src/index.js';
import type { TestStore } from '../../../src/testing/index.js';
import { connect } from '../../support/processes/applications.js';
import { createTestStore } from '../../support/processes/built-testing.js';
import { Fleet, TIMEOUT_MS } from '../../support/processes/fleet.js';

const HOUR_MS = 3_600_000;
const QUIET = { onError: () => undefined };

let directory: string;
let release: Release;
let store: TestStore;

/** The test runner would transform the modules of an `import`. */
const loadReleased = <Module>(path: string): Module =>
  createRequire(import.meta.url)(join(release.folder, 'dist/src', path)) as Module;

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'quoin-test-'));
  release = unpackRelease('0.9.0', join(directory, 'released'));
  store = await createTestStore();
});
beforeEach(() => store.reset());
afterAll(async () => {
  await store.close();
  rmSync(directory, { recursive: true, force: true });
});

function openBucket(version: 'released' | 'current', url = store.url): Bucket {
  const open =
    version === 'current' ? connect : loadReleased<{ connect: typeof connect }>('client/index.js').connect;
  const client = open({ nodes: [url] });
  onTestFinished(() => client.close());
  return client.bucket();
}

describe('a queue', () => {
  const listRefused = async () =>
    (await store.bucket().sortedSet('queue:q:refused').slice()).map(({ member }) => member);

  async function runWorker(bucket: Bucket, schema: z.ZodType): Promise<unknown[]> {
    const values: unknown[] = [];
    const worker = bucket
      .queue('q', schema, { whenInvalid: 'wait' })
      .work(({ value }) => values.push(value), QUIET);
    await worker.idle();
    await worker.stop();
    return values;
  }

  test.each([0, HOUR_MS])(
    'takes a job with a delay of %i ms for equal, whichever release has added it',
    async (delayMs) => {
      const [released, current] = (['released', 'current'] as const).map((one) =>
        openBucket(one).queue('q', z.number()),
      );
      await released!.add(1, { id: 'old', delayMs });
      await current!.add(1, { id: 'new', delayMs });
      expect(await current!.add(1, { id: 'old', delayMs })).toBeUndefined();
      expect(await released!.add(1, { id: 'new', delayMs })).toBeUndefined();
      await expect(current!.add(2, { id: 'old', delayMs })).rejects.toMatchObject({
        duplicate: { id: 'old' },
      });
      expect(await released!.get('new')).toMatchObject({ value: 1, attempts: 0 });
    },
  );

  test('lets a worker of 0.9 complete a refused job, and a later worker removes its id', async () => {
    const released = openBucket('released');
    await released.queue('q', z.string()).add('text', { id: 'a' });
    await runWorker(openBucket('current'), z.number());
    expect(await listRefused()).toEqual(['a']);
    await expect
      .poll(() => runWorker(released, z.string()), { timeout: 120_000, interval: 500 })
      .toEqual(['text']);
    // The id is used again, for a job that must not start early.
    await released.queue('q', z.string()).add('later', { id: 'a', delayMs: HOUR_MS });
    expect(await runWorker(openBucket('current'), z.string())).toEqual([]);
    expect(await listRefused()).toEqual([]);
  });

  test('offers long-refused jobs rarely, and at once to a starting worker only if it accepts them', async () => {
    const bucket = store.bucket();
    const texts = Array.from({ length: 120 }, (_, at) => `text ${at}`);
    const queue = bucket.queue('q', z.unknown());
    await bucket.transaction(async (tx) => {
      await tx.queue(queue).add(true, { id: 'never' });
      for (const text of texts) await tx.queue(queue).add(text);
    });
    await runWorker(bucket, z.number());
    await store.clock.advance(HOUR_MS);
    await runWorker(bucket, z.number());
    const { dueAt } = (await queue.get('never'))!;
    expect(Number(dueAt) - store.clock.now()).toBeGreaterThan(60_000);
    expect((await runWorker(bucket, z.string())).sort()).toEqual(texts.sort());
    expect([await listRefused(), await queue.get('never')]).toMatchObject([
      ['never'],
      { dueAt, attempts: 0 },
    ]);
    await queue.delete('never');
    expect(await listRefused()).toEqual([]);
  });
});

describe('a watch', () => {
  async function take(changes: Changes, count: number): Promise<Change[]> {
    const taken: Change[] = [];
    for await (const change of changes) if (taken.push(change) === count) break;
    return taken;
  }

  async function watchCommit(bucket: Bucket): Promise<Change[]> {
    const changes = bucket.watch();
    await changes.ready();
    await bucket.transaction((tx) => ['a', 'b', 'c'].map((key) => tx.set(key, '')));
    await bucket.set('d', '');
    return await take(changes, 4);
  }

  const resume = async (bucket: Bucket, { position: after }: Change, count: number): Promise<string> =>
    (await take(bucket.watch({ after }), count)).map(({ key }) => key).join('');

  test("of 0.9 gets one position for a commit from today's node, and both resume at each other's positions", async () => {
    const [released, current] = [openBucket('released'), openBucket('current')];
    const old = await watchCommit(released);
    expect(new Set(old.slice(0, 3).map(({ position }) => position)).size).toBe(1);
    expect(await resume(current, old[2]!, 1)).toBe('d');
    const [first] = await watchCommit(current);
    expect(await resume(released, first!, 3)).toBe('bcd');
  });

  test('resumes exactly at a node of 0.9, where a client of 0.9 repeats the commit', async () => {
    const fleet = await Fleet.prepare({
      nodes: 1,
      sections: { buckets: [{ name: 'default', keys: 'together' }] },
    });
    onTestFinished(() => fleet.stop());
    fleet.startNode('n1', { program: release.program });
    const url = `http://${fleet.node('n1').http}`;
    const [released, current] = [openBucket('released', url), openBucket('current', url)];
    await waitFor('the node to serve', TIMEOUT_MS, () => current.set('first', ''));
    const changes = await watchCommit(current);
    expect(changes.map(({ endsCommit }) => endsCommit)).toEqual([false, false, true, true]);
    expect(await resume(current, changes[0]!, 3)).toBe('bcd');
    expect(await resume(released, changes[0]!, 4)).toBe('abcd');
  });
});
