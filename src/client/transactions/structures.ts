/** What tables and queues share. Such a *structure* is a set of plain keys that transactions keep consistent. */

import { invariant, QuoinError } from '../../base/errors.js';
import type { Bucket, ChangeOptions } from '../bucket/bucket.js';
import type { BucketTransport } from '../bucket/bucket-transport.js';
import type { BucketIdentity } from '../bucket/identity.js';
import type { CollectionCommandRunner } from '../collections/command.js';
import type { LockQueues } from '../locks/lock-queue.js';
import type { TransactionBuffer } from './buffer.js';
import type { Transaction } from './types.js';

export interface StructureBucket extends Bucket, BucketIdentity, CollectionCommandRunner {
  readonly transport: BucketTransport;
  readonly lockQueues: LockQueues;
}

/** The method with which a structure returns its handle for one run of a transaction. */
export const JOIN_TRANSACTION = Symbol('join a transaction');
/** The property of a `tx` that holds its buffer. A `WeakMap` would keep each run alive until a full garbage collection. */
export const TRANSACTION_BUFFER = Symbol('buffer');

/** The option that marks a callback as the library's own, which may use the bucket's handles. */
export const IS_OWN_WORK = Symbol("the library's own work");

export type TransactionRunOptions = ChangeOptions & { readonly [IS_OWN_WORK]?: boolean };

type BufferedTransaction = Transaction & { [TRANSACTION_BUFFER]?: TransactionBuffer };

interface Structure<Handle> {
  readonly bucketName: string;
  [JOIN_TRANSACTION](buffer: TransactionBuffer): Handle;
}

const NAME = /^[\w.-]{1,64}$/;

export function checkStructureName(kind: string, name: string): string {
  if (typeof name === 'string' && NAME.test(name)) return name;
  throw new QuoinError(
    'WRONG_ARGUMENTS',
    `the name of ${kind} has from 1 to 64 letters, digits, '.', '_' and '-'`,
  );
}

/** Rejects with NOT_SUPPORTED if the bucket could lose a part of a structure, or cannot change it atomically. */
export async function checkStructureBucket(
  { name, transport }: StructureBucket,
  kind: 'table' | 'queue',
  signal: AbortSignal | undefined,
): Promise<void> {
  const { areKeysTogether, isAlwaysSpread, evicts, ttlMs } = await transport.readTraits(signal);
  if (areKeysTogether && !evicts && (ttlMs === 0 || kind === 'table')) return;
  if (isAlwaysSpread)
    throw new QuoinError(
      'NOT_SUPPORTED',
      `this design cannot hold a ${kind}: a sharded store or a ring spreads the keys of every bucket`,
      {
        remedy:
          'Use plain keys here. Tables and queues need a directory or a managed cluster, such as that of `quoin up`.',
      },
    );
  const problem = !areKeysTogether ? 'spreads its keys' : evicts ? 'evicts keys' : 'has a time to live';
  throw new QuoinError('NOT_SUPPORTED', `bucket '${name}' ${problem}, so it cannot hold a ${kind}`, {
    remedy:
      "Use a bucket from createBucket({ name, keys: 'together' }). For db.table and db.queue, name it in the URL: redis://HOST:PORT/NAME.",
  });
}

export function joinStructure<Handle>(
  kind: 'table' | 'queue',
  given: object,
  buffer: TransactionBuffer,
): Handle {
  const structure = given as Structure<Handle> | undefined;
  const { name } = buffer.source;
  if (structure?.bucketName === name) return structure[JOIN_TRANSACTION](buffer);
  throw new QuoinError(
    'WRONG_ARGUMENTS',
    `tx.${kind} takes a ${kind} of the transaction's own bucket, '${name}'`,
  );
}

/** Runs a transaction whose callback works on the buffer itself. */
export function transactOnBuffer<Result>(
  bucket: Bucket,
  work: (buffer: TransactionBuffer, tx: Transaction) => Promise<Result>,
  { signal, token }: ChangeOptions = {},
): Promise<Result> {
  const options: TransactionRunOptions = {
    signal,
    ...(token !== undefined && { token }),
    [IS_OWN_WORK]: true,
  };
  return bucket.transaction((tx: BufferedTransaction) => {
    const buffer = tx[TRANSACTION_BUFFER];
    invariant(buffer !== undefined, 'each transaction has a buffer');
    return work(buffer, tx);
  }, options);
}

/** A token on a single write of a transaction would fence nothing. */
export function rejectOwnToken(options: ChangeOptions | undefined): void {
  if (options?.token !== undefined)
    throw new QuoinError('WRONG_ARGUMENTS', 'pass the token to the transaction, not to one of its writes');
}
