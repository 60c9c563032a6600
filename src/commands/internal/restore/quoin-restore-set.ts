/**
 * QUOIN.RESTORESET key value run (KEEP|OVERWRITE) unix-time-milliseconds -> OK
 *
 * Writes a string for a run of a restore (`quoin-restore-run.ts`). A time of 0 means that it never expires. With KEEP, a key that
 * exists stays as it is, and the command fails if its value is another one.
 */
import { RESTORE_RUNS_LEVEL } from '../../../base/restore-mark.js';
import { SYNTAX_ERROR } from '../../../keyspace/arguments.js';
import type { KeySpace } from '../../../keyspace/key-space.js';
import { OK } from '../../../keyspace/reply.js';
import {
  decodeChunksMetadata,
  encodeString,
  getStoredType,
} from '../../../types/collections/stored-value.js';
import { ChunkedString, findString } from '../../../types/large-strings/chunked-string.js';
import { type CommandDefinition, defineCommand } from '../../definition.js';
import { expiryOnOtherClock, PXAT, putUnlessExpired } from '../../expiry-arguments.js';
import { ONE_KEY } from '../../shapes.js';
import { checkRun, keyDiffers, parseWriteTerms } from './checks.js';

const TERMS_AT = 2;
const EXPIRY_AT = 4;
const COMPARED_BYTES = 1024 * 1024;

/** Either string may be stored in chunks, and is then never held as a whole. */
function holdsString(keyspace: KeySpace, key: Buffer, value: Buffer): boolean {
  const held = findString(keyspace, key)?.value;
  const chunks = decodeChunksMetadata(encodeString(value));
  const given = chunks === undefined ? value : ChunkedString.of(keyspace, key, chunks);
  if (held?.length !== given.length) return false;
  for (let at = 0; at < held.length; at += COMPARED_BYTES)
    if (!held.subarray(at, at + COMPARED_BYTES).equals(given.subarray(at, at + COMPARED_BYTES))) return false;
  return true;
}

export const quoinRestoreSet: CommandDefinition = defineCommand({
  ...ONE_KEY,
  name: 'quoin.restoreset',
  id: 183,
  level: RESTORE_RUNS_LEVEL,
  arity: 6,
  flags: ['write', 'denyoom', 'noscript'],
  category: 'generic',
  since: '0.10.0',
  rightsCategories: ['dangerous'],
  summary: 'Writes a string from a backup, unless a later run of a restore has begun.',
  syntax: 'key value run (KEEP|OVERWRITE) unix-time-milliseconds',
  complexity: 'O(1), or O(N) for N bytes that are compared',
  valueAfterKey: 1,
  inEventualBuckets: 'read-modify-write',
  validate: (args) => (parseWriteTerms(args, TERMS_AT) === undefined ? SYNTAX_ERROR : undefined),
  onOtherClock(args, aheadMs) {
    const at = args[EXPIRY_AT] && expiryOnOtherClock(args[EXPIRY_AT], PXAT, aheadMs);
    return at && { definition: quoinRestoreSet, args: args.with(EXPIRY_AT, at) };
  },
  execute(context, args) {
    const { keyspace } = context;
    const [key, value] = args as readonly [Buffer, Buffer];
    const terms = parseWriteTerms(args, TERMS_AT);
    if (terms === undefined) return SYNTAX_ERROR;
    const error = checkRun(context, terms.runId);
    if (error !== undefined) return error;
    const held = terms.overwrites ? undefined : keyspace.find(key);
    if (held === undefined) putUnlessExpired(context, key, value, terms.expiresAtMs);
    else if (getStoredType(held.value) !== 'string' || !holdsString(keyspace, key, value))
      return keyDiffers(context, key);
    return OK;
  },
});
