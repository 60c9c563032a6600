/** LMPOP numkeys key [key ...] LEFT|RIGHT [COUNT count] */

import { clampToSafe, isKeyword, parseInteger, SYNTAX_ERROR } from '../../keyspace/arguments.js';
import { ErrorReply, NULL_ARRAY } from '../../keyspace/reply.js';
import { List, type ListEnd } from '../../types/list.js';
import { defineCommand } from '../definition.js';
import { noteEvents } from '../noted-events.js';
import { countedKeys, MOVING_KEYS } from '../shapes.js';
import { parseListEnd } from './lmove.js';

const NO_KEYS = ErrorReply.of('WRONG_ARGUMENTS', 'numkeys should be greater than 0');
const NO_COUNT = ErrorReply.of('WRONG_ARGUMENTS', 'count should be greater than 0');

interface Wanted {
  readonly keys: readonly Buffer[];
  readonly end: ListEnd;
  readonly count: number;
}

function parse(args: readonly Buffer[]): Wanted | ErrorReply {
  const keyCount = parseInteger(args[0]!);
  if (keyCount === undefined || keyCount < 1) return NO_KEYS;
  const endAt = clampToSafe(keyCount) + 1;
  const end = args[endAt] && parseListEnd(args[endAt]);
  if (end === undefined) return SYNTAX_ERROR;
  const keys = args.slice(1, endAt);
  const [option, argument, ...others] = args.slice(endAt + 1);
  if (option === undefined) return { keys, end, count: 1 };
  if (argument === undefined || !isKeyword(option, 'COUNT')) return SYNTAX_ERROR;
  const count = parseInteger(argument);
  if (count === undefined || count < 1) return NO_COUNT;
  return others.length > 0 ? SYNTAX_ERROR : { keys, end, count: clampToSafe(count) };
}

export const lmpop = defineCommand({
  ...MOVING_KEYS,
  getKeyShape: countedKeys(1),
  name: 'lmpop',
  id: 296,
  arity: -4,
  flags: ['write'],
  category: 'list',
  since: '7.0.0',
  summary: 'Removes elements of the first list that has any, and returns them with its key.',
  keyAccess: ['both'],
  syntax: 'numkeys key... (LEFT|RIGHT) [COUNT count]',
  complexity: 'O(N+M) for N keys and M elements',
  validate(args) {
    const wanted = parse(args);
    return wanted instanceof ErrorReply ? wanted : undefined;
  },
  estimateElements(sizes, args) {
    const wanted = parse(args);
    if (wanted instanceof ErrorReply) return 0;
    return wanted.keys.reduce((most, key) => Math.max(most, sizes.count(key, wanted.count)), 0);
  },
  estimateBytes(sizes, args, count) {
    const wanted = parse(args);
    if (wanted instanceof ErrorReply) return 0;
    return sizes.measureListPop(sizes.findFirst(wanted.keys), count, wanted.end);
  },
  execute(context, args) {
    const { keyspace, level } = context;
    const wanted = parse(args);
    if (wanted instanceof ErrorReply) return wanted;
    for (const key of wanted.keys) {
      const list = List.find(keyspace, key);
      if (list === undefined) continue;
      const popped = list.pop(wanted.end, wanted.count, level);
      if (wanted.end === 'right') noteEvents(context, 'rpop');
      list.save();
      return [key, popped];
    }
    return NULL_ARRAY;
  },
});
