/**
 * Keyspace events that do not follow from the name of a command, because they depend on its arguments or differ between its keys.
 * Before such a change, the command puts a number for its events in the place of its id (`KeySpace.commandId`).
 *
 * Invariant: the numbers are stored in logs and histories, so the list below only grows at its end, and no command has such an id.
 */
import { levelOf } from '../base/levels.js';
import type { ExecutionContext } from './command.js';

const FIRST_NUMBER = 2000;

/** Each item has the names of events in their order. `del` is added when the change removes the key. */
const SEQUENCES = [
  '',
  'set',
  'lpush',
  'rpush',
  'lpop',
  'rpop',
  'lpush lpop',
  'lpush rpop',
  'rpush lpop',
  'rpush rpop',
  'srem',
  'zincr',
  'zpopmax',
  'hdel',
  'hpersist',
  'hexpire',
  'hset hexpire',
  'hset hdel',
  'sadd',
] as const;

/** Nodes at level 1 do not know the numbers, so there the command's name decides. */
export function noteEvents(context: ExecutionContext, events: (typeof SEQUENCES)[number]): void {
  if (levelOf(context) >= 2) context.keyspace.commandId = FIRST_NUMBER + SEQUENCES.indexOf(events);
}

/** Returns undefined for the id of a command. */
export function findNotedEvents(commandId: number): readonly string[] | undefined {
  return SEQUENCES[commandId - FIRST_NUMBER]?.split(' ').filter((name) => name !== '');
}
