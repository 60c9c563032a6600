/** DUMP key */

import { hasFullDumps } from '../../base/legacy/entry-rules.js';
import { getLevel } from '../../base/levels.js';
import { MEMORY_GUARD } from '../../base/memory/guard.js';
import { DroppedReply } from '../../keyspace/reply.js';
import { encodeDump, estimateDumpBytes, shiftFieldExpiries } from '../../types/dump/dump.js';
import { type CommandDefinition, defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { loadValue } from './dump-values.js';

/** However far the estimate is above the length of a dump, one of this size is too long for a session. */
const MIN_DROPPED_BYTES = 8 * 1024 * 1024;

export const dump: CommandDefinition = defineCommand({
  ...ONE_KEY,
  name: 'dump',
  id: 54,
  arity: 2,
  flags: ['readonly'],
  category: 'generic',
  since: '2.6.0',
  summary: 'Returns a value in the format of Redis, for RESTORE.',
  syntax: 'key',
  complexity: 'O(N) for N bytes or elements',
  inEventualBuckets: 'read',
  estimateElements: (sizes, args) => sizes.count(args[0]!),
  estimateBytes: (sizes, args) => sizes.measure(args[0]!),
  onOtherClock: (args, aheadMs) => ({
    definition: dump,
    args,
    restore: (reply) => (Buffer.isBuffer(reply) ? shiftFieldExpiries(reply, -aheadMs) : reply),
  }),
  execute(context, args) {
    const value = loadValue(context.keyspace, args[0]!, hasFullDumps(getLevel(context)));
    if (value === undefined) return null;
    const sizeBytes = estimateDumpBytes(value);
    // The dump is a second copy. A script acts on its replies, and a session remembers short ones, so these are never dropped.
    const mayDrop = context.repliesToClient === true && sizeBytes >= MIN_DROPPED_BYTES;
    const fits =
      !mayDrop || MEMORY_GUARD.admits({ bufferBytes: sizeBytes, heldBytes: sizeBytes, usesReserve: true });
    return fits ? encodeDump(value) : new DroppedReply(sizeBytes);
  },
});
