/**
 * Computes missing values for `Bucket.getOrSet`. One caller in a process computes a value while the others wait for it.
 *
 * Across processes, a marker key next to the value's key signals that the value is being computed. Its owner renews it, and it
 * expires soon after the owner dies. The marker only saves work: two processes may still compute the same value if one of them
 * was paused. Correctness rests on the last step alone, which writes the value only if the key is still absent.
 *
 * Eventual buckets have no compare-and-set, so there each process computes the value independently.
 */

import { QuoinError } from '../../base/errors.js';
import { abortableDelay, unlessAborted } from '../signals.js';
import { runOutside } from '../transactions/outer-calls.js';
import { type Bytes, copyToBuffer, type WriteOptions } from './bucket.js';
import { ComputationMarker, type MarkerBucket } from './computation-marker.js';

const INITIAL_BACKOFF_MS = 10;
const MAX_BACKOFF_MS = 200;
const NEVER = new AbortController().signal;

type Compute = () => Bytes | Promise<Bytes>;

export class Computations {
  /** The running computations, keyed by bucket and key. */
  readonly #running = new Map<string, Promise<Buffer>>();

  async getOrSet(
    bucket: MarkerBucket,
    key: Bytes,
    compute: Compute,
    options: WriteOptions = {},
  ): Promise<Buffer> {
    const own = copyToBuffer(key);
    const { signal = NEVER, ...others } = options;
    const existing = await bucket.get(own, { signal });
    if (existing !== undefined) return existing;
    const name = `${bucket.name} ${own.toString('latin1')}`;
    let running = this.#running.get(name);
    if (running === undefined) {
      // Other callers may wait for the same computation, so it has neither the signal nor the transaction of this one.
      running = runOutside(() => new Computation(bucket, own, compute, others).run());
      this.#running.set(name, running);
      const forget = (): unknown => this.#running.delete(name);
      running.then(forget, forget);
    }
    return Buffer.from(await unlessAborted(running, signal));
  }
}

class Computation {
  readonly #bucket: MarkerBucket;
  readonly #key: Buffer;
  readonly #marker: ComputationMarker;
  readonly #compute: Compute;
  readonly #options: WriteOptions;

  constructor(bucket: MarkerBucket, key: Buffer, compute: Compute, options: WriteOptions) {
    this.#bucket = bucket;
    this.#key = key;
    this.#marker = new ComputationMarker(bucket, key);
    this.#compute = compute;
    this.#options = options;
  }

  async run(): Promise<Buffer> {
    for (let pauseMs = INITIAL_BACKOFF_MS; ; pauseMs = Math.min(MAX_BACKOFF_MS, pauseMs * 2)) {
      const isMine = await this.#mark();
      if (isMine === undefined) return await this.#computeAlone();
      if (isMine) return await this.#computeForAll();
      const existing = await this.#bucket.get(this.#key);
      if (existing !== undefined) return existing;
      await abortableDelay(pauseMs, NEVER);
    }
  }

  /** Tries to acquire the marker. Returns false if another process holds it, and undefined if the bucket has no compare-and-set. */
  async #mark(): Promise<boolean | undefined> {
    try {
      return await this.#marker.acquire();
    } catch (error) {
      if (error instanceof QuoinError && error.code === 'READ_MODIFY_WRITE') return undefined;
      throw error;
    }
  }

  async #computeAlone(): Promise<Buffer> {
    const value = copyToBuffer(await this.#compute());
    await this.#bucket.set(this.#key, value, this.#options);
    return value;
  }

  async #computeForAll(): Promise<Buffer> {
    try {
      // The marker's previous owner may have written the value just before releasing it.
      let value = await this.#bucket.get(this.#key);
      if (value !== undefined) return value;
      const computed = copyToBuffer(await this.#compute());
      while (value === undefined) {
        const version = await this.#bucket.compareAndSet(this.#key, 'absent', computed, this.#options);
        value = version === undefined ? await this.#bucket.get(this.#key) : computed;
      }
      return value;
    } finally {
      await this.#marker.release();
    }
  }
}
