/**
 * quoin.deny key -> OUT_OF_MEMORY
 *
 * Replaces a write in the log when its bucket is out of memory, with the same session and sequence: if an earlier leader has
 * executed the write, its reply is returned instead. Only the leader knows how much memory is free, so its decision is logged.
 */

import { ErrorReply } from '../../../keyspace/reply.js';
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
