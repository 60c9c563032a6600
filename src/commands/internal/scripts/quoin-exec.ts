/**
 * quoin.exec routingKey transaction -> the commands' replies, a null array when a watched key or range has changed, or LOCK_LOST
 *
 * The whole transaction is one command of the log, so no other command runs in between. If one command fails, its reply is the
 * error, and the others still run, as in Redis. Only a script that is ended by its limits undoes the whole transaction, which
 * Redis would have executed. Watched keys are compared by version. A key that was absent must have stayed absent throughout.
 *
 * A transaction that begins with `quoin.atomic` is undone by any error, which then is its reply.
 *
 * Every command runs, however little memory the node has: even a read removes expired keys. Only replies are dropped, and only
 * once they are too large together for a session to remember, so the state does not depend on it.
 */

import { getLevel } from '../../../base/levels.js';
import { LIMITS } from '../../../base/limits.js';
import { MEMORY_GUARD } from '../../../base/memory/guard.js';
import { quoteArg } from '../../../keyspace/arguments.js';
import { packReply } from '../../../keyspace/packed-replies.js';
import { DroppedReply, ErrorReply, NULL_ARRAY, type Reply } from '../../../keyspace/reply.js';
import { estimateReplyBytes } from '../../../keyspace/reply-size.js';
import { allOrNothing, FREE } from '../../../keyspace/undo-list.js';
import { CommandRejection } from '../../../types/collections/command-rejection.js';
import { defineCommand, type GroupControl } from '../../definition.js';
import { ONE_KEY } from '../../shapes.js';
import { LOCK_LOST, Locks } from '../locks.js';
import { quoinAtomic } from '../quoin-atomic.js';
import { isRangeConditionMet, quoinCheckRange } from '../quoin-check-range.js';
import { replyToFailedCondition } from '../restore/checks.js';
import { type DecodedTransaction, parseTransaction } from '../transaction.js';
import { quoinEval } from './quoin-eval.js';
import { quoinEvalRo } from './quoin-eval-ro.js';

/** Dropping a reply of this size would free next to nothing. */
const ALWAYS_KEPT_BYTES = 256;

/** Runs the commands, and keeps each reply in its smallest form, as long as there is memory for it. */
export function collectReplies(
  commands: DecodedTransaction['commands'],
  run: (command: DecodedTransaction['commands'][number], position: number) => Reply,
): Reply[] {
  let totalBytes = 0;
  return commands.map((command, position) => {
    const reply = run(command, position);
    const sizeBytes = estimateReplyBytes(reply);
    totalBytes += sizeBytes;
    if (
      totalBytes <= LIMITS.maxRememberedReplyBytes ||
      sizeBytes <= ALWAYS_KEPT_BYTES ||
      reply instanceof ErrorReply
    )
      return reply;
    return MEMORY_GUARD.mayKeep(sizeBytes, sizeBytes, true) ? packReply(reply) : new DroppedReply(sizeBytes);
  });
}

/** Throws `CommandRejection` when a script exceeds its limits. */
function runAll(control: GroupControl, commands: DecodedTransaction['commands']): Reply[] {
  return collectReplies(commands, ({ bucketId, commandId, args }, position) => {
    const reply = control.execute(bucketId, commandId, args, position);
    if (reply instanceof ErrorReply && reply.code === 'SCRIPT_LIMIT') throw new CommandRejection(reply);
    return reply;
  });
}

/** Throws `CommandRejection` at the first error. A conditional write that is skipped does not count as one. */
function runUntilError(control: GroupControl, commands: DecodedTransaction['commands']): Reply[] {
  return collectReplies(commands, ({ bucketId, commandId, args }, position) => {
    const reply = control.execute(bucketId, commandId, args, position);
    if (reply instanceof DroppedReply) return reply;
    if (!(reply instanceof ErrorReply) || reply.code === 'CONDITION_FAILED') return reply;
    const subject = args[0] === undefined ? '' : ` (key '${quoteArg(args[0])}')`;
    throw new CommandRejection(new ErrorReply(reply.code, `${reply.text}${subject}`));
  });
}

export const quoinExec = defineCommand({
  ...ONE_KEY,
  name: 'quoin.exec',
  id: 106,
  arity: 3,
  flags: ['write', 'denyoom'],
  category: 'transactions',
  summary: 'Executes the commands of a transaction.',
  inEventualBuckets: 'read-modify-write',
  validate(args) {
    const transaction = parseTransaction(args[1]!);
    return transaction instanceof ErrorReply ? transaction : undefined;
  },
  execute(context, args) {
    const { control } = context;
    if (control === undefined)
      return ErrorReply.of('NOT_SUPPORTED', 'transactions need the state machine of a group');
    const transaction = parseTransaction(args[1]!);
    if (transaction instanceof ErrorReply) return transaction;
    const { fencingToken } = transaction;
    if (fencingToken !== undefined && !new Locks(context).isHeldBy(fencingToken)) return LOCK_LOST;
    for (const watched of transaction.watched) {
      const { bucketId, key, version, absentSince } = watched;
      const isUnchanged =
        absentSince === undefined
          ? control.getVersion(bucketId, key) === version
          : control.isAbsentSince(bucketId, key, absentSince);
      if (!isUnchanged) return replyToFailedCondition(context, watched);
    }
    const { commands } = transaction;
    if (getLevel(context) >= getLevel(quoinCheckRange))
      for (const command of commands)
        if (command.commandId === quoinCheckRange.id && !isRangeConditionMet(context.keyspace, command.args))
          return NULL_ARRAY;
    if (commands[0]?.commandId === quoinAtomic.id && getLevel(context) >= getLevel(quoinAtomic))
      return allOrNothing(context.keyspace, FREE, () => runUntilError(control, commands));
    if (!commands.some(({ commandId }) => commandId === quoinEval.id || commandId === quoinEvalRo.id))
      return runAll(control, commands);
    const run = (): Reply[] => allOrNothing(context.keyspace, FREE, () => runAll(control, commands));
    return context.scripts?.shareBudget(run) ?? run();
  },
});
