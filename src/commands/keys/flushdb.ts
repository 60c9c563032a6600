/**
 * FLUSHDB [ASYNC | SYNC]
 *
 * A restore sends `FLUSHDB RUN run`, which fails once a later run has begun (`internal/restore/quoin-restore-run.ts`).
 */

import { getLevel } from '../../base/levels.js';
import { RESTORE_RUNS_LEVEL } from '../../base/restore-mark.js';
import { isKeyword, parseCount } from '../../keyspace/arguments.js';
import { OK } from '../../keyspace/reply.js';
import { defineCommand } from '../definition.js';
import { checkRun } from '../internal/restore/checks.js';
import { EVERY_GROUP, mergeOk } from '../shapes.js';
import { checkFlush } from './flush-option.js';

function parseRunId(args: readonly Buffer[]): number | undefined {
  return args.length === 2 && isKeyword(args[0]!, 'RUN') ? parseCount(args[1]) : undefined;
}

export const flushdb = defineCommand({
  ...EVERY_GROUP,
  name: 'flushdb',
  id: 43,
  arity: -1,
  flags: ['write'],
  category: 'server',
  since: '1.0.0',
  rightsCategories: ['keyspace', 'dangerous'],
  summary: 'Removes all keys of the bucket.',
  syntax: '[ASYNC|SYNC]',
  complexity: 'O(N) for N keys in the bucket',
  inEventualBuckets: 'flush',
  merge: mergeOk,
  validate: (args, scriptLevel) =>
    scriptLevel === undefined && parseRunId(args) !== undefined ? undefined : checkFlush(args),
  execute(context, args) {
    const runId = getLevel(context) >= RESTORE_RUNS_LEVEL ? parseRunId(args) : undefined;
    const error = runId === undefined ? checkFlush(args) : checkRun(context, runId);
    if (error !== undefined) return error;
    context.keyspace.clear();
    return OK;
  },
});
