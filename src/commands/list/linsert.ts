/** LINSERT key BEFORE|AFTER pivot element */

import { isKeyword, SYNTAX_ERROR } from '../../keyspace/arguments.js';
import type { ErrorReply } from '../../keyspace/reply.js';
import { List, type ListElement } from '../../types/list.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { estimateSearch } from './search-size.js';

function check(args: readonly Buffer[]): ErrorReply | undefined {
  return isKeyword(args[1]!, 'BEFORE') || isKeyword(args[1]!, 'AFTER') ? undefined : SYNTAX_ERROR;
}

export const linsert = defineCommand({
  ...ONE_KEY,
  name: 'linsert',
  id: 292,
  arity: 5,
  flags: ['write', 'denyoom'],
  category: 'list',
  since: '2.2.0',
  summary: 'Puts an element before or after another one, and returns the length of the list.',
  syntax: 'key (BEFORE|AFTER) pivot element',
  complexity: 'O(N) for N elements before the other one',
  validate: check,
  estimateElements: (sizes, args) =>
    estimateSearch(sizes, args[0]!, { value: args[2]!, matchCount: 1, isReverse: false }),
  execute({ keyspace }, args) {
    const error = check(args);
    if (error !== undefined) return error;
    const list = List.find(keyspace, args[0]!);
    if (list === undefined) return 0;
    let pivot: ListElement | undefined;
    list.walk((element) => {
      if (element.value.equals(args[2]!)) pivot = element;
      return pivot === undefined;
    });
    if (pivot === undefined) return -1;
    list.insert(args[3]!, pivot, isKeyword(args[1]!, 'BEFORE'));
    list.save();
    return list.length;
  },
});
