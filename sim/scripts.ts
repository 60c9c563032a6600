/**
 * Converts the writes of any workload into equivalent scripts, so that its checkers cover scripts too: on collections, large
 * strings, transactions and watched keys, and mixed with plain commands on the same keys.
 */

import { encodeCall } from '../src/commands/internal/scripts/script-call.js';
import { computeScriptHash } from '../src/commands/internal/scripts/sources.js';
import { encodeTransaction, parseTransaction } from '../src/commands/internal/transaction.js';
import { commandById, registeredCommand } from '../src/commands/registry.js';
import { ErrorReply } from '../src/keyspace/reply.js';
import type { Attempt } from './client.js';
import type { SeededRandom } from './env/random.js';

/** The replies of these commands pass through Lua unchanged. */
const SCRIPTED = new Set([
  'set',
  'del',
  'incr',
  'incrby',
  'append',
  'setrange',
  'sadd',
  'spop',
  'rpush',
  'lpush',
  'zadd',
  'xadd',
]);

const QUICK = Buffer.from('return redis.call(unpack(ARGV))');
/** This script runs long enough to count as slow. */
const SLOW = Buffer.from("for i = 1, 400 do redis.call('PING') end return redis.call(unpack(ARGV))");
/** This script is aborted after its write, which must then have no effect. */
const ENDLESS = Buffer.from("redis.call(unpack(ARGV)) while true do redis.call('PING') end");
const SLOW_SHARE = 0.01;
const ENDLESS_SHARE = 0.0005;

function toScriptArguments(source: Buffer, name: string, args: readonly Buffer[]): Buffer[] {
  const call = {
    routingKey: args[0]!,
    hash: computeScriptHash(source),
    source,
    keys: [],
    rights: Buffer.alloc(0),
  };
  return encodeCall({ ...call, args: [Buffer.from(name), ...args] });
}

/** Replaces the last command of a transaction, so that its script sees what the others have written. */
function scriptTransaction(attempt: Attempt, source: Buffer): Attempt {
  const transaction = parseTransaction(attempt.args[1]!);
  if (transaction instanceof ErrorReply) return attempt;
  const commands = transaction.commands.map(({ bucketId, commandId, args }, i, { length }) => {
    const definition = commandById(commandId)!;
    if (i < length - 1 || !SCRIPTED.has(definition.name)) return { bucketId, definition, args };
    return {
      bucketId,
      definition: registeredCommand('quoin.eval'),
      args: toScriptArguments(source, definition.name, args),
    };
  });
  return {
    ...attempt,
    args: encodeTransaction(attempt.args[0]!, transaction.watched, commands, transaction.fencingToken),
  };
}

/** Converts an attempt on a linearizable bucket into a script. Returns it unchanged if there is no equivalent script. */
export function toScript(attempt: Attempt, random: SeededRandom, mayBeEndless: boolean): Attempt {
  const draw = random.float();
  const source = mayBeEndless && draw < ENDLESS_SHARE ? ENDLESS : draw < SLOW_SHARE ? SLOW : QUICK;
  if (attempt.command === 'quoin.exec') return scriptTransaction(attempt, source);
  if (!SCRIPTED.has(attempt.command)) return attempt;
  return {
    ...attempt,
    command: 'quoin.eval',
    args: toScriptArguments(source, attempt.command, attempt.args),
  };
}
