/** LPUSH, RPUSH, LPUSHX and RPUSHX. */
import { List, type ListEnd } from '../../types/list.js';
import { type CommandDefinition, defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

type Details = Pick<CommandDefinition, 'name' | 'id' | 'since' | 'summary'>;

function definePush(end: ListEnd, createsList: boolean, details: Details): CommandDefinition {
  return defineCommand({
    ...ONE_KEY,
    ...details,
    arity: -3,
    flags: ['write', 'denyoom', 'fast'],
    category: 'list',
    syntax: 'key element...',
    complexity: 'O(N) for N elements',
    execute({ keyspace }, args) {
      const list = createsList ? List.open(keyspace, args[0]!) : List.find(keyspace, args[0]!);
      if (list === undefined) return 0;
      list.pushAll(end, args.slice(1));
      list.save();
      return list.length;
    },
  });
}

export const lpush = definePush('left', true, {
  name: 'lpush',
  id: 280,
  since: '1.0.0',
  summary: 'Puts elements at the beginning of a list, and returns its length.',
});

export const rpush = definePush('right', true, {
  name: 'rpush',
  id: 281,
  since: '1.0.0',
  summary: 'Puts elements at the end of a list, and returns its length.',
});

export const lpushx = definePush('left', false, {
  name: 'lpushx',
  id: 282,
  since: '2.2.0',
  summary: 'Puts elements at the beginning of a list that exists.',
});

export const rpushx = definePush('right', false, {
  name: 'rpushx',
  id: 283,
  since: '2.2.0',
  summary: 'Puts elements at the end of a list that exists.',
});
