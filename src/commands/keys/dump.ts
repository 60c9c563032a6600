/** DUMP key */

import { getLevel } from '../../base/levels.js';
import { encodeDump, FULL_DUMPS_LEVEL, shiftFieldExpiries } from '../../types/dump/dump.js';
import { type CommandDefinition, defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { loadValue } from './dump-values.js';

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
    const value = loadValue(context.keyspace, args[0]!, getLevel(context) >= FULL_DUMPS_LEVEL);
    return value === undefined ? null : encodeDump(value);
  },
});
