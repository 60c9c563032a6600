/**
 * Finds keys of tables and queues that a restore into a bucket with keys would not overwrite. Beside the backup, such rows and jobs
 * would break a unique index, or never run.
 */
import { isStructureKey } from '../../base/restore-mark.js';
import type { BackupChunk } from '../../services/backup/format.js';
import type { Commands } from '../clients/resp-commands.js';
import { retryWhileSlow } from './slow-cluster.js';
import { SortedSpool } from './sorted-spool.js';

const SCAN_COUNT = '1000';
const KEY_ONLY = { bucketId: 0, value: Buffer.alloc(0), expiresAtMs: 0 };

async function* scanStructureKeys(bucket: Commands): AsyncGenerator<Buffer, void> {
  let cursor = '0';
  do {
    const page = await retryWhileSlow(() => bucket.read('SCAN', cursor, 'COUNT', SCAN_COUNT));
    const [next, keys] = page as [Buffer, Buffer[]];
    yield* keys.filter(isStructureKey);
    cursor = next.toString();
  } while (cursor !== '0');
}

/** Returns such a key, if there is one. A pipe has no `backup` to read ahead, so any key of a table or queue counts. */
export async function findStrayKey(
  bucket: Commands,
  sourceId: number,
  backup: AsyncIterable<BackupChunk> | undefined,
): Promise<Buffer | undefined> {
  const startedMs = Date.now();
  const [stray, saved] = [new SortedSpool(), new SortedSpool()];
  try {
    for await (const key of scanStructureKeys(bucket)) {
      if (backup === undefined) return key;
      stray.put(key, { ...KEY_ONLY, key, isRemoved: false });
    }
    if (backup === undefined || stray.pendingBytes === 0) return undefined;
    for await (const chunk of backup) {
      if (chunk.kind !== 'records') continue;
      for (const { bucketId, key, expiresAtMs, isRemoved } of chunk.records) {
        if (bucketId !== sourceId || !isStructureKey(key)) continue;
        saved.put(key, { ...KEY_ONLY, key, expiresAtMs, isRemoved });
      }
    }
    for (const { key, expiresAtMs } of saved.drain())
      if (expiresAtMs === 0 || expiresAtMs > startedMs) stray.put(key, { ...KEY_ONLY, key, isRemoved: true });
    const [first] = stray.drain();
    return first?.key;
  } finally {
    await Promise.all([stray.close(), saved.close()]);
  }
}
