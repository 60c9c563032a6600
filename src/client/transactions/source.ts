/** The reads that a transaction sends to the cluster. They pass by any near cache, whose stale values would only make it fail. */
import type { PlainReply } from '../../base/encoding/plain-reply.js';
import { QuoinError } from '../../base/errors.js';
import type { Bucket } from '../bucket/bucket.js';
import type { ExpiringBucket } from '../bucket/expiry.js';
import { hasErrorCode } from '../bucket/key-errors.js';
import {
  type CollectionCommand,
  type CollectionCommandRunner,
  decodeIntegerReply,
} from '../collections/command.js';

export interface TransactionSource
  extends ExpiringBucket,
    Pick<Bucket, 'getEntry' | 'entries'>,
    Pick<CollectionCommandRunner, 'runCommand'> {}

const COUNTING_COMMANDS = ['HLEN', 'HEXISTS', 'LLEN', 'SCARD', 'SISMEMBER', 'ZCARD', 'ZCOUNT', 'XLEN'];

/** Returns the version of a key of any type. */
export async function fetchKeyVersion(
  source: Pick<TransactionSource, 'runCommand'>,
  key: Buffer,
  signal: AbortSignal | undefined,
): Promise<number | 'absent'> {
  try {
    const command = { name: 'QUOIN.VERSION', key, args: [key], isWrite: false };
    return decodeIntegerReply(await source.runCommand(command, { signal })) || 'absent';
  } catch (cause) {
    if (!hasErrorCode(cause, 'UNKNOWN_COMMAND')) throw cause;
    throw new QuoinError(
      'NOT_SUPPORTED',
      'a node runs a version whose transactions cannot read collections',
      { cause, remedy: 'Update the nodes.' },
    );
  }
}

/** Returns the reply of a read for a missing key. Handles take null for an empty list. */
export function replyAsEmpty({ name, args }: CollectionCommand): PlainReply {
  if (COUNTING_COMMANDS.includes(name)) return 0;
  if (name === 'HSCAN' || name === 'SSCAN') return [Buffer.from('0'), []];
  return name === 'HMGET' ? args.slice(1).map(() => null) : null;
}
