/**
 * Compare-and-set by HTTP's conditional headers (RFC 9110, 13.1). A key's version is its strong entity tag, `"123"`.
 *
 * Departure: a write takes one tag, not a list of them, because the store compares with one version.
 */
import type { IncomingHttpHeaders } from 'node:http';
import { QuoinError } from '../../base/errors.js';
import type { Condition } from '../../commands/internal/condition.js';
import type { RequestId } from '../../keyspace/types.js';
import { COUNT_SCHEMA, STRING_SCHEMA, withDescription } from './schemas.js';

export const IF_MATCH = {
  'If-Match': withDescription(
    STRING_SCHEMA,
    'The version that the key must have. `*` requires only that the key exists.',
  ),
};
export const SESSION = {
  'Quoin-Session': withDescription(
    STRING_SCHEMA,
    'A session id of your choice, 16 hex digits. A retried request is applied once.',
  ),
  'Quoin-Sequence': withDescription(
    COUNT_SCHEMA,
    'The sequence number of the request in its session, starting at 1.',
  ),
  'Quoin-Acknowledged-Below': withDescription(
    COUNT_SCHEMA,
    'The client has received the responses to all lower sequence numbers.',
  ),
  'Quoin-Version': withDescription(
    COUNT_SCHEMA,
    'The version of the write in an eventual bucket, which makes a retry idempotent.',
  ),
};

export function entityTag(version: number | bigint): string {
  return `"${version}"`;
}

/** Converts an If-Match header to a condition for the store: `present` or a version. */
function parseIfMatch(ifMatch: string): Condition {
  if (ifMatch === '*') return 'present';
  const version = /^"([1-9]\d{0,15})"$/.exec(ifMatch)?.[1];
  if (version !== undefined) return Number(version);
  // A weak tag, or one that is not a version, matches nothing.
  if (/^(W\/)?"[^"]*"$/.test(ifMatch))
    throw new QuoinError('CONDITION_FAILED', `the key is not at version ${ifMatch}`);
  throw new QuoinError('WRONG_ARGUMENTS', 'If-Match must be * or one version in quotes, such as "42"');
}

/** The condition under which a write takes place. Throws CONDITION_FAILED when it can never hold. */
export function parseWriteCondition(headers: IncomingHttpHeaders): Condition {
  const ifMatch = headers['if-match']?.trim();
  const ifNoneMatch = headers['if-none-match']?.trim();
  if (ifMatch !== undefined && ifNoneMatch !== undefined)
    throw new QuoinError('WRONG_ARGUMENTS', 'give If-Match or If-None-Match, not both');
  if (ifMatch !== undefined) return parseIfMatch(ifMatch);
  if (ifNoneMatch === undefined) return 'any';
  if (ifNoneMatch === '*') return 'absent';
  throw new QuoinError('WRONG_ARGUMENTS', 'If-None-Match must be * in a write');
}

/** Returns whether the If-None-Match header of a read matches this version. */
export function matchesIfNoneMatch(headers: IncomingHttpHeaders, version: number | bigint): boolean {
  const ifNoneMatch = headers['if-none-match'];
  if (ifNoneMatch === undefined) return false;
  const tag = entityTag(version);
  return ifNoneMatch
    .split(',')
    .map((part) => part.trim().replace(/^W\//, ''))
    .some((part) => part === '*' || part === tag);
}

/** Returns whether a read has an If-Match header that does not match the current version. */
export function failsIfMatch(headers: IncomingHttpHeaders, version: number | bigint): boolean {
  const ifMatch = headers['if-match'];
  if (ifMatch === undefined) return false;
  const tag = entityTag(version);
  return !ifMatch
    .split(',')
    .map((part) => part.trim())
    .some((part) => part === '*' || part === tag);
}

function wholeNumber(name: string, text: string): number {
  const value = /^\d{1,16}$/.test(text) ? Number(text) : Number.NaN;
  if (!Number.isSafeInteger(value)) throw new QuoinError('WRONG_ARGUMENTS', `${name} must be a whole number`);
  return value;
}

/**
 * The client's own session, which makes its retries exactly-once: `Quoin-Session` (16 hex digits), `Quoin-Sequence`, and
 * optionally `Quoin-Acknowledged-Below` (every smaller sequence has been answered, so its reply may be forgotten) and
 * `Quoin-Version` (the version of the write in an eventual bucket).
 */
export function parseRequestIdHeaders(headers: IncomingHttpHeaders): RequestId | undefined {
  const session = headers['quoin-session'];
  const sequence = headers['quoin-sequence'];
  const acknowledged = headers['quoin-acknowledged-below'];
  const given = headers['quoin-version'];
  if ([session, sequence, acknowledged, given].every((header) => header === undefined)) return undefined;
  if (typeof session !== 'string' || !/^(?!0{16})[0-9A-Fa-f]{16}$/.test(session))
    throw new QuoinError('WRONG_ARGUMENTS', 'Quoin-Session must have 16 hex digits, not all of them 0');
  if (typeof sequence !== 'string')
    throw new QuoinError('WRONG_ARGUMENTS', 'Quoin-Session needs Quoin-Sequence, which counts its requests');
  const number = wholeNumber('Quoin-Sequence', sequence);
  const below =
    acknowledged === undefined ? 0 : wholeNumber('Quoin-Acknowledged-Below', String(acknowledged));
  if (number < 1) throw new QuoinError('WRONG_ARGUMENTS', 'Quoin-Sequence counts from 1');
  if (below > number)
    throw new QuoinError(
      'WRONG_ARGUMENTS',
      'Quoin-Acknowledged-Below must not be greater than Quoin-Sequence',
    );
  const requestId = { session: session.toLowerCase(), sequence: number, acknowledgedBelow: below };
  return given === undefined
    ? requestId
    : { ...requestId, version: wholeNumber('Quoin-Version', String(given)) };
}
