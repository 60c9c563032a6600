/** Requests that join, renew or leave the wait queue of a lock (`docs/reference/http.md`). */
import { QuoinError } from '../../base/errors.js';
import { hasErrorCode } from '../bucket/key-errors.js';
import { HttpApiCall, unexpectedResponse } from '../calls/call.js';
import { formatQuery, percentEncode } from '../calls/http-encoding.js';
import type { Attempt } from '../transport/attempts.js';
import { parseJsonObject } from '../transport/http-errors.js';
import { type HttpRequest, type HttpResponse, NoResponseError } from '../transport/http-exchange.js';
import type { HttpTransport } from '../transport/http-transport.js';
import type { LockQueueRequest, LockTicket } from './lock-queue.js';
import { ATTEMPTS_PER_LEASE } from './renewals.js';

abstract class LockQueueCall<Result> extends HttpApiCall<Result> {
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

  override get isHedged(): boolean {
    return true;
  }

  protected requestWith(method: 'POST' | 'DELETE', query: Parameters<typeof formatQuery>[0]): HttpRequest {
    const path = `/v1/locks/${this.#bucket}${formatQuery({ key: percentEncode(this.#name), ...query })}`;
    return { method, path, headers: {}, body: undefined, waits: true };
  }
}

export class JoinLockQueueCall extends LockQueueCall<LockTicket> {
  readonly #queueRequest: LockQueueRequest;

  constructor(bucket: string, name: Buffer, queueRequest: LockQueueRequest) {
    super(bucket, name);
    this.#queueRequest = queueRequest;
  }

  /** Renewing an existing queue entry is idempotent. */
  override get isIdempotent(): boolean {
    return this.#queueRequest.token !== 0;
  }

  override get idleTimeoutMs(): number {
    return this.#queueRequest.waitMs + this.#queueRequest.ttlMs / ATTEMPTS_PER_LEASE;
  }

  request(): HttpRequest {
    const { token: fencingToken, ttlMs, waitMs } = this.#queueRequest;
    const wait = waitMs === 0 ? undefined : `${waitMs}ms`;
    return this.requestWith('POST', {
      ttl: `${ttlMs}ms`,
      wait,
      token: fencingToken === 0 ? undefined : fencingToken,
    });
  }

  decodeResponse({ body }: HttpResponse): LockTicket {
    const { token: fencingToken, held } = parseJsonObject(body) ?? {};
    if (typeof fencingToken !== 'number' || typeof held !== 'boolean')
      throw unexpectedResponse('no place in a queue');
    return { token: fencingToken, isHeld: held };
  }
}

export class LeaveLockQueueCall extends LockQueueCall<void> {
  readonly #fencingToken: number;
  /** The attempts that are open, or may have removed the queue entry. */
  #possibleRemovals = 0;

  constructor(bucket: string, name: Buffer, fencingToken: number) {
    super(bucket, name);
    this.#fencingToken = fencingToken;
  }

  override get isIdempotent(): boolean {
    return true;
  }

  /** A node does not recognize a repeated release, and rejects it like that of a lost lock. */
  override async attempt(http: HttpTransport, attempt: Attempt): Promise<void> {
    this.#possibleRemovals++;
    try {
      await super.attempt(http, attempt);
    } catch (error) {
      if (
        error instanceof NoResponseError
          ? !error.mayHaveArrived
          : error instanceof QuoinError && error.definite
      )
        this.#possibleRemovals--;
      if (this.#possibleRemovals === 0 || !hasErrorCode(error, 'LOCK_LOST')) throw error;
    }
  }

  request(): HttpRequest {
    return this.requestWith('DELETE', { token: this.#fencingToken });
  }

  decodeResponse(): void {}
}
