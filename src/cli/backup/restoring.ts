/**
 * Restores a backup. A file is read twice, so that nothing is written before the whole file has been verified. Data from a pipe
 * is written while it is read. If it turns out to be damaged, the error says how many keys were written.
 */
import { stat } from 'node:fs/promises';
import { QuoinError } from '../../base/errors.js';
import { isOfElements, ownerIdOf } from '../../base/key-places.js';
import type { ClusterClient } from '../../client/cluster-client.js';
import type { Commands } from '../../client/commands.js';
import type { BackupHead, BackupRecord } from '../../server/backup/format.js';
import type { CliIo } from '../io.js';
import { Amounts, keysText } from './amounts.js';
import { findMoment } from './archive.js';
import { isPlaced, placingCommand } from './collections.js';
import { isPiece, LargeStrings } from './pieces.js';
import { type BackupPart, checkBackup, piecesOf } from './reading.js';
import { RecordWriter, type WrittenRecord } from './record-writer.js';
import { MARK_KEY, prepareTargets, renamesIn, type Target } from './targets.js';

/** The year 9999. Eventual buckets with a time to live have no command for a key that never expires, so such keys get this time. */
const NEVER_MS = Date.UTC(9999, 11, 31);

export interface RestoreOptions {
  readonly client: ClusterClient;
  readonly commands: Commands;
  /** Undefined: all buckets. */
  readonly buckets: readonly string[] | undefined;
  readonly replaces: boolean;
  readonly isQuiet: boolean;
  /** For an archive, the moment to restore. Undefined: the latest. */
  readonly atMs: number | undefined;
  /** Restore the nearest moment if the archive does not cover the given one. */
  readonly takesNearest: boolean;
}

export interface Restored {
  /** The moment whose state was restored. */
  readonly atMs: number;
  readonly buckets: readonly { readonly name: string; readonly keys: number }[];
  readonly expired: number;
}

function writtenRecord({ name, ttlMs, isLinearizable }: Target, record: BackupRecord): WrittenRecord {
  const { key, value, expiresAtMs } = record;
  const commands: (readonly (string | Buffer)[])[] = [];
  if (expiresAtMs !== 0) commands.push(['SET', key, value, 'PXAT', String(expiresAtMs)]);
  else if (ttlMs === 0) commands.push(['SET', key, value]);
  else if (isLinearizable) commands.push(['SET', key, value], ['PERSIST', key]);
  else commands.push(['SET', key, value, 'PXAT', String(NEVER_MS)]);
  return { bucket: name, key, commands, sizeBytes: key.length + value.length };
}

/** `keys` is the number of keys by bucket id, if they were counted. Buckets without keys are skipped unless they are named. */
function wantedBuckets(
  head: BackupHead,
  named: readonly string[] | undefined,
  keys: ReadonlyMap<number, number> | undefined,
) {
  if (named === undefined)
    return head.buckets
      .filter(({ id }) => keys === undefined || keys.has(id))
      .map((bucket) => ({ bucket, name: bucket.name }));
  return [...renamesIn(named)].map(([from, name]) => {
    const bucket = head.buckets.find((candidate) => candidate.name === from);
    if (bucket !== undefined) return { bucket, name };
    const there = head.buckets.map((candidate) => candidate.name).join(', ');
    throw new QuoinError('UNKNOWN_BUCKET', `the backup has no bucket '${from}'`, {
      remedy: `It has ${there}.`,
    });
  });
}

class Restore {
  readonly #options: RestoreOptions;
  readonly #isArchive: boolean;
  readonly #writer: RecordWriter;
  readonly #large: LargeStrings;
  readonly #keys = new Map<number, number>();
  #targets: ReadonlyMap<number, Target> = new Map();
  #expired = 0;

  constructor(options: RestoreOptions, isArchive: boolean) {
    this.#isArchive = isArchive;
    this.#options = options;
    this.#writer = new RecordWriter(options.commands);
    this.#large = new LargeStrings(isArchive);
  }

  get writtenKeys(): number {
    return [...this.#keys.values()].reduce((sum, keys) => sum + keys, 0);
  }

  async begin(head: BackupHead, keys: ReadonlyMap<number, number> | undefined, moment = 0): Promise<void> {
    const { client, commands, buckets, replaces } = this.#options;
    this.#targets = await prepareTargets(wantedBuckets(head, buckets, keys), {
      client,
      commands,
      mark: moment === 0 ? head.id : `${head.id}/${moment}`,
      replaces,
      keys,
    });
  }

  async write(record: BackupRecord): Promise<void> {
    const target = this.#targets.get(ownerIdOf(record.bucketId));
    if (target === undefined) return;
    if (isPiece(record)) {
      const whole = await this.#large.addPiece(record, target.from);
      if (whole !== undefined) await this.#set(target, whole);
    } else if (!this.#large.noteKey(record, target.from)) await this.#bring(target, record);
    // The string is written at the end. Until then the key must not keep the head of a collection that has been renamed since.
    else if (record.moment > 0) await this.#bring(target, { ...record, isRemoved: true });
  }

  #bring(target: Target, record: BackupRecord): Promise<void> {
    const isStored = target.isLinearizable && isPlaced(record, target.from, this.#isArchive);
    return isStored ? this.#place(target, record) : this.#set(target, record);
  }

  /** Writes a string as a client would. */
  async #set(target: Target, record: BackupRecord): Promise<void> {
    const hasExpired = record.expiresAtMs !== 0 && record.expiresAtMs <= Date.now();
    if (record.moment > 0 && (record.isRemoved || hasExpired)) {
      // An earlier record of the same key may already be written.
      const { key } = record;
      await this.#writer.write({ bucket: target.name, key, commands: [['DEL', key]], sizeBytes: key.length });
      return;
    }
    if (hasExpired) {
      this.#expired++;
      return;
    }
    this.#keys.set(record.bucketId, (this.#keys.get(record.bucketId) ?? 0) + 1);
    await this.#writer.write(writtenRecord(target, record));
  }

  /** Writes a record as it was stored, or removes it. */
  async #place({ name }: Target, record: BackupRecord): Promise<void> {
    const { bucketId, key, value, isRemoved } = record;
    const isElement = isOfElements(bucketId);
    if (!isElement && !isRemoved) this.#keys.set(bucketId, (this.#keys.get(bucketId) ?? 0) + 1);
    const commands = [placingCommand(record)];
    await this.#writer.write({
      bucket: name,
      key,
      isElement,
      commands,
      sizeBytes: key.length + value.length,
    });
  }

  /** Removes the marks, because the restore is complete. */
  async finish(atMs: number): Promise<Restored> {
    // The removal of a key must not share a batch with its string, which would replace it there.
    await this.#writer.finish();
    for await (const record of this.#large.rest())
      await this.#set(this.#targets.get(record.bucketId)!, record);
    await this.#writer.finish();
    for (const [id, { name }] of this.#targets) {
      const bucket = this.#options.commands.in(name);
      await bucket.write('DEL', MARK_KEY);
      // An archive may contain several records of a key, so the keys in the bucket are counted instead.
      if (this.#isArchive) this.#keys.set(id, Number(await bucket.read('DBSIZE')));
    }
    const buckets = [...this.#targets].map(([id, { name }]) => ({ name, keys: this.#keys.get(id) ?? 0 }));
    return { atMs, buckets, expired: this.#expired };
  }

  close(): Promise<void> {
    return this.#large.close();
  }

  /** Writes the records that were read before the failure. */
  async giveUp(): Promise<void> {
    await this.#writer.finish().catch(() => undefined);
  }
}

/** Returns the part to restore, with its moment. A plain backup contains its moment, which is then undefined here. */
async function chosenPart(
  file: string,
  io: CliIo,
  { atMs, takesNearest }: Pick<RestoreOptions, 'atMs' | 'takesNearest'>,
): Promise<BackupPart & { readonly atMs?: number }> {
  const isFolder =
    file !== '-' &&
    (await stat(file).then(
      (found) => found.isDirectory(),
      () => false,
    ));
  if (isFolder) return await findMoment(file, { atMs, takesNearest }, io);
  if (atMs !== undefined)
    throw new QuoinError('USAGE', `--at is for the folder of an archive; ${file} holds one moment only`);
  return { file };
}

export async function restoreFile(file: string, io: CliIo, options: RestoreOptions): Promise<Restored> {
  const part = await chosenPart(file, io, options);
  const isPipe =
    file === '-' ||
    !(await stat(part.file).then(
      (found) => found.isFile(),
      () => true,
    ));
  const summary = isPipe ? undefined : await checkBackup(part, io);
  const restore = new Restore(options, part.moment !== undefined);
  const amounts = new Amounts(io, options.isQuiet, 'restoring');
  let atMs = part.atMs ?? 0;
  try {
    for await (const piece of piecesOf(part, io)) {
      if (piece.kind === 'head') {
        atMs = part.atMs ?? piece.head.atMs;
        await restore.begin(piece.head, summary?.keys, part.moment);
      }
      if (piece.kind !== 'records') continue;
      for (const record of piece.records) {
        amounts.sizeBytes += record.key.length + record.value.length;
        await restore.write(record);
      }
      amounts.keys = restore.writtenKeys;
      amounts.show(piece.doneShare);
    }
    return await restore.finish(atMs);
  } catch (error) {
    if (!(error instanceof QuoinError) || restore.writtenKeys === 0) throw error;
    await restore.giveUp();
    const text = `${error.message}; ${keysText(restore.writtenKeys)} of it are in the cluster`;
    throw new QuoinError(error.code, text, { cause: error, remedy: error.remedy });
  } finally {
    amounts.end();
    await restore.close();
  }
}
