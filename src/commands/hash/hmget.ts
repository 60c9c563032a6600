/** HMGET key field [field ...] */
import { ReplyBuilder } from '../../keyspace/reply-builder.js';
import { Hash } from '../../types/hash.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const hmget = defineCommand({
  ...ONE_KEY,
  name: 'hmget',
  id: 204,
  arity: -3,
  flags: ['readonly', 'fast'],
  category: 'hash',
  since: '2.0.0',
  summary: 'Returns the values of several fields.',
  syntax: 'key field...',
  complexity: 'O(N) for N fields',
  execute(context, args) {
    const { keyspace } = context;
    const hash = Hash.find(keyspace, args[0]!);
    return new ReplyBuilder(context, 'array', false).build(
      args.slice(1),
      (field) => hash?.get(field)?.value ?? null,
    );
  },
});
