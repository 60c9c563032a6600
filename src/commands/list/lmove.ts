/** LMOVE source destination LEFT|RIGHT LEFT|RIGHT, and RPOPLPUSH source destination */

import { skipsLostElements } from '../../base/legacy/entry-rules.js';
import { getLevel } from '../../base/levels.js';
import { isKeyword, SYNTAX_ERROR } from '../../keyspace/arguments.js';
import type { ErrorReply } from '../../keyspace/reply.js';
import { List, type ListEnd } from '../../types/list.js';
import { type CommandDefinition, defineCommand, type ExecutionContext } from '../definition.js';
import { noteEvents } from '../noted-events.js';
import { TWO_KEYS } from '../shapes.js';

/** Parses LEFT or RIGHT. Returns undefined for any other argument. */
export function parseListEnd(arg: Buffer): ListEnd | undefined {
  if (isKeyword(arg, 'LEFT')) return 'left';
  return isKeyword(arg, 'RIGHT') ? 'right' : undefined;
}

/** Returns the moved element, or null if the source has none. */
function moveElement(
  context: ExecutionContext,
  args: readonly Buffer[],
  from: ListEnd,
  to: ListEnd,
): Buffer | null {
  const { keyspace } = context;
  const [key, newKey] = args as readonly [Buffer, Buffer];
  const source = List.find(keyspace, key);
  if (source === undefined) return null;
  // Throws before anything is changed if the destination is not a list.
  List.find(keyspace, newKey);
  const [popped] = source.pop(from);
  // The list has lost its elements. At level 1, replicas move an empty string in that case.
  if (popped === undefined && skipsLostElements(getLevel(context))) return null;
  const element = popped ?? Buffer.alloc(0);
  const [pop, push] = [from === 'left' ? 'lpop' : 'rpop', to === 'left' ? 'lpush' : 'rpush'] as const;
  if (key.equals(newKey)) {
    source.push(to, element);
    noteEvents(context, `${push} ${pop}`);
    source.save();
    return element;
  }
  // Redis publishes the event of the destination first.
  const destination = List.open(keyspace, newKey);
  destination.push(to, element);
  noteEvents(context, push);
  destination.save();
  noteEvents(context, pop);
  source.save();
  return element;
}

function check(args: readonly Buffer[]): ErrorReply | undefined {
  return args.slice(2).some((arg) => parseListEnd(arg) === undefined) ? SYNTAX_ERROR : undefined;
}

const MOVES: Pick<CommandDefinition, 'flags' | 'category' | 'complexity' | 'keyAccess'> = {
  flags: ['write', 'denyoom'],
  category: 'list',
  complexity: 'O(1)',
  keyAccess: ['both', 'write'],
};

export const lmove = defineCommand({
  ...TWO_KEYS,
  ...MOVES,
  name: 'lmove',
  id: 294,
  arity: 5,
  since: '6.2.0',
  summary: 'Moves an element from one end of a list to an end of another one, and returns it.',
  syntax: 'source destination (LEFT|RIGHT) (LEFT|RIGHT)',
  validate: check,
  execute: (context, args) =>
    check(args) ?? moveElement(context, args, parseListEnd(args[2]!)!, parseListEnd(args[3]!)!),
});

export const rpoplpush = defineCommand({
  ...TWO_KEYS,
  ...MOVES,
  name: 'rpoplpush',
  id: 295,
  arity: 3,
  since: '1.2.0',
  summary: 'Moves the last element of a list to the beginning of another one, and returns it.',
  syntax: 'source destination',
  execute: (context, args) => moveElement(context, args, 'right', 'left'),
});
