/** Commits a transaction as one list of operations. Resolves when all are applied, and rejects with CONDITION_FAILED when none is. */
import type { JsonObject } from '../../base/json-values.js';
import type { TransactionStep } from '../bucket/transaction.js';
import type { HttpAnswer, HttpRequest } from '../transport/http-exchange.js';
import { HttpCall } from './call.js';
import { jsonBytes } from './http-encoding.js';
import { operationsRequest, resultsIn } from './operation-call.js';

function operationOf({ key, expected, write }: TransactionStep): JsonObject {
  const condition = expected === 'absent' ? { ifAbsent: true } : { ifVersion: expected };
  // Deleting a key that is expected to be absent needs only the check.
  if (write === undefined || (write === 'delete' && expected === 'absent'))
    return { op: 'check', key: jsonBytes(key), ...condition };
  if (write === 'delete') return { op: 'delete', key: jsonBytes(key), ...condition };
  const ttl = write.ttlMs === undefined ? undefined : `${write.ttlMs}ms`;
  return { op: 'put', key: jsonBytes(key), value: jsonBytes(write.value), ttl, ...condition };
}

export class CommitCall extends HttpCall<true> {
  readonly #bucket: string;
  readonly #request: HttpRequest;

  constructor(bucket: string, steps: readonly TransactionStep[], token: number | undefined) {
    super();
    this.#bucket = bucket;
    this.#request = operationsRequest(bucket, steps.map(operationOf), { token });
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

  resultOfAnswer(answer: HttpAnswer): true {
    resultsIn(answer);
    return true;
  }
}
