/** `store.backup` writes the file that `quoin backup` would, and verifies its bytes on the way. Both protect the file that they replace. */
import { createReadStream, existsSync, statSync } from 'node:fs';
import { link, rename, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { asError, QuoinError } from '../base/errors.js';
import { isElementsBucket } from '../base/key-mapping.js';
import { unlessAborted } from '../client/signals.js';
import { retryWhileBusyInBackground } from '../env/real/platform/busy-files.js';
import { syncDirectory } from '../env/real/platform/sync-directory.js';
import {
  type BackupChunk,
  type BackupRecord,
  readBackup,
  type UnverifiedBucket,
} from '../services/backup/format.js';
import { followLinks, replaceFileWhenComplete, toFileError } from './replace-file.js';

/** The largest copy and the latest one stay when another arrives. */
const COPIES_PER_SIZE_CLASS = 3;
const UNRELATED = "shares no record with the one that it replaces, which may be another store's and";
const LACKS_RECORDS = 'lacks damaged records, so the one that it replaces';

function listDamagedBuckets(unverified: readonly UnverifiedBucket[] = []): string[] {
  return unverified.filter(({ reason }) => reason === 'damaged').map(({ name }) => name);
}

/** Throws if a written backup lacks records. Its file stays, because it has the newest copy of all others. */
export function checkNoRecordsLacking(
  file: string,
  unverified: readonly UnverifiedBucket[],
  warning?: string,
): void {
  const names = listDamagedBuckets(unverified).map((name) => `bucket '${name}'`);
  if (names.length === 0) return;
  const lacking = `${file} was written, but lacks the damaged records of ${names.join(' and ')}`;
  throw new QuoinError('VALUE_DAMAGED', warning === undefined ? lacking : `${lacking}; ${warning}`, {
    remedy:
      'Keep the earlier backups, which may have these records. Back up again when the records are repaired, rewritten or deleted (docs/operate/damage.md).',
  });
}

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

const toSizeClass = (sizeBytes: number): number => Math.floor(Math.log2(sizeBytes));

/**
 * Returns the name under which a file is kept. A store that rewrites all its keys causes a copy at each backup, so copies need a
 * bound. It applies to each size class, so that the backups of a wrong or empty store push out only each other.
 */
function chooseKeptPath(path: string): string {
  const sizeClass = toSizeClass(statSync(path).size);
  const similar: { keptPath: string; size: number; ctimeMs: number }[] = [];
  for (let number = 1; similar.length < COPIES_PER_SIZE_CLASS; number++) {
    const keptPath = `${path}.kept-${number}`;
    const found = statSync(keptPath, { throwIfNoEntry: false });
    if (found === undefined) return keptPath;
    if (toSizeClass(found.size) === sizeClass) similar.push({ ...found, keptPath });
  }
  // Linking or renaming sets `ctime`, so that tells when a file was kept.
  const [, ...earlier] = similar.sort((one, other) => other.ctimeMs - one.ctimeMs);
  return earlier.sort((one, other) => one.size - other.size)[0]!.keptPath;
}

/** Returns a new name for the last backup before some damage. Only the operator knows when that is no longer needed. */
function chooseWholePath(path: string): string {
  let number = 1;
  while (existsSync(`${path}.whole-${number}`)) number++;
  return `${path}.whole-${number}`;
}

/**
 * Protects the file that a new backup is about to replace. The backup may be of the wrong store, or of one that has started without
 * its volume, and the operator may have meant to restore the file.
 *
 * A backup does not name its store. But no two stores give a key the same version, so a record that both files have proves that
 * the new one continues the old one. If the store has kept any record of a bucket since then, it is the bucket's oldest one.
 *
 * Invariants:
 * - a file with keys is replaced without a copy only after that proof, and only by a backup of all its buckets with keys that lacks
 *   no damaged record;
 * - the last file that has a bucket without damage is never pushed out by later ones.
 */
export class ReplacedBackup {
  readonly #file: string;
  /** The oldest record of each bucket of the new backup, by bucket id. */
  readonly #oldest = new Map<number, Pick<BackupRecord, 'key' | 'version'>>();
  /** The buckets with an unfinished restore, by the id of its backup. */
  readonly #restoring = new Map<string, string>();
  #bucketNames = new Set<string>();
  #damagedBuckets: readonly string[] = [];
  #atMs = 0;

  constructor(file: string) {
    this.#file = file;
  }

  /** Takes each chunk of the new backup. */
  observe(chunk: BackupChunk): void {
    if (chunk.kind === 'head') {
      this.#atMs = chunk.metadata.atMs;
      this.#bucketNames = new Set(chunk.metadata.buckets.map(({ name }) => name));
    }
    if (chunk.kind === 'end') {
      this.#damagedBuckets = listDamagedBuckets(chunk.end.unverified);
      for (const { name, backupId } of chunk.end.unverified ?? [])
        if (backupId !== undefined) this.#restoring.set(backupId, name);
    }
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
    const reason = await this.#findReasonToKeep(signal);
    if (reason === undefined) return undefined;
    const path = await followLinks(this.#file);
    const kept = (await this.#isLastWhole(signal)) ? chooseWholePath(path) : chooseKeptPath(path);
    await retryWhileBusyInBackground(() => rm(kept, { force: true }));
    // A link needs no space, and keeps the file's time. Some file systems have none, and Linux allows none to a file of another user.
    await link(path, kept).catch(() => retryWhileBusyInBackground(() => rename(path, kept)));
    await syncDirectory(dirname(path));
    return `the backup ${reason} is kept as ${kept}`;
  }

  /** Returns whether the new backup lacks records of a bucket that the file does not name as damaged. */
  async #isLastWhole(signal: AbortSignal): Promise<boolean> {
    if (this.#damagedBuckets.length === 0) return false;
    let damagedBefore: string[] = [];
    for await (const chunk of readIntactChunks(this.#file)) {
      signal.throwIfAborted();
      if (chunk.kind === 'end') damagedBefore = listDamagedBuckets(chunk.end.unverified);
    }
    return this.#damagedBuckets.some((name) => !damagedBefore.includes(name));
  }

  async #findReasonToKeep(signal: AbortSignal): Promise<string | undefined> {
    let hasKeys = false;
    let isContinued = false;
    let omitted = new Map<number, string>();
    for await (const chunk of readIntactChunks(this.#file)) {
      signal.throwIfAborted();
      if (chunk.kind === 'unreadable') return UNRELATED;
      if (chunk.kind === 'head') {
        this.#checkNotRestoring(chunk.metadata.id);
        const buckets = chunk.metadata.buckets.filter(({ name }) => !this.#bucketNames.has(name));
        omitted = new Map(buckets.map(({ id, name }) => [id, name]));
      }
      if (chunk.kind !== 'records') continue;
      const keys = chunk.records.filter((record) => this.#isLiveKey(record));
      const lost = keys.find(({ bucketId }) => omitted.has(bucketId));
      if (lost !== undefined)
        return `lacks bucket '${omitted.get(lost.bucketId)}' of the one that it replaces, which`;
      hasKeys ||= keys.length > 0;
      if (hasKeys && this.#damagedBuckets.length > 0) return LACKS_RECORDS;
      isContinued ||= chunk.records.some((record) => this.#isShared(record));
      if (isContinued && omitted.size === 0 && this.#damagedBuckets.length === 0) break;
    }
    return hasKeys && !isContinued ? UNRELATED : undefined;
  }

  #isLiveKey({ bucketId, expiresAtMs }: BackupRecord): boolean {
    return !isElementsBucket(bucketId) && (expiresAtMs === 0 || expiresAtMs > this.#atMs);
  }

  #isShared({ bucketId, key, version }: BackupRecord): boolean {
    const oldest = this.#oldest.get(bucketId);
    return oldest?.version === version && oldest.key.equals(key);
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

interface CopiedBackup {
  readonly unverified: readonly UnverifiedBucket[];
  /** Says where the replaced file is kept. */
  readonly warning: string | undefined;
}

async function copyBackup(
  file: string,
  source: AsyncIterable<Buffer>,
  sink: { readonly signal: AbortSignal; write(bytes: Buffer): Promise<void> },
): Promise<CopiedBackup> {
  async function* copy(): AsyncIterable<Buffer> {
    for await (const bytes of source) {
      await sink.write(bytes);
      yield bytes;
    }
  }
  let unverified: readonly UnverifiedBucket[] = [];
  const replaced = new ReplacedBackup(file);
  for await (const chunk of readBackup(copy())) {
    replaced.observe(chunk);
    if (chunk.kind === 'end') unverified = chunk.end.unverified ?? [];
  }
  return { unverified, warning: await replaced.prepareReplacement(sink.signal) };
}

/** Resolves to warnings about the content. Rejects after writing the file if that lacks damaged records. */
export async function writeBackupFile(
  makeBackup: () => AsyncIterable<Buffer>,
  file: string,
  signal: AbortSignal,
): Promise<string[]> {
  try {
    if (statSync(file, { throwIfNoEntry: false })?.isFile() === false)
      throw new QuoinError('WRONG_ARGUMENTS', `${file} is not a regular file`);
    const { unverified, warning } = await replaceFileWhenComplete(file, signal, (sink) =>
      unlessAborted(copyBackup(file, makeBackup(), sink), signal),
    );
    checkNoRecordsLacking(file, unverified, warning);
    const unfinished = unverified
      .filter(({ reason }) => reason === 'restoring')
      .map(({ name }) => `bucket '${name}' has an unfinished restore, so the backup may lack keys`);
    return warning === undefined ? unfinished : [warning, ...unfinished];
  } catch (error) {
    throw toFileError(file, error);
  }
}
