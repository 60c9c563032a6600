/**
 * QUOIN.RESTORERUN -> the id for a new run of a restore into the bucket
 * QUOIN.RESTORERUN run -> run
 *
 * The second form makes every group reject the writes of runs with lower ids. It fails if a higher one has begun, so a late copy of
 * it changes nothing. Ids follow the versions of the logs, so they also grow for a bucket that has moved to another group.
 */
import { RESTORE_RUNS_LEVEL } from '../../../base/restore-mark.js';
import { parseCount, SYNTAX_ERROR } from '../../../keyspace/arguments.js';
import { defineCommand } from '../../definition.js';
import { EVERY_GROUP, firstError } from '../../shapes.js';
import { checkRun } from './checks.js';

/** A run ends under the id after its own, so that late copies of its writes are rejected too. */
const IDS_PER_RUN = 2;
/** The ids that follow this one are still safe integers. */
const MAX_RUN_ID = 2 ** 53 - 2 ** 40;

function isValid(args: readonly Buffer[]): boolean {
  return args.length === 0 || (args.length === 1 && (parseCount(args[0]) ?? Infinity) <= MAX_RUN_ID);
}

export const quoinRestoreRun = defineCommand({
  ...EVERY_GROUP,
  name: 'quoin.restorerun',
  id: 182,
  level: RESTORE_RUNS_LEVEL,
  arity: -1,
  flags: ['write', 'noscript'],
  category: 'generic',
  since: '0.10.0',
  rightsCategories: ['dangerous'],
  allKeysAccess: 'write',
  summary: 'Returns the id for a new run of a restore, or begins that run and ends all earlier ones.',
  syntax: '[run]',
  complexity: 'O(1)',
  inEventualBuckets: 'control',
  merge: (replies) => firstError(replies) ?? Math.max(0, ...replies.filter((id) => typeof id === 'number')),
  validate: (args) => (isValid(args) ? undefined : SYNTAX_ERROR),
  execute(context, args) {
    if (!isValid(args)) return SYNTAX_ERROR;
    const { control, keyspace, bucketId = 0 } = context;
    const runId = parseCount(args[0]);
    if (runId === undefined)
      return Math.max(keyspace.version, control?.findRestoreRun(bucketId) ?? 0) + IDS_PER_RUN;
    control?.beginRestoreRun(bucketId, runId);
    return checkRun(context, runId) ?? runId;
  },
});
