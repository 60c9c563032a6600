/**
 * quoin.lock queue token leaseMs -> [token, 0] for the holder, [token, key of the lease ahead, ms until it ends] for waiters, or
 * LOCK_LOST
 *
 * Joins the queue of a lock (token 0), or renews the lease of a token. See `locks.ts`.
 */
import { cleansFullBuckets, locksSpareValues } from '../../base/legacy/entry-rules.js';
import { getLevel } from '../../base/levels.js';
import { parseCount, quoteArg } from '../../keyspace/arguments.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { LOCK_LOST, LOCK_QUEUE_FULL, Locks, MAX_LEASE_MS } from './locks.js';

const WRONG = ErrorReply.of('WRONG_ARGUMENTS', `a lease lasts from 1 to ${MAX_LEASE_MS} ms`);

export const quoinLock = defineCommand({
  ...ONE_KEY,
  name: 'quoin.lock',
  id: 122,
  arity: 4,
  flags: ['write', 'denyoom', 'fast'],
  // A renewal replaces its lease, and a holder must not lose its lock because others have filled the bucket.
  mayGrow: (args, level) => !cleansFullBuckets(level) || (parseCount(args[1]) ?? 0) === 0,
  category: 'generic',
  summary: 'Joins the queue of a lock, or renews a lease.',
  inEventualBuckets: 'read-modify-write',
  validate(args) {
    const fencingToken = parseCount(args[1]);
    const leaseMs = parseCount(args[2]) ?? 0;
    return fencingToken === undefined || leaseMs < 1 || leaseMs > MAX_LEASE_MS ? WRONG : undefined;
  },
  execute(context, args) {
    const lock = args[0]!;
    const fencingToken = parseCount(args[1]) ?? 0;
    const leaseMs = parseCount(args[2]) ?? 0;
    const locks = new Locks(context);
    if (fencingToken === 0 && locksSpareValues(getLevel(context)) && locks.hasForeignValue(lock))
      return ErrorReply.of(
        'WRONG_TYPE',
        `the lock needs the key '${quoteArg(lock)}', which holds another value`,
      );
    const queueEntry =
      fencingToken === 0 ? locks.join(lock, leaseMs) : locks.renew(lock, fencingToken, leaseMs);
    if (queueEntry === undefined) return fencingToken === 0 ? LOCK_QUEUE_FULL : LOCK_LOST;
    const { ahead } = queueEntry;
    return ahead === undefined
      ? [queueEntry.fencingToken, 0]
      : [queueEntry.fencingToken, ahead.key, ahead.endsInMs];
  },
});
