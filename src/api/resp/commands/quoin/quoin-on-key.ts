/**
 * Some of Redis's commands on one key, extended with a bucket name and, for writes, an idempotency key (`WRITE_OPTIONS_SYNTAX`):
 *
 *   QUOIN.HAS bucket key [R replicas]                -> 1, or 0 when there is no such key (EXISTS)
 *   QUOIN.KEYVERSION bucket key [R replicas]         -> the version of a key of any type, or 0 when there is no such key
 *   QUOIN.INCREMENT bucket key increment [TTL ms] [TOKEN token] [STAMP ...] -> the sum (INCRBY); TTL is for a new key
 *   QUOIN.TAKE bucket key [TOKEN token] [STAMP ...]                -> the value that is removed, or nil (GETDEL)
 *   QUOIN.TOUCH bucket key milliseconds [TOKEN token] [STAMP ...]  -> 1 when the expiry was set, else 0 (PEXPIRE; 0 ms: PERSIST)
 */

import type { CommandDefinition } from '../../../../commands/definition.js';
import { quoinVersion } from '../../../../commands/internal/quoin-version.js';
import { quoinExec } from '../../../../commands/internal/scripts/quoin-exec.js';
import { exists } from '../../../../commands/keys/exists.js';
import { pexpire } from '../../../../commands/keys/expire.js';
import { getdel } from '../../../../commands/string/getdel.js';
import { incrby } from '../../../../commands/string/incrby.js';
import { ErrorReply } from '../../../../keyspace/reply.js';
import { encodeExpiringIncrement, unwrapSum } from '../../../operations/counters.js';
import { unwrapFencedReply } from '../../../operations/fencing.js';
import { buildTouch } from '../../../operations/keys.js';
import type { ReplyTransform } from '../../session/transaction.js';
import type { ConnectionCommand } from '../connection-command.js';
import { BucketCallOptions, findBucket, submitBucketCall } from './bucket-call.js';
import { KEY_AFTER_BUCKET, READ_OPTIONS } from './quoin-read.js';

export const WRITE_OPTIONS: ReadonlySet<string> = new Set(['token', 'stamp']);
const WRITE_OPTIONS_SYNTAX = '[TOKEN token] [STAMP session sequence acknowledged-below version]';
const INCREMENT_OPTIONS: ReadonlySet<string> = new Set([...WRITE_OPTIONS, 'ttl']);
const SUM: ReplyTransform = { transform: unwrapSum };
/** A retry gets the reply of its first attempt, which over HTTP was a transaction of this one command. */
const ONLY_REPLY: ReplyTransform = { transform: unwrapFencedReply };

/** `argumentCount` is the number of positional arguments after the key. */
function onKey(
  traits: Pick<ConnectionCommand, 'name' | 'summary' | 'syntax'>,
  definition: CommandDefinition,
  argumentCount: 0 | 1,
): ConnectionCommand {
  const optionsFrom = 2 + argumentCount;
  const writeOptions = definition === incrby ? INCREMENT_OPTIONS : WRITE_OPTIONS;
  return {
    ...KEY_AFTER_BUCKET,
    ...traits,
    arity: -(optionsFrom + 1),
    flags: definition.flags,
    category: definition.category,
    since: '0.3.0',
    complexity: 'O(1)',
    inTransaction: 'refused',
    run(client, callArgs, server) {
      const options = new BucketCallOptions();
      const error = options.read(callArgs, optionsFrom, definition.isWrite ? writeOptions : READ_OPTIONS);
      if (error !== undefined) return error;
      const args = callArgs.slice(1, optionsFrom);
      if (options.ttl !== undefined) {
        const bucket = findBucket(callArgs[0], server);
        if (bucket instanceof ErrorReply) return bucket;
        const transaction = encodeExpiringIncrement(bucket, args, options.ttl, options.fencingToken);
        if (transaction instanceof ErrorReply) return transaction;
        // The transaction carries the token.
        options.fencingToken = undefined;
        return submitBucketCall(client, server, quoinExec, callArgs, transaction, options, SUM);
      }
      const command = definition === pexpire ? buildTouch(args[0]!, args[1]!) : { definition, args };
      const transform = options.session === undefined ? undefined : ONLY_REPLY;
      return submitBucketCall(client, server, command.definition, callArgs, command.args, options, transform);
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

export const quoinKeyVersion: ConnectionCommand = {
  ...onKey(
    {
      name: 'quoin.keyversion',
      summary: 'Returns the version of a key of any type and bucket, or 0 if the key does not exist.',
      syntax: 'bucket key [R replicas]',
    },
    quoinVersion,
    0,
  ),
  since: '0.5.0',
};

export const quoinIncrement = onKey(
  {
    name: 'quoin.increment',
    summary: 'Adds a number to the integer value of a key of any bucket.',
    syntax: `bucket key increment [TTL milliseconds] ${WRITE_OPTIONS_SYNTAX}`,
  },
  incrby,
  1,
);

export const quoinTake = onKey(
  {
    name: 'quoin.take',
    summary: 'Removes a key of any bucket and returns the value it had.',
    syntax: `bucket key ${WRITE_OPTIONS_SYNTAX}`,
  },
  getdel,
  0,
);

export const quoinTouch = onKey(
  {
    name: 'quoin.touch',
    summary: 'Sets the time to live of a key of any bucket; 0: it never expires.',
    syntax: `bucket key milliseconds ${WRITE_OPTIONS_SYNTAX}`,
  },
  pexpire,
  1,
);
