/** The request for the keys that have changed, and its response (`src/api/operations/changed-keys.ts`). */
import { HttpCall, unexpectedAnswer } from '../calls/call.js';
import { keyIn, queryOf } from '../calls/http-encoding.js';
import { jsonObjectOf } from '../transport/http-errors.js';
import type { HttpAnswer, HttpRequest } from '../transport/http-exchange.js';

export interface ChangedKey {
  readonly key: Buffer;
  /** The version of the key's last change. */
  readonly version: number;
}

export interface ChangedKeys {
  readonly keys: readonly ChangedKey[];
  /** The position to send with the next request. */
  readonly position: string;
  /** Whether the responses so far cover every write that was acknowledged before this request. */
  readonly isComplete: boolean;
  /** Whether earlier changes are no longer available. */
  readonly isReset: boolean;
}

function keyOf(json: unknown): ChangedKey {
  const { key, version } = json as Readonly<Record<string, unknown>>;
  return { key: keyIn(key), version: Number(version) };
}

export class ChangedKeysCall extends HttpCall<ChangedKeys> {
  readonly #path: string;

  /** Without a position, the call only returns the position from which to follow changes. */
  constructor(bucket: string, after: string | undefined, waitMs: number) {
    super();
    this.#path = `/v1/changed/${bucket}${queryOf({ after, wait: `${waitMs}ms` })}`;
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

  resultOfAnswer({ body }: HttpAnswer): ChangedKeys {
    const { keys, position, complete, reset } = jsonObjectOf(body) ?? {};
    if (!Array.isArray(keys) || typeof position !== 'string')
      throw unexpectedAnswer('no list of changed keys');
    return { keys: keys.map(keyOf), position, isComplete: complete === true, isReset: reset === true };
  }
}
