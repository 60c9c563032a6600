/**
 * The condition of `quoin.put` and `quoin.delete`: `any`, `absent`, `present`, or the version that the key must have, as a
 * decimal.
 */
import { parseCount } from '../../keyspace/arguments.js';
import { ErrorReply } from '../../keyspace/reply.js';

export const CONDITION_FAILED = ErrorReply.of(
  'CONDITION_FAILED',
  'the key is not in the state that was asked for',
);
const BAD_CONDITION = ErrorReply.of('WRONG_ARGUMENTS', 'condition is not any, absent, present or a version');

export type Condition = 'any' | 'absent' | 'present' | number;

/** The condition of an unconditional write. */
export const ANY_VERSION = Buffer.from('any');

export function encodeCondition(condition: Condition): Buffer {
  return condition === 'any' ? ANY_VERSION : Buffer.from(String(condition));
}

export function parseCondition(text: Buffer): Condition | ErrorReply {
  const name = text.toString('latin1');
  if (name === 'any' || name === 'absent' || name === 'present') return name;
  return parseCount(text) ?? BAD_CONDITION;
}

/**
 * Returns whether the condition holds. `version` is the live key's version, or undefined if there is none. A condition with
 * version 0 requires that the key is absent, as in WATCH.
 */
export function isConditionMet(condition: Condition, version: number | undefined): boolean {
  switch (condition) {
    case 'any':
      return true;
    case 'absent':
      return version === undefined;
    case 'present':
      return version !== undefined;
    default:
      return (version ?? 0) === condition;
  }
}
