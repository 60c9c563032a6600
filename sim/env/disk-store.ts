/**
 * A disk store in memory that behaves like a real one in a crash: data that a commit has reported as durable exists after a
 * restart, and no other data does. `SimulatedDiskContents` is the disk, which outlives the process. A `SimulatedDiskStore` is the
 * view of one process, and dies with it.
 *
 * A commit happens at one instant, at the end of its latency, and reads its batch only then. So if a batch changes during a
 * commit, the content becomes wrong and a checker notices.
 */
import { invariant, QuoinError } from '../../src/base/errors.js';
import { recordChecksum } from '../../src/engine/checksum.js';
import { RecordTable } from '../../src/engine/memory/record-table.js';
import type { EngineRecord, KeyHashRange } from '../../src/engine/record.js';
import { formatKey, RecordDamaged } from '../../src/engine/repair/damage.js';
import { type NameRange, toNameRange } from '../../src/engine/repair/note-loss.js';
import type {
  DamageVisitor,
  DiskBatch,
  DiskStore,
  DiskTable,
  EngineKind,
  PreloadOutcome,
  RecordSummary,
  ScanVisitor,
} from '../../src/engine/types.js';
import type { Clock } from '../../src/env/env.js';
import { SimulatedFileCache } from './file-cache.js';

/** The content of the disk: tables and notes after the last durable commit, with any damage since. */
export class SimulatedDiskContents {
  readonly tables = new Map<string, RecordTable>();
  readonly notes = new Map<string, Buffer>();
  /** Ranges of unreadable pages, by table. */
  readonly lostRanges = new Map<string, KeyHashRange[]>();
  /** The names of the notes whose two copies are unreadable. */
  lostNotes: readonly NameRange[] = [];
  /** Records whose headers are damaged too, so that not even their versions are known. */
  readonly #damagedHeaders = new Set<string>();

  get lacksNotes(): boolean {
    return this.lostNotes.length > 0;
  }

  /** Makes the place of a note unreadable, so that it is unknown whether the note existed. */
  loseNote(name: string): void {
    this.notes.delete(name);
    this.lostNotes = [...this.lostNotes, toNameRange(name)];
  }

  /** Flips a bit in a stored value, which must not be empty, without informing the store. */
  damage(tableName: string, keyHash: number, key: Buffer): void {
    const table = this.tables.get(tableName);
    const reference = table?.find(keyHash, key) ?? 0;
    invariant(table !== undefined && reference !== 0, 'a stored record is damaged');
    const { value, version, expiresAtMs } = table.record(reference);
    invariant(value.length > 0, 'a value with a bit to flip is damaged');
    const flipped = Buffer.from(value);
    flipped[0]! ^= 1;
    table.put(keyHash, key, flipped, version, expiresAtMs, table.checksum(reference));
  }

  damageHeader(tableName: string, keyHash: number, key: Buffer): void {
    this.#damagedHeaders.add(formatRecordId(tableName, keyHash, key));
  }

  hasDamagedHeader(tableName: string, keyHash: number, key: Buffer): boolean {
    return this.#damagedHeaders.size > 0 && this.#damagedHeaders.has(formatRecordId(tableName, keyHash, key));
  }

  /** Forgets the damage of a record that was written again or removed. */
  written(tableName: string, keyHash: number, key: Buffer): void {
    if (this.#damagedHeaders.size > 0) this.#damagedHeaders.delete(formatRecordId(tableName, keyHash, key));
  }

  loseRange(tableName: string, range: KeyHashRange): void {
    const ranges = this.lostRanges.get(tableName) ?? [];
    this.lostRanges.set(tableName, [...ranges, range]);
  }

  /** Every read or write in a damaged range fails, because pages refer to each other. */
  requirePages(tableName: string, fromKeyHash: number, toKeyHash: number): void {
    const lost = this.lostRanges.get(tableName);
    if (lost?.some((range) => range.fromKeyHash < toKeyHash && range.toKeyHash > fromKeyHash) === true)
      throw new QuoinError('CHECKPOINT_DAMAGED', `a page of table ${tableName} is damaged`);
  }

  /** Copies the whole content, for a later `putBack`. */
  copy(): SimulatedDiskContents {
    const copy = new SimulatedDiskContents();
    copy.#take(this);
    return copy;
  }

  /** Replaces the whole content by a copy. */
  putBack(copy: SimulatedDiskContents): void {
    this.wipe();
    this.#take(copy);
  }

  #take(other: SimulatedDiskContents): void {
    const { tables, notes, lostRanges } = other;
    for (const [name, table] of tables) {
      const own = new RecordTable();
      for (const cursor = table.cursor(0); cursor.reference !== 0; cursor.next()) {
        const { value, version, expiresAtMs } = table.record(cursor.reference);
        const key = table.key(cursor.reference);
        own.put(cursor.keyHash, key, value, version, expiresAtMs, table.checksum(cursor.reference));
      }
      this.tables.set(name, own);
    }
    for (const [name, bytes] of notes) this.notes.set(name, Buffer.from(bytes));
    for (const [name, ranges] of lostRanges) this.lostRanges.set(name, [...ranges]);
    this.lostNotes = other.lostNotes;
    for (const name of other.#damagedHeaders) this.#damagedHeaders.add(name);
  }

  /** Loses everything, as a wiped disk does. */
  wipe(): void {
    this.tables.clear();
    this.notes.clear();
    this.lostRanges.clear();
    this.lostNotes = [];
    this.#damagedHeaders.clear();
  }
}

function formatRecordId(table: string, keyHash: number, key: Buffer): string {
  return `${table}/${keyHash}/${key.toString('latin1')}`;
}

/** The fate of a commit that reports an error. With a real disk, such a commit may still be durable. */
export type FailedCommitOutcome = 'lost' | 'durable';

export interface SimulatedDiskStoreOptions {
  readonly clock: Pick<Clock, 'defer' | 'setTimer'>;
  /** Draws the latency of each commit. Without it, commits end within one iteration of the event loop. */
  readonly commitLatencyMs?: () => number;
  readonly kind?: EngineKind;
  /** Called at the end of each commit. A commit on a full disk changes nothing and can be retried. */
  readonly isFull?: () => boolean;
}

export class SimulatedDiskStore implements DiskStore {
  readonly fileCache: SimulatedFileCache;
  readonly kind: EngineKind;
  readonly #contents: SimulatedDiskContents;
  readonly #options: SimulatedDiskStoreOptions;
  readonly #tables = new Map<string, SimulatedDiskTable>();
  readonly #droppedTables = new Set<string>();
  #committing = false;
  #whenIdle: (() => void) | undefined;
  #failNext: { readonly error: Error; readonly outcome: FailedCommitOutcome } | undefined;
  #failure: Error | undefined;
  #dead = false;

  constructor(contents: SimulatedDiskContents, options: SimulatedDiskStoreOptions) {
    this.#contents = contents;
    this.#options = options;
    this.fileCache = new SimulatedFileCache(options.clock);
    this.kind = options.kind ?? 'lmdb';
  }

  /** The commit in flight, or the next one, fails with this error, and so do all later ones. */
  failNextCommit(error: Error, outcome: FailedCommitOutcome = 'lost'): void {
    this.#failNext = { error, outcome };
  }

  /** Ends the process. A commit in flight does not happen, and its callback is never called. */
  crash(): void {
    this.fileCache.isClosed = true;
    this.#dead = true;
  }

  tables(): string[] {
    return [...this.#contents.tables.keys()].sort();
  }

  openTable(name: string): DiskTable {
    let table = this.#tables.get(name);
    if (table === undefined) {
      table = new SimulatedDiskTable(name, this.#contents, this.kind === 'lmdb' ? this.fileCache : undefined);
      this.#tables.set(name, table);
    }
    return table;
  }

  dropTable(name: string): void {
    this.#droppedTables.add(name);
  }

  noteNames(): string[] {
    return [...this.#contents.notes.keys()];
  }

  note(name: string): Buffer | undefined {
    if (this.#contents.lacksNotes) throw new QuoinError('CHECKPOINT_DAMAGED', 'notes cannot be read');
    const bytes = this.#contents.notes.get(name);
    return bytes === undefined ? undefined : Buffer.from(bytes);
  }

  commit(batch: DiskBatch, onDurable: (error: Error | undefined) => void): void {
    invariant(!this.#committing, 'a commit begins while another one is in flight');
    invariant(!this.#dead, 'a dead process commits nothing');
    this.#committing = true;
    const droppedTables = [...this.#droppedTables];
    this.#droppedTables.clear();
    const finish = (): void => {
      if (this.#dead) return;
      if (this.#options.isFull?.() === true && this.#failure === undefined) {
        for (const name of droppedTables) this.#droppedTables.add(name);
        this.#committing = false;
        this.#whenIdle?.();
        onDurable(new QuoinError('DISK_FULL', 'no space for a commit'));
        return;
      }
      let error = this.#failure;
      let outcome: FailedCommitOutcome = 'lost';
      if (error === undefined && this.#failNext !== undefined) ({ error, outcome } = this.#failNext);
      if (error === undefined || outcome === 'durable') {
        try {
          this.#apply(batch, droppedTables);
        } catch (cause) {
          error ??= cause instanceof Error ? cause : new Error(String(cause));
        }
      }
      this.#failure ??= error;
      this.#committing = false;
      this.#whenIdle?.();
      onDurable(error);
    };
    const latencyMs = this.#options.commitLatencyMs?.() ?? 0;
    if (latencyMs > 0) this.#options.clock.setTimer(latencyMs, finish);
    else this.#options.clock.defer(finish);
  }

  #apply(batch: DiskBatch, droppedTables: readonly string[]): void {
    // All sources are read before anything changes, so that a source that throws leaves the disk unchanged.
    const writes = [...batch.tables].map(([name, source]) => ({ name, writes: [...source] }));
    const { tables, notes, lostRanges } = this.#contents;
    for (const part of writes)
      for (const { keyHash } of part.writes) this.#contents.requirePages(part.name, keyHash, keyHash + 1);
    for (const [name, ranges] of batch.cleared ?? [])
      for (const { fromKeyHash, toKeyHash } of ranges)
        this.#contents.requirePages(name, fromKeyHash, toKeyHash);
    for (const name of droppedTables) {
      tables.delete(name);
      lostRanges.delete(name);
    }
    for (const [name, ranges] of batch.cleared ?? []) {
      const table = tables.get(name);
      if (table !== undefined) for (const range of ranges) clearRange(table, range);
    }
    for (const part of writes) {
      let table = tables.get(part.name);
      if (table === undefined) {
        table = new RecordTable();
        tables.set(part.name, table);
      }
      for (const { keyHash, key, value, version, expiresAtMs, checksum } of part.writes) {
        this.#contents.written(part.name, keyHash, key);
        if (value === undefined) table.remove(keyHash, key);
        else table.put(keyHash, key, value, version, expiresAtMs, checksum ?? recordChecksum(key, value));
      }
    }
    for (const [name, bytes] of batch.notes) {
      if (bytes === undefined) notes.delete(name);
      else notes.set(name, Buffer.from(bytes));
    }
  }

  async close(): Promise<void> {
    this.fileCache.isClosed = true;
    if (this.#committing && !this.#dead) {
      await new Promise<void>((resolve) => {
        this.#whenIdle = resolve;
      });
    }
    this.#dead = true;
  }
}

export class SimulatedDiskTable implements DiskTable {
  readonly fileCache: SimulatedFileCache | undefined;
  readonly #name: string;
  readonly #contents: SimulatedDiskContents;

  constructor(name: string, contents: SimulatedDiskContents, fileCache?: SimulatedFileCache) {
    this.fileCache = fileCache;
    this.#name = name;
    this.#contents = contents;
  }

  preload(
    keyHash: number,
    key: Buffer,
    onLoaded: (outcome: PreloadOutcome) => void,
  ): PreloadOutcome | 'loading' {
    const outcome =
      (this.#contents.tables.get(this.#name)?.find(keyHash, key) ?? 0) === 0 ? 'absent' : 'ready';
    return this.fileCache?.load(key, () => onLoaded(outcome)) === true ? 'loading' : outcome;
  }

  #summary(table: RecordTable, reference: number, keyHash: number, key: Buffer): RecordSummary {
    if (!this.#contents.hasDamagedHeader(this.#name, keyHash, key)) return readSummary(table, reference);
    const message = `the head of key ${formatKey(key)} in table ${this.#name} fails its checksum`;
    throw new RecordDamaged(message, { keyHash, key, version: 0 });
  }

  #read(table: RecordTable, reference: number, keyHash: number, key: Buffer): EngineRecord {
    this.#summary(table, reference, keyHash, key);
    const record = table.record(reference);
    if (recordChecksum(key, record.value) === table.checksum(reference)) return record;
    const message = `the value of key ${formatKey(key)} in table ${this.#name} fails its checksum`;
    throw new RecordDamaged(message, { keyHash, key, version: record.version });
  }

  get(keyHash: number, key: Buffer): EngineRecord | undefined {
    this.#contents.requirePages(this.#name, keyHash, keyHash + 1);
    const table = this.#contents.tables.get(this.#name);
    const reference = table?.find(keyHash, key) ?? 0;
    return table === undefined || reference === 0 ? undefined : this.#read(table, reference, keyHash, key);
  }

  summary(keyHash: number, key: Buffer): RecordSummary | undefined {
    this.#contents.requirePages(this.#name, keyHash, keyHash + 1);
    const table = this.#contents.tables.get(this.#name);
    const reference = table?.find(keyHash, key) ?? 0;
    return table === undefined || reference === 0 ? undefined : this.#summary(table, reference, keyHash, key);
  }

  scanSummaries(
    fromKeyHash: number,
    toKeyHash: number,
    visitor: (keyHash: number, key: Buffer, summary: RecordSummary) => boolean,
    onDamaged?: DamageVisitor,
  ): void {
    this.#scan(fromKeyHash, toKeyHash, (...of) => this.#summary(...of), visitor, onDamaged);
  }

  scan(fromKeyHash: number, toKeyHash: number, visitor: ScanVisitor, onDamaged?: DamageVisitor): void {
    this.#scan(fromKeyHash, toKeyHash, (...of) => this.#read(...of), visitor, onDamaged);
  }

  #scan<Entry>(
    fromKeyHash: number,
    toKeyHash: number,
    read: (table: RecordTable, reference: number, keyHash: number, key: Buffer) => Entry,
    visitor: (keyHash: number, key: Buffer, entry: Entry) => boolean,
    onDamaged: DamageVisitor | undefined,
  ): void {
    const table = this.#contents.tables.get(this.#name);
    if (table === undefined) return;
    let whole = fromKeyHash;
    const cursor = table.cursor(fromKeyHash);
    for (; cursor.reference !== 0 && cursor.keyHash < toKeyHash; cursor.next()) {
      const { keyHash } = cursor;
      this.#contents.requirePages(this.#name, whole, keyHash + 1);
      whole = keyHash + 1;
      const key = table.key(cursor.reference);
      let entry: Entry;
      try {
        entry = read(table, cursor.reference, keyHash, key);
      } catch (error) {
        if (onDamaged === undefined || !(error instanceof RecordDamaged)) throw error;
        onDamaged(error);
        continue;
      }
      if (!visitor(keyHash, key, entry)) return;
    }
    if (whole < toKeyHash) this.#contents.requirePages(this.#name, whole, toKeyHash);
  }
}

function readSummary(table: RecordTable, reference: number): RecordSummary {
  return {
    digest: table.digest(reference),
    dataBytes: table.dataBytes(reference),
    version: table.version(reference),
    expiresAtMs: table.expiresAtMs(reference),
    checksum: table.checksum(reference),
  };
}

function clearRange(table: RecordTable, range: KeyHashRange): void {
  const found: { token: number; key: Buffer }[] = [];
  const cursor = table.cursor(range.fromKeyHash);
  for (; cursor.reference !== 0 && cursor.keyHash < range.toKeyHash; cursor.next())
    found.push({ token: cursor.keyHash, key: table.key(cursor.reference) });
  for (const { token: keyHash, key } of found) table.remove(keyHash, key);
}
