/**
 * The redo of a checkpoint: all its writes to disk engines, first written sequentially to files, one for each table. So the
 * engines can apply them in small steps, and repeat them from the beginning after a crash.
 *
 * A note of the home store says which files are valid, in the same form as the note of memory engines (`engine/sequential/files-note.ts`);
 * it exists until all engines have applied the files.
 */
import { sliceBytes } from '../../base/encoding/short-bytes.js';
import { KEY_HASH_END, SLOT_COUNT } from '../../base/slots.js';
import { makeDurableDirectory, syncNames } from '../../env/background-syncs.js';
import type { Clock, Disk } from '../../env/env.js';
import { DamageTracker } from '../repair/damage.js';
import { createPart, decodeFilesNote, encodeFilesNote } from '../sequential/files-note.js';
import { type Part, PartWriter } from '../sequential/part.js';
import { ThrottledWrites } from '../sequential/table-change.js';
import { UnsyncedFiles } from '../sequential/unsynced-files.js';
import type { BatchThrottle, DiskBatch, DiskWrite, RecordSink } from '../types.js';
import { copyFiles } from './copy-files.js';
import { SLICE_BYTES, WriteSlices } from './write-slices.js';

export const REDO_FILES_NOTE = 'stores/redo-files';
/** A checkpoint that has time syncs its files in steps of this size, because the log's syncs wait behind a large one. */
export const REDO_SYNC_BYTES = 256 * 1024;

export interface RedoFilesOptions {
  /** Created when needed. */
  readonly directory: string;
  readonly disk: Disk;
  readonly clock: Clock;
}

/** The redo of one table. */
export interface TableRedo {
  /** Can be iterated several times. */
  readonly writes: Iterable<DiskWrite>;
  /** The parts of the redo that cannot be read. */
  readonly damage: DamageTracker;
  readonly sizeBytes: number;
}

export class RedoFiles {
  readonly #options: RedoFilesOptions;
  /** The number of the next file. */
  #next = 1;
  /** Files that are no longer needed, but kept while a copy is being made. */
  #kept: string[] | undefined;

  constructor(options: RedoFilesOptions) {
    this.#options = options;
  }

  /** Makes all writes durable. Returns the note whose commit makes the files valid, and a function that removes the files. */
  async write(
    tables: DiskBatch['tables'],
    throttle: BatchThrottle | undefined,
  ): Promise<{ readonly note: Buffer; readonly remove: () => void }> {
    const { directory, disk, clock } = this.#options;
    if (!disk.exists(directory)) await makeDurableDirectory(disk, directory);
    const throttled = new ThrottledWrites(new WriteSlices(clock, throttle));
    const writers = new Map<string, PartWriter>();
    const unsynced = new UnsyncedFiles();
    const remove = (): void => this.#remove([...writers.values()].map(({ part }) => part.path));
    try {
      for (const [table, writes] of tables) {
        const slots = { fromSlot: 0, toSlot: SLOT_COUNT };
        const writer = new PartWriter(disk, createPart(disk, directory, table, this.#next++, slots, 0));
        writers.set(table, writer);
        let syncedBytes = 0;
        for (const write of writes) {
          // A large value gets an event loop iteration to itself.
          if (write.value !== undefined && write.value.length >= SLICE_BYTES) await throttled.pause();
          if (throttled.isOver(writer.add(write))) await throttled.pause();
          if (writer.sizeBytes - syncedBytes < REDO_SYNC_BYTES) continue;
          syncedBytes = writer.sizeBytes;
          if ((throttle?.dueShare() ?? 1) < 1) await writer.sync();
        }
        writer.flushBuffer();
        await unsynced.add(writer, 1);
      }
      await unsynced.sync();
    } catch (error) {
      for (const writer of writers.values()) writer.abandon();
      remove();
      throw error;
    }
    await syncNames(disk, directory);
    const parts = [...writers].map(([table, { part, sizeBytes }]) => [table, [{ part, sizeBytes }]] as const);
    return { note: encodeFilesNote(this.#next, new Map(parts)), remove };
  }

  /** Returns the redo that a crash has left in files, by table. Removes the files that the note does not name. */
  open(note: Buffer | undefined): ReadonlyMap<string, TableRedo> {
    const { directory, disk } = this.#options;
    const redo = new Map<string, TableRedo>();
    const named = new Set<string>();
    if (note !== undefined) {
      const { next, tables } = decodeFilesNote(note, disk, directory);
      this.#next = next;
      for (const [table, [part]] of tables) {
        if (part === undefined) continue;
        named.add(part.path);
        redo.set(table, {
          writes: { [Symbol.iterator]: () => readWrites(part) },
          damage: findPartDamage(part),
          sizeBytes: part.sizeBytes,
        });
      }
    }
    for (const name of disk.list(directory)) {
      const path = `${directory}/${name}`;
      if (!named.has(path)) disk.remove(path);
    }
    return redo;
  }

  /** Removes all files, which are no longer needed. */
  removeAll(): void {
    const { directory, disk } = this.#options;
    this.#remove(disk.list(directory).map((name) => `${directory}/${name}`));
  }

  #remove(paths: readonly string[]): void {
    const { disk } = this.#options;
    if (this.#kept !== undefined) this.#kept.push(...paths);
    else for (const path of paths) if (disk.exists(path)) disk.removeInBackground(path, () => {});
  }

  /** `copyHome` copies the home store as of some moment while it runs, so all files that its note may name are copied too. */
  async copyWith(copyHome: () => Promise<void>, storeCopy: string): Promise<void> {
    const { directory, disk, clock } = this.#options;
    const target = `${storeCopy}/${directory.slice(directory.lastIndexOf('/') + 1)}`;
    this.#kept = [];
    try {
      await copyHome();
      const paths = disk.list(directory).map((name) => `${directory}/${name}`);
      await copyFiles(disk, paths, target, new WriteSlices(clock));
    } finally {
      const kept = this.#kept;
      this.#kept = undefined;
      this.#remove(kept);
    }
  }
}

function findPartDamage(part: Part): DamageTracker {
  const damage = new DamageTracker();
  part.read(0, KEY_HASH_END, {
    put: () => {},
    remove: () => {},
    clear: () => {},
    damaged: (keyHash, key, version) => damage.add(keyHash, key, version),
    unreadable: (fromKeyHash, toKeyHash) => damage.addRange(fromKeyHash, toKeyHash),
  });
  return damage;
}

function* readWrites(part: Part): Generator<DiskWrite> {
  let found: DiskWrite[] = [];
  const removal = (keyHash: number, key: Buffer): void => {
    found.push({ keyHash, key: sliceBytes(key), value: undefined, version: 0, expiresAtMs: 0 });
  };
  const sink: RecordSink = {
    put: (keyHash, key, value, version, expiresAtMs, checksum) => {
      found.push({ keyHash, key: sliceBytes(key), value: sliceBytes(value), version, expiresAtMs, checksum });
    },
    remove: removal,
    damaged: removal,
    clear: () => {},
    unreadable: () => {},
  };
  for (const _blockBytes of part.blocks(0, KEY_HASH_END, sink)) {
    yield* found;
    found = [];
  }
}
