/** LINDEX key index */
import { clampToSafe, NOT_AN_INTEGER, parseInteger } from '../../keyspace/arguments.js';
import { List } from '../../types/list.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const lindex = defineCommand({
  ...ONE_KEY,
  name: 'lindex',
  id: 287,
  arity: 3,
  flags: ['readonly'],
  category: 'list',
  since: '1.0.0',
  summary: 'Returns the element at an index.',
  syntax: 'key index',
  complexity: 'O(log N) for N elements',
  execute({ keyspace }, args) {
    const list = List.find(keyspace, args[0]!);
    if (list === undefined) return null;
    const index = parseInteger(args[1]!);
    return index === undefined ? NOT_AN_INTEGER : (list.at(clampToSafe(index))?.value ?? null);
  },
});
