/**
 * Rejects the calls that a transaction's callback makes through an *outer handle*: one of the same bucket that is not `tx`. Such a
 * write would survive a rollback and be repeated by each run, and the commit would not check such a read.
 *
 * Invariants:
 * - a method checks before its first await, so that it also rejects in a callback that does not await it;
 * - the library makes its own calls on a handle through `runOutside`, if a callback may enclose them.
 */
import { QuoinError } from '../../base/errors.js';
import { type BucketIdentity, isSameBucket } from '../bucket/identity.js';
import { CallbackScopes } from '../callback-scopes.js';

const CALLBACKS = new CallbackScopes<BucketIdentity>();

/** Runs the application's callback of a transaction on this bucket. */
export function runTransactionCallback<Result>(
  bucket: BucketIdentity,
  callback: () => Result | Promise<Result>,
): Promise<Result> {
  return CALLBACKS.run(bucket, callback);
}

/** Throws WRONG_ARGUMENTS inside the callback of a transaction on this bucket. */
export function rejectOuterCall(bucket: BucketIdentity): void {
  if (!CALLBACKS.isAnyRunning || !CALLBACKS.list().some((running) => isSameBucket(running, bucket))) return;
  throw new QuoinError(
    'WRONG_ARGUMENTS',
    `a transaction's callback uses bucket '${bucket.name}' through an outer handle instead of tx, so the call would not be part of the transaction`,
    {
      remedy:
        'Use tx, tx.table(table) or tx.queue(queue), and pass tx to the functions that the callback calls. If the call is meant to be separate, wrap it: db.outside(() => …).',
    },
  );
}

export function isInsideTransaction(): boolean {
  return CALLBACKS.list().length > 0;
}

export function runOutside<Result>(work: () => Result): Result {
  return CALLBACKS.exit(work);
}

/** A generator runs in the context of the caller of `next`, so each step has to leave the callback. */
export function iterateOutside<Item>(items: AsyncIterable<Item>): AsyncIterable<Item> {
  const iterator = items[Symbol.asyncIterator]();
  return { [Symbol.asyncIterator]: () => ({ next: () => runOutside(() => iterator.next()) }) };
}

/** Implements `outside` of stores and bucket handles. */
export function callOutside<Result>(work: () => Result): Result {
  // A promise in its place is a call that has been made already.
  if (typeof work !== 'function')
    throw new QuoinError(
      'WRONG_ARGUMENTS',
      'outside takes a function, as in db.outside(() => bucket.get(key))',
    );
  return runOutside(work);
}
