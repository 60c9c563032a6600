/** Keys and values on the dashboard's page: what is shown, edited and sent are the same bytes. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  editableText,
  encodeKeyForUrl,
  formatHex,
  fromLatin1,
  jsonToBytes,
  parseHex,
  parseKey,
  toJsonBytes,
  toLatin1,
  visibleKey,
  visibleValue,
} from '../../src/dashboard/bytes.js';

const anyBytes = fc.oneof(
  fc.uint8Array({ maxLength: 70 }),
  fc.string({ unit: 'binary', maxLength: 30 }).map((text) => new TextEncoder().encode(text)),
);

test('bytes come back from JSON, hexadecimal digits, paths and text', async () => {
  await fc.assert(
    fc.property(anyBytes, (bytes) => {
      const json = toJsonBytes(bytes);
      expect([...jsonToBytes(json)]).toEqual([...bytes]);
      expect([...(parseHex(formatHex(bytes)) ?? [])]).toEqual([...bytes]);
      expect(parseKey(visibleKey(json))).toEqual(json);
      expect(fromLatin1(toLatin1(json))).toEqual(json);
      const sent = encodeKeyForUrl(json).replace(/%(..)|[^%]/g, (character, hex: string | undefined) =>
        hex === undefined ? character : String.fromCharCode(Number.parseInt(hex, 16)),
      );
      expect(Buffer.from(sent, 'latin1')).toEqual(Buffer.from(bytes));
      const text = editableText(bytes);
      if (text !== undefined) expect([...new TextEncoder().encode(text)]).toEqual([...bytes]);
    }),
  );
});

test('what a text field would change is edited as bytes', () => {
  const encoder = new TextEncoder();
  expect(editableText(encoder.encode('a\tb\nc'))).toBe('a\tb\nc');
  for (const text of ['a\r\nb', '\0', '\u007f']) expect(editableText(encoder.encode(text))).toBeUndefined();
  expect(parseHex('abc')).toBeUndefined();
  expect(parseHex('zz')).toBeUndefined();
});

test('every key can be told from others', () => {
  expect(visibleKey('user:1')).toBe('user:1');
  expect(visibleKey('a\n\u202eb\\')).toBe('a\\x0a\\xe2\\x80\\xaeb\\\\');
  expect(visibleKey({ base64: Buffer.from([0xff, 0x41]).toString('base64') })).toBe('\\xffA');
});

test('a value shows its control characters, and keeps its backslashes and lines', () => {
  expect(visibleValue('\u001b[2J\u202e"a\\n"\nb')).toBe('\\x1b[2J\\xe2\\x80\\xae"a\\n"\nb');
});
