/**
 * quoin.deny key -> OUT_OF_MEMORY
 *
 * Replaces a write in the log when its bucket is out of memory, with the same session and sequence: if an earlier leader has
 * executed the write, its reply is returned instead. Only the leader knows how much memory is free, so its decision is logged.
 * A node cancels a write with an unknown outcome in the same way.
 */

import { ErrorReply, type Reply } from '../../../keyspace/reply.js';
import { checkArity } from '../../arity.js';
import { defineCommand } from '../../definition.js';
import { ONE_KEY } from '../../shapes.js';

const OUT_OF_MEMORY = ErrorReply.of('OUT_OF_MEMORY', "command not allowed when used memory > 'maxmemory'.");

export const quoinDeny = defineCommand({
  ...ONE_KEY,
  name: 'quoin.deny',
  id: 113,
  arity: 2,
  flags: ['write', 'fast'],
  category: 'generic',
  summary: 'Rejects a write for which there is not enough memory.',
  inEventualBuckets: 'control',
  execute() {
    return OUT_OF_MEMORY;
  },
});

/** Returns whether the reply to a denial is its own, so that the write has not run. A write without a key is denied without one. */
export function isDenialReply(reply: Reply): boolean {
  if (!(reply instanceof ErrorReply)) return false;
  return reply.text === OUT_OF_MEMORY.text || reply.text === checkArity(quoinDeny, 0)?.text;
}
