/** quoin.flush-scripts -> OK (SCRIPT FLUSH). The state machine forgets the sources. */

import { OK } from '../../../keyspace/reply.js';
import { defineCommand } from '../../definition.js';
import { EVERY_GROUP, mergeOk } from '../../shapes.js';

export const quoinFlushScripts = defineCommand({
  ...EVERY_GROUP,
  name: 'quoin.flush-scripts',
  id: 121,
  arity: 1,
  flags: ['write'],
  category: 'scripting',
  summary: 'Makes all groups forget their scripts.',
  inEventualBuckets: 'control',
  merge: mergeOk,
  execute: () => OK,
});
