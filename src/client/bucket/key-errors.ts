/** Adds the key of a call to its error. Nodes reply in Redis's words, which name no key. */
import { type ErrorCode, QuoinError } from '../../base/errors.js';
import type { Bytes } from './inputs.js';

const MAX_QUOTED_LENGTH = 128;
/** These errors depend on the key, so their message names it too. Others, such as UNREACHABLE, are the same for all keys. */
const ABOUT_THE_KEY: readonly ErrorCode[] = [
  'WRONG_TYPE',
  'WRONG_ARGUMENTS',
  'KEY_TOO_LARGE',
  'VALUE_TOO_LARGE',
  'LOCK_LOST',
];

export function hasErrorCode(error: unknown, ...codes: readonly ErrorCode[]): error is QuoinError {
  return error instanceof QuoinError && codes.includes(error.code);
}

export function toKeyText(key: Bytes): string {
  return typeof key === 'string' ? key : Buffer.from(key).toString('utf8');
}

export function quoteKeyText(key: Bytes): string {
  const text = toKeyText(key);
  return `'${text.length > MAX_QUOTED_LENGTH ? `${text.slice(0, MAX_QUOTED_LENGTH)}…` : text}'`;
}

/** Returns a copy, because all calls on a failed connection share one error. The reason of an abort stays as it is. */
export function addKeyToError(error: unknown, key: Bytes, signal: AbortSignal | undefined): unknown {
  const isKey = typeof key === 'string' || ArrayBuffer.isView(key);
  if (!isKey || !(error instanceof QuoinError) || error === signal?.reason) return error;
  const { code, message, remedy, cause } = error;
  const text = ABOUT_THE_KEY.includes(code) ? `${message} (key ${quoteKeyText(key)})` : message;
  return new QuoinError(code, text, { remedy, key: toKeyText(key), ...(cause !== undefined && { cause }) });
}
