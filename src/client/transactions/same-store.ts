/**
 * Checks that a table or queue belongs to the store of the transaction that it joins. One store has many names: a directory and its
 * URL, the addresses of its nodes, or a test store. So where the handles differ, their nodes say who they are.
 */
import { QuoinError } from '../../base/errors.js';
import type { BucketTransport } from '../bucket/bucket-transport.js';
import { type BucketIdentity, isSameBucket } from '../bucket/identity.js';
import { hasErrorCode } from '../bucket/key-errors.js';
import { isSameCluster } from '../discovery/node-identity.js';
import type { TransactionBuffer } from './buffer.js';

type IdentifiableBucket = BucketIdentity & { readonly transport: Pick<BucketTransport, 'readIdentity'> };

/** For each store, the others that have proved to be the same. */
const ALIASES = new WeakMap<object, WeakSet<object>>();

async function compareNodes(
  own: IdentifiableBucket,
  other: IdentifiableBucket,
  signal: AbortSignal | undefined,
): Promise<boolean> {
  const [known, found] = await Promise.all([
    (async () => await own.transport.readIdentity(signal))(),
    (async () => await other.transport.readIdentity(signal))().catch((error: unknown) => {
      if (!hasErrorCode(error, 'CLOSED')) throw error;
    }),
  ]);
  // A closed store cannot say who it was. A program may well keep its tables when it connects again.
  if (found === undefined) return own.storeLocation === undefined || other.storeLocation === undefined;
  return isSameCluster(known, found);
}

export async function isSameStore(
  own: IdentifiableBucket,
  other: IdentifiableBucket,
  signal: AbortSignal | undefined,
): Promise<boolean> {
  return isSameBucket(own, other) || (await compareNodes(own, other, signal));
}

/** Fails the transaction if the bucket is one of another store. `subject` names the table or queue. */
export function requireSameStore(
  buffer: TransactionBuffer,
  bucket: IdentifiableBucket,
  subject: string,
): void {
  const { source, signal } = buffer;
  if (isSameBucket(source, bucket)) return;
  const [own, other] = [source.storeIdentity, bucket.storeIdentity];
  if (ALIASES.get(own)?.has(other) === true) return;
  buffer.addCondition(other, async () => {
    if (!(await compareNodes(source, bucket, signal)))
      throw new QuoinError('WRONG_ARGUMENTS', `${subject} belongs to another store than the transaction`, {
        remedy: "Use a transaction of its own store, or declare it on the transaction's store.",
      });
    ALIASES.set(own, (ALIASES.get(own) ?? new WeakSet()).add(other));
  });
}
