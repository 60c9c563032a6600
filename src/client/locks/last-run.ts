/**
 * The record of a job's latest settled time. It is at `NAME:last`, where clients of all releases look for it. If the application
 * uses that key too, the record moves to `NAME:last:quoin` and stays there.
 *
 * Invariant: a value that is not a time is never overwritten.
 */
import { QuoinError } from '../../base/errors.js';
import type { Bucket } from '../bucket/bucket.js';
import { FALLBACK_SUFFIX, LAST_RUN_SUFFIX, parseRunTime } from '../bucket/derived-keys.js';
import { hasErrorCode, quoteKeyText } from '../bucket/key-errors.js';

export interface RunRecord {
  readonly key: string;
  readonly version: number | 'absent';
  /** Undefined if no time is recorded yet. */
  readonly timeMs: number | undefined;
}

export class LastRun {
  /** The usual key of the record, which is also the name of the job's lock. */
  readonly key: string;
  readonly #fallbackKey: string;
  readonly #bucket: Bucket;
  readonly #report: (error: QuoinError) => void;

  constructor(bucket: Bucket, name: string, report: (error: QuoinError) => void) {
    this.key = `${name}${LAST_RUN_SUFFIX}`;
    this.#fallbackKey = `${this.key}${FALLBACK_SUFFIX}`;
    this.#bucket = bucket;
    this.#report = report;
  }

  async read(nowMs: number, signal?: AbortSignal): Promise<RunRecord> {
    const [usual, fallback] = await Promise.all([
      this.#readKey(this.key, signal),
      this.#readKey(this.#fallbackKey, signal),
    ]);
    if (fallback?.timeMs !== undefined) {
      // A client whose rights cover only the usual key may have run the job since.
      const usualMs = usual?.timeMs ?? 0;
      return usualMs > fallback.timeMs && usualMs <= nowMs ? { ...fallback, timeMs: usualMs } : fallback;
    }
    const record = usual ?? fallback;
    if (record !== undefined) return record;
    throw this.#toCollisionError(`and cannot use ${quoteKeyText(this.#fallbackKey)} either`);
  }

  /** Returns false if the record has changed since it was read. */
  async write({ key, version }: Omit<RunRecord, 'timeMs'>, timeMs: number): Promise<boolean> {
    const value = new Date(timeMs).toISOString();
    const expiry = { ttlMs: Number.POSITIVE_INFINITY };
    const isWritten = (await this.#bucket.compareAndSet(key, version, value, expiry)) !== undefined;
    if (isWritten && key === this.#fallbackKey && version === 'absent')
      this.#report(this.#toCollisionError(`so it now uses ${quoteKeyText(key)}`));
    return isWritten;
  }

  /** Leaves the usual key to the application. Does nothing if the record has moved already. */
  async move(timeMs: number): Promise<void> {
    await this.write({ key: this.#fallbackKey, version: 'absent' }, timeMs);
  }

  /** Returns undefined if the key cannot hold the record. */
  async #readKey(key: string, signal: AbortSignal | undefined): Promise<RunRecord | undefined> {
    try {
      const entry = await this.#bucket.getEntry(key, { signal });
      if (entry === undefined) return { key, version: 'absent', timeMs: undefined };
      const timeMs = parseRunTime(entry.value);
      return timeMs === undefined ? undefined : { key, version: entry.version, timeMs };
    } catch (error) {
      // A user's rights may cover only the usual key.
      if (hasErrorCode(error, 'WRONG_TYPE') || (key !== this.key && hasErrorCode(error, 'NOT_PERMITTED')))
        return undefined;
      throw error;
    }
  }

  #toCollisionError(outcome: string): QuoinError {
    return new QuoinError(
      'WRONG_TYPE',
      `a job keeps its time in the key ${quoteKeyText(this.key)}, which the application has written, ${outcome}`,
      {
        key: this.key,
        remedy: 'Rename the job or the key.',
      },
    );
  }
}
