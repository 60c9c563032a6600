/** The few ways in which commands name their keys, to be spread into definitions, and merge functions for split commands. */
import { parseCount } from '../keyspace/arguments.js';
import { ErrorReply, isArrayReply, OK, type Reply } from '../keyspace/reply.js';
import type { KeyShape } from './command-keys.js';
import type { CommandDefinition } from './definition.js';

const NO_KEY: KeyShape = { firstKey: 0, lastKey: 0, keyStep: 0 };

type Shape = Pick<CommandDefinition, 'firstKey' | 'lastKey' | 'keyStep' | 'scope'>;

/** The first argument is the only key. */
export const ONE_KEY: Shape = { firstKey: 1, lastKey: 1, keyStep: 1, scope: 'keys' };
/** The first two arguments are keys. */
export const TWO_KEYS: Shape = { firstKey: 1, lastKey: 2, keyStep: 1, scope: 'keys' };
/** Every argument is a key. */
export const ALL_KEYS: Shape = { firstKey: 1, lastKey: -1, keyStep: 1, scope: 'keys' };
/** Keys and values alternate. */
export const KEYS_AND_VALUES: Shape = { firstKey: 1, lastKey: -1, keyStep: 2, scope: 'keys' };
/** The key positions depend on the arguments (`keysOf`), including that of the first key. */
export const MOVING_KEYS: Shape = { firstKey: 0, lastKey: 0, keyStep: 0, scope: 'keys' };

/** For keys that follow their count, which is the argument at this position (from 1). An invalid count yields no keys. */
export function countedKeys(position: number): (args: readonly Buffer[]) => KeyShape {
  return (args) => {
    const count = parseCount(args[position - 1]) ?? 0;
    return count === 0 ? NO_KEY : { firstKey: position + 1, lastKey: position + count, keyStep: 1 };
  };
}

/** No key: the command runs in every group. */
export const EVERY_GROUP: Shape = { firstKey: 0, lastKey: 0, keyStep: 0, scope: 'all-groups' };
/** No key: the command runs in the group that holds the slot of its cursor. */
export const AT_CURSOR: Shape = { firstKey: 0, lastKey: 0, keyStep: 0, scope: 'cursor' };

/** Returns the first error among the parts, which becomes the reply to the whole command. */
export function firstError(replies: readonly Reply[]): ErrorReply | undefined {
  for (const reply of replies) if (reply instanceof ErrorReply) return reply;
  return undefined;
}

/** Merges counts. */
export function mergeSum(replies: readonly Reply[]): Reply {
  let sum = 0;
  for (const reply of replies) {
    if (reply instanceof ErrorReply) return reply;
    if (typeof reply === 'number') sum += reply;
  }
  return sum;
}

/** Merges parts that all reply OK. */
export function mergeOk(replies: readonly Reply[]): Reply {
  return firstError(replies) ?? OK;
}

/** Concatenates arrays. */
export function mergeConcatenation(replies: readonly Reply[]): Reply {
  const merged: Reply[] = [];
  for (const reply of replies) {
    if (reply instanceof ErrorReply) return reply;
    if (isArrayReply(reply)) for (const item of reply) merged.push(item);
  }
  return merged;
}
