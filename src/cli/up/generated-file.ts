/**
 * The header of the configuration files that `quoin up` writes. Its checksum tells a user's edit from a change of the cluster,
 * such as an added node or a moved directory, which also changes the file.
 */
import { statSync } from 'node:fs';
import { crc32 } from 'node:zlib';
import { readWholeFile } from '../../env/real/platform/busy-files.js';
import { type CliIo, printLine, shortPath } from '../io.js';

const ADVICE = 'Settings belong in `quoin up --set key=value`, which the directory remembers.';
const FIRST_WORDS = '# Written by quoin up';
const LEADING_COMMENTS = /^(#.*\n)*/;

const formatChecksum = (settings: string): string => `# Checksum: ${crc32(settings).toString(16)}\n`;

export const toEditedPath = (path: string): string => `${path}.edited`;

export function addGeneratedHeader(settings: string): string {
  return `${FIRST_WORDS} at each start: do not edit.\n# ${ADVICE}\n${formatChecksum(settings)}${settings}`;
}

export function isGeneratedFile(path: string): boolean {
  return readWholeFile(path).toString().startsWith(FIRST_WORDS);
}

/** Returns the text of the file if replacing it with `settings` would lose an edit. Without a checksum, any difference counts. */
export function readEditedFile(path: string, settings: string): string | undefined {
  if (statSync(path, { throwIfNoEntry: false })?.isFile() !== true) return undefined;
  const text = readWholeFile(path).toString();
  const found = text.replace(LEADING_COMMENTS, '');
  return found === settings || text.includes(formatChecksum(found)) ? undefined : text;
}

export function warnOfEditedFile(io: CliIo, path: string): void {
  const file = shortPath(path);
  printLine(
    io.stderr,
    `warning: quoin up replaces ${file}, so changes to it have no effect; they are kept in ${toEditedPath(file)}. ${ADVICE}`,
  );
}
