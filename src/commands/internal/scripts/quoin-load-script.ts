/** quoin.load-script source -> its SHA-1 (SCRIPT LOAD). The state machine stores the source, as it does for scripts that run. */
import { defineCommand } from '../../definition.js';
import { EVERY_GROUP, firstError } from '../../shapes.js';
import { computeScriptHash } from './sources.js';

export const quoinLoadScript = defineCommand({
  ...EVERY_GROUP,
  name: 'quoin.load-script',
  id: 119,
  arity: 2,
  flags: ['write'],
  category: 'scripting',
  summary: 'Makes a script known to all groups.',
  inEventualBuckets: 'control',
  merge: (replies) => firstError(replies) ?? replies[0] ?? null,
  execute: (_context, args) => Buffer.from(computeScriptHash(args[0]!)),
});
