/** quoin.has-scripts hash [hash ...] -> for each 1 when every group knows it, else 0 (SCRIPT EXISTS) */

import { isArrayReply } from '../../../keyspace/reply.js';
import { defineCommand } from '../../definition.js';
import { EVERY_GROUP, firstError } from '../../shapes.js';

export const quoinHasScripts = defineCommand({
  ...EVERY_GROUP,
  name: 'quoin.has-scripts',
  id: 120,
  arity: -2,
  flags: ['readonly'],
  category: 'scripting',
  summary: 'Returns which scripts all groups know.',
  inEventualBuckets: 'joint-read',
  merge: (replies, args) =>
    firstError(replies) ??
    args.map((_, n) => Number(replies.every((reply) => isArrayReply(reply) && reply[n] === 1))),
  execute: ({ scripts }, args) =>
    args.map((hash) => Number(scripts?.knows(hash.toString('latin1').toLowerCase()) === true)),
});
