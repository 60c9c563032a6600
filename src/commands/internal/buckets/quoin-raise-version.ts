/**
 * QUOIN.RAISEVERSION version -> OK
 *
 * Makes the logs of the bucket's replication continue above a version, from their next entries on. A restore sends it, so that
 * versions and fencing tokens do not go back.
 */
import { parseCount } from '../../../keyspace/arguments.js';
import { ErrorReply, OK } from '../../../keyspace/reply.js';
import { defineCommand } from '../../definition.js';
import { EVERY_GROUP, mergeOk } from '../../shapes.js';

/** The versions above this one last eight years at a million writes a second. */
const MAX_RAISED_VERSION = 2 ** 53 - 2 ** 48;
const OUT_OF_RANGE = ErrorReply.of('WRONG_ARGUMENTS', `the version must be from 0 to ${MAX_RAISED_VERSION}`);

function parseVersion(args: readonly Buffer[]): number | undefined {
  const version = parseCount(args[0]);
  return version !== undefined && version <= MAX_RAISED_VERSION ? version : undefined;
}

export const quoinRaiseVersion = defineCommand({
  ...EVERY_GROUP,
  name: 'quoin.raiseversion',
  id: 180,
  level: 4,
  arity: 2,
  flags: ['write', 'noscript'],
  category: 'generic',
  since: '0.6.0',
  rightsCategories: ['dangerous'],
  allKeysAccess: 'write',
  summary: 'Makes all later versions and fencing tokens greater than this one.',
  syntax: 'version',
  complexity: 'O(1)',
  inEventualBuckets: 'control',
  merge: mergeOk,
  validate: (args) => (parseVersion(args) === undefined ? OUT_OF_RANGE : undefined),
  execute({ control }, args) {
    const version = parseVersion(args);
    if (version === undefined) return OUT_OF_RANGE;
    control?.raiseVersion(version);
    return OK;
  },
});
