/**
 * quoin.put key value ttlMs condition -> the new version, or CONDITION_FAILED
 *
 * ttlMs: -1 for the default of the bucket, 0 for none. The condition is described in `condition.ts`.
 */
import { parseInteger } from '../../keyspace/arguments.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { ANY_VERSION, CONDITION_FAILED, isConditionMet, parseCondition } from './condition.js';

const BAD_TTL = ErrorReply.of('WRONG_ARGUMENTS', 'ttl is out of range');
/** The maximum TTL, small enough that adding it to any clock time stays exact. */
const MAX_TTL_MS = 2 ** 52;
const BUCKET_TTL = Buffer.from('-1');

export function encodePutArguments(
  key: Buffer,
  value: Buffer,
  ttlMs: Buffer = BUCKET_TTL,
  condition: Buffer = ANY_VERSION,
): Buffer[] {
  return [key, value, ttlMs, condition];
}

function parseTtl(text: Buffer): number | ErrorReply {
  const ttlMs = parseInteger(text);
  return typeof ttlMs === 'number' && ttlMs >= -1 && ttlMs <= MAX_TTL_MS ? ttlMs : BAD_TTL;
}

export const quoinPut = defineCommand({
  ...ONE_KEY,
  name: 'quoin.put',
  id: 101,
  arity: 5,
  flags: ['write', 'denyoom', 'fast'],
  category: 'string',
  summary: 'Sets the value of a key on a condition and returns its version.',
  valueAfterKey: 1,
  inEventualBuckets: 'write',
  validate(args) {
    const ttlMs = parseTtl(args[2]!);
    if (ttlMs instanceof ErrorReply) return ttlMs;
    const condition = parseCondition(args[3]!);
    return condition instanceof ErrorReply ? condition : undefined;
  },
  execute(context, args) {
    const { keyspace } = context;
    const ttlMs = parseTtl(args[2]!);
    if (ttlMs instanceof ErrorReply) return ttlMs;
    const condition = parseCondition(args[3]!);
    if (condition instanceof ErrorReply) return condition;
    if (condition !== 'any' && !isConditionMet(condition, keyspace.find(args[0]!)?.version))
      return CONDITION_FAILED;
    const expiresAtMs = ttlMs === -1 ? keyspace.defaultExpiryMs() : ttlMs === 0 ? 0 : context.nowMs + ttlMs;
    keyspace.put(args[0]!, args[1]!, expiresAtMs);
    return keyspace.version;
  },
});
