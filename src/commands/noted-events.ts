/**
 * Keyspace events that do not follow from the name of a command, because they depend on its arguments or differ between its keys.
 * Before such a change, the command replaces its id with a number that stands for its events (`KeySpace.commandId`).
 *
 * Invariant: the numbers are stored in logs and histories, so the list below only grows at its end, and no command has such an id.
 */
import { notesEvents } from '../base/legacy/entry-rules.js';
import { getLevel } from '../base/levels.js';
import type { ExecutionContext } from './definition.js';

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
  if (notesEvents(getLevel(context))) context.keyspace.commandId = FIRST_NUMBER + SEQUENCES.indexOf(events);
}

/** Returns the events that a number of `noteEvents` stands for, or undefined for an ordinary command id. */
export function findNotedEvents(commandId: number): readonly string[] | undefined {
  return SEQUENCES[commandId - FIRST_NUMBER]?.split(' ').filter((name) => name !== '');
}
