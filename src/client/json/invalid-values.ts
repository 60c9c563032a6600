/**
 * Lets loops and batches continue past values that miss their schema.
 *
 * Invariant: a value is skipped only if `onInvalid` has received it, or its loop or batch rejects.
 */

import { LIMITS } from '../../base/limits.js';
import { runOutside } from '../transactions/outer-calls.js';
import { InvalidValueError } from './invalid-value-error.js';
import type { JsonOptions } from './options.js';
import { isThenable } from './values.js';

/** Says where in its key a value is, and whether the read has changed the key. */
export type ValueOrigin = Pick<InvalidValueError, 'field' | 'index' | 'id' | 'position'> & {
  readonly effect?: 'removed' | 'pending';
};

type InvalidHandler = JsonOptions['onInvalid'];

/** Passes the error of an invalid value to the handler. Rejects with any other error, and if there is no handler. */
export async function reportInvalid(error: unknown, onInvalid: InvalidHandler): Promise<undefined> {
  if (onInvalid === undefined || !(error instanceof InvalidValueError)) throw error;
  await runOutside(() => onInvalid(error));
}

/** Holds back the errors that no handler takes, until the valid values have been delivered. */
export class InvalidValues {
  readonly #onInvalid: InvalidHandler;
  readonly #errors: InvalidValueError[] = [];

  constructor(onInvalid: InvalidHandler) {
    this.#onInvalid = onInvalid ?? ((error) => this.#keep(error));
  }

  /** Rejects with an error that is not about an invalid value. */
  add(error: unknown): Promise<undefined> {
    return reportInvalid(error, this.#onInvalid);
  }

  throwIfAny(details?: Pick<InvalidValueError, 'entries' | 'position'>): void {
    const first = this.#errors.shift();
    if (first !== undefined) throw Object.assign(first, { others: this.#errors.splice(0) }, details);
  }

  #keep(error: InvalidValueError): void {
    if (this.#errors.length <= LIMITS.maxOtherInvalidValues) this.#errors.push(error);
  }
}

interface PagedLoop<Item, Value> {
  readonly pages: AsyncIterable<Iterable<Item>>;
  readonly decode: (item: Item) => Value | Promise<Value>;
  /** A value that this does not select is skipped, and does not count for the limit. */
  readonly select?: ((value: Value) => unknown) | undefined;
  readonly onInvalid: InvalidHandler;
  readonly signal: AbortSignal | undefined;
  readonly limit?: number | undefined;
}

/**
 * Yields the valid values of a finite loop, `limit` at most. Without a handler, the loop rejects when it ends or is left. Its first
 * step calls `open`, so a caller can check its options there, and needs no generator of its own that passes each value on.
 */
export async function* decodePages<Item, Value>(open: () => PagedLoop<Item, Value>): AsyncGenerator<Value> {
  const { pages, decode, select, onInvalid, signal, limit = Number.POSITIVE_INFINITY } = open();
  const invalid = new InvalidValues(onInvalid);
  let count = 0;
  let hasFailed = false;
  try {
    for await (const page of pages)
      for (const item of page) {
        signal?.throwIfAborted();
        let value: Value;
        try {
          const decoded = decode(item);
          value = isThenable(decoded) ? await decoded : decoded;
        } catch (error) {
          await invalid.add(error);
          continue;
        }
        if (select !== undefined && !(await select(value))) continue;
        yield value;
        if (++count >= limit) return;
      }
  } catch (error) {
    hasFailed = true;
    throw error;
  } finally {
    // Another error comes first, because this one would say that all valid values were delivered.
    if (!hasFailed) invalid.throwIfAny();
  }
}
