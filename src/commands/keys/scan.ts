/** SCAN cursor [MATCH pattern] [COUNT count] [TYPE type] */
import { LIMITS } from '../../base/limits.js';
import {
  clampToSafe,
  isKeyword,
  NOT_AN_INTEGER,
  parseInteger,
  SYNTAX_ERROR,
} from '../../keyspace/arguments.js';
import { GlobPattern } from '../../keyspace/glob.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { getStoredType } from '../../types/collections/stored-value.js';
import { formatCursor, parseCursor, scanFromCursor } from '../cursor.js';
import { defineCommand, type ExecutionContext } from '../definition.js';
import { AT_CURSOR } from '../shapes.js';

const INVALID_CURSOR = ErrorReply.of('WRONG_ARGUMENTS', 'invalid cursor');
const DEFAULT_COUNT = 10;

interface ScanOptions {
  keyHash: number;
  pattern: Buffer | undefined;
  count: number;
  /** Undefined matches keys of all types. */
  type: Buffer | undefined;
}

function parse(args: readonly Buffer[]): ScanOptions | ErrorReply {
  const keyHash = parseCursor(args[0]!);
  if (keyHash === undefined) return INVALID_CURSOR;
  const options: ScanOptions = { keyHash, pattern: undefined, count: DEFAULT_COUNT, type: undefined };
  for (let i = 1; i < args.length; i += 2) {
    const arg = args[i]!;
    const argument = args[i + 1];
    if (argument === undefined) return SYNTAX_ERROR;
    if (isKeyword(arg, 'COUNT')) {
      const count = parseInteger(argument);
      if (count === undefined) return NOT_AN_INTEGER;
      if (count < 1) return SYNTAX_ERROR;
      options.count = Math.min(clampToSafe(count), LIMITS.maxScanKeys);
    } else if (isKeyword(arg, 'MATCH')) options.pattern = argument;
    else if (isKeyword(arg, 'TYPE')) options.type = argument;
    else return SYNTAX_ERROR;
  }
  return options;
}

function hasType({ keyspace }: ExecutionContext, key: Buffer, type: Buffer): boolean {
  const record = keyspace.find(key);
  return record !== undefined && isKeyword(type, getStoredType(record.value).toUpperCase());
}

export const scan = defineCommand({
  ...AT_CURSOR,
  name: 'scan',
  id: 35,
  arity: -2,
  flags: ['readonly'],
  category: 'generic',
  since: '2.8.0',
  summary: 'Iterates over the keys.',
  syntax: 'cursor [MATCH pattern] [COUNT count] [TYPE type]',
  complexity: 'O(COUNT) for each call, O(N) for a whole iteration over N keys',
  inEventualBuckets: 'scan',
  peeks: true,
  cursorKeyHash(args) {
    return parseCursor(args[0]!) ?? 0;
  },
  resume(args, cursor, found) {
    const options = parse(args);
    // Looks for one more key to find out whether this is the end.
    const missing = options instanceof ErrorReply ? 1 : Math.max(1, options.count - found);
    return [cursor, ...args.slice(1), Buffer.from('COUNT'), Buffer.from(String(missing))];
  },
  validate(args) {
    const options = parse(args);
    return options instanceof ErrorReply ? options : undefined;
  },
  execute(context, args) {
    const options = parse(args);
    if (options instanceof ErrorReply) return options;
    const pattern = options.pattern === undefined ? undefined : new GlobPattern(options.pattern);
    const keys: Buffer[] = [];
    const next = scanFromCursor(context, options.keyHash, options.count, (key) => {
      if (pattern === undefined || pattern.matches(key)) keys.push(key);
      return true;
    });
    const { type } = options;
    return [
      formatCursor(next),
      type === undefined ? keys : keys.filter((key) => hasType(context, key, type)),
    ];
  },
});
