/**
 * quoin.exec-ro key [key ...] transaction -> the replies of a transaction that only reads
 *
 * The transaction is encoded as for `quoin.exec`. It has one bucket, and no conditions or scripts. The keys are those of its commands,
 * so it is routed and tracked like any read of several keys.
 *
 * Invariant: all commands see one state at one time. If one of them needs the log, or more memory than there is, so does the whole.
 */
import { DroppedReply, ErrorReply } from '../../../keyspace/reply.js';
import { isRejectedForMemory, rejectRead } from '../../../keyspace/reply-admission.js';
import { CommandRejection } from '../../../types/collections/command-rejection.js';
import { defineCommand } from '../../definition.js';
import { ONE_KEY } from '../../shapes.js';
import { parseTransaction } from '../transaction.js';
import { collectReplies } from './quoin-exec.js';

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
  execute({ control, bucketId = 0 }, args) {
    if (control === undefined)
      return ErrorReply.of('NOT_SUPPORTED', 'transactions need the state machine of a group');
    const transaction = parseTransaction(args.at(-1)!);
    if (transaction instanceof ErrorReply) return transaction;
    const replies = collectReplies(transaction.commands, (command) => {
      const reply = control.read(bucketId, command.commandId, command.args);
      if (reply instanceof ErrorReply && isRejectedForMemory(reply)) throw new CommandRejection(reply);
      return reply;
    });
    const dropped = replies.find((reply) => reply instanceof DroppedReply);
    return dropped === undefined ? replies : rejectRead(dropped.estimatedBytes);
  },
});
