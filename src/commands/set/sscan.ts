/** SSCAN key cursor [MATCH pattern] [COUNT count] */

import { ErrorReply } from '../../keyspace/reply.js';
import { MemberSet } from '../../types/member-set.js';
import {
  checkCursor,
  EMPTY_SCAN_REPLY,
  parseMemberScan,
  scanMembers,
  scanWhole,
} from '../../types/members.js';
import { listCompactSet } from '../compact-order.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const sscan = defineCommand({
  ...ONE_KEY,
  name: 'sscan',
  id: 256,
  arity: -3,
  flags: ['readonly'],
  category: 'set',
  since: '2.8.0',
  summary: 'Iterates over the members of a set.',
  syntax: 'key cursor [MATCH pattern] [COUNT count]',
  complexity: 'O(COUNT) for each call, O(N) for a whole iteration over N members',
  validate: (args) => checkCursor(args[1]!),
  execute(context, args) {
    const set = MemberSet.find(context.keyspace, args[0]!);
    if (set === undefined) return EMPTY_SCAN_REPLY;
    const options = parseMemberScan(args.slice(1));
    if (options instanceof ErrorReply) return options;
    const whole = options.from === 0 ? listCompactSet(context, set) : undefined;
    const { next, members } =
      whole !== undefined ? scanWhole(whole, options) : scanMembers(set.members, options);
    return [Buffer.from(String(next)), members];
  },
});
