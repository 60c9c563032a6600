/**
 * quoin.exec-ro key [key ...] transaction -> the replies of a transaction that only reads
 *
 * The transaction is encoded as for `quoin.exec`. It has one bucket, and no scripts. The keys are those of its commands and conditions,
 * so it is routed and tracked like any read of several keys. A failed condition gets the same reply as from `quoin.exec`.
 *
 * Invariant: all commands see one state at one time. If one of them needs the log, or more memory than there is, so does the whole.
 */

import { DroppedReply, ErrorReply, NULL_ARRAY, OK, type Reply } from '../../../keyspace/reply.js';
import { isRejectedForMemory, rejectRead } from '../../../keyspace/reply-admission.js';
import { CommandRejection } from '../../../types/collections/command-rejection.js';
import { defineCommand, type ExecutionContext } from '../../definition.js';
import { ONE_KEY } from '../../shapes.js';
import { LOCK_LOST, Locks } from '../locks.js';
import { isRangeConditionMet, quoinCheckRange } from '../quoin-check-range.js';
import { quoinVersion } from '../quoin-version.js';
import { replyToFailedCondition } from '../restore/checks.js';
import { type DecodedTransaction, parseTransaction } from '../transaction.js';
import { collectReplies } from './quoin-exec.js';

function checkConditions(
  context: ExecutionContext,
  { fencingToken, watched, commands }: DecodedTransaction,
): Reply | undefined {
  const { keyspace } = context;
  if (fencingToken !== undefined && !new Locks(context).isHeldBy(fencingToken)) return LOCK_LOST;
  const changed = watched.find(({ key, version }) => (keyspace.find(key)?.version ?? 0) !== version);
  if (changed !== undefined) return replyToFailedCondition(context, changed);
  const areMet = commands.every(
    ({ commandId, args }) => commandId !== quoinCheckRange.id || isRangeConditionMet(keyspace, args),
  );
  return areMet ? undefined : NULL_ARRAY;
}

export const quoinExecRo = defineCommand({
  ...ONE_KEY,
  lastKey: -2,
  name: 'quoin.exec-ro',
  id: 191,
  level: 4,
  arity: -3,
  flags: ['readonly'],
  category: 'transactions',
  summary: 'Executes the commands of a transaction that only reads.',
  inEventualBuckets: 'joint-read',
  readsAnyKey: () => 'a transaction can scan its bucket',
  execute(context, args) {
    const { control, bucketId = 0 } = context;
    if (control === undefined)
      return ErrorReply.of('NOT_SUPPORTED', 'transactions need the state machine of a group');
    const transaction = parseTransaction(args.at(-1)!);
    if (transaction instanceof ErrorReply) return transaction;
    const failure = checkConditions(context, transaction);
    if (failure !== undefined) return failure;
    const replies = collectReplies(transaction.commands, (command) => {
      // These two stand for conditions, and `control` runs no internal command as a read.
      if (command.commandId === quoinCheckRange.id) return OK;
      if (command.commandId === quoinVersion.id && command.args.length === 1)
        return quoinVersion.execute(context, command.args);
      const reply = control.read(bucketId, command.commandId, command.args);
      if (reply instanceof ErrorReply && isRejectedForMemory(reply)) throw new CommandRejection(reply);
      return reply;
    });
    const dropped = replies.find((reply) => reply instanceof DroppedReply);
    return dropped === undefined ? replies : rejectRead(dropped.estimatedBytes);
  },
});
