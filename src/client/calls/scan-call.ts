/** One page of a bucket's keys. A scan requests one page after another. */
import type { Page } from '../bucket/bucket-transport.js';
import { jsonObjectOf } from '../transport/http-errors.js';
import type { HttpAnswer, HttpRequest } from '../transport/http-exchange.js';
import { HttpCall, unexpectedAnswer } from './call.js';
import { keyIn, percentEncode } from './http-encoding.js';

export class PageCall extends HttpCall<Page<Buffer>> {
  readonly #bucket: string;
  readonly #path: string;

  constructor(bucket: string, prefix: Buffer, limit: number, cursor: string) {
    super();
    this.#bucket = bucket;
    this.#path = `/v1/kv/${bucket}?prefix=${percentEncode(prefix)}&limit=${limit}&cursor=${cursor}`;
  }

  override get bucket(): string {
    return this.#bucket;
  }

  override get operation(): string {
    return 'scan';
  }

  get isWrite(): boolean {
    return false;
  }

  get sizeBytes(): number {
    return this.#path.length;
  }

  request(): HttpRequest {
    return { method: 'GET', path: this.#path, headers: {}, body: undefined };
  }

  resultOfAnswer({ body }: HttpAnswer): Page<Buffer> {
    const { keys, cursor } = jsonObjectOf(body) ?? {};
    if (!Array.isArray(keys)) throw unexpectedAnswer('no list of keys');
    if (cursor !== null && typeof cursor !== 'string') throw unexpectedAnswer('no cursor');
    return { items: keys.map(keyIn), cursor };
  }
}
