/** `store.backup` writes the file that `quoin backup` would, and verifies its bytes on the way. Both protect the file that they replace. */
import { createReadStream, statSync } from 'node:fs';
import { link, rename, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { asError, QuoinError } from '../base/errors.js';
import { isElementsBucket } from '../base/key-mapping.js';
import { unlessAborted } from '../client/signals.js';
import { retryWhileBusyInBackground } from '../env/real/platform/busy-files.js';
import { syncDirectory } from '../env/real/platform/sync-directory.js';
import { type BackupChunk, type BackupRecord, readBackup } from '../services/backup/format.js';
import { followLinks, replaceFileWhenComplete, toFileError } from './replace-file.js';

/** Returns whether a file that could not be read may be a backup all the same, as one of another user or of a later release. */
function mayBeRestorable(error: unknown): boolean {
  const { code }: NodeJS.ErrnoException = asError(error);
  return code !== 'ENOENT' && code !== 'BACKUP_DAMAGED' && code !== 'BACKUP_FAILED';
}

/** Yields as much as can be read. */
async function* readIntactChunks(
  file: string,
): AsyncGenerator<BackupChunk | { kind: 'unreadable' }, void, undefined> {
  try {
    yield* readBackup(createReadStream(file));
  } catch (error) {
    if (mayBeRestorable(error)) yield { kind: 'unreadable' };
  }
}

const measureFile = (file: string): number => statSync(file, { throwIfNoEntry: false })?.size ?? -1;

/**
 * Protects the file that a new backup is about to replace. The backup may be of the wrong store, or of one that has started without
 * its volume, and the operator may have meant to restore the file.
 *
 * A backup does not name its store. But no two stores give a key the same version, so a record that both files have proves that
 * the new one continues the old one. If the store has kept any record of a bucket since then, it is the bucket's oldest one.
 *
 * Invariant: a file with keys is replaced without a copy only after that proof. There are at most two copies, because a store that
 * rewrites all its keys between two backups never gives it.
 */
export class ReplacedBackup {
  readonly #file: string;
  /** The oldest record of each bucket of the new backup, by bucket id. */
  readonly #oldest = new Map<number, Pick<BackupRecord, 'key' | 'version'>>();
  /** The buckets with an unfinished restore, by the id of its backup. */
  readonly #restoring = new Map<string, string>();
  #atMs = 0;

  constructor(file: string) {
    this.#file = file;
  }

  /** Takes each chunk of the new backup. */
  observe(chunk: BackupChunk): void {
    if (chunk.kind === 'head') this.#atMs = chunk.metadata.atMs;
    if (chunk.kind === 'end')
      for (const { name, backupId } of chunk.end.unverified ?? [])
        if (backupId !== undefined) this.#restoring.set(backupId, name);
    if (chunk.kind !== 'records') return;
    for (const { bucketId, key, version } of chunk.records)
      if (version < (this.#oldest.get(bucketId)?.version ?? Number.POSITIVE_INFINITY))
        this.#oldest.set(bucketId, { key, version });
  }

  /**
   * Keeps the file unless the complete new backup continues it, and then resolves to a warning. Rejects if the file has the rest of
   * an unfinished restore.
   */
  async prepareReplacement(signal: AbortSignal): Promise<string | undefined> {
    if (await this.#isDispensable(signal)) return undefined;
    const path = await followLinks(this.#file);
    const [first, second] = [`${path}.kept-1`, `${path}.kept-2`];
    // The smaller copy gives way, so that a store which starts empty each day does not push the real one out.
    const kept = measureFile(first) <= measureFile(second) ? first : second;
    await retryWhileBusyInBackground(() => rm(kept, { force: true }));
    // A link needs no space, and keeps the file's time. Some file systems have none, and Linux allows none to a file of another user.
    await link(path, kept).catch(() => retryWhileBusyInBackground(() => rename(path, kept)));
    await syncDirectory(dirname(path));
    return `the backup shares no record with the one that it replaces, which may be another store's and is kept as ${kept}`;
  }

  async #isDispensable(signal: AbortSignal): Promise<boolean> {
    let hasKeys = false;
    for await (const chunk of readIntactChunks(this.#file)) {
      signal.throwIfAborted();
      if (chunk.kind === 'unreadable') return false;
      if (chunk.kind === 'head') this.#checkNotRestoring(chunk.metadata.id);
      if (chunk.kind !== 'records') continue;
      for (const { bucketId, key, version, expiresAtMs } of chunk.records) {
        const oldest = this.#oldest.get(bucketId);
        if (oldest?.version === version && oldest.key.equals(key)) return true;
        if (!isElementsBucket(bucketId)) hasKeys ||= expiresAtMs === 0 || expiresAtMs > this.#atMs;
      }
    }
    return !hasKeys;
  }

  #checkNotRestoring(backupId: string): void {
    const bucket = this.#restoring.get(backupId);
    if (bucket !== undefined)
      throw new QuoinError(
        'CONDITION_FAILED',
        `${this.#file} was not replaced, because its restore into bucket '${bucket}' has not finished`,
        { remedy: 'Finish or abandon that restore, or back up into another file.' },
      );
  }
}

async function copyBackup(
  file: string,
  source: AsyncIterable<Buffer>,
  sink: { readonly signal: AbortSignal; write(bytes: Buffer): Promise<void> },
): Promise<string[]> {
  async function* copy(): AsyncIterable<Buffer> {
    for await (const bytes of source) {
      await sink.write(bytes);
      yield bytes;
    }
  }
  const warnings: string[] = [];
  const replaced = new ReplacedBackup(file);
  for await (const chunk of readBackup(copy())) {
    replaced.observe(chunk);
    if (chunk.kind !== 'end') continue;
    const { unverified = [] } = chunk.end;
    const warning = await replaced.prepareReplacement(sink.signal);
    if (warning !== undefined) warnings.push(warning);
    for (const { name, reason } of unverified)
      if (reason === 'damaged') warnings.push(`bucket '${name}' has damaged records, which the backup lacks`);
      else if (reason === 'restoring')
        warnings.push(`bucket '${name}' has an unfinished restore, so the backup may lack keys`);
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
      unlessAborted(copyBackup(file, makeBackup(), sink), signal),
    );
  } catch (error) {
    throw toFileError(file, error);
  }
}
