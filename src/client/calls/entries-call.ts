/** One page of a bucket's entries, in key order. `Bucket.entries` requests one page after another. */
import type { EntriesQuestion } from '../bucket/arguments.js';
import type { KeyedEntry } from '../bucket/bucket.js';
import type { Page } from '../bucket/bucket-transport.js';
import { jsonObjectOf } from '../transport/http-errors.js';
import type { HttpAnswer, HttpRequest } from '../transport/http-exchange.js';
import { HttpCall, unexpectedAnswer } from './call.js';
import { keyIn, percentEncode, queryOf } from './http-encoding.js';

function entryIn(item: unknown): KeyedEntry {
  const { key, value = '', version } = (item ?? {}) as Readonly<Record<string, unknown>>;
  const keyBytes = keyIn(key);
  const entry = { key: keyBytes.toString('utf8'), keyBytes, value: keyIn(value), version: Number(version) };
  if (!Number.isSafeInteger(entry.version)) throw unexpectedAnswer('an entry without a version');
  return entry;
}

export class EntriesCall extends HttpCall<Page<KeyedEntry>> {
  readonly #bucket: string;
  readonly #path: string;

  constructor(bucket: string, question: EntriesQuestion, limit: number, cursor: string | undefined) {
    super();
    this.#bucket = bucket;
    const { from, to, prefix, isReverse, keysOnly } = question;
    const query = queryOf({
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
  override get isPatient(): boolean {
    return true;
  }

  get sizeBytes(): number {
    return this.#path.length;
  }

  request(): HttpRequest {
    return { method: 'GET', path: this.#path, headers: {}, body: undefined };
  }

  resultOfAnswer({ body }: HttpAnswer): Page<KeyedEntry> {
    const { entries, cursor } = jsonObjectOf(body) ?? {};
    if (!Array.isArray(entries)) throw unexpectedAnswer('no list of entries');
    if (cursor !== null && typeof cursor !== 'string') throw unexpectedAnswer('no cursor');
    return { items: entries.map(entryIn), cursor };
  }
}
