/** Splits a typed line into arguments as `redis-cli` does, with the escapes that the console's replies use. */
import type { JsonBytes } from '../api/status/key-details.js';
import { fromLatin1, toLatin1 } from './bytes.js';

/** A quote within a bare argument stands for itself, so that JSON without spaces can be typed as it is. */
const ARGUMENT =
  /[ \t\r\n]*(?:"([^"\\]*(?:\\[\s\S][^"\\]*)*)"|'((?:\\'|[^'])*)'|([^ \t\r\n"'][^ \t\r\n]*))(?=[ \t\r\n]|$)/y;

const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', b: '\b', f: '\f', a: '\x07' };

function decodeEscapes(text: string): string {
  return text.replace(/\\(x[0-9a-fA-F]{2}|u[0-9a-fA-F]{4}|[\s\S])/g, (_, code: string) => {
    if (code.length === 1) return ESCAPES[code] ?? code;
    const character = String.fromCharCode(Number.parseInt(code.slice(1), 16));
    return code.startsWith('x') ? character : toLatin1(character);
  });
}

/** Throws when a quote is not closed, or is followed by anything but a space. */
export function splitArguments(line: string): JsonBytes[] {
  const text = toLatin1(line.trim());
  const args: JsonBytes[] = [];
  ARGUMENT.lastIndex = 0;
  while (ARGUMENT.lastIndex < text.length) {
    const match = ARGUMENT.exec(text);
    if (match === null) throw new Error('A quote is not closed, or is not followed by a space.');
    const [, double, single, bare = ''] = match;
    args.push(
      fromLatin1(double === undefined ? (single?.replaceAll("\\'", "'") ?? bare) : decodeEscapes(double)),
    );
  }
  return args;
}
