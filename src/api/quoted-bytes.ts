/** Quotes keys and values for the console and the command line, so that stored data cannot control a terminal or break a line. */
import { isUtf8 } from 'node:buffer';
import { visibleLine } from '../base/visible-text.js';

/** Returns UTF-8 as a JSON string, and any other bytes as ASCII with `\xff` escapes. */
export function quoteBytes(bytes: Buffer): string {
  if (isUtf8(bytes)) return visibleLine(JSON.stringify(bytes.toString('utf8')));
  const text = bytes.toString('latin1').replace(/["\\]/g, '\\$&');
  return `"${text.replace(/[^ -~]/g, (character) => `\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`)}"`;
}

/** Returns at most `maxBytes` from the start, without cutting a UTF-8 character in two. */
export function truncateBytes(bytes: Buffer, maxBytes: number): Buffer {
  if (bytes.length <= maxBytes) return bytes;
  let end = maxBytes;
  while (end > 0 && end > maxBytes - 3 && (bytes[end]! & 0xc0) === 0x80) end--;
  return bytes.subarray(0, end);
}
