/** XDEL key id [id ...] */
import { Stream } from '../../collections/stream.js';
import { parseIds } from '../../collections/stream-id.js';
import { defineCommand } from '../../command.js';
import { ErrorReply } from '../../reply.js';
import { ONE_KEY } from '../../shapes.js';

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
