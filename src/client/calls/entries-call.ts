/** One page of a bucket's entries, in key order. `Bucket.entries` requests one page after another. */
import type { EntriesRequest } from '../bucket/arguments.js';
import type { KeyedEntry } from '../bucket/bucket.js';
import type { Page } from '../bucket/bucket-transport.js';
import { parseJsonObject } from '../transport/http-errors.js';
import type { HttpRequest, HttpResponse } from '../transport/http-exchange.js';
import { HttpApiCall, unexpectedResponse } from './call.js';
import { decodeJsonBytes, formatQuery, percentEncode } from './http-encoding.js';

function parseEntry(item: unknown): KeyedEntry {
  const { key, value = '', version } = (item ?? {}) as Readonly<Record<string, unknown>>;
  const keyBytes = decodeJsonBytes(key);
  const entry = {
    key: keyBytes.toString('utf8'),
    keyBytes,
    value: decodeJsonBytes(value),
    version: Number(version),
  };
  if (!Number.isSafeInteger(entry.version)) throw unexpectedResponse('an entry without a version');
  return entry;
}

export class EntriesCall extends HttpApiCall<Page<KeyedEntry>> {
  readonly #bucket: string;
  readonly #path: string;

  constructor(bucket: string, request: EntriesRequest, limit: number, cursor: string | undefined) {
    super();
    this.#bucket = bucket;
    const { from, to, prefix, isReverse, keysOnly } = request;
    const query = formatQuery({
      from: percentEncode(from),
      to: percentEncode(to),
      prefix: percentEncode(prefix),
      reverse: String(isReverse),
      keysOnly: String(keysOnly),
      limit,
      cursor,
    });
    this.#path = `/v1/entries/${bucket}${query}`;
  }

  override get bucket(): string {
    return this.#bucket;
  }

  override get operation(): string {
    return 'entries';
  }

  get isWrite(): boolean {
    return false;
  }

  /** In a large bucket a page takes seconds. */
  override get usesFullTimeout(): boolean {
    return true;
  }

  get sizeBytes(): number {
    return this.#path.length;
  }

  request(): HttpRequest {
    return { method: 'GET', path: this.#path, headers: {}, body: undefined };
  }

  decodeResponse({ body }: HttpResponse): Page<KeyedEntry> {
    const { entries, cursor } = parseJsonObject(body) ?? {};
    if (!Array.isArray(entries)) throw unexpectedResponse('no list of entries');
    if (cursor !== null && typeof cursor !== 'string') throw unexpectedResponse('no cursor');
    return { items: entries.map(parseEntry), cursor };
  }
}
