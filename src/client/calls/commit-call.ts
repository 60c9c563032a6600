/** Commits a transaction as one list of operations. Resolves when all are applied, and rejects with CONDITION_FAILED when none is. */

import type { JsonObject } from '../../base/encoding/json-values.js';
import { QuoinError } from '../../base/errors.js';
import { computeSlot } from '../../base/slots.js';
import type { TransactionStep } from '../transactions/step.js';
import type { Attempt } from '../transport/attempts.js';
import type { HttpRequest, HttpResponse } from '../transport/http-exchange.js';
import { HttpApiCall, type Transports } from './call.js';
import { encodeJsonBytes } from './http-encoding.js';
import { operationsRequest, parseResults } from './operation-call.js';

/** Matches how a node of an earlier release rejects the operations and fields that it does not know. */
const UNKNOWN_TO_NODE = /^\[\d+\]\.(op: must be one of|keepTtl: unknown key)/;

function toOperation({ key, expected, write }: TransactionStep): JsonObject {
  const condition = expected === 'absent' ? { ifAbsent: true } : { ifVersion: expected };
  // Deleting a key that is expected to be absent needs only the check.
  if (write === undefined || (write === 'delete' && expected === 'absent'))
    return { op: 'check', key: encodeJsonBytes(key), ...condition };
  if (write === 'delete') return { op: 'delete', key: encodeJsonBytes(key), ...condition };
  const { value, ttlMs } = write;
  const expiry =
    ttlMs === 'keep' ? { keepTtl: true } : { ttl: ttlMs === undefined ? undefined : `${ttlMs}ms` };
  return { op: 'put', key: encodeJsonBytes(key), value: encodeJsonBytes(value), ...expiry, ...condition };
}

function toOperations(step: TransactionStep): JsonObject[] {
  const { range, newTtlMs } = step;
  if (range !== undefined)
    return [
      {
        op: 'checkRange',
        from: encodeJsonBytes(range.from),
        to: range.to && encodeJsonBytes(range.to),
        count: range.count,
      },
    ];
  const commands: JsonObject[] = step.commands.map(({ name, args }) => ({
    op: 'command',
    key: encodeJsonBytes(step.key),
    name,
    args: args.map(encodeJsonBytes),
  }));
  if (newTtlMs !== undefined)
    commands.push({ op: 'touch', key: encodeJsonBytes(step.key), ttl: `${newTtlMs}ms` });
  return step.expected === undefined && step.write === undefined
    ? commands
    : [toOperation(step), ...commands];
}

export class CommitCall extends HttpApiCall<true> {
  readonly slot: number;
  readonly #bucket: string;
  readonly #request: HttpRequest;

  constructor(bucket: string, steps: readonly TransactionStep[], fencingToken: number | undefined) {
    super();
    this.slot = steps[0] === undefined ? 0 : computeSlot(steps[0].key);
    this.#bucket = bucket;
    this.#request = operationsRequest(bucket, steps.flatMap(toOperations), { token: fencingToken });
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

  override async attempt(transports: Transports, attempt: Attempt): Promise<true> {
    try {
      return await super.attempt(transports, attempt);
    } catch (cause) {
      if (!(cause instanceof QuoinError) || !UNKNOWN_TO_NODE.test(cause.message)) throw cause;
      throw new QuoinError(
        'NOT_SUPPORTED',
        'a node runs a version whose transactions cannot read ranges, keep a TTL or write to collections',
        { cause, remedy: 'Update the nodes.' },
      );
    }
  }

  decodeResponse(response: HttpResponse): true {
    parseResults(response);
    return true;
  }
}
