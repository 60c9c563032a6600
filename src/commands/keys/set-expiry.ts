/**
 * Implements EXPIRE, PEXPIRE, EXPIREAT and PEXPIREAT: set when a key expires, if a condition on its current expiry holds. A time
 * in the past removes the key.
 */
import { isKeyword, quoteArg } from '../../keyspace/arguments.js';
import { ErrorReply, type Reply } from '../../keyspace/reply.js';
import type { CommandDefinition, ExecutionContext } from '../definition.js';
import { checkExpiry, type ExpiryUnit, parseExpiryTime } from '../expiry-arguments.js';

export interface ExpiryConditions {
  /** NX: only a key that never expires. */
  withoutExpiry: boolean;
  /** XX: only a key that expires. */
  withExpiry: boolean;
  /** GT: only to a later time than the current one; no expiry counts as the latest. */
  later: boolean;
  /** LT: only to an earlier time than the current one. */
  earlier: boolean;
}

const NX_INCOMPATIBLE = ErrorReply.of(
  'WRONG_ARGUMENTS',
  'NX and XX, GT or LT options at the same time are not compatible',
);
const GT_LT_INCOMPATIBLE = ErrorReply.of(
  'WRONG_ARGUMENTS',
  'GT and LT options at the same time are not compatible',
);

function parseConditions(args: readonly Buffer[]): ExpiryConditions | ErrorReply {
  const conditions: ExpiryConditions = {
    withoutExpiry: false,
    withExpiry: false,
    later: false,
    earlier: false,
  };
  for (let i = 2; i < args.length; i++) {
    const arg = args[i]!;
    if (isKeyword(arg, 'NX')) conditions.withoutExpiry = true;
    else if (isKeyword(arg, 'XX')) conditions.withExpiry = true;
    else if (isKeyword(arg, 'GT')) conditions.later = true;
    else if (isKeyword(arg, 'LT')) conditions.earlier = true;
    else return ErrorReply.of('WRONG_ARGUMENTS', `Unsupported option ${quoteArg(arg)}`);
  }
  if (conditions.withoutExpiry && (conditions.withExpiry || conditions.later || conditions.earlier))
    return NX_INCOMPATIBLE;
  if (conditions.later && conditions.earlier) return GT_LT_INCOMPATIBLE;
  return conditions;
}

/** Returns whether the conditions allow the new expiry `at`. `current` is the key's current expiry; 0 = never. */
export function areConditionsMet(conditions: ExpiryConditions, current: number, at: number): boolean {
  if (conditions.withoutExpiry && current !== 0) return false;
  if (conditions.withExpiry && current === 0) return false;
  if (conditions.later && (current === 0 || at <= current)) return false;
  return !conditions.earlier || current === 0 || at < current;
}

function expire(
  context: ExecutionContext,
  args: readonly Buffer[],
  unit: ExpiryUnit,
  commandName: string,
): Reply {
  const conditions = parseConditions(args);
  if (conditions instanceof ErrorReply) return conditions;
  const at = parseExpiryTime(args[1]!, unit, context, false, commandName);
  if (at instanceof ErrorReply) return at;
  const key = args[0]!;
  const record = context.keyspace.find(key);
  if (record === undefined) return 0;
  if (!areConditionsMet(conditions, record.expiresAtMs, at)) return 0;
  if (at <= context.nowMs) context.keyspace.remove(key);
  else context.keyspace.setExpiry(key, at);
  return 1;
}

/** The parts of a definition that the four commands share. */
export function expireCommand(
  commandName: string,
  unit: ExpiryUnit,
): Required<Pick<CommandDefinition, 'validate' | 'execute'>> {
  return {
    validate(args, level) {
      const conditions = parseConditions(args);
      if (conditions instanceof ErrorReply) return conditions;
      return checkExpiry(args[1]!, unit, false, commandName, level);
    },
    execute(context, args) {
      return expire(context, args, unit, commandName);
    },
  };
}
