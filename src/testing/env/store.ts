/**
 * The store that a test node's engines write their checkpoints to, in memory.
 *
 * Invariant: a commit is applied in one step of the node's clock, so a killed node has all of it or nothing.
 */
import { asError } from '../../base/errors.js';
import { recordChecksum } from '../../engine/checksum.js';
import { DEFAULT_ENGINE } from '../../engine/engines.js';
import { RecordTable } from '../../engine/memory/record-table.js';
import type { EngineRecord } from '../../engine/record.js';
import type { DiskBatch, DiskStore, DiskTable, RecordSummary, ScanVisitor } from '../../engine/types.js';
import type { Clock } from '../../env/env.js';

/** The store state that survives a killed process. */
export class StoreImage {
  readonly tables = new Map<string, RecordTable>();
  readonly notes = new Map<string, Buffer>();
}

function summarize(table: RecordTable, reference: number): RecordSummary {
  return {
    digest: table.digest(reference),
    dataBytes: table.dataBytes(reference),
    version: table.version(reference),
    expiresAtMs: table.expiresAtMs(reference),
    checksum: table.checksum(reference),
  };
}

const readRecord = (table: RecordTable, reference: number): EngineRecord => table.record(reference);

type Read<Result> = (table: RecordTable, reference: number) => Result;
type Visit<Result> = (keyHash: number, key: Buffer, result: Result) => boolean;

class MemoryTable implements DiskTable {
  readonly #image: StoreImage;
  readonly #name: string;

  constructor(image: StoreImage, name: string) {
    this.#image = image;
    this.#name = name;
  }

  get(keyHash: number, key: Buffer): EngineRecord | undefined {
    return this.#find(keyHash, key, readRecord);
  }

  summary(keyHash: number, key: Buffer): RecordSummary | undefined {
    return this.#find(keyHash, key, summarize);
  }

  scan(fromKeyHash: number, toKeyHash: number, visitor: ScanVisitor): void {
    this.#scan(fromKeyHash, toKeyHash, readRecord, visitor);
  }

  scanSummaries(fromKeyHash: number, toKeyHash: number, visitor: Visit<RecordSummary>): void {
    this.#scan(fromKeyHash, toKeyHash, summarize, visitor);
  }

  #find<Result>(keyHash: number, key: Buffer, read: Read<Result>): Result | undefined {
    const table = this.#image.tables.get(this.#name);
    const reference = table?.find(keyHash, key) ?? 0;
    return table === undefined || reference === 0 ? undefined : read(table, reference);
  }

  #scan<Result>(fromKeyHash: number, toKeyHash: number, read: Read<Result>, visit: Visit<Result>): void {
    const table = this.#image.tables.get(this.#name);
    if (table === undefined) return;
    for (const cursor = table.cursor(fromKeyHash); cursor.reference !== 0; cursor.next()) {
      const { keyHash, reference } = cursor;
      if (keyHash >= toKeyHash || !visit(keyHash, table.key(reference), read(table, reference))) return;
    }
  }
}

export class MemoryStore implements DiskStore {
  readonly kind = DEFAULT_ENGINE;
  readonly #image: StoreImage;
  readonly #clock: Clock;
  #dropped: string[] = [];

  constructor(image: StoreImage, clock: Clock) {
    this.#image = image;
    this.#clock = clock;
  }

  tables(): string[] {
    return [...this.#image.tables.keys()].sort();
  }

  openTable(name: string): DiskTable {
    return new MemoryTable(this.#image, name);
  }

  dropTable(name: string): void {
    this.#dropped.push(name);
  }

  note(name: string): Buffer | undefined {
    const bytes = this.#image.notes.get(name);
    return bytes && Buffer.from(bytes);
  }

  commit(batch: DiskBatch, onDurable: (error: Error | undefined) => void): void {
    const dropped = this.#dropped;
    this.#dropped = [];
    this.#clock.defer(() => {
      let failure: Error | undefined;
      try {
        this.#apply(batch, dropped);
      } catch (error) {
        failure = asError(error);
      }
      onDurable(failure);
    });
  }

  async close(): Promise<void> {}

  #apply(batch: DiskBatch, dropped: readonly string[]): void {
    const { tables, notes } = this.#image;
    // A source may read this store, so all are read before anything changes.
    const sources = [...batch.tables].map(([name, writes]) => [name, [...writes]] as const);
    for (const name of dropped) tables.delete(name);
    for (const [name, ranges] of batch.cleared ?? [])
      for (const { fromKeyHash, toKeyHash } of ranges) this.#clear(name, fromKeyHash, toKeyHash);
    for (const [name, writes] of sources) {
      const table = tables.get(name) ?? new RecordTable();
      tables.set(name, table);
      for (const { keyHash, key, value, version, expiresAtMs, checksum } of writes) {
        if (value === undefined) table.remove(keyHash, key);
        else table.put(keyHash, key, value, version, expiresAtMs, checksum ?? recordChecksum(key, value));
      }
    }
    for (const [name, bytes] of batch.notes) {
      if (bytes === undefined) notes.delete(name);
      else notes.set(name, Buffer.from(bytes));
    }
  }

  #clear(name: string, fromKeyHash: number, toKeyHash: number): void {
    const found: [token: number, key: Buffer][] = [];
    this.openTable(name).scanSummaries(fromKeyHash, toKeyHash, (keyHash, key) => {
      found.push([keyHash, Buffer.from(key)]);
      return true;
    });
    for (const [keyHash, key] of found) this.#image.tables.get(name)?.remove(keyHash, key);
  }
}
