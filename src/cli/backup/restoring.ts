/**
 * Restores a backup. A file is read twice, so that nothing is written before the whole file has been verified and staged. Plain
 * strings and inline collections from a pipe are written while it is read. If it turns out to be damaged, the error says how many
 * keys were written. A pipe does not tell beforehand which buckets have keys, so each is opened at its first record unless it is named.
 */
import { stat } from 'node:fs/promises';
import { isNumberedDatabase } from '../../base/databases.js';
import { QuoinError } from '../../base/errors.js';
import { formatAbandonCommand } from '../../base/restore-mark.js';
import type { BucketDescription } from '../../keyspace/types.js';
import type { BackupMetadata, BackupMoment, BackupRecord } from '../../services/backup/format.js';
import type { ClusterClient } from '../clients/cluster-client.js';
import type { Commands } from '../clients/resp-commands.js';
import type { CliIo } from '../io.js';
import { findMoment, formatExactTime } from './archive.js';
import { CHECK_OTHER_RUN } from './fence.js';
import { formatKeyCount, TransferProgress } from './progress.js';
import { BackupCounter, type BackupPart, describeUnverified, readBackupChunks } from './reading.js';
import { type RestoredKeys, RestoreRun } from './restore-run.js';
import { isSlowClusterError } from './slow-cluster.js';
import { Staging } from './staging.js';
import { adviseOnLaterWrites, parseRenames, RestoreTargets } from './targets.js';
import { RestoreVersionFloor } from './version-floor.js';

export interface RestoreOptions {
  readonly client: Pick<ClusterClient, 'map' | 'request'>;
  readonly commands: Commands;
  /** The buckets to restore, or undefined for all of them. */
  readonly buckets: readonly string[] | undefined;
  readonly replaces: boolean;
  /** Replace the keys that differ from the backup, and delete none. */
  readonly overwrites?: boolean;
  readonly isQuiet: boolean;
  /** For an archive, the moment to restore, or undefined for the latest. */
  readonly atMs: number | undefined;
  /** Restore the nearest moment if the archive does not cover the given one. */
  readonly takesNearest: boolean;
  readonly warn: (text: string) => void;
  /** The simulator passes its own clock, by which batches are sized, and seeded bytes for the ids of collections. */
  readonly monotonicMs?: () => number;
  readonly drawBytes?: (sizeBytes: number) => Buffer;
}

export interface Restored extends RestoredKeys {
  /** The moment whose state was restored. */
  readonly atMs: number;
}

type ChosenPart = BackupPart &
  Partial<BackupMoment> & {
    /** The last moment of the archive, if an earlier one may have been chosen. */
    readonly latest?: BackupMoment | undefined;
  };

/** `keys` is the number of keys by bucket id, if they were counted. Buckets without keys are skipped unless they are named. */
function selectBuckets(
  buckets: readonly BucketDescription[],
  named: readonly string[] | undefined,
  keys: ReadonlyMap<number, number> | undefined,
) {
  if (named === undefined)
    return buckets
      .filter(({ id }) => keys === undefined || keys.has(id))
      .map((bucket) => ({ bucket, name: bucket.name }));
  return [...parseRenames(named)].map(([from, name]) => {
    const bucket = buckets.find((candidate) => candidate.name === from);
    if (bucket !== undefined) return { bucket, name };
    const there = buckets.map((candidate) => candidate.name).join(', ');
    throw new QuoinError('UNKNOWN_BUCKET', `the backup has no bucket '${from}'`, {
      remedy: `It has ${there}.`,
    });
  });
}

/** An archive also records a restore from itself, so a repeated command would take the interrupted run for the latest data. */
function checkLatestMoment({ atMs, unverified = [] }: BackupMoment, named: RestoreOptions['buckets']): void {
  for (const { name, reason } of unverified)
    if (reason === 'restoring' && (named === undefined || parseRenames(named).has(name)))
      throw new QuoinError(
        'CONDITION_FAILED',
        `at the latest point of the archive, a restore into bucket '${name}' had not finished`,
        {
          remedy: `Name a time before that restore with --at, or accept missing keys with --at '${formatExactTime(atMs)}'.`,
        },
      );
}

/**
 * Returns the part to restore, with its moment. For a plain backup the moment is undefined here, because the file itself records
 * it.
 */
async function choosePart(
  file: string,
  io: CliIo,
  { atMs, takesNearest, buckets, warn }: RestoreOptions,
): Promise<ChosenPart> {
  const isFolder =
    file !== '-' &&
    (await stat(file).then(
      (found) => found.isDirectory(),
      () => false,
    ));
  if (isFolder) {
    const chosen = await findMoment(file, { atMs, takesNearest }, io);
    if (atMs === undefined) {
      checkLatestMoment(chosen, buckets);
      return chosen;
    }
    // The newest files may be the reason why an earlier moment was chosen.
    const latest = await findMoment(file, { atMs: undefined, takesNearest }, io).catch(() => undefined);
    if (latest === undefined)
      warn(
        'the newest files of the archive cannot be read, so versions and fencing tokens may be lower than theirs',
      );
    return { ...chosen, latest };
  }
  if (atMs !== undefined)
    throw new QuoinError('USAGE', `--at is for the folder of an archive; ${file} holds one moment only`);
  return { file };
}

function measureRecord({ key, value }: BackupRecord): number {
  return key.length + value.length;
}

/** Returns what to do after an error that has left these buckets incomplete. */
function adviseAfterInterruption(error: QuoinError, buckets: readonly string[], again: string): string {
  const abandon = `or give it up with '${formatAbandonCommand(buckets)}'.`;
  if (error.code === 'BACKUP_DAMAGED' || error.code === 'BACKUP_FAILED')
    return `This input cannot finish the restore. Run 'quoin restore FILE --replace' with a whole backup, ${abandon}`;
  if (error.code === 'BUCKET_NOT_EMPTY') return adviseOnLaterWrites(buckets);
  const first = isSlowClusterError(error)
    ? "Check 'quoin cluster status', or raise --timeout."
    : error.remedy;
  return `${first} Then run the same 'quoin restore' ${again} to finish, ${abandon}`;
}

class Restore {
  readonly #part: ChosenPart;
  readonly #io: CliIo;
  readonly #options: RestoreOptions;
  readonly #floor: RestoreVersionFloor;
  #staging = new Staging([], false);
  #run: RestoreRun | undefined;
  #targets: RestoreTargets | undefined;
  /** The names of the buckets whose versions have to continue above those of the backup. */
  #versioned: ReadonlySet<string> = new Set();
  #progress: TransferProgress | undefined;
  /** Number of keys by bucket id. Undefined for a pipe, which cannot be read ahead. */
  #keys: ReadonlyMap<number, number> | undefined;
  /** Size of the records that need no staging: the total known so far, and the part already written. */
  #directBytes = 0;
  #writtenDirectBytes = 0;
  /** Size of all that is to be written. Undefined until the backup has been read to its end. */
  #totalBytes: number | undefined;

  constructor(part: ChosenPart, io: CliIo, options: RestoreOptions) {
    this.#part = part;
    this.#io = io;
    this.#options = options;
    this.#floor = new RestoreVersionFloor(options);
    if (part.latest !== undefined) this.#floor.observeCut(part.latest);
  }

  /** Returns the buckets with the policies that they had at the moment to restore. */
  #findWanted({ buckets }: BackupMetadata): ReturnType<typeof selectBuckets> {
    const changed = this.#part.changedBuckets ?? [];
    const atMoment = buckets.map((bucket) => changed.find(({ id }) => id === bucket.id) ?? bucket);
    return selectBuckets(atMoment, this.#options.buckets, this.#keys);
  }

  #beginStaging(metadata: BackupMetadata): void {
    const buckets = this.#findWanted(metadata).map(({ bucket }) => bucket);
    this.#staging = new Staging(buckets, this.#part.moment !== undefined);
  }

  #stage(records: readonly BackupRecord[]): void {
    for (const record of records) {
      if (this.#staging.isDirect(record)) this.#directBytes += measureRecord(record);
      else this.#staging.add(record);
    }
  }

  /** Verifies and stages a file, without changing the cluster. */
  async readAhead(): Promise<void> {
    const counter = new BackupCounter();
    for await (const chunk of readBackupChunks(this.#part, this.#io)) {
      counter.add(chunk);
      this.#floor.observe(chunk);
      if (chunk.kind === 'head') this.#beginStaging(chunk.metadata);
      if (chunk.kind === 'records') this.#stage(chunk.records);
    }
    this.#keys = counter.summary().keys;
    this.#totalBytes = this.#directBytes + this.#staging.pendingBytes;
  }

  async write(): Promise<Restored> {
    const isStaged = this.#keys !== undefined;
    let atMs = 0;
    for await (const chunk of readBackupChunks(this.#part, this.#io)) {
      if (!isStaged) this.#floor.observe(chunk);
      if (chunk.kind === 'head') {
        atMs = this.#part.atMs ?? chunk.metadata.atMs;
        if (!isStaged) this.#beginStaging(chunk.metadata);
        await this.#beginRun(chunk.metadata);
      }
      if (chunk.kind === 'records' && !isStaged) await this.#openTargets(chunk.records);
      await this.#floor.raise();
      if (chunk.kind === 'end') this.#warnOfMissingKeys(chunk.end);
      if (chunk.kind === 'moment') this.#warnOfMissingKeys(chunk.moment);
      if (chunk.kind !== 'records') continue;
      if (!isStaged) this.#stage(chunk.records);
      for (const record of chunk.records) {
        if (!this.#staging.isDirect(record)) continue;
        await this.#run!.writeWhole(record);
        this.#writtenDirectBytes += measureRecord(record);
      }
      this.#showProgress();
    }
    this.#totalBytes ??= this.#directBytes + this.#staging.pendingBytes;
    return { atMs, ...(await this.#run!.finish(this.#staging)) };
  }

  async #openTargets(records: readonly BackupRecord[]): Promise<void> {
    for (const { bucketId } of records) {
      if (this.#targets?.needsOpening(bucketId) !== true) continue;
      await this.#targets.open(bucketId);
      // The bucket may be the first of its replication.
      await this.#floor.begin(this.#versioned);
    }
  }

  #warnOfMissingKeys({ unverified = [], moment }: Partial<BackupMoment>): void {
    for (const bucket of unverified)
      if (bucket.reason === 'damaged' || (bucket.reason === 'restoring' && moment === this.#part.moment))
        this.#options.warn(describeUnverified(bucket));
  }

  async #beginRun(metadata: BackupMetadata): Promise<void> {
    const { client, commands, replaces, overwrites = false, isQuiet, warn } = this.#options;
    const { drawBytes, monotonicMs = () => performance.now() } = this.#options;
    const { moment = 0 } = this.#part;
    const wanted = this.#findWanted(metadata);
    const emptyDatabases = (this.#options.buckets === undefined ? metadata.buckets : [])
      .filter((bucket) => isNumberedDatabase(bucket) && !wanted.some(({ name }) => name === bucket.name))
      .map((bucket) => ({ bucket, name: bucket.name }));
    const targets = new RestoreTargets(wanted, {
      client,
      commands,
      mark: moment === 0 ? metadata.id : `${metadata.id}/${moment}`,
      order: this.#part.moment === undefined ? 'file' : 'archive',
      replaces,
      overwrites,
      keys: this.#keys,
      readBackup: this.#keys === undefined ? undefined : () => readBackupChunks(this.#part, this.#io),
      emptyDatabases,
      warn,
    });
    this.#targets = targets;
    await targets.prepare();
    if (this.#keys !== undefined || this.#options.buckets !== undefined)
      for (const { bucket } of wanted) await targets.open(bucket.id);
    // A bucket without keys is not restored, but it may have issued fencing tokens if its replication had logs.
    const logged = (this.#options.buckets === undefined ? metadata.buckets : []).filter(
      ({ id, replication }) => id === 0 || metadata.versions?.[replication] !== undefined,
    );
    this.#versioned = new Set([...wanted, ...logged].map(({ name }) => name));
    await this.#floor.begin(this.#versioned);
    this.#progress = new TransferProgress(this.#io, isQuiet, 'restoring');
    this.#run = new RestoreRun({
      commands,
      targets: targets.opened,
      checkBucket: (name) => targets.checkFence(name),
      liftFence: (name) => targets.liftFence(name),
      warn,
      onProgress: () => this.#showProgress(),
      clusterTimeMs: this.#floor.clusterTimeMs,
      timing: { timeoutMs: commands.timeoutMs, monotonicMs },
      drawBytes,
    });
  }

  #showProgress(): void {
    if (this.#progress === undefined || this.#run === undefined) return;
    const leftBytes = this.#directBytes - this.#writtenDirectBytes + this.#staging.pendingBytes;
    this.#progress.keys = this.#run.writtenKeys;
    this.#progress.sizeBytes = this.#run.writtenBytes;
    this.#progress.show(
      this.#totalBytes === undefined ? undefined : 1 - leftBytes / Math.max(1, this.#totalBytes),
    );
  }

  /** Returns the error to report, which says how many keys were written, and how to finish or abandon the restore. */
  async abort(error: unknown): Promise<unknown> {
    const unfinished = this.#targets?.unfinished ?? [];
    if (!(error instanceof QuoinError) || unfinished.length === 0) return error;
    if (error.code === 'CONDITION_FAILED')
      return new QuoinError(error.code, error.message, { cause: error, remedy: CHECK_OTHER_RUN });
    await this.#run?.abort();
    const keys = this.#run?.writtenKeys ?? 0;
    const text =
      keys === 0 || error.code === 'BUCKET_NOT_EMPTY'
        ? error.message
        : `${error.message}; ${formatKeyCount(keys)} of it are in the cluster`;
    const again = this.#targets?.needsOverwriteToResume === true ? 'with --overwrite' : 'again';
    return new QuoinError(error.code, text, {
      cause: error,
      remedy: adviseAfterInterruption(error, unfinished, again),
    });
  }

  async close(): Promise<void> {
    this.#progress?.end();
    await this.#run?.close();
    await this.#staging.close();
  }
}

export async function restoreFile(file: string, io: CliIo, options: RestoreOptions): Promise<Restored> {
  const part = await choosePart(file, io, options);
  const isPipe =
    file === '-' ||
    !(await stat(part.file).then(
      (found) => found.isFile(),
      () => true,
    ));
  const restore = new Restore(part, io, options);
  try {
    if (!isPipe) await restore.readAhead();
    return await restore.write();
  } catch (error) {
    throw await restore.abort(error);
  } finally {
    await restore.close();
  }
}
