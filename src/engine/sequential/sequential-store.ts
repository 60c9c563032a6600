/**
 * Stores the tables of memory engines beside the home store, in append-only files (reasons:
 * docs/internals/decisions/storage/memory-engines-in-sequential-files.md). All other tables go to the stores below.
 *
 * A checkpoint appends the changes, makes them durable, and then commits to the home store, where a note says which files are
 * valid and up to which length. So it commits atomically for all engines, and data that a crash has left after the committed
 * lengths is ignored.
 *
 * Invariants:
 * - nothing within a file's committed length is ever changed;
 * - a file's name is durable before a note gives it a length;
 * - a file is removed once neither of the last two notes names it, and no copy of the store is being made.
 */
import { asError, invariant } from '../../base/errors.js';
import { makeDurableDirectory, syncNames } from '../../env/background-syncs.js';
import type { Clock, Disk } from '../../env/env.js';
import { isTransientDiskError } from '../../env/system-errors.js';
import { copyFiles } from '../disk/copy-files.js';
import { throttleForRemainder, WriteSlices } from '../disk/write-slices.js';
import type {
  BatchThrottle,
  DiskBatch,
  DiskStore,
  DiskTable,
  EngineKind,
  InterruptedCommit,
} from '../types.js';
import {
  createPart,
  decodeFilesNote,
  encodeFilesNote,
  FILES_NOTE,
  type SizedPart,
  tableOfFile,
} from './files-note.js';
import type { Part, PartSlotRange } from './part.js';
import { SequentialTable } from './sequential-table.js';
import { TableChange, type TableChangeOptions, ThrottledWrites } from './table-change.js';
import { UnsyncedFiles } from './unsynced-files.js';

const SLACK_BYTES = 256 * 1024;

export interface SequentialStoreOptions {
  /** Created when needed. */
  readonly directory: string;
  readonly clock: Clock;
  readonly disk: Disk;
  /** Dead bytes that a file may have regardless of its size. */
  readonly slackBytes?: number;
}

export class SequentialStore implements DiskStore {
  readonly kind: EngineKind;
  readonly file: DiskStore['file'];
  readonly #home: DiskStore;
  readonly #directory: string;
  readonly #clock: Clock;
  readonly #disk: Disk;
  readonly #changes: TableChangeOptions;
  readonly #tables = new Map<string, SequentialTable>();
  /** The number of the next file. */
  #next = 1;
  #isRead = false;
  #pendingDrops = new Set<string>();
  #failure: Error | undefined;
  #committing: Promise<void> | undefined;
  #slices: WriteSlices | undefined;
  #isClosed = false;
  /** Files that the last checkpoint has replaced. */
  #replaced: readonly string[] = [];
  /** Files that are no longer in any note, but kept while a copy is being made. */
  #kept: string[] | undefined;

  constructor(home: DiskStore, { directory, clock, disk, slackBytes = SLACK_BYTES }: SequentialStoreOptions) {
    this.kind = home.kind;
    this.file = home.file;
    this.#home = home;
    this.#directory = directory;
    this.#clock = clock;
    this.#disk = disk;
    const newPart = (table: string, slots: PartSlotRange): Part => this.#part(table, this.#next++, slots, 0);
    this.#changes = { disk, slackBytes, newPart };
  }

  get failure(): Error | undefined {
    return this.#failure ?? this.#home.failure;
  }

  get blockingError(): Error | undefined {
    return this.#home.blockingError;
  }

  stopWaiting(): void {
    this.#home.stopWaiting?.();
  }

  async recover(defer?: (commit: InterruptedCommit) => void): Promise<void> {
    await this.#home.recover?.(defer);
    this.#readNote();
    const named = new Set([...this.#tables.values()].flatMap(({ parts }) => parts.map(({ path }) => path)));
    const unnamed = this.#disk
      .list(this.#directory)
      .filter((name) => tableOfFile(name) !== undefined && !named.has(`${this.#directory}/${name}`));
    // Without the note, the files are those of an interrupted first checkpoint, or all that is left of a lost home store.
    const aside = this.#home.note(FILES_NOTE) === undefined ? `${this.#directory}.damaged` : undefined;
    if (aside !== undefined && unnamed.length > 0) this.#disk.makeDirectory(aside);
    for (const name of unnamed)
      if (aside === undefined) this.#disk.remove(`${this.#directory}/${name}`);
      else this.#disk.move(`${this.#directory}/${name}`, `${aside}/${name}`);
  }

  #readNote(): void {
    if (this.#isRead) return;
    this.#isRead = true;
    const note = this.#home.note(FILES_NOTE);
    if (note === undefined) return;
    const { next, tables } = decodeFilesNote(note, this.#disk, this.#directory);
    this.#next = next;
    for (const [name, parts] of tables) this.#addTable(name).parts = parts;
  }

  #addTable(name: string): SequentialTable {
    const table = new SequentialTable(name);
    this.#tables.set(name, table);
    return table;
  }

  #part(table: string, file: number, slots: PartSlotRange, sizeBytes: number): Part {
    return createPart(this.#disk, this.#directory, table, file, slots, sizeBytes);
  }

  #isStored(name: string): boolean {
    return (this.#tables.get(name)?.parts.length ?? 0) > 0;
  }

  tables(): string[] {
    this.#readNote();
    return [...this.#home.tables(), ...[...this.#tables.keys()].filter((name) => this.#isStored(name))];
  }

  openTable(name: string, kind?: EngineKind): DiskTable {
    this.#readNote();
    if (kind !== 'memory') return this.#home.openTable(name, kind);
    const existing = this.#tables.get(name);
    if (existing !== undefined) return existing;
    const table = this.#addTable(name);
    // Earlier versions had the table in the home store; it moves with the next checkpoint that writes to it.
    if (this.#home.tables().includes(name)) table.legacyTable = this.#home.openTable(name);
    return table;
  }

  dropTable(name: string): void {
    this.#readNote();
    if (this.#isStored(name)) this.#pendingDrops.add(name);
    else this.#home.dropTable(name);
  }

  note(name: string): Buffer | undefined {
    return this.#home.note(name);
  }

  commit(batch: DiskBatch, onDurable: (error: Error | undefined) => void): void {
    invariant(this.#committing === undefined, 'a commit begins while another one is in flight');
    this.#readNote();
    const names = new Set([...batch.tables.keys(), ...(batch.cleared?.keys() ?? []), ...this.#pendingDrops]);
    const own = [...names].flatMap((name) => this.#tables.get(name) ?? []);
    if (own.length === 0 && this.#failure === undefined) {
      this.#home.commit(batch, (error) => {
        if (error === undefined) this.#replace([]);
        onDurable(error);
      });
      return;
    }
    let failure: Error | undefined;
    this.#committing = this.#commit(batch, own)
      .catch((error: unknown) => {
        failure = asError(error);
        // A retry of the whole commit may find space.
        if (!isTransientDiskError(failure)) this.#failure ??= failure;
      })
      .then(() => {
        this.#committing = undefined;
        // Holding on to the slices' `throttle` would keep all written records in memory.
        this.#slices = undefined;
        onDurable(failure);
      });
  }

  async #commit(batch: DiskBatch, own: readonly SequentialTable[]): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure;
    const dropped = this.#pendingDrops;
    this.#pendingDrops = new Set();
    const changes = own.flatMap((table) =>
      dropped.has(table.name)
        ? []
        : new TableChange(
            table,
            batch.cleared?.get(table.name) ?? [],
            batch.counts?.get(table.name),
            this.#changes,
          ),
    );
    const { throttle } = batch;
    const copiedRecords = changes.reduce((sum, change) => sum + change.copiedRecords, 0);
    const ownThrottle = throttle && {
      writeCount: throttle.writeCount + copiedRecords,
      dueShare: (doneShare?: number) => throttle.dueShare(doneShare),
    };
    this.#slices = new WriteSlices(this.#clock, ownThrottle);
    if (this.#isClosed) this.#slices.disableThrottle();
    const throttled = new ThrottledWrites(this.#slices);
    const unsynced = new UnsyncedFiles();
    let isDeciding = false;
    try {
      if (!this.#disk.exists(this.#directory)) await makeDurableDirectory(this.#disk, this.#directory);
      for (const change of changes) {
        await change.write(batch.tables.get(change.table.name) ?? [], throttled);
        await unsynced.add(change, change.parts.length);
      }
      await unsynced.sync();
      if (changes.some(({ hasCreatedFile }) => hasCreatedFile)) await syncNames(this.#disk, this.#directory);
      isDeciding = true;
      await this.#decide(
        batch,
        changes,
        dropped,
        ownThrottle && throttleForRemainder(ownThrottle, throttled.written),
      );
    } catch (error) {
      // A commit rejected for lack of space has changed nothing. After any other failure of the home store it is unknown whether
      // the changes were committed.
      if (!isDeciding || (isTransientDiskError(error) && this.#home.failure === undefined)) {
        for (const change of changes) change.abandon();
        for (const name of dropped) this.#pendingDrops.add(name);
      }
      throw error;
    }
    const gone = changes.flatMap((change) => change.apply());
    for (const name of dropped) {
      const table = this.#tables.get(name)!;
      gone.push(...table.parts.map(({ path }) => path));
      table.parts = [];
    }
    this.#replace(gone);
  }

  /**
   * Marks these files as obsolete. The files that the previous checkpoint replaced are removed now: the home store may have to fall
   * back by one checkpoint, but not by two.
   */
  #replace(paths: readonly string[]): void {
    const replaced = this.#replaced;
    this.#replaced = paths;
    this.#remove(replaced);
  }

  /** Commits the rest of the batch, together with the note that commits the appended data. */
  async #decide(
    batch: DiskBatch,
    changes: readonly TableChange[],
    dropped: ReadonlySet<string>,
    throttle: BatchThrottle | undefined,
  ): Promise<void> {
    const parts = new Map<string, readonly SizedPart[]>();
    for (const [name, table] of this.#tables)
      if (table.parts.length > 0 && !dropped.has(name))
        parts.set(
          name,
          table.parts.map((part) => ({ part, sizeBytes: part.sizeBytes })),
        );
    for (const { table, parts: changed } of changes) {
      parts.set(table.name, changed);
      if (table.legacyTable !== undefined) this.#home.dropTable(table.name);
    }
    const isOthers = ([name]: readonly [string, unknown]): boolean => !this.#tables.has(name);
    const rest: DiskBatch = {
      tables: new Map([...batch.tables].filter(isOthers)),
      cleared: new Map([...(batch.cleared ?? [])].filter(isOthers)),
      notes: new Map(batch.notes).set(FILES_NOTE, encodeFilesNote(this.#next, parts)),
      ...(throttle && { throttle }),
    };
    await new Promise<void>((resolve, reject) => {
      this.#home.commit(rest, (error) => (error === undefined ? resolve() : reject(error)));
    });
  }

  #remove(paths: readonly string[]): void {
    if (this.#kept !== undefined) {
      this.#kept.push(...paths);
      return;
    }
    // A file that cannot be removed now is removed at the next start.
    for (const path of paths) if (this.#disk.exists(path)) this.#disk.removeInBackground(path, () => {});
  }

  /** Copies the home store, and all files that its copy may refer to. That copy reflects some instant during the copying. */
  async copyTo(directory: string): Promise<void> {
    invariant(this.#home.copyTo !== undefined, 'the home store cannot be copied');
    invariant(this.#kept === undefined, 'a copy begins while another one is being made');
    this.#kept = [];
    try {
      const obsolete = new Set(this.#replaced);
      await this.#home.copyTo(directory);
      const target = `${directory}/${this.#directory.slice(this.#directory.lastIndexOf('/') + 1)}`;
      // The note of a commit in flight names files that the tables do not have yet.
      const paths = this.#disk
        .list(this.#directory)
        .map((name) => `${this.#directory}/${name}`)
        .filter((path) => !obsolete.has(path));
      await copyFiles(this.#disk, paths, target, new WriteSlices(this.#clock));
    } finally {
      const kept = this.#kept;
      this.#kept = undefined;
      this.#remove(kept);
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#slices?.disableThrottle();
    await this.#committing;
    await this.#home.close();
  }
}
