/** HSCAN key cursor [MATCH pattern] [COUNT count] [NOVALUES] */

import { ErrorReply, type Reply } from '../../keyspace/reply.js';
import { Hash } from '../../types/hash.js';
import { checkCursor, EMPTY_SCAN_REPLY, parseMemberScan, scanMembers } from '../../types/members.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const hscan = defineCommand({
  ...ONE_KEY,
  name: 'hscan',
  id: 215,
  arity: -3,
  flags: ['readonly'],
  category: 'hash',
  since: '2.8.0',
  summary: 'Iterates over the fields of a hash.',
  syntax: 'key cursor [MATCH pattern] [COUNT count] [NOVALUES]',
  complexity: 'O(COUNT) for each call, O(N) for a whole iteration over N fields',
  validate: (args) => checkCursor(args[1]!),
  execute({ keyspace }, args) {
    const hash = Hash.find(keyspace, args[0]!);
    if (hash === undefined) return EMPTY_SCAN_REPLY;
    const options = parseMemberScan(args.slice(1), true);
    if (options instanceof ErrorReply) return options;
    const { next, members } = scanMembers(hash.fields, options);
    const found: Reply[] = [];
    for (const field of members) {
      const record = hash.get(field);
      if (record === undefined) continue;
      found.push(field);
      if (!options.withoutValues) found.push(record.value);
    }
    return [Buffer.from(String(next)), found];
  },
});
