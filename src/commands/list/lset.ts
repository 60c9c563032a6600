/** LSET key index element */
import { clampToSafe, NO_SUCH_KEY, NOT_AN_INTEGER, parseInteger } from '../../keyspace/arguments.js';
import { ErrorReply, OK } from '../../keyspace/reply.js';
import { List } from '../../types/list.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

const OUT_OF_RANGE = ErrorReply.of('WRONG_ARGUMENTS', 'index out of range');

export const lset = defineCommand({
  ...ONE_KEY,
  name: 'lset',
  id: 288,
  arity: 4,
  flags: ['write', 'denyoom'],
  category: 'list',
  since: '1.0.0',
  summary: 'Replaces the element at an index.',
  syntax: 'key index element',
  complexity: 'O(log N) for N elements',
  execute({ keyspace }, args) {
    const list = List.find(keyspace, args[0]!);
    if (list === undefined) return NO_SUCH_KEY;
    const index = parseInteger(args[1]!);
    if (index === undefined) return NOT_AN_INTEGER;
    const element = list.at(clampToSafe(index));
    if (element === undefined) return OUT_OF_RANGE;
    list.replaceAt(element.name, args[2]!);
    list.save();
    return OK;
  },
});
