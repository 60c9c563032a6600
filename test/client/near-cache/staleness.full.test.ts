/** What a reader with a near cache can see while requests and change notifications are delayed, lost and reordered. */
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { QuoinError } from '../../../src/base/errors.js';
import type { Bucket } from '../../../src/client/bucket/bucket.js';
import { BucketHandle } from '../../../src/client/bucket/bucket-handle.js';
import { NearCaches } from '../../../src/client/near-cache/near-caches.js';
import { effort } from '../../support/effort.js';
import { seededRandom } from '../../support/seeded-random.js';
import { SlowCluster, sleep } from './slow-cluster.js';

const MAX_STALENESS_MS = 300;
const KEYS = ['a', 'b', 'c'];
const RUN_MS = 10_000;
/** With this seed, a slow read that is not cached returns a newer version than a later read that is. */
const OVERTAKEN_READ_SEED = 17;

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'Date', 'performance'] });
});
afterEach(() => {
  vi.useRealTimers();
});

/** Reads keys and checks each result against the oldest version allowed. */
class Reader {
  readonly failures: string[] = [];
  reads = 0;
  readonly #cluster: SlowCluster;
  readonly #bucket: Bucket;
  /** Acknowledged versions with the time from which on a reader must see them. */
  readonly #due: { readonly key: string; readonly version: number; readonly fromMs: number }[] = [];

  constructor(cluster: SlowCluster, bucket: Bucket) {
    this.#cluster = cluster;
    this.#bucket = bucket;
  }

  acknowledged(key: string, version: number, isOwn: boolean): void {
    this.#due.push({ key, version, fromMs: performance.now() + (isOwn ? 0 : MAX_STALENESS_MS) });
  }

  async read(key: string): Promise<void> {
    const startedAtMs = performance.now();
    const due = this.#due.filter((one) => one.key === key && one.fromMs <= startedAtMs);
    const least = Math.max(0, ...due.map(({ version }) => version));
    const entry = await this.#bucket.getEntry(key);
    this.reads++;
    // For an absent key it is unknown which deletion the reader saw, so assume the latest, in the reader's favour.
    const removed = this.#cluster.log.findLast(
      (written) => written.key === key && written.value === undefined,
    );
    const seen = entry?.version ?? removed?.version ?? 0;
    if (seen < least) this.failures.push(`${key} at ${startedAtMs}: saw ${seen}, after ${least}`);
    // Later reads must not return an older version.
    this.#due.push({ key, version: entry?.version ?? 0, fromMs: performance.now() });
  }
}

async function run(seed: number): Promise<{ reader: Reader; cluster: SlowCluster }> {
  const random = seededRandom(seed);
  const pick = <T>(list: readonly T[]): T => list[Math.floor(random() * list.length)]!;
  const cluster = new SlowCluster(random);
  const uncached = new BucketHandle(cluster);
  const bucket = new NearCaches().getHandle(uncached, { nearCache: { maxStalenessMs: MAX_STALENESS_MS } });
  const reader = new Reader(cluster, bucket);
  const endMs = performance.now() + RUN_MS;
  const repeat = async (pauseMs: number, work: () => Promise<unknown> | undefined): Promise<void> => {
    while (performance.now() < endMs) {
      await sleep(random() * pauseMs);
      await work();
    }
  };
  const write = async (writer: Bucket): Promise<void> => {
    const key = pick(KEYS);
    const options = cluster.observeWrite((version) => reader.acknowledged(key, version, writer === bucket));
    try {
      await (random() < 0.7 ? writer.set(key, 'value', options) : writer.delete(key, options));
    } catch (error) {
      if (!(error instanceof QuoinError)) throw error;
    }
  };
  const all = Promise.all([
    ...KEYS.map((key) => repeat(10, () => reader.read(key))),
    repeat(10, () => reader.read(pick(KEYS))),
    repeat(400, () => write(bucket)),
    repeat(400, () => write(uncached)),
    repeat(4000, async () => {
      if (random() < 0.5) cluster.cutUntilMs = performance.now() + random() * 1500;
      else cluster.lostBefore = cluster.log.length;
    }),
  ]);
  await vi.advanceTimersByTimeAsync(RUN_MS + 5000);
  await all;
  return { reader, cluster };
}

describe('a reader with a near cache', () => {
  test('stays within the staleness bound, reads its own writes, and reads monotonically', async () => {
    let [reads, asked] = [0, 0];
    const seeds = Array.from({ length: effort(10, 1) }, (_, index) => index + 1);
    for (const seed of new Set([...seeds, OVERTAKEN_READ_SEED])) {
      const { reader, cluster } = await run(seed);
      if (reader.failures.length > 0) expect.fail(`seed ${seed}: ${reader.failures.slice(0, 3).join('; ')}`);
      reads += reader.reads;
      asked += cluster.reads;
    }
    // Otherwise this would prove nothing.
    expect(asked).toBeLessThan(reads / 2);
  });
});
