/**
 * Some of Redis's commands on one key, extended with a bucket name and, for writes, an idempotency key (`STAMP`):
 *
 *   QUOIN.HAS bucket key [R replicas]                -> 1, or 0 when there is no such key (EXISTS)
 *   QUOIN.INCREMENT bucket key increment [TTL ms] [TOKEN token] [STAMP ...] -> the sum (INCRBY); TTL is for a new key
 *   QUOIN.TAKE bucket key [TOKEN token] [STAMP ...]                -> the value that is removed, or nil (GETDEL)
 *   QUOIN.TOUCH bucket key milliseconds [TOKEN token] [STAMP ...]  -> 1 when the expiry was set, else 0 (PEXPIRE; 0 ms: PERSIST)
 */
import type { CommandDefinition } from '../../../store/command.js';
import { exists } from '../../../store/commands/exists.js';
import { pexpire } from '../../../store/commands/expire.js';
import { getdel } from '../../../store/commands/getdel.js';
import { incrby } from '../../../store/commands/incrby.js';
import { quoinExec } from '../../../store/commands/quoin-exec.js';
import { ErrorReply } from '../../../store/reply.js';
import { encodeExpiringIncrement, unwrapSum } from '../../operations/counters.js';
import { buildTouch } from '../../operations/keys.js';
import { CallOptions, findBucket, submitCall } from '../bucket-call.js';
import type { ConnectionCommand } from '../connection-command.js';
import type { ReplyTransform } from '../transaction.js';
import { KEY_BEHIND_BUCKET, READ_OPTIONS } from './quoin-read.js';

export const WRITE_OPTIONS: ReadonlySet<string> = new Set(['token', 'stamp']);
const STAMP = '[TOKEN token] [STAMP session sequence acknowledged-below version]';
const INCREMENT_OPTIONS: ReadonlySet<string> = new Set([...WRITE_OPTIONS, 'ttl']);
const SUM: ReplyTransform = { transform: unwrapSum };

/** `argumentCount` is the number of positional arguments after the key. */
function onKey(
  traits: Pick<ConnectionCommand, 'name' | 'summary' | 'syntax'>,
  definition: CommandDefinition,
  argumentCount: 0 | 1,
): ConnectionCommand {
  const optionsFrom = 2 + argumentCount;
  const writeOptions = definition === incrby ? INCREMENT_OPTIONS : WRITE_OPTIONS;
  return {
    ...KEY_BEHIND_BUCKET,
    ...traits,
    arity: -(optionsFrom + 1),
    flags: definition.flags,
    category: definition.category,
    since: '0.3.0',
    complexity: 'O(1)',
    inTransaction: 'refused',
    run(client, words, server) {
      const options = new CallOptions();
      const wrong = options.read(words, optionsFrom, definition.isWrite ? writeOptions : READ_OPTIONS);
      if (wrong !== undefined) return wrong;
      const args = words.slice(1, optionsFrom);
      if (options.ttl !== undefined) {
        const bucket = findBucket(words[0], server);
        if (bucket instanceof ErrorReply) return bucket;
        const transaction = encodeExpiringIncrement(bucket, args, options.ttl, options.token);
        if (transaction instanceof ErrorReply) return transaction;
        // The transaction carries the token.
        options.token = undefined;
        return submitCall(client, server, quoinExec, words, transaction, options, SUM);
      }
      const command = definition === pexpire ? buildTouch(args[0]!, args[1]!) : { definition, args };
      return submitCall(client, server, command.definition, words, command.args, options, undefined);
    },
  };
}

export const quoinHas = onKey(
  {
    name: 'quoin.has',
    summary: 'Returns whether a key exists in the given bucket.',
    syntax: 'bucket key [R replicas]',
  },
  exists,
  0,
);

export const quoinIncrement = onKey(
  {
    name: 'quoin.increment',
    summary: 'Adds a number to the integer value of a key of any bucket.',
    syntax: `bucket key increment [TTL milliseconds] ${STAMP}`,
  },
  incrby,
  1,
);

export const quoinTake = onKey(
  {
    name: 'quoin.take',
    summary: 'Removes a key of any bucket and returns the value it had.',
    syntax: `bucket key ${STAMP}`,
  },
  getdel,
  0,
);

export const quoinTouch = onKey(
  {
    name: 'quoin.touch',
    summary: 'Sets the time to live of a key of any bucket; 0: it never expires.',
    syntax: `bucket key milliseconds ${STAMP}`,
  },
  pexpire,
  1,
);
