/** The one place where the bytes of a user's text file become text: UTF-8, or UTF-16 if a byte order mark says so. */
import { isUtf8 } from 'node:buffer';
import { legacyHookDecode } from '@exodus/bytes/encoding-lite.js';
import { QuoinError } from '../errors.js';

/** Invalid bytes become U+FFFD, so this suits only files whose content is checked in another way. */
export const decodeLoosely = (bytes: Buffer): string => legacyHookDecode(bytes);

/** Throws CONFIG_INVALID with the line of the first bytes that are no text. */
export function decodeText(bytes: Buffer, fileName: string): string {
  const text = decodeLoosely(bytes);
  // UTF-16 without its mark is valid UTF-8, with a zero beside each letter.
  const offset = text.search(isUtf8(bytes) ? /\0/ : /[\0\ufffd]/);
  if (offset < 0) return text;
  const line = text.slice(0, offset).split(/\r\n?|\n/).length;
  const cause = 'the text is neither UTF-8 nor UTF-16 with a byte order mark';
  throw new QuoinError('CONFIG_INVALID', `${fileName}:${line}: ${cause}`, {
    remedy: 'Save the file as UTF-8.',
  });
}
