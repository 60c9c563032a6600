/** Requests the changes of a bucket after a position. A watch sends one such request after another. */

import { type Change, type ChangesRead, changeOf } from '../bucket/changes.js';
import { jsonObjectOf } from '../transport/http-errors.js';
import type { HttpAnswer, HttpRequest } from '../transport/http-exchange.js';
import { HttpCall, unexpectedAnswer } from './call.js';
import { keyIn, percentEncode, queryOf } from './http-encoding.js';

export class ChangesCall extends HttpCall<ChangesRead> {
  readonly #path: string;

  constructor(bucket: string, prefix: Buffer, after: string | undefined, waitMs: number) {
    super();
    const query = { prefix: percentEncode(prefix), after, wait: `${waitMs}ms` };
    this.#path = `/v1/watch/${bucket}${queryOf(query)}`;
  }

  get isWrite(): boolean {
    return false;
  }

  get sizeBytes(): number {
    return this.#path.length;
  }

  /** This is a long poll: the node responds when there are changes. */
  override get isPatient(): boolean {
    return true;
  }

  request(): HttpRequest {
    return { method: 'GET', path: this.#path, headers: {}, body: undefined, waits: true };
  }

  resultOfAnswer({ body }: HttpAnswer): ChangesRead {
    const { changes, position } = jsonObjectOf(body) ?? {};
    if (!Array.isArray(changes) || typeof position !== 'string') throw unexpectedAnswer('no list of changes');
    return { changes: changes.map(changeIn), position };
  }
}

function changeIn(json: unknown): Change {
  const { type, key, value, version, position } = json as Readonly<Record<string, unknown>>;
  if (typeof type !== 'string' || typeof position !== 'string') throw unexpectedAnswer('an unknown change');
  return changeOf(
    type,
    key === undefined ? undefined : keyIn(key),
    value === undefined ? undefined : keyIn(value),
    Number(version ?? 0),
    position,
  );
}
