/** SETRANGE key offset value */
import { LIMITS } from '../../base/limits.js';
import { NOT_AN_INTEGER, parseInteger, STRING_TOO_LARGE } from '../../keyspace/arguments.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { findString, writeInto } from '../../types/large-strings/chunked-string.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

const OFFSET_OUT_OF_RANGE = ErrorReply.of('WRONG_ARGUMENTS', 'offset is out of range');

export const setrange = defineCommand({
  ...ONE_KEY,
  name: 'setrange',
  id: 18,
  arity: 4,
  flags: ['write', 'denyoom'],
  category: 'string',
  since: '2.2.0',
  summary: 'Overwrites a part of a value; what lies before it is filled with zero bytes.',
  syntax: 'key offset value',
  complexity: 'O(N) for N bytes of the new value',
  inEventualBuckets: 'read-modify-write',
  validate(args) {
    const offset = parseInteger(args[1]!);
    if (offset === undefined) return NOT_AN_INTEGER;
    return offset < 0 ? OFFSET_OUT_OF_RANGE : undefined;
  },
  estimateBytes: (sizes, args) =>
    args[2]!.length === 0 ? 0 : sizes.measureGrowth(args[0]!, Number(parseInteger(args[1]!) ?? 0) + 1),
  execute(context, args) {
    const { keyspace } = context;
    const key = args[0]!;
    const offset = parseInteger(args[1]!);
    const part = args[2]!;
    if (offset === undefined) return NOT_AN_INTEGER;
    if (offset < 0) return OFFSET_OUT_OF_RANGE;
    const old = findString(keyspace, key);
    if (part.length === 0) return old?.value.length ?? 0;
    const start = Number(offset);
    if (start + part.length > LIMITS.maxValueBytes) return STRING_TOO_LARGE;
    return writeInto(keyspace, key, old, start, part);
  },
});
