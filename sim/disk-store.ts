/**
 * A disk store in memory that behaves like a real one in a crash: data that a commit has reported as durable exists after a
 * restart, and no other data does. `SimulatedDiskContents` is the disk, which outlives the process. A `SimulatedDiskStore` is the
 * view of one process, and dies with it.
 *
 * A commit happens at one instant, at the end of its latency, and reads its batch only then. So if a batch changes during a
 * commit, the content becomes wrong and a checker notices.
 */
import { invariant, QuoinError } from '../src/base/errors.js';
import { recordChecksum } from '../src/engine/checksum.js';
import { RecordDamaged, shownKey } from '../src/engine/damage.js';
import { RecordTable } from '../src/engine/memory/record-table.js';
import type { EngineRecord, TokenRange } from '../src/engine/record.js';
import type {
  DamageVisitor,
  DiskBatch,
  DiskStore,
  DiskTable,
  EngineKind,
  RecordSummary,
  ScanVisitor,
} from '../src/engine/types.js';
import type { Clock } from '../src/env/env.js';

/** The content of the disk: tables and notes after the last durable commit, with any damage since. */
export class SimulatedDiskContents {
  readonly tables = new Map<string, RecordTable>();
  readonly notes = new Map<string, Buffer>();
  /** Ranges of unreadable pages, by table. */
  readonly lostRanges = new Map<string, TokenRange[]>();
  /** The notes and their copy are unreadable. */
  lacksNotes = false;
  /** Records whose headers are damaged too, so that not even their versions are known. */
  readonly #headless = new Set<string>();

  /** Flips a bit in a stored value, which must not be empty, without informing the store. */
  damage(tableName: string, token: number, key: Buffer): void {
    const table = this.tables.get(tableName);
    const reference = table?.find(token, key) ?? 0;
    invariant(table !== undefined && reference !== 0, 'a stored record is damaged');
    const { value, version, expiresAtMs } = table.record(reference);
    invariant(value.length > 0, 'a value with a bit to flip is damaged');
    const flipped = Buffer.from(value);
    flipped[0]! ^= 1;
    table.put(token, key, flipped, version, expiresAtMs, table.checksum(reference));
  }

  damageHead(tableName: string, token: number, key: Buffer): void {
    this.#headless.add(nameOf(tableName, token, key));
  }

  isHeadless(tableName: string, token: number, key: Buffer): boolean {
    return this.#headless.size > 0 && this.#headless.has(nameOf(tableName, token, key));
  }

  /** Forgets the damage of a record that was written again or removed. */
  written(tableName: string, token: number, key: Buffer): void {
    if (this.#headless.size > 0) this.#headless.delete(nameOf(tableName, token, key));
  }

  loseRange(tableName: string, range: TokenRange): void {
    const ranges = this.lostRanges.get(tableName) ?? [];
    this.lostRanges.set(tableName, [...ranges, range]);
  }

  /** Every read or write in a damaged range fails, because pages refer to each other. */
  requirePages(tableName: string, fromToken: number, toToken: number): void {
    const lost = this.lostRanges.get(tableName);
    if (lost?.some((range) => range.fromToken < toToken && range.toToken > fromToken) === true)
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
        own.put(cursor.token, key, value, version, expiresAtMs, table.checksum(cursor.reference));
      }
      this.tables.set(name, own);
    }
    for (const [name, bytes] of notes) this.notes.set(name, Buffer.from(bytes));
    for (const [name, ranges] of lostRanges) this.lostRanges.set(name, [...ranges]);
    this.lacksNotes = other.lacksNotes;
    for (const name of other.#headless) this.#headless.add(name);
  }

  /** Loses everything, as a wiped disk does. */
  wipe(): void {
    this.tables.clear();
    this.notes.clear();
    this.lostRanges.clear();
    this.lacksNotes = false;
    this.#headless.clear();
  }
}

function nameOf(table: string, token: number, key: Buffer): string {
  return `${table}/${token}/${key.toString('latin1')}`;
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
  readonly kind: EngineKind;
  readonly #contents: SimulatedDiskContents;
  readonly #options: SimulatedDiskStoreOptions;
  readonly #tables = new Map<string, SimulatedDiskTable>();
  readonly #doomed = new Set<string>();
  #committing = false;
  #whenIdle: (() => void) | undefined;
  #failNext: { readonly error: Error; readonly outcome: FailedCommitOutcome } | undefined;
  #failure: Error | undefined;
  #dead = false;

  constructor(contents: SimulatedDiskContents, options: SimulatedDiskStoreOptions) {
    this.#contents = contents;
    this.#options = options;
    this.kind = options.kind ?? 'lmdb';
  }

  /** The commit in flight, or the next one, fails with this error, and so do all later ones. */
  failNextCommit(error: Error, outcome: FailedCommitOutcome = 'lost'): void {
    this.#failNext = { error, outcome };
  }

  /** Ends the process. A commit in flight does not happen, and its callback is never called. */
  crash(): void {
    this.#dead = true;
  }

  tables(): string[] {
    return [...this.#contents.tables.keys()].sort();
  }

  openTable(name: string): DiskTable {
    let table = this.#tables.get(name);
    if (table === undefined) {
      table = new SimulatedDiskTable(name, this.#contents);
      this.#tables.set(name, table);
    }
    return table;
  }

  dropTable(name: string): void {
    this.#doomed.add(name);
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
    const doomed = [...this.#doomed];
    this.#doomed.clear();
    const finish = (): void => {
      if (this.#dead) return;
      if (this.#options.isFull?.() === true && this.#failure === undefined) {
        for (const name of doomed) this.#doomed.add(name);
        this.#committing = false;
        this.#whenIdle?.();
        onDurable(new QuoinError('DISK_FULL', 'no room for a commit'));
        return;
      }
      let error = this.#failure;
      let outcome: FailedCommitOutcome = 'lost';
      if (error === undefined && this.#failNext !== undefined) ({ error, outcome } = this.#failNext);
      if (error === undefined || outcome === 'durable') {
        try {
          this.#apply(batch, doomed);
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

  #apply(batch: DiskBatch, doomed: readonly string[]): void {
    // All sources are read before anything changes, so that a source that throws leaves the disk unchanged.
    const writes = [...batch.tables].map(([name, source]) => ({ name, writes: [...source] }));
    const { tables, notes, lostRanges } = this.#contents;
    for (const part of writes)
      for (const { token } of part.writes) this.#contents.requirePages(part.name, token, token + 1);
    for (const [name, ranges] of batch.cleared ?? [])
      for (const { fromToken, toToken } of ranges) this.#contents.requirePages(name, fromToken, toToken);
    for (const name of doomed) {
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
      for (const { token, key, value, version, expiresAtMs, checksum } of part.writes) {
        this.#contents.written(part.name, token, key);
        if (value === undefined) table.remove(token, key);
        else table.put(token, key, value, version, expiresAtMs, checksum ?? recordChecksum(key, value));
      }
    }
    for (const [name, bytes] of batch.notes) {
      if (bytes === undefined) notes.delete(name);
      else notes.set(name, Buffer.from(bytes));
    }
  }

  async close(): Promise<void> {
    if (this.#committing && !this.#dead) {
      await new Promise<void>((resolve) => {
        this.#whenIdle = resolve;
      });
    }
    this.#dead = true;
  }
}

export class SimulatedDiskTable implements DiskTable {
  readonly #name: string;
  readonly #contents: SimulatedDiskContents;

  constructor(name: string, contents: SimulatedDiskContents) {
    this.#name = name;
    this.#contents = contents;
  }

  #summary(table: RecordTable, reference: number, token: number, key: Buffer): RecordSummary {
    if (!this.#contents.isHeadless(this.#name, token, key)) return summaryOf(table, reference);
    const message = `the head of key ${shownKey(key)} in table ${this.#name} fails its checksum`;
    throw new RecordDamaged(message, { token, key, version: 0 });
  }

  #read(table: RecordTable, reference: number, token: number, key: Buffer): EngineRecord {
    this.#summary(table, reference, token, key);
    const record = table.record(reference);
    if (recordChecksum(key, record.value) === table.checksum(reference)) return record;
    const message = `the value of key ${shownKey(key)} in table ${this.#name} fails its checksum`;
    throw new RecordDamaged(message, { token, key, version: record.version });
  }

  get(token: number, key: Buffer): EngineRecord | undefined {
    this.#contents.requirePages(this.#name, token, token + 1);
    const table = this.#contents.tables.get(this.#name);
    const reference = table?.find(token, key) ?? 0;
    return table === undefined || reference === 0 ? undefined : this.#read(table, reference, token, key);
  }

  summary(token: number, key: Buffer): RecordSummary | undefined {
    this.#contents.requirePages(this.#name, token, token + 1);
    const table = this.#contents.tables.get(this.#name);
    const reference = table?.find(token, key) ?? 0;
    return table === undefined || reference === 0 ? undefined : this.#summary(table, reference, token, key);
  }

  scanSummaries(
    fromToken: number,
    toToken: number,
    visitor: (token: number, key: Buffer, summary: RecordSummary) => boolean,
    onDamaged?: DamageVisitor,
  ): void {
    this.#scan(fromToken, toToken, (...of) => this.#summary(...of), visitor, onDamaged);
  }

  scan(fromToken: number, toToken: number, visitor: ScanVisitor, onDamaged?: DamageVisitor): void {
    this.#scan(fromToken, toToken, (...of) => this.#read(...of), visitor, onDamaged);
  }

  #scan<Entry>(
    fromToken: number,
    toToken: number,
    read: (table: RecordTable, reference: number, token: number, key: Buffer) => Entry,
    visitor: (token: number, key: Buffer, entry: Entry) => boolean,
    onDamaged: DamageVisitor | undefined,
  ): void {
    const table = this.#contents.tables.get(this.#name);
    if (table === undefined) return;
    let whole = fromToken;
    const cursor = table.cursor(fromToken);
    for (; cursor.reference !== 0 && cursor.token < toToken; cursor.next()) {
      const { token } = cursor;
      this.#contents.requirePages(this.#name, whole, token + 1);
      whole = token + 1;
      const key = table.key(cursor.reference);
      let entry: Entry;
      try {
        entry = read(table, cursor.reference, token, key);
      } catch (error) {
        if (onDamaged === undefined || !(error instanceof RecordDamaged)) throw error;
        onDamaged(error);
        continue;
      }
      if (!visitor(token, key, entry)) return;
    }
    if (whole < toToken) this.#contents.requirePages(this.#name, whole, toToken);
  }
}

function summaryOf(table: RecordTable, reference: number): RecordSummary {
  return {
    digest: table.digest(reference),
    dataBytes: table.dataBytes(reference),
    version: table.version(reference),
    expiresAtMs: table.expiresAtMs(reference),
    checksum: table.checksum(reference),
  };
}

function clearRange(table: RecordTable, range: TokenRange): void {
  const found: { token: number; key: Buffer }[] = [];
  const cursor = table.cursor(range.fromToken);
  for (; cursor.reference !== 0 && cursor.token < range.toToken; cursor.next())
    found.push({ token: cursor.token, key: table.key(cursor.reference) });
  for (const { token, key } of found) table.remove(token, key);
}
