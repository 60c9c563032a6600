/**
 * JSON files with a checksum of themselves: the last member of the object, the CRC-32 in hex of the text without it. The files
 * stay readable for people, and a single changed digit is noticed.
 *
 * The checksum covers the text as `JSON.stringify` writes it, so a reformatted file is still valid. Earlier versions wrote no
 * checksum: the reader accepts such a file and writes it again with one.
 */
import { crc32 } from 'node:zlib';
import { QuoinError } from '../errors.js';

export interface Unsealed {
  /** The object without its checksum. */
  readonly value: Readonly<Record<string, unknown>>;
  /** Whether the file had a checksum. */
  readonly isSealed: boolean;
}

function computeJsonChecksum(value: object): string {
  return crc32(Buffer.from(JSON.stringify(value), 'utf8'))
    .toString(16)
    .padStart(8, '0');
}

/** The object as text with its checksum. The object must not have a member `checksum` itself. */
export function sealJson(value: object): Buffer {
  return Buffer.from(`${JSON.stringify({ ...value, checksum: computeJsonChecksum(value) })}\n`, 'utf8');
}

/**
 * Reads a file that `sealJson` wrote. Returns undefined if it is not a JSON object. Throws DIRECTORY_DAMAGED, with this remedy,
 * when the file has changed since it was written.
 */
export function unsealJson(path: string, bytes: Buffer, remedy: string): Unsealed | undefined {
  const text = new TextDecoder().decode(bytes);
  const damaged = (cause?: unknown): QuoinError =>
    new QuoinError('DIRECTORY_DAMAGED', `${path} does not match its checksum`, { cause, remedy });
  let parsed: unknown;
  try {
    parsed = JSON.parse(text);
  } catch (error) {
    if (text.includes('"checksum"')) throw damaged(error);
    return undefined;
  }
  if (typeof parsed !== 'object' || parsed === null) return undefined;
  const { checksum, ...value } = parsed as Record<string, unknown>;
  if (checksum === undefined) return { value, isSealed: false };
  if (checksum !== computeJsonChecksum(value)) throw damaged();
  return { value, isSealed: true };
}
