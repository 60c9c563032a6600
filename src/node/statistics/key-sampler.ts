/**
 * Estimates which keys this node's clients use most.
 *
 * Each window begins by sampling every request, and halves its sampling rate whenever it has taken `SAMPLES_PER_RATE` more keys.
 * A sample counts for the requests that it stands for. So a light load is counted exactly, time and memory grow only with the
 * logarithm of a heavy one, and all other requests cost a decrement.
 */
import type { Request } from '../../replication/request.js';
import { touchedKeys } from '../routing/touched-keys.js';

const WINDOW_MS = 10_000;
const SAMPLES_PER_RATE = 256;
/** Further keys of one request are ignored. */
const MAX_KEYS_PER_REQUEST = 128;
/** Longer keys are counted by their beginning. */
const MAX_KEY_BYTES = 1024;
/** Fewer samples of a key may be chance, which would show a rare key as a hot one. */
const MIN_SAMPLES = 4;
/** A node that has just started divides by this time. */
const MIN_ELAPSED_MS = 1000;

type SampledRequest = Pick<Request, 'definition' | 'args'> & { readonly bucket: { readonly id: number } };

export interface SampledKey {
  readonly bucketId: number;
  readonly key: Buffer;
  readonly isTruncated: boolean;
  /** Requests per second. */
  readonly reads: number;
  readonly writes: number;
}

interface Sample {
  readonly bucketId: number;
  /** The key as latin-1 text. It has one byte more than `MAX_KEY_BYTES` if it is truncated. */
  readonly key: string;
  readonly isWritten: boolean;
  readonly weight: number;
}

export class KeySampler {
  #samples: Sample[] = [];
  #previousSamples: readonly Sample[] = [];
  #startedAtMs: number | undefined;
  #previousStartedAtMs = 0;
  #nowMs = 0;
  /** The mean distance between sampled requests. */
  #interval = 1;
  #countdown = 1;
  /** The sampler has a generator of its own, so that it draws nothing from the seed of a simulated run. */
  #randomState = 1;

  count(request: SampledRequest): void {
    if (--this.#countdown === 0) this.#sample(request);
  }

  #sample({ definition, args, bucket }: SampledRequest): void {
    const samples = this.#samples;
    const maxLength = samples.length + MAX_KEYS_PER_REQUEST;
    for (const { key, isWritten } of touchedKeys(definition, args)) {
      // A slice of a string would keep all of it in memory.
      const kept =
        key.length > MAX_KEY_BYTES
          ? Buffer.from(key, 'latin1').toString('latin1', 0, MAX_KEY_BYTES + 1)
          : key;
      if (samples.push({ bucketId: bucket.id, key: kept, isWritten, weight: this.#interval }) === maxLength)
        break;
    }
    this.#interval = 2 ** Math.floor(samples.length / SAMPLES_PER_RATE);
    // A fixed distance would see only one key of a client that repeats the same few requests.
    this.#randomState = (Math.imul(this.#randomState, 1_664_525) + 1_013_904_223) >>> 0;
    this.#countdown = 1 + Math.floor((this.#randomState / 2 ** 32) * (2 * this.#interval - 1));
  }

  /** Must be called regularly, with the monotonic time. */
  tick(nowMs: number): void {
    this.#nowMs = nowMs;
    if (this.#startedAtMs !== undefined && nowMs - this.#startedAtMs < WINDOW_MS) return;
    this.#previousStartedAtMs = this.#startedAtMs ?? nowMs;
    this.#previousSamples = this.#samples;
    this.#startedAtMs = nowMs;
    this.#samples = [];
    this.#interval = 1;
    this.#countdown = 1;
  }

  /** Returns the keys of this window and the previous one, the busiest first. */
  list(): SampledKey[] {
    const sums = new Map<
      string,
      { bucketId: number; key: string; count: number; reads: number; writes: number }
    >();
    let isExact = true;
    for (const { bucketId, key, isWritten, weight } of [...this.#previousSamples, ...this.#samples]) {
      const id = `${bucketId} ${key}`;
      const sum = sums.get(id) ?? { bucketId, key, count: 0, reads: 0, writes: 0 };
      sums.set(id, sum);
      sum.count++;
      sum[isWritten ? 'writes' : 'reads'] += weight;
      isExact &&= weight === 1;
    }
    const elapsedSeconds = Math.max(this.#nowMs - this.#previousStartedAtMs, MIN_ELAPSED_MS) / 1000;
    return [...sums.values()]
      .filter(({ count }) => isExact || count >= MIN_SAMPLES)
      .map(({ bucketId, key, reads, writes }) => ({
        bucketId,
        key: Buffer.from(key.slice(0, MAX_KEY_BYTES), 'latin1'),
        isTruncated: key.length > MAX_KEY_BYTES,
        reads: reads / elapsedSeconds,
        writes: writes / elapsedSeconds,
      }))
      .sort((left, right) => right.reads + right.writes - left.reads - left.writes);
  }
}
