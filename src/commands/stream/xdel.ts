/** XDEL key id [id ...] */

import { ErrorReply } from '../../keyspace/reply.js';
import { Stream } from '../../types/stream/stream.js';
import { parseIds } from '../../types/stream/stream-id.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const xdel = defineCommand({
  ...ONE_KEY,
  name: 'xdel',
  id: 385,
  arity: -3,
  flags: ['write', 'fast'],
  category: 'stream',
  since: '5.0.0',
  summary: 'Removes entries of a stream, and returns their number.',
  syntax: 'key id...',
  complexity: 'O(log N) for each id, in a stream of N entries',
  execute({ keyspace }, args) {
    const stream = Stream.find(keyspace, args[0]!);
    if (stream === undefined) return 0;
    const ids = parseIds(args.slice(1));
    if (ids instanceof ErrorReply) return ids;
    const count = ids.filter((id) => stream.remove(id)).length;
    if (count > 0) stream.save();
    return count;
  },
});
