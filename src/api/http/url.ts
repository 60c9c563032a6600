/**
 * Parses the target of a request: key and query parameters are bytes.
 *
 * Targets come in three forms (RFC 9112, 3.2): a path, a whole URL, and `*`. The host of a whole URL is ignored.
 *
 * Keys can be any bytes, but the router decodes its parameters as UTF-8. So the router sees a placeholder instead of the key, and
 * handlers read the key from the original target.
 */
import { QuoinError } from '../../base/errors.js';
import type { Schema } from './schemas.js';

/** `/v1/kv/{bucket}/{key}`: the key is the rest of the path, with its slashes. It may be empty. */
const KEY_PATH = /^\/([^/?#]*)\/([^/?#]*)\/([^/?#]+)\/([^?#]*)/;
const PLACEHOLDER = 'key';

function hexDigit(code: number): number {
  if (code >= 0x30 && code <= 0x39) return code - 0x30;
  const lower = code | 0x20;
  return lower >= 0x61 && lower <= 0x66 ? lower - 0x57 : -1;
}

/** The bytes that a percent-encoded text stands for; undefined when a `%` is not followed by two hex digits. */
function percentDecode(text: string, plusIsSpace: boolean): Buffer | undefined {
  // Node.js decodes the request line as latin1: one character for each byte.
  const bytes = Buffer.from(text, 'latin1');
  let length = 0;
  for (let i = 0; i < bytes.length; i++) {
    let byte = bytes[i]!;
    if (byte === 0x25) {
      const high = i + 2 < bytes.length ? hexDigit(bytes[i + 1]!) : -1;
      const low = i + 2 < bytes.length ? hexDigit(bytes[i + 2]!) : -1;
      if (high < 0 || low < 0) return undefined;
      byte = high * 16 + low;
      i += 2;
    } else if (byte === 0x2b && plusIsSpace) byte = 0x20;
    bytes[length++] = byte;
  }
  return bytes.subarray(0, length);
}

/** Returns the path and query of a request target, which may be an absolute URL. `*` is returned unchanged. */
export function originForm(target: string): string {
  if (target.startsWith('/') || target === '*') return target;
  const relative = target.replace(/^[a-z][a-z0-9+.-]*:\/\/[^/?#]*/i, '');
  return relative.startsWith('/') ? relative : `/${relative}`;
}

/** The target as the router sees it. */
export function routedUrl(target: string): string {
  const url = originForm(target);
  const match = KEY_PATH.exec(url);
  // `%76` is equivalent to `v` (RFC 3986, 6.2.2.2), and the router decodes it too.
  if (match === null || !isSegment(match[1]!, 'v1') || !isSegment(match[2]!, 'kv')) return url;
  return `/v1/kv/${match[3]!}/${PLACEHOLDER}${url.slice(match[0].length)}`;
}

function isSegment(segment: string, name: string): boolean {
  return segment === name || (segment.includes('%') && percentDecode(segment, false)?.toString() === name);
}

/** The key in the target of a request: the rest of its path after the fourth slash. */
export function parseKeyFromTarget(target: string): Buffer {
  const key = percentDecode(KEY_PATH.exec(originForm(target))?.[4] ?? '', false);
  if (key === undefined)
    throw new QuoinError('WRONG_ARGUMENTS', 'the key in the path is not percent-encoded correctly');
  return key;
}

/** Rejects a target with an unencoded `#`: two keys that differ only after it would be treated as the same key. */
export function checkTarget(target: string): void {
  if (target.includes('#'))
    throw new QuoinError('WRONG_ARGUMENTS', "the request's target holds a '#'; encode it as %23");
}

/** Query parameters; values are bytes. */
export class Query {
  readonly #values = new Map<string, Buffer[]>();

  /**
   * Throws WRONG_ARGUMENTS for malformed or unknown parameters, and for repeated ones that are not lists. `parameters` is as in
   * `Route.query`. With `ignoresOthers`, unknown and malformed parameters are skipped.
   */
  constructor(url: string, parameters: Readonly<Record<string, Schema>> = {}, ignoresOthers = false) {
    const start = url.indexOf('?');
    for (const pair of start < 0 ? [] : url.slice(start + 1).split('&')) {
      if (pair === '') continue;
      const equals = pair.indexOf('=');
      const name = percentDecode(equals < 0 ? pair : pair.slice(0, equals), true)?.toString('utf8');
      const value = percentDecode(equals < 0 ? '' : pair.slice(equals + 1), true);
      const schema = name === undefined ? undefined : findSchema(name, parameters);
      if (ignoresOthers && (schema === undefined || value === undefined)) continue;
      if (name === undefined || value === undefined)
        throw new QuoinError('WRONG_ARGUMENTS', 'the query is not percent-encoded correctly');
      if (schema === undefined) {
        const known = Object.keys(parameters).map((one) => one.replace('!', ''));
        throw new QuoinError(
          'WRONG_ARGUMENTS',
          `unknown query parameter '${name}'; known are ${known.join(', ')}`,
        );
      }
      const before = this.#values.get(name) ?? [];
      if (before.length > 0 && schema.type !== 'array')
        throw new QuoinError('WRONG_ARGUMENTS', `query parameter '${name}' is given twice`);
      before.push(value);
      this.#values.set(name, before);
    }
  }

  bytes(name: string): Buffer | undefined {
    return this.#values.get(name)?.[0];
  }

  /** Throws WRONG_ARGUMENTS when it is not given. */
  required(name: string): Buffer {
    const value = this.bytes(name);
    if (value === undefined) throw new QuoinError('WRONG_ARGUMENTS', `query parameter '${name}' is missing`);
    return value;
  }

  text(name: string): string | undefined {
    return this.bytes(name)?.toString('utf8');
  }

  /** Returns all values of a list parameter, or undefined if it is absent. */
  texts(name: string): readonly string[] | undefined {
    return this.#values.get(name)?.map((value) => value.toString('utf8'));
  }

  /** Parses a boolean parameter, which defaults to false. */
  flag(name: string): boolean {
    const text = this.text(name) ?? 'false';
    if (text === 'true' || text === 'false') return text === 'true';
    throw new QuoinError('WRONG_ARGUMENTS', `${name} must be true or false`);
  }

  /** A whole number in a range, or `defaultValue` when it is not given. */
  integer(name: string, range: { readonly min: number; readonly max: number }, defaultValue: number): number {
    const text = this.text(name);
    if (text === undefined) return defaultValue;
    const value = /^\d{1,15}$/.test(text) ? Number(text) : Number.NaN;
    if (!(value >= range.min && value <= range.max))
      throw new QuoinError(
        'WRONG_ARGUMENTS',
        `${name} must be a whole number from ${range.min} to ${range.max}`,
      );
    return value;
  }
}

function findSchema(name: string, parameters: Readonly<Record<string, Schema>>): Schema | undefined {
  if (Object.hasOwn(parameters, name)) return parameters[name];
  return Object.hasOwn(parameters, `${name}!`) ? parameters[`${name}!`] : undefined;
}
