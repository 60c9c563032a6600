/**
 * Describes what a blocking command waits for. `execute` never blocks: it replies nil when there is nothing, as in a transaction
 * or a script. The client's node runs the command again when there is something (`services/blocking`).
 */

import { ErrorReply } from '../keyspace/reply.js';
import { parseScore } from '../types/scores.js';
import type { Demand, Waiting } from './definition.js';

const NOT_A_TIMEOUT = ErrorReply.of('WRONG_ARGUMENTS', 'timeout is not a float or out of range');
const NEGATIVE_TIMEOUT = ErrorReply.of('WRONG_ARGUMENTS', 'timeout is negative');

/** Converts a time-out in seconds to milliseconds. A positive one never becomes 0, which would mean no limit. */
function parseTimeout(arg: Buffer): number | ErrorReply {
  const seconds = parseScore(arg);
  if (seconds === undefined) return NOT_A_TIMEOUT;
  const timeoutMs = Math.ceil(seconds * 1000);
  // In Redis 7.0 a timeout that is too large overflows and is reported as negative.
  return timeoutMs < 0 || timeoutMs >= 2 ** 63 ? NEGATIVE_TIMEOUT : Math.abs(timeoutMs);
}

export function checkTimeout(arg: Buffer): ErrorReply | undefined {
  const timeoutMs = parseTimeout(arg);
  return timeoutMs instanceof ErrorReply ? timeoutMs : undefined;
}

/** Returns undefined if the timeout is not valid. */
export function toBlockingRequest(timeout: Buffer, demands: readonly Demand[]): Waiting | undefined {
  const timeoutMs = parseTimeout(timeout);
  return timeoutMs instanceof ErrorReply ? undefined : { timeoutMs, demands };
}
