/** Commits a transaction as one list of operations. Resolves when all are applied, and rejects with CONDITION_FAILED when none is. */
import type { JsonObject } from '../../base/encoding/json-values.js';
import type { TransactionStep } from '../bucket/transaction.js';
import type { HttpRequest, HttpResponse } from '../transport/http-exchange.js';
import { HttpApiCall } from './call.js';
import { encodeJsonBytes } from './http-encoding.js';
import { operationsRequest, parseResults } from './operation-call.js';

function toOperation({ key, expected, write }: TransactionStep): JsonObject {
  const condition = expected === 'absent' ? { ifAbsent: true } : { ifVersion: expected };
  // Deleting a key that is expected to be absent needs only the check.
  if (write === undefined || (write === 'delete' && expected === 'absent'))
    return { op: 'check', key: encodeJsonBytes(key), ...condition };
  if (write === 'delete') return { op: 'delete', key: encodeJsonBytes(key), ...condition };
  const ttl = write.ttlMs === undefined ? undefined : `${write.ttlMs}ms`;
  return { op: 'put', key: encodeJsonBytes(key), value: encodeJsonBytes(write.value), ttl, ...condition };
}

export class CommitCall extends HttpApiCall<true> {
  readonly #bucket: string;
  readonly #request: HttpRequest;

  constructor(bucket: string, steps: readonly TransactionStep[], fencingToken: number | undefined) {
    super();
    this.#bucket = bucket;
    this.#request = operationsRequest(bucket, steps.map(toOperation), { token: fencingToken });
  }

  override get bucket(): string {
    return this.#bucket;
  }

  override get operation(): string {
    return 'transaction';
  }

  get isWrite(): boolean {
    return true;
  }

  get sizeBytes(): number {
    return this.#request.body?.length ?? 0;
  }

  request(): HttpRequest {
    return this.#request;
  }

  decodeResponse(response: HttpResponse): true {
    parseResults(response);
    return true;
  }
}
