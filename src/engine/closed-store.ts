/** Reads the last checkpoint of an undamaged store that is not open, wherever its engines keep their tables. Nothing is changed. */
import { TOKEN_END } from '../base/slots.js';
import type { Disk } from '../env/env.js';
import { noteName } from './engine-host.js';
import { DAMAGE_NOTE } from './ledger-engine.js';
import { NOTES } from './lmdb/lmdb-disk-store.js';
import { databaseOfTable } from './lmdb/lmdb-table.js';
import { SalvagedFile } from './lmdb/salvage.js';
import { decodeRedoNote, REDO } from './redo-codec.js';
import { REDO_FILES_NOTE } from './redo-files.js';
import { decodeFilesNote, FILES_NOTE } from './sequential/files-note.js';
import { SequentialTable } from './sequential/sequential-table.js';
import type { SideStore } from './side-store.js';
import type { DiskTable } from './types.js';

/** Size of the records that are read in one step. */
const PORTION_BYTES = 16 << 20;
/** What a record takes in memory besides its key and value. */
const RECORD_OVERHEAD_BYTES = 128;

export interface StoredRecord {
  readonly token: number;
  readonly key: Buffer;
  readonly value: Buffer;
}

function* readInPortions(table: DiskTable): Generator<StoredRecord, void> {
  for (let fromToken = 0; fromToken < TOKEN_END; ) {
    const records: StoredRecord[] = [];
    let leftBytes = PORTION_BYTES;
    let nextToken = TOKEN_END;
    table.scan(fromToken, TOKEN_END, (token, key, { value }) => {
      // Keys with the same key hash are read together, because the next batch starts at a key hash.
      if (leftBytes <= 0 && token !== records.at(-1)?.token) {
        nextToken = token;
        return false;
      }
      leftBytes -= RECORD_OVERHEAD_BYTES + key.length + value.length;
      records.push({ token, key: Buffer.from(key), value: Buffer.from(value) });
      return true;
    });
    yield* records;
    fromToken = nextToken;
  }
}

export class ClosedStore {
  readonly notes: ReadonlyMap<string, Buffer>;
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #home: SalvagedFile;
  readonly #sides: readonly SideStore[];

  /** `sides` are open copies of the side stores. The caller closes them. */
  constructor(disk: Disk, directory: string, sides: readonly SideStore[]) {
    this.#disk = disk;
    this.#directory = directory;
    this.#sides = sides;
    this.#home = new SalvagedFile(disk, directory);
    this.notes = this.#home.notes(NOTES).found;
  }

  /** False if the node stopped while applying a checkpoint. Its tables then reflect different checkpoints until it restarts. */
  get isConsistent(): boolean {
    const redo = this.notes.get(REDO);
    return !this.notes.has(REDO_FILES_NOTE) && (redo === undefined || decodeRedoNote(redo).isApplied);
  }

  /** Returns whether records of the table are known to be lost, or still to be fetched from other replicas. */
  lacksRecords(table: string): boolean {
    return this.notes.has(noteName(table, DAMAGE_NOTE));
  }

  /** Yields the records of a table in key hash order. */
  *records(name: string): Generator<StoredRecord, void> {
    const note = this.notes.get(FILES_NOTE);
    const parts = note && decodeFilesNote(note, this.#disk, `${this.#directory}/memory`).tables.get(name);
    const side = this.#sides.find((store) => store.tables().includes(name));
    if (parts !== undefined) {
      const table = new SequentialTable(name);
      table.parts = parts;
      yield* readInPortions(table);
    } else if (side !== undefined) yield* readInPortions(side.openTable(name));
    else if (this.#home.tables().includes(name)) {
      const ignored = { onRecord: () => {}, onRange: () => {} };
      for (const { token, key, value } of this.#home.records(name, databaseOfTable(name), ignored))
        if (value !== undefined) yield { token, key, value };
    }
  }

  close(): void {
    this.#home.close();
  }
}
