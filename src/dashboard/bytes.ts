/** Keys and values are bytes. Text is shown and edited as text, and all else as hexadecimal digits. */
import type { JsonBytes } from '../api/status/key-details.js';
import { toReadableKey } from '../client/inspection/structure-keys.js';

export function jsonToBytes(json: JsonBytes): Uint8Array<ArrayBuffer> {
  if (typeof json === 'string') return new TextEncoder().encode(json);
  return decodeLatin1(atob(json.base64));
}

function decodeLatin1(text: string): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(text.length);
  for (let index = 0; index < text.length; index++) bytes[index] = text.charCodeAt(index);
  return bytes;
}

function encodeLatin1(bytes: Uint8Array): string {
  let text = '';
  // A call takes only a limited number of arguments.
  for (let start = 0; start < bytes.length; start += 8192)
    text += String.fromCharCode(...bytes.subarray(start, start + 8192));
  return text;
}

/** Returns a string with one character for each byte, which compares and sorts as the bytes do. */
export function toLatin1(json: JsonBytes): string {
  return typeof json === 'string' ? encodeLatin1(jsonToBytes(json)) : atob(json.base64);
}

export function fromLatin1(text: string): JsonBytes {
  return toJsonBytes(decodeLatin1(text));
}

export function toJsonBytes(bytes: Uint8Array): JsonBytes {
  return decodeUtf8(bytes) ?? { base64: btoa(encodeLatin1(bytes)) };
}

/** Decodes the bytes, or returns undefined if they are not UTF-8. */
function decodeUtf8(bytes: Uint8Array): string | undefined {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return undefined;
  }
}

/** Returns the bytes as text, or undefined if a text field would change them or hide some of them. */
export function editableText(bytes: Uint8Array): string | undefined {
  const text = decodeUtf8(bytes);
  // A text field has no other ends of lines than \n.
  // biome-ignore lint/suspicious/noControlCharactersInRegex: they are what is looked for
  return text === undefined || /[\0-\x08\x0b-\x1f\x7f]/.test(text) ? undefined : text;
}

const formatHexByte = (byte: number): string => byte.toString(16).padStart(2, '0');

/** Formats bytes as hexadecimal digits, in groups of four bytes and with sixteen bytes per line. */
export function formatHex(bytes: Uint8Array): string {
  const lines: string[] = [];
  for (let start = 0; start < bytes.length; start += 16) {
    const line = Array.from(bytes.subarray(start, start + 16), formatHexByte).join('');
    lines.push(line.replace(/.{8}(?=.)/g, '$& '));
  }
  return lines.join('\n');
}

/** Returns undefined unless the text consists of pairs of hexadecimal digits. */
export function parseHex(text: string): Uint8Array<ArrayBuffer> | undefined {
  const digits = text.replace(/\s+/g, '');
  if (digits.length % 2 !== 0 || !/^[0-9a-f]*$/i.test(digits)) return undefined;
  return Uint8Array.from(digits.match(/../g) ?? [], (byte) => Number.parseInt(byte, 16));
}

/** Formats a key on one line, with unprintable bytes escaped as `\x00`. */
export function visibleKey(json: JsonBytes): string {
  if (typeof json !== 'string')
    return Array.from(jsonToBytes(json), (byte) =>
      byte > 0x20 && byte < 0x7f && byte !== 0x5c ? String.fromCharCode(byte) : `\\x${formatHexByte(byte)}`,
    ).join('');
  return json.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\\]/gu, (character) =>
    character === '\\'
      ? '\\\\'
      : Array.from(new TextEncoder().encode(character), (byte) => `\\x${formatHexByte(byte)}`).join(''),
  );
}

/** Reverses `visibleKey`. A backslash that begins no escape stands for itself. */
export function parseKey(text: string): JsonBytes {
  return fromLatin1(
    toLatin1(text).replace(/\\(?:\\|x([0-9a-f]{2}))/gi, (_, hex: string | undefined) =>
      hex === undefined ? '\\' : String.fromCharCode(Number.parseInt(hex, 16)),
    ),
  );
}

/** Truncates a text that would be slow to lay out. */
export function shorten(text: string, maxLength = 300): string {
  return text.length > maxLength ? `${text.slice(0, maxLength)}…` : text;
}

/** Formats a value for display. Unlike `visibleKey`, it keeps backslashes, line feeds and tabs. */
export function visibleValue(json: JsonBytes): string {
  if (typeof json !== 'string') return visibleKey(json);
  return json.replace(/(?![\n\t\u200d])[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, visibleKey);
}

/** Like `visibleKey`, but decodes the values in the key of a table. `parseKey` cannot reverse this. */
export function formatKeyLabel(json: JsonBytes): string {
  const readable = typeof json === 'string' ? toReadableKey(json) : json;
  return readable === json ? visibleKey(json) : visibleValue(readable);
}

/** Percent-encodes a key for use in a URL. */
export function encodeKeyForUrl(json: JsonBytes): string {
  if (typeof json === 'string') return encodeURIComponent(json);
  return Array.from(jsonToBytes(json), (byte) => `%${formatHexByte(byte)}`).join('');
}
