/** Requests that join, renew or leave the wait queue of a lock (`docs/http.md`). */
import { HttpCall, unexpectedAnswer } from '../calls/call.js';
import { percentEncode, queryOf } from '../calls/http-encoding.js';
import { jsonObjectOf } from '../transport/http-errors.js';
import type { HttpAnswer, HttpRequest } from '../transport/http-exchange.js';
import type { LockPlace, PlaceWish } from './lock-queue.js';

/** Each attempt gets this fraction of the lease, so that several nodes can be tried before it expires. */
const ATTEMPTS_PER_LEASE = 5;

abstract class PlaceCall<Result> extends HttpCall<Result> {
  readonly #bucket: string;
  readonly #name: Buffer;

  constructor(bucket: string, name: Buffer) {
    super();
    this.#bucket = bucket;
    this.#name = name;
  }

  override get bucket(): string {
    return this.#bucket;
  }

  get isWrite(): boolean {
    return true;
  }

  get sizeBytes(): number {
    return this.#name.length;
  }

  protected requestWith(method: 'POST' | 'DELETE', query: Parameters<typeof queryOf>[0]): HttpRequest {
    const path = `/v1/locks/${this.#bucket}${queryOf({ key: percentEncode(this.#name), ...query })}`;
    return { method, path, headers: {}, body: undefined, waits: true };
  }
}

export class TakePlaceCall extends PlaceCall<LockPlace> {
  readonly #wish: PlaceWish;

  constructor(bucket: string, name: Buffer, wish: PlaceWish) {
    super(bucket, name);
    this.#wish = wish;
  }

  /** Renewing an existing queue entry is idempotent. */
  override get isRepeatable(): boolean {
    return this.#wish.token !== 0;
  }

  override get silenceMs(): number {
    return this.#wish.waitMs + this.#wish.ttlMs / ATTEMPTS_PER_LEASE;
  }

  request(): HttpRequest {
    const { token, ttlMs, waitMs } = this.#wish;
    const wait = waitMs === 0 ? undefined : `${waitMs}ms`;
    return this.requestWith('POST', { ttl: `${ttlMs}ms`, wait, token: token === 0 ? undefined : token });
  }

  resultOfAnswer({ body }: HttpAnswer): LockPlace {
    const { token, held } = jsonObjectOf(body) ?? {};
    if (typeof token !== 'number' || typeof held !== 'boolean') throw unexpectedAnswer('no place in a queue');
    return { token, isHeld: held };
  }
}

export class LeavePlaceCall extends PlaceCall<void> {
  readonly #token: number;

  constructor(bucket: string, name: Buffer, token: number) {
    super(bucket, name);
    this.#token = token;
  }

  override get isRepeatable(): boolean {
    return true;
  }

  request(): HttpRequest {
    return this.requestWith('DELETE', { token: this.#token });
  }

  resultOfAnswer(): void {}
}
