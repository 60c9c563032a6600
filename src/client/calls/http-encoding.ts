/** Helpers that encode requests on keys and decode their responses, as specified in `docs/reference/http.md`. */
import { toExpiryDate } from '../../base/expiry-date.js';
import type { HttpResponse } from '../transport/http-exchange.js';
import { unexpectedResponse } from './call.js';

/** Returns whether the byte is a letter, a digit, `-` or `_`, which no proxy rewrites. */
function isPlain(byte: number): boolean {
  const lower = byte | 0x20;
  return (byte >= 0x30 && byte <= 0x39) || (lower >= 0x61 && lower <= 0x7a) || byte === 0x2d || byte === 0x5f;
}

export function percentEncode(bytes: Buffer): string {
  let text = '';
  for (const byte of bytes)
    text += isPlain(byte)
      ? String.fromCharCode(byte)
      : `%${byte.toString(16).padStart(2, '0').toUpperCase()}`;
  return text;
}

/** Builds a query string, omitting undefined values. Names and values must need no escaping. */
export function formatQuery(parameters: Readonly<Record<string, string | number | undefined>>): string {
  const given = Object.entries(parameters).filter(([, value]) => value !== undefined);
  return given.length === 0 ? '' : `?${given.map(([name, value]) => `${name}=${value}`).join('&')}`;
}

export function parseVersionHeader({ headers }: HttpResponse): number {
  const version = Number(/^"(\d+)"$/.exec(headers.etag ?? '')?.[1] ?? Number.NaN);
  if (!Number.isSafeInteger(version)) throw unexpectedResponse('no version');
  return version;
}

export function parseExpiryHeader({ headers }: HttpResponse): Date | undefined {
  return toExpiryDate(Number(headers['quoin-expires-at'] ?? 0));
}

/** Encodes bytes for JSON: as text if they round-trip as UTF-8, otherwise as base64. */
export function encodeJsonBytes(bytes: Buffer): string | { readonly base64: string } {
  const text = bytes.toString('utf8');
  return Buffer.from(text, 'utf8').equals(bytes) ? text : { base64: bytes.toString('base64') };
}

/** Decodes a key or value from JSON, where it is text or base64. */
export function decodeJsonBytes(value: unknown): Buffer {
  if (typeof value === 'string') return Buffer.from(value, 'utf8');
  if (typeof value === 'object' && value !== null && 'base64' in value && typeof value.base64 === 'string')
    return Buffer.from(value.base64, 'base64');
  throw unexpectedResponse('a key that is neither text nor bytes');
}
