/**
 * Checks the only option of FLUSHDB and FLUSHALL. SYNC and ASYNC have the same effect here: the keys are gone by the time OK is
 * returned.
 */
import { isKeyword, SYNTAX_ERROR } from '../../keyspace/arguments.js';
import type { ErrorReply } from '../../keyspace/reply.js';

export function checkFlush(args: readonly Buffer[]): ErrorReply | undefined {
  if (args.length === 0) return undefined;
  const isKnown = args.length === 1 && (isKeyword(args[0]!, 'ASYNC') || isKeyword(args[0]!, 'SYNC'));
  return isKnown ? undefined : SYNTAX_ERROR;
}
