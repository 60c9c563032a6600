/**
 * Error replies of the Redis protocol as errors with the codes of `docs/reference/errors.md`. A node adds the code to each error reply of a
 * connection that has sent `CLIENT ERRORS CODES`. Before that, as during the login, the code is derived from the reply's first
 * word.
 */
import { type ErrorCode, QuoinError } from '../../base/errors.js';
import { isErrorCode } from './http-errors.js';
import type { RespError } from './resp-reader.js';

/** Error prefixes that map to one code, or to several codes that the caller can treat alike. */
const CODES_BY_PREFIX: Readonly<Record<string, ErrorCode>> = {
  WRONGTYPE: 'WRONG_TYPE',
  CROSSSLOT: 'CROSS_SLOT',
  CLUSTERDOWN: 'NO_LEADER',
  TRYAGAIN: 'NOT_LEADER',
  MOVED: 'NOT_LEADER',
  UNKNOWN: 'OUTCOME_UNKNOWN',
  OVERLOADED: 'OVERLOADED',
  LOADING: 'STARTING',
  OOM: 'OUT_OF_MEMORY',
  NOPERM: 'NOT_PERMITTED',
  NOAUTH: 'NOT_AUTHENTICATED',
  WRONGPASS: 'NOT_AUTHENTICATED',
};
/** The error that a TLS port sends before it closes the connection. */
const NEEDS_TLS = /^ERR (this port needs .*)/;
const TLS_REMEDY =
  'Begin the address with rediss://, and name the files that are needed with the options ca, cert and key.';
/** A full port sends this, in the words of Redis, before any request. It must not pass for the rejection of a password. */
const TOO_MANY_CLIENTS = /^ERR max number of clients\b/;
const UNNAMED = 'The message says what was wrong; a node of this version also names the error.';

export function parseErrorReply(error: RespError): QuoinError {
  const [, needsTls] = NEEDS_TLS.exec(error.message) ?? [];
  if (needsTls !== undefined)
    return new QuoinError('UNREACHABLE', needsTls, { cause: error, remedy: TLS_REMEDY });
  const [, prefix = '', message = '', code] = /^(\S+) ?(.*?)(?: \[([A-Z_]+)\])?$/s.exec(error.message) ?? [];
  if (isErrorCode(code)) return new QuoinError(code, message, { cause: error });
  const likely = TOO_MANY_CLIENTS.test(error.message) ? 'OVERLOADED' : CODES_BY_PREFIX[prefix];
  if (likely !== undefined) return new QuoinError(likely, message, { cause: error });
  return new QuoinError('INTERNAL', message, { cause: error, remedy: UNNAMED });
}
