/** Recognizes compressed files and archives, so that they are not reported as damaged. */
import { QuoinError } from '../../base/errors.js';

/** The signatures of all formats lie within a file's first bytes. */
export const SIGNATURE_BYTES = 512;

const FORMATS: readonly (readonly [offset: number, signature: string, kind: string, unpack: string])[] = [
  [0, '\x1f\x8b', 'compressed with gzip', 'zcat FILE'],
  [0, '\xfd7zXZ\0', 'compressed with xz', 'xzcat FILE'],
  [0, 'BZh', 'compressed with bzip2', 'bzcat FILE'],
  [0, '\x28\xb5\x2f\xfd', 'compressed with zstd', 'zstdcat FILE'],
  [0, '\x04\x22\x4d\x18', 'compressed with lz4', 'lz4cat FILE'],
  [0, 'PK\x03\x04', 'a zip archive', 'unzip -p FILE MEMBER'],
  [0, '7z\xbc\xaf\x27\x1c', 'a 7z archive', '7z x -so FILE MEMBER'],
  [257, 'ustar', 'a tar archive', 'tar -xOf FILE MEMBER'],
];

/** Returns the error for a packed file that begins with `start`, or undefined for other files. `command` reads standard input. */
export function explainPackedFile(name: string, start: Buffer, command: string): QuoinError | undefined {
  const text = start.toString('latin1', 0, SIGNATURE_BYTES);
  const [, , kind, unpack] = FORMATS.find(([offset, signature]) => text.startsWith(signature, offset)) ?? [];
  if (kind === undefined) return undefined;
  return new QuoinError('NOT_SUPPORTED', `${name} is ${kind}`, {
    remedy: `Unpack it, or pipe it: ${unpack} | ${command}`,
  });
}
