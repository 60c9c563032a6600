/**
 * The commands by which the results of a trial enter the log (`docs/internals/decisions/replication/scripts-run-once.md`).
 *
 *   quoin.guard version
 *   quoin.effects routingKey [effects reply [script ...]]
 *
 * `quoin.guard` opens an entry that was built from a trial, and names the version that the log had reached then. `quoin.effects`
 * takes the place of a command with scripts. An empty `reply` means that the reply was too large to be worth logging. Each script
 * is a SHA-1, followed by the source unless the group knows it. With only the routing key, the command is a *placeholder* for one
 * that its session has already applied.
 */
import { DecodeError } from '../../../base/encoding/bytes.js';
import { ErrorReply, OK, type Reply } from '../../../keyspace/reply.js';
import { decodeReply, readCompactReply } from '../../../keyspace/reply-codec.js';
import { type CommandDefinition, defineCommand } from '../../definition.js';
import { EVERY_GROUP, ONE_KEY } from '../../shapes.js';

const HASH_BYTES = 20;
const FIRST_SCRIPT = 3;

/**
 * The reply in place of one that was too large to log. Only the node that ran the script has the real reply, and it sends that
 * instead.
 */
export const REPLY_NOT_LOGGED = ErrorReply.of(
  'OUTCOME_UNKNOWN',
  'this script has run before and has changed nothing; its reply was too large to be kept',
);

/**
 * The reply to a command whose trial ran on a state that differs from the log's. It never reaches the client: the replica retries
 * the command.
 */
export const TRIAL_OUTDATED = ErrorReply.of(
  'NOT_LEADER',
  'the log has changed since the trial of this command',
);

export interface UsedScript {
  readonly hash: string;
  readonly source: Buffer | undefined;
}

export function encodeUsedScript({ hash, source }: UsedScript): Buffer {
  const digest = Buffer.from(hash, 'hex');
  return source === undefined ? digest : Buffer.concat([digest, source]);
}

export function decodeUsedScripts(args: readonly Buffer[]): UsedScript[] {
  return args.slice(FIRST_SCRIPT).map((bytes) => ({
    hash: bytes.toString('hex', 0, HASH_BYTES),
    source: bytes.length > HASH_BYTES ? bytes.subarray(HASH_BYTES) : undefined,
  }));
}

export function isPlaceholder(definition: CommandDefinition, args: readonly Buffer[]): boolean {
  return definition === quoinEffects && args.length === 1;
}

function decodeLoggedReply(bytes: Buffer): Reply {
  if (bytes.length === 0) return REPLY_NOT_LOGGED;
  try {
    // The session keeps the reply, and must not keep the whole entry with it.
    return decodeReply(Buffer.from(bytes), readCompactReply);
  } catch (error) {
    // A script controls how deeply its reply is nested, so a reply that cannot be decoded must not crash the replica.
    if (error instanceof DecodeError) return ErrorReply.of('WRONG_ARGUMENTS', 'reached lua stack limit');
    throw error;
  }
}

export const quoinGuard = defineCommand({
  ...EVERY_GROUP,
  name: 'quoin.guard',
  id: 160,
  level: 2,
  arity: 2,
  flags: ['write'],
  category: 'scripting',
  summary: 'Names the state on which the effects in its entry depend.',
  inEventualBuckets: 'control',
  execute: () => OK,
});

export const quoinEffects = defineCommand({
  ...ONE_KEY,
  name: 'quoin.effects',
  id: 161,
  level: 2,
  arity: -2,
  flags: ['write'],
  category: 'scripting',
  summary: 'Applies what a script has done on the leader.',
  inEventualBuckets: 'control',
  execute({ control }, [, effects, reply]) {
    if (control === undefined || effects === undefined || reply === undefined) return TRIAL_OUTDATED;
    control.applyEffects(effects);
    return decodeLoggedReply(reply);
  },
});
