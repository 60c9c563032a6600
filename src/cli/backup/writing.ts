/** Requests a backup from a node, and verifies it while it is written. */

import { type BackupQuery, requestBackup } from '../../embed/sharing/backup-request.js';
import { type BackupChunk, readBackup } from '../../services/backup/format.js';
import type { CliIo } from '../io.js';
import type { OutputSink } from './output-file.js';
import { TransferProgress } from './progress.js';
import { BackupCounter, type BackupSummary } from './reading.js';

export async function writeBackup(
  query: BackupQuery,
  sink: OutputSink,
  io: CliIo,
  isQuiet: boolean,
  onChunk: (chunk: BackupChunk) => void,
): Promise<BackupSummary> {
  const progress = new TransferProgress(io, isQuiet, 'backing up');
  async function* written(): AsyncGenerator<Buffer, void, undefined> {
    for await (const bytes of requestBackup(query)) {
      await sink.write(bytes);
      progress.sizeBytes += bytes.length;
      yield bytes;
    }
  }
  const counter = new BackupCounter();
  try {
    for await (const chunk of readBackup(written())) {
      counter.add(chunk);
      onChunk(chunk);
      progress.keys = counter.totalKeys;
      if (chunk.kind === 'records') progress.show(chunk.doneShare);
    }
  } finally {
    progress.end();
  }
  return counter.summary();
}
