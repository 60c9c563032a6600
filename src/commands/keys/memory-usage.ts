/** `MEMORY USAGE key [SAMPLES count]`, which clients and scripts run as `quoin.size`. */
import { isKeyword, NOT_AN_INTEGER, parseInteger, SYNTAX_ERROR } from '../../keyspace/arguments.js';
import type { ErrorReply, Reply } from '../../keyspace/reply.js';

/** Bytes of a record besides key and value: version, expiry, checksum and index. */
const OVERHEAD_BYTES = 48;

/** Checks the arguments after the key. */
export function checkUsageOptions(options: readonly Buffer[]): ErrorReply | undefined {
  if (options.length === 0) return undefined;
  if (options.length !== 2 || !isKeyword(options[0]!, 'SAMPLES')) return SYNTAX_ERROR;
  const samples = parseInteger(options[1]!);
  if (samples === undefined) return NOT_AN_INTEGER;
  return samples < 0 ? SYNTAX_ERROR : undefined;
}

/** Converts the reply of `quoin.size`. */
export function toUsage(key: Buffer, size: Reply): Reply {
  return typeof size === 'number' ? key.length + size + OVERHEAD_BYTES : size;
}
