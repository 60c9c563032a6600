/** `store.backup` on the node's thread: writes the file that `quoin backup` would, and verifies its bytes on the way. */
import { statSync } from 'node:fs';
import { QuoinError } from '../base/errors.js';
import { unlessAborted } from '../client/signals.js';
import type { Node } from '../node/node.js';
import { readBackup } from '../services/backup/format.js';
import { replaceFileWhenComplete, toFileError } from './replace-file.js';

async function copyBackup(node: Node, sink: { write(bytes: Buffer): Promise<void> }): Promise<string[]> {
  async function* copy(): AsyncIterable<Buffer> {
    for await (const bytes of node.admin.backups.make({ buckets: undefined, everyMs: undefined })) {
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
export async function writeBackupFile(node: Node, file: string, signal: AbortSignal): Promise<string[]> {
  try {
    if (statSync(file, { throwIfNoEntry: false })?.isFile() === false)
      throw new QuoinError('WRONG_ARGUMENTS', `${file} is not a regular file`);
    return await replaceFileWhenComplete(file, signal, (sink) =>
      unlessAborted(copyBackup(node, sink), signal),
    );
  } catch (error) {
    throw toFileError(file, error);
  }
}
