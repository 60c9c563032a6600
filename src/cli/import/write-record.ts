/**
 * Records which keys the imports from one source have written to one bucket, and their versions. It is an LMDB database in the
 * user's state directory, so it outlasts the process and need not fit into memory.
 *
 * Losing a record is safe: all keys of the bucket then count as another client's. So it is synced only when it is closed, and is
 * discarded if the machine has restarted while it was open.
 */
import { createHash, randomUUID } from 'node:crypto';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { open as openFile } from 'node:fs/promises';
import { tmpdir, uptime } from 'node:os';
import { dirname, join } from 'node:path';
import { open, type RootDatabase } from 'lmdb';
import { asError, QuoinError } from '../../base/errors.js';
import { removePath } from '../../env/real/platform/busy-files.js';
import { syncDirectory } from '../../env/real/platform/sync-directory.js';
import { canRemoveOpenFiles } from '../../env/real/platform/system.js';
import type { ImportJob } from './job.js';
import type { MasterPosition } from './source-history.js';

const DATA_FILE = 'data.mdb';
/** This file exists while the record has changes that may not be on disk. */
const UNSYNCED_FILE = 'unsynced';
const KEPT_MS = 30 * 24 * 3_600_000;
const PAGE_ENTRIES = 1000;
/** LMDB limits the length of its keys. A longer name is stored in the value, under its hash. */
const MAX_INLINE_NAME_BYTES = 400;
const HEADER_KEY = Buffer.from('h');
const NAME_PREFIX = Buffer.from('k');
const HASH_PREFIX = Buffer.from('l');
const ENTRY_BYTES = 29;

export interface WrittenKey {
  readonly version: number;
  /** The outcome of a write is unknown: the key may be absent, or have any version up to `version`. */
  readonly isPending: boolean;
  /** When the key expires, or 0. */
  readonly expiresAtMs: number;
  /** When the first field of a hash expires, which changes the version, or 0. */
  readonly fieldExpiryMs: number;
  /** The number of the full copy during or after which the key was written. */
  readonly generation: number;
}

export type RecordEntry = readonly [key: Buffer, written: WrittenKey | undefined];

export interface RecordHeader {
  /** Identifies the run that may write. */
  readonly owner: string;
  readonly generation: number;
  /** The source's positions that cover all writes in the bucket. */
  readonly positions: readonly MasterPosition[];
}

function toStoredKey(key: Buffer): Buffer {
  if (key.length <= MAX_INLINE_NAME_BYTES) return Buffer.concat([NAME_PREFIX, key]);
  return Buffer.concat([HASH_PREFIX, createHash('sha256').update(key).digest()]);
}

function encodeEntry(key: Buffer, written: WrittenKey): Buffer {
  const bytes = Buffer.allocUnsafe(ENTRY_BYTES);
  bytes.writeDoubleLE(written.version, 0);
  bytes.writeDoubleLE(written.expiresAtMs, 8);
  bytes.writeDoubleLE(written.fieldExpiryMs, 16);
  bytes.writeUInt32LE(written.generation, 24);
  bytes[28] = Number(written.isPending);
  return key.length <= MAX_INLINE_NAME_BYTES ? bytes : Buffer.concat([bytes, key]);
}

function decodeEntry(bytes: Buffer): WrittenKey {
  return {
    version: bytes.readDoubleLE(0),
    expiresAtMs: bytes.readDoubleLE(8),
    fieldExpiryMs: bytes.readDoubleLE(16),
    generation: bytes.readUInt32LE(24),
    isPending: bytes[28] === 1,
  };
}

function findDirectory({ io, quoin }: ImportJob, id: string): string | undefined {
  const { XDG_STATE_HOME, HOME, LOCALAPPDATA } = io.environment;
  const state = XDG_STATE_HOME || (HOME && join(HOME, '.local', 'state')) || LOCALAPPDATA;
  const name = createHash('sha256').update(`${quoin.clusterId} ${id}`).digest('hex').slice(0, 32);
  return state ? join(state, 'quoin', 'imports', name) : undefined;
}

/** Removes the records that were open when the machine went down, and those that were closed long ago. */
function removeStaleRecords(parent: string): void {
  const bootMs = Date.now() - uptime() * 1000;
  for (const name of readdirSync(parent)) {
    const directory = join(parent, name);
    const openedMs = statSync(join(directory, UNSYNCED_FILE), { throwIfNoEntry: false })?.mtimeMs;
    const closedMs = statSync(directory, { throwIfNoEntry: false })?.mtimeMs ?? 0;
    if (openedMs === undefined ? closedMs < Date.now() - KEPT_MS : openedMs < bootMs)
      rmSync(directory, { recursive: true, force: true });
  }
}

function toRecordError(cause: unknown): QuoinError {
  if (cause instanceof QuoinError) return cause;
  return new QuoinError('DISK_FAILED', `cannot record the imported keys: ${asError(cause).message}`, {
    cause,
    remedy: 'Set XDG_STATE_HOME to a writable directory with enough free space.',
  });
}

export class WriteRecord {
  readonly #owner = randomUUID();
  readonly #database: RootDatabase<Buffer, Buffer>;
  /** Undefined for a record that ends with the process. */
  readonly #directory: string | undefined;
  readonly #removedOnClose: string | undefined;

  private constructor(path: string, isTemporary: boolean) {
    this.#database = open({
      path,
      noSubdir: false,
      encoding: 'binary',
      keyEncoding: 'binary',
      noSync: true,
      overlappingSync: false,
    });
    if (!isTemporary) this.#directory = path;
    else if (canRemoveOpenFiles()) rmSync(path, { recursive: true });
    else this.#removedOnClose = path;
  }

  /** `id` names the source and the bucket. */
  static exists(job: ImportJob, id: string): boolean {
    const directory = findDirectory(job, id);
    return directory !== undefined && existsSync(directory);
  }

  static open(job: ImportJob, id: string): WriteRecord {
    const directory = findDirectory(job, id);
    if (directory !== undefined)
      try {
        if (existsSync(dirname(directory))) removeStaleRecords(dirname(directory));
        // The names of keys can be secrets, such as session ids.
        mkdirSync(directory, { recursive: true, mode: 0o700 });
        return new WriteRecord(directory, false);
      } catch (error) {
        job.warn(
          `a later run may need --replace, because this one cannot be remembered: ${asError(error).message}`,
        );
      }
    try {
      return new WriteRecord(mkdtempSync(join(tmpdir(), 'quoin-import-')), true);
    } catch (error) {
      throw toRecordError(error);
    }
  }

  /** Undefined if no import has written yet. */
  get header(): RecordHeader | undefined {
    const bytes = this.#database.get(HEADER_KEY);
    return bytes && (JSON.parse(bytes.toString()) as RecordHeader);
  }

  find(key: Buffer): WrittenKey | undefined {
    const bytes = this.#database.getBinaryFast(toStoredKey(key));
    return bytes && decodeEntry(bytes);
  }

  /** Yields all entries, page by page. The record may be changed in between. */
  *list(): Generator<(readonly [Buffer, WrittenKey])[], void, undefined> {
    for (let start: Buffer = NAME_PREFIX; ;) {
      const page = [...this.#database.getRange({ start, limit: PAGE_ENTRIES })];
      if (page.length === 0) return;
      start = Buffer.concat([page.at(-1)!.key, Buffer.alloc(1)]);
      yield page.map(({ key, value }) => [
        key[0] === NAME_PREFIX[0] ? key.subarray(1) : value.subarray(ENTRY_BYTES),
        decodeEntry(value),
      ]);
    }
  }

  /** Makes this run the only one that may write, and returns the number of its full copy. */
  async takeOver(positions: readonly MasterPosition[], clears: boolean): Promise<number> {
    try {
      if (this.#directory !== undefined) {
        writeFileSync(join(this.#directory, UNSYNCED_FILE), '');
        await syncDirectory(this.#directory);
      }
      const generation = (this.header?.generation ?? 0) + 1;
      if (clears) this.#database.clearSync();
      this.#putHeader({ owner: this.#owner, generation, positions });
      return generation;
    } catch (error) {
      throw toRecordError(error);
    }
  }

  /** Stores or removes entries, all or none. */
  update(entries: readonly RecordEntry[], positions: readonly MasterPosition[]): void {
    const database = this.#database;
    try {
      database.transactionSync(() => {
        const { header } = this;
        if (header?.owner !== this.#owner)
          throw new QuoinError('CLOSED', 'another import from the same source has taken over', {
            remedy: 'Run only one at a time.',
          });
        this.#putHeader({ ...header, positions });
        for (const [key, written] of entries)
          if (written === undefined) database.removeSync(toStoredKey(key));
          else database.putSync(toStoredKey(key), encodeEntry(key, written));
      });
    } catch (error) {
      throw toRecordError(error);
    }
  }

  async close(): Promise<void> {
    const directory = this.#directory;
    const owner = this.header?.owner;
    await this.#database.close();
    if (this.#removedOnClose !== undefined) removePath(this.#removedOnClose, { recursive: true });
    if (directory === undefined) return;
    if (owner === undefined) rmSync(directory, { recursive: true, force: true });
    if (owner !== this.#owner) return;
    const file = await openFile(join(directory, DATA_FILE), 'r+');
    await file.sync().finally(() => file.close());
    rmSync(join(directory, UNSYNCED_FILE), { force: true });
  }

  #putHeader(header: RecordHeader): void {
    this.#database.putSync(HEADER_KEY, Buffer.from(JSON.stringify(header)));
  }
}
