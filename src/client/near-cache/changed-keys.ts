/** The request for the keys that have changed, and its response (`src/api/operations/changed-keys.ts`). */
import { HttpApiCall, unexpectedResponse } from '../calls/call.js';
import { decodeJsonBytes, formatQuery } from '../calls/http-encoding.js';
import { parseJsonObject } from '../transport/http-errors.js';
import type { HttpRequest, HttpResponse } from '../transport/http-exchange.js';

export interface KeyInvalidation {
  readonly key: Buffer;
  /** The version of the key's last change. */
  readonly version: number;
}

export interface InvalidationBatch {
  readonly keys: readonly KeyInvalidation[];
  /** The position to send with the next request. */
  readonly position: string;
  /** Whether the responses so far cover every write that was acknowledged before this request. */
  readonly isComplete: boolean;
  /** Whether earlier changes are no longer available. */
  readonly isReset: boolean;
}

function parseChangedKey(json: unknown): KeyInvalidation {
  const { key, version } = json as Readonly<Record<string, unknown>>;
  return { key: decodeJsonBytes(key), version: Number(version) };
}

export class ChangedKeysCall extends HttpApiCall<InvalidationBatch> {
  readonly #path: string;

  /** Without a position, the call only returns the position from which to follow changes. */
  constructor(bucket: string, after: string | undefined, waitMs: number) {
    super();
    this.#path = `/v1/changed/${bucket}${formatQuery({ after, wait: `${waitMs}ms` })}`;
  }

  get isWrite(): boolean {
    return false;
  }

  get sizeBytes(): number {
    return this.#path.length;
  }

  request(): HttpRequest {
    return { method: 'GET', path: this.#path, headers: {}, body: undefined, isInBackground: true };
  }

  decodeResponse({ body }: HttpResponse): InvalidationBatch {
    const { keys, position, complete, reset } = parseJsonObject(body) ?? {};
    if (!Array.isArray(keys) || typeof position !== 'string')
      throw unexpectedResponse('no list of changed keys');
    return {
      keys: keys.map(parseChangedKey),
      position,
      isComplete: complete === true,
      isReset: reset === true,
    };
  }
}
