/**
 * Decodes the text of a configuration file as editors and operating systems save it: UTF-8 or UTF-16, with any line ends, and
 * with no-break spaces instead of spaces. Text whose encoding is uncertain is refused with the reason, and never guessed.
 */
import { isUtf8 } from 'node:buffer';
import { QuoinError } from '../base/errors.js';

const SAVE_AS_UTF8 = 'Save the file as UTF-8.';

function detectUtf16(bytes: Buffer): 'utf-16le' | 'utf-16be' | undefined {
  if (bytes[0] === 0xff && bytes[1] === 0xfe) return 'utf-16le';
  if (bytes[0] === 0xfe && bytes[1] === 0xff) return 'utf-16be';
  // Without a byte-order mark, the first character tells: it is always an ASCII character (YAML 1.2, 5.2), and one of its two bytes is 0.
  if (bytes.length < 2 || bytes.length % 2 !== 0) return undefined;
  if (bytes[0] !== 0 && bytes[1] === 0) return 'utf-16le';
  return bytes[0] === 0 && bytes[1] !== 0 ? 'utf-16be' : undefined;
}

/** Decodes the bytes of a file. Throws CONFIG_INVALID, with the line if known, when they are neither valid UTF-8 nor valid UTF-16. */
export function decodeText(bytes: Buffer, fileName: string): string {
  const encoding = detectUtf16(bytes);
  if (encoding !== undefined)
    try {
      return new TextDecoder(encoding, { fatal: true }).decode(bytes);
    } catch (cause) {
      const message = `${fileName}: begins as UTF-16 and is not valid UTF-16`;
      throw new QuoinError('CONFIG_INVALID', message, { cause, remedy: SAVE_AS_UTF8 });
    }
  if (isUtf8(bytes)) return bytes.toString('utf8');
  const lines = bytes.toString('latin1').split(/\r\n?|\n/);
  const line = lines.findIndex((text) => !isUtf8(Buffer.from(text, 'latin1'))) + 1;
  const message = `${fileName}:${line}: the text is not valid UTF-8; it may be in an older encoding such as Windows-1252`;
  throw new QuoinError('CONFIG_INVALID', message, { remedy: SAVE_AS_UTF8 });
}

const QUOTED = /("(?:[^"\\\n]|\\.)*"|'(?:[^'\n]|'')*')/;
/** Matches no-break spaces where YAML expects a real space: around its punctuation and at the end of a line. */
const BEHIND_SIGN = /(^|[:,[{-])([ \t]*[\u00a0\u2007\u202f][ \t\u00a0\u2007\u202f]*)/gm;
const BEFORE_SIGN = /([ \t]*[\u00a0\u2007\u202f][ \t\u00a0\u2007\u202f]*)(?=$|[:,\]}#])/gm;

/** Normalizes line ends and no-break spaces for YAML. The number of lines stays the same. */
export function normalText(text: string): string {
  const lines = text.replace(/^\ufeff/, '').replace(/\r\n?/g, '\n');
  if (!/[\u00a0\u2007\u202f]/.test(lines)) return lines;
  const blanks = (run: string): string => ' '.repeat(run.length);
  return lines
    .split(QUOTED)
    .map((part, index) =>
      index % 2 === 1
        ? part
        : part
            .replace(BEHIND_SIGN, (_, sign: string, run: string) => sign + blanks(run))
            .replace(BEFORE_SIGN, blanks),
    )
    .join('');
}
