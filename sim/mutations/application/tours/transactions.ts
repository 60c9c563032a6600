/** Planted bugs that the tours of transactions find. */
import { BucketHandle } from '../../../../src/client/bucket/bucket-handle.js';
import { JsonFormat } from '../../../../src/client/json/json-format.js';
import { TransactionBuffer } from '../../../../src/client/transactions/buffer.js';
import { runOutside } from '../../../../src/client/transactions/outer-calls.js';
import { TrackedRun } from '../../../../src/client/transactions/outer-writes.js';
import { changeLimits } from '../../../limits.js';
import { patchHidden, patchMethod } from '../../../patch.js';
import { aimAtTours } from './focus.js';

const BUFFER = TransactionBuffer.prototype;

/** Makes a transaction buffer one command of a collection in place of another. */
function replaceCommand(name: string, replacement: string): () => void {
  return patchHidden(BUFFER, 'addCommand', (_buffer, [key, given, args], next) =>
    next([key, given === name ? replacement : given, args]),
  );
}

export const TRANSACTION_TOUR_MUTATIONS = aimAtTours(
  { transactionCallers: 1 },
  {
    'rejected transactions': [
      [
        'transaction-exceeds-its-limit',
        'A transaction takes one key more than its limit.',
        () => changeLimits({ maxPostedOperations: 10_001 }),
      ],
      [
        'read-misses-the-written-collection',
        'A read of a collection that the transaction has written returns its old state.',
        () => patchHidden(BUFFER, 'readCollection', (_buffer, [command], next) => next([command, true])),
      ],
    ],
    'outer writes': [
      [
        'forgotten-tx-goes-unnoticed',
        'A call through the outer handle takes effect inside a transaction.',
        () =>
          patchHidden(BucketHandle.prototype, 'transaction', (_bucket, [work, options], next) =>
            next([(tx: unknown) => runOutside(() => (work as (tx: unknown) => unknown)(tx)), options]),
          ),
      ],
      [
        'outer-write-goes-unnoticed',
        'A transaction that conflicts with its own outer write runs again and again.',
        () => patchMethod(TrackedRun.prototype, 'findOverwrittenKey', () => async () => undefined),
      ],
      [
        'nested-transaction-joins',
        'A nested transaction is rolled back with the one around it.',
        () => {
          const running = new WeakMap<object, unknown>();
          return patchHidden(BucketHandle.prototype, 'transaction', (bucket, [given, options], next) => {
            const work = given as (tx: unknown) => unknown;
            if (running.has(bucket)) return Promise.resolve(work(running.get(bucket)));
            const track = async (tx: unknown): Promise<unknown> => {
              running.set(bucket, tx);
              try {
                return await work(tx);
              } finally {
                running.delete(bucket);
              }
            };
            return next([track, options]);
          });
        },
      ],
    ],
    'transaction expiries': [
      [
        'transaction-drops-the-expiry',
        'A write of a transaction ignores keepTtl.',
        () =>
          patchHidden(BUFFER, 'set', (_buffer, [key, value, ttlMs], next) =>
            next([key, value, ttlMs === 'keep' ? undefined : ttlMs]),
          ),
      ],
      [
        'transaction-ignores-touch',
        'A touch in a transaction sets no expiry.',
        () => patchMethod(BUFFER, 'touch', () => () => {}),
      ],
      [
        'new-counter-never-expires',
        'An increment in a transaction ignores ttlMs.',
        () => patchHidden(BUFFER, 'increment', (_buffer, [key, by], next) => next([key, by, undefined])),
      ],
    ],
    'transaction reads': [
      [
        'has-misses-collections',
        'A transaction takes a collection for a missing key.',
        () =>
          patchMethod(
            BUFFER,
            'has',
            () =>
              function (this: TransactionBuffer, key) {
                return this.read(key).then(Boolean, () => false);
              },
          ),
      ],
      [
        'range-misses-own-writes',
        'A range lacks the keys that its transaction has added.',
        () => patchMethod(BUFFER, 'listWrittenKeys', () => async () => []),
      ],
    ],
    'transaction values': [
      [
        'transaction-ignores-its-codec',
        'A transaction stores plain JSON despite its codec.',
        () =>
          patchHidden(JsonFormat.prototype, 'encode', (_format, [, value]) =>
            typeof value === 'bigint' ? String(value) : JSON.stringify(value),
          ),
      ],
    ],
    'transaction runs': [
      [
        'transaction-runs-too-often',
        'A transaction begins again after its hundredth conflict.',
        () =>
          patchHidden(BucketHandle.prototype, 'transaction', (_bucket, args, next) =>
            (next(args) as Promise<unknown>).catch(() => next(args)),
          ),
      ],
    ],
    'transaction collections': [
      [
        'hash-replaces-a-field',
        'A setIfAbsent in a transaction replaces the field.',
        () => replaceCommand('HSETNX', 'HSET'),
      ],
      [
        'list-unshifts-at-its-end',
        'An unshift in a transaction appends.',
        () => replaceCommand('LPUSH', 'RPUSH'),
      ],
      [
        'set-keeps-its-member',
        'A transaction adds the member that it should delete.',
        () => replaceCommand('SREM', 'SADD'),
      ],
      [
        'score-is-replaced',
        'An increment of a score in a transaction sets it.',
        () => replaceCommand('ZINCRBY', 'ZADD'),
      ],
      [
        'stream-is-not-trimmed',
        'A transaction does not trim a stream.',
        () => patchHidden(BUFFER, 'addCommand', (_buffer, args, next) => args[1] === 'XTRIM' || next(args)),
      ],
    ],
    'collection conflicts': [
      [
        'collection-writes-conflict',
        'A transaction checks the version of a collection that it only writes.',
        () =>
          patchMethod(
            BUFFER,
            'addCommand',
            (original) =>
              function (this: TransactionBuffer, key, ...rest) {
                this.has(key).catch(() => false);
                original.call(this, key, ...rest);
              },
          ),
      ],
    ],
  },
);
