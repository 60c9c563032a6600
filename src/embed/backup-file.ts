/** `store.backup` writes the file that `quoin backup` would, and verifies its bytes on the way. */
import { statSync } from 'node:fs';
import { QuoinError } from '../base/errors.js';
import { unlessAborted } from '../client/signals.js';
import { readBackup } from '../services/backup/format.js';
import { replaceFileWhenComplete, toFileError } from './replace-file.js';

async function copyBackup(
  source: AsyncIterable<Buffer>,
  sink: { write(bytes: Buffer): Promise<void> },
): Promise<string[]> {
  async function* copy(): AsyncIterable<Buffer> {
    for await (const bytes of source) {
      await sink.write(bytes);
      yield bytes;
    }
  }
  const warnings: string[] = [];
  for await (const chunk of readBackup(copy())) {
    if (chunk.kind !== 'end') continue;
    for (const { name, reason } of chunk.end.unverified ?? [])
      if (reason === 'damaged') warnings.push(`bucket '${name}' has damaged records, which the backup lacks`);
  }
  return warnings;
}

/** Resolves to warnings about the content. */
export async function writeBackupFile(
  makeBackup: () => AsyncIterable<Buffer>,
  file: string,
  signal: AbortSignal,
): Promise<string[]> {
  try {
    if (statSync(file, { throwIfNoEntry: false })?.isFile() === false)
      throw new QuoinError('WRONG_ARGUMENTS', `${file} is not a regular file`);
    return await replaceFileWhenComplete(file, signal, (sink) =>
      unlessAborted(copyBackup(makeBackup(), sink), signal),
    );
  } catch (error) {
    throw toFileError(file, error);
  }
}
