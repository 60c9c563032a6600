/** Requests the changes of a bucket after a position. A watch sends one such request after another. */

import { type ChangesPage, createChange, type ReceivedChange } from '../bucket/changes.js';
import { parseJsonObject } from '../transport/http-errors.js';
import type { HttpRequest, HttpResponse } from '../transport/http-exchange.js';
import { HttpApiCall, unexpectedResponse } from './call.js';
import { decodeJsonBytes, formatQuery, percentEncode } from './http-encoding.js';

export class ChangesCall extends HttpApiCall<ChangesPage> {
  readonly #path: string;

  constructor(bucket: string, prefix: Buffer, after: string | undefined, waitMs: number) {
    super();
    const query = { prefix: percentEncode(prefix), after, wait: `${waitMs}ms` };
    this.#path = `/v1/watch/${bucket}${formatQuery(query)}`;
  }

  get isWrite(): boolean {
    return false;
  }

  get sizeBytes(): number {
    return this.#path.length;
  }

  /** This is a long poll: the node responds when there are changes. */
  override get usesFullTimeout(): boolean {
    return true;
  }

  request(): HttpRequest {
    return { method: 'GET', path: this.#path, headers: {}, body: undefined, waits: true };
  }

  decodeResponse({ body }: HttpResponse): ChangesPage {
    const { changes, position } = parseJsonObject(body) ?? {};
    if (!Array.isArray(changes) || typeof position !== 'string')
      throw unexpectedResponse('no list of changes');
    return { changes: changes.map(parseChange), position };
  }
}

function parseChange(json: unknown): ReceivedChange {
  const { type, key, value, version, position, endsCommit } = json as Readonly<Record<string, unknown>>;
  if (typeof type !== 'string' || typeof position !== 'string') throw unexpectedResponse('an unknown change');
  const change = createChange(
    type,
    key === undefined ? undefined : decodeJsonBytes(key),
    value === undefined ? undefined : decodeJsonBytes(value),
    Number(version ?? 0),
    position,
  );
  return typeof endsCommit === 'boolean' ? { ...change, endsCommit } : change;
}
