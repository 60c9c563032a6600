/**
 * The key that tells other processes that a value is being computed: `KEY:computing`, empty and with a short time to live. If the
 * application uses that key itself, the marker is `KEY:computing:quoin`.
 *
 * Invariant: the marker is renewed and removed by its version, so an application's value at its key is never changed.
 */

import { QuoinError } from '../../base/errors.js';
import { runOutside } from '../transactions/outer-calls.js';
import type { Bucket } from './bucket.js';
import { FALLBACK_SUFFIX, MARKER_SUFFIX } from './derived-keys.js';
import { hasErrorCode, quoteKeyText, toKeyText } from './key-errors.js';

const TTL_MS = 5000;
const RENEWAL_MS = 1000;

export interface MarkerBucket extends Bucket {
  deleteVersion(key: Buffer, version: number): Promise<void>;
}

export class ComputationMarker {
  readonly #bucket: MarkerBucket;
  #key: Buffer;
  #isFallback = false;
  /** Resolves to the version of this process's marker after the latest renewal, or to undefined if it has none. */
  #version: Promise<number | undefined> = Promise.resolve(undefined);
  #renewal: ReturnType<typeof setInterval> | undefined;
  #observed = { version: 0, sinceMs: 0 };

  constructor(bucket: MarkerBucket, key: Buffer) {
    this.#bucket = bucket;
    this.#key = Buffer.concat([key, Buffer.from(MARKER_SUFFIX)]);
  }

  /** Returns false if another process holds the marker. Rejects with READ_MODIFY_WRITE in an eventual bucket. */
  async acquire(): Promise<boolean> {
    this.#version = this.#write('absent');
    if ((await this.#version) !== undefined) {
      // A test's fake timers fire in the context of the code that advances them.
      this.#renewal = setInterval(() => runOutside(() => this.#renew()), RENEWAL_MS);
      return true;
    }
    if (!(await this.#isForeign())) return false;
    if (this.#isFallback)
      throw new QuoinError(
        'WRONG_TYPE',
        `getOrSet marks its work in the key ${quoteKeyText(this.#key)}, which holds another value`,
        { key: toKeyText(this.#key) },
      );
    this.#key = Buffer.concat([this.#key, Buffer.from(FALLBACK_SUFFIX)]);
    this.#isFallback = true;
    return await this.acquire();
  }

  /** Never rejects: a marker that cannot be removed soon expires. */
  async release(): Promise<void> {
    clearInterval(this.#renewal);
    const version = await this.#version;
    if (version !== undefined) await this.#bucket.deleteVersion(this.#key, version).catch(() => undefined);
  }

  #write(expected: number | 'absent'): Promise<number | undefined> {
    return this.#bucket.compareAndSet(this.#key, expected, '', { ttlMs: TTL_MS });
  }

  #renew(): void {
    this.#version = this.#version.then((version) =>
      version === undefined ? undefined : this.#write(version).catch(() => undefined),
    );
  }

  async #isForeign(): Promise<boolean> {
    try {
      const entry = await this.#bucket.getEntry(this.#key);
      if (entry === undefined) return false;
      const nowMs = performance.now();
      if (entry.version !== this.#observed.version)
        this.#observed = { version: entry.version, sinceMs: nowMs };
      // A real marker would have been renewed or have expired by then.
      const isStale = nowMs - this.#observed.sinceMs > 2 * TTL_MS;
      return entry.value.length > 0 || entry.expiresAt === undefined || isStale;
    } catch (error) {
      if (hasErrorCode(error, 'WRONG_TYPE')) return true;
      throw error;
    }
  }
}
