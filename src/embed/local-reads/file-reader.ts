/**
 * Finds records in the node's data file from the application's thread, by plain reads. That needs no native code, no map and no slot
 * among LMDB's readers, and damage cannot crash the process. Every doubt is left to the node.
 *
 * Invariants:
 * - only the file that the node has named is read, whatever the path leads to by now;
 * - a meta page is read only between two commits, and its trees are used only until the next commit has ended. LMDB overwrites none
 *   of their pages before that.
 */
import { type BigIntStats, close, closeSync, fstatSync, openSync, readSync, statSync } from 'node:fs';
import { performance as realPerformance } from 'node:perf_hooks';
import { ScratchBuffer } from '../../base/encoding/scratch-buffer.js';
import { sliceBytes } from '../../base/encoding/short-bytes.js';
import type { RevisionReader } from '../../base/key-revisions.js';
import { hash32 } from '../../base/slots.js';
import { decodePlainRecord, diskKey } from '../../engine/disk/record-codec.js';
import { dataFilePath } from '../../engine/lmdb/data-file.js';
import { toDatabaseName } from '../../engine/lmdb/lmdb-table.js';
import { PageSearch } from '../../engine/lmdb/page-search.js';
import type { ReadableFile } from '../../engine/lmdb/pages.js';
import type { EngineRecord } from '../../engine/record.js';
import { canReplaceOpenFiles } from '../../env/real/platform/system.js';
import { MAX_KEPT_REPLY_BYTES } from './kept-replies.js';
import type { CheckpointedBucket, CheckpointReader } from './local-reads.js';

/** These take 4 MiB, and lead to some millions of small records. */
const MAX_BRANCHES = 1024;
/** A read from the file cache takes less than this, and one from a disk more. */
const CACHED_READ_MS = 0.06;
/** One read counts for at most this, because the thread may have been preempted. */
const MAX_COUNTED_MS = 1;
/** Once reads have taken this much longer than cached ones, the node takes them over. It waits for the disk off its event loop. */
const MAX_EXCESS_MS = 5;
const PAUSE_MS = 1000;

const toStoreDirectory = (dataDir: string): string => `${dataDir}/store`;
const toFileId = ({ dev, ino }: BigIntStats): number => 1 + hash32(Buffer.from(`${dev}:${ino}`));

/** Returns `LeaseGrant.fileId` on the node's thread. A reader's descriptor would keep Windows from compacting the file. */
export function identifyDataFile(dataDir: string, isLost: () => boolean): number {
  if (!canReplaceOpenFiles()) return 0;
  try {
    const stats = statSync(dataFilePath(toStoreDirectory(dataDir)), { bigint: true });
    // The path has led to the node's own file if the directory is still in place afterwards.
    return isLost() ? 0 : toFileId(stats);
  } catch {
    return 0;
  }
}

export class FileReader implements CheckpointReader {
  readonly #revisions: RevisionReader;
  readonly #search: PageSearch;
  readonly #keys = new ScratchBuffer();
  readonly #values = new ScratchBuffer();
  /** The bucket of the last read, and the name of its database. */
  #last: { readonly bucket: CheckpointedBucket; readonly database: string } | undefined;
  /** The file that is open, or that the next search opens. */
  #fileId = 0;
  /** The count of commits at which the meta page was read. */
  #commits: number | undefined;
  #excessMs = 0;
  #pausedUntilMs = 0;
  #closesAtOnce = false;

  constructor(dataDir: string, revisions: RevisionReader) {
    this.#revisions = revisions;
    this.#search = new PageSearch(
      { open: (path) => this.#open(path) },
      toStoreDirectory(dataDir),
      MAX_BRANCHES,
    );
  }

  find(bucket: CheckpointedBucket, key: Buffer): EngineRecord | null | undefined {
    if (this.#pausedUntilMs !== 0 && realPerformance.now() < this.#pausedUntilMs) return undefined;
    this.#pausedUntilMs = 0;
    if (bucket.fileId !== this.#fileId) this.close();
    this.#fileId = bucket.fileId;
    try {
      return this.#find(bucket, key);
    } catch {
      // A commit may have overtaken the search. Otherwise the node reports the damage, or has the descriptor that is lacking here.
      if (this.#commits === undefined || this.#hasCurrentTrees()) this.#pause();
      return undefined;
    }
  }

  close(isFinal = false): void {
    this.#commits = undefined;
    this.#closesAtOnce = isFinal;
    this.#search.close();
  }

  #noteDuration(durationMs: number): void {
    this.#excessMs = Math.max(0, this.#excessMs + Math.min(durationMs, MAX_COUNTED_MS) - CACHED_READ_MS);
    if (this.#excessMs > MAX_EXCESS_MS) this.#pause();
  }

  #pause(): void {
    this.#excessMs = 0;
    this.#pausedUntilMs = realPerformance.now() + PAUSE_MS;
  }

  #hasCurrentTrees(): boolean {
    return this.#commits !== undefined && (this.#revisions.commits - this.#commits) >>> 0 <= 1;
  }

  /** Returns false while a commit may be writing a meta page. */
  #readTrees(): boolean {
    const { commits } = this.#revisions;
    if (commits % 2 !== 0) return false;
    this.#commits = undefined;
    this.#search.committed();
    this.#search.readTrees();
    if (this.#revisions.commits === commits) this.#commits = commits;
    return this.#commits !== undefined;
  }

  #find(bucket: CheckpointedBucket, key: Buffer): EngineRecord | null | undefined {
    if (!this.#hasCurrentTrees() && !this.#readTrees()) return undefined;
    if (this.#last?.bucket !== bucket) this.#last = { bucket, database: toDatabaseName(bucket.table) };
    const { mapping } = bucket;
    const storedKey = diskKey(mapping.computeKeyHash(key), key, this.#keys);
    const bytes = this.#search.peek(this.#last.database, storedKey, mapping, MAX_KEPT_REPLY_BYTES);
    if (!this.#hasCurrentTrees()) return undefined;
    const record = bytes && decodePlainRecord(storedKey, key, bytes, this.#values);
    if (record === null || record === undefined) return record;
    return { value: sliceBytes(record.value), version: record.version, expiresAtMs: record.expiresAtMs };
  }

  #open(path: string): ReadableFile {
    const descriptor = openSync(path, 'r');
    try {
      if (toFileId(fstatSync(descriptor, { bigint: true })) !== this.#fileId)
        throw new Error(`${path} is not the file of the node`);
    } catch (error) {
      closeSync(descriptor);
      throw error;
    }
    return {
      path,
      sizeBytes: () => fstatSync(descriptor).size,
      readAt: (position, lengthBytes, into = Buffer.allocUnsafe(lengthBytes)) => {
        const startedAtMs = realPerformance.now();
        const readBytes = readSync(descriptor, into, 0, lengthBytes, position);
        this.#noteDuration(realPerformance.now() - startedAtMs);
        return readBytes === into.length ? into : into.subarray(0, readBytes);
      },
      // The last descriptor of a replaced file frees its blocks, which must not happen on the event loop.
      close: () => (this.#closesAtOnce ? closeSync(descriptor) : close(descriptor, () => {})),
    };
  }
}
