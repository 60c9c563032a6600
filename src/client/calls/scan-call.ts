/** One page of a bucket's keys. A scan requests one page after another. */
import type { Page } from '../bucket/bucket-transport.js';
import { parseJsonObject } from '../transport/http-errors.js';
import type { HttpRequest, HttpResponse } from '../transport/http-exchange.js';
import { HttpApiCall, unexpectedResponse } from './call.js';
import { decodeJsonBytes, percentEncode } from './http-encoding.js';

export class PageCall extends HttpApiCall<Page<Buffer>> {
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

  decodeResponse({ body }: HttpResponse): Page<Buffer> {
    const { keys, cursor } = parseJsonObject(body) ?? {};
    if (!Array.isArray(keys)) throw unexpectedResponse('no list of keys');
    if (cursor !== null && typeof cursor !== 'string') throw unexpectedResponse('no cursor');
    return { items: keys.map(decodeJsonBytes), cursor };
  }
}
