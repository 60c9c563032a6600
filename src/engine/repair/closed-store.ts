/** Reads the last checkpoint of an undamaged store that is not open, wherever its engines keep their tables. Nothing is changed. */
import { KEY_HASH_END } from '../../base/slots.js';
import type { Disk } from '../../env/env.js';
import { decodeRedoNote, REDO } from '../disk/redo-codec.js';
import { REDO_FILES_NOTE } from '../disk/redo-files.js';
import type { SideStore } from '../disk/side-store.js';
import { noteName } from '../engine-host.js';
import { NOTES } from '../lmdb/lmdb-disk-store.js';
import { toDatabaseName } from '../lmdb/lmdb-table.js';
import { SalvagedFile } from '../lmdb/salvage.js';
import { decodeFilesNote, FILES_NOTE } from '../sequential/files-note.js';
import { SequentialTable } from '../sequential/sequential-table.js';
import type { DiskTable } from '../types.js';
import { DAMAGE_NOTE } from './damage.js';

/** Size of the records that are read in one step. */
const BATCH_BYTES = 16 << 20;
/** What a record takes in memory besides its key and value. */
const RECORD_OVERHEAD_BYTES = 128;

export interface ClosedStoreRecord {
  readonly keyHash: number;
  readonly key: Buffer;
  readonly value: Buffer;
}

function* readInBatches(table: DiskTable): Generator<ClosedStoreRecord, void> {
  for (let fromKeyHash = 0; fromKeyHash < KEY_HASH_END;) {
    const records: ClosedStoreRecord[] = [];
    let leftBytes = BATCH_BYTES;
    let nextKeyHash = KEY_HASH_END;
    table.scan(fromKeyHash, KEY_HASH_END, (keyHash, key, { value }) => {
      // Keys with the same key hash are read together, because the next batch starts at a key hash.
      if (leftBytes <= 0 && keyHash !== records.at(-1)?.keyHash) {
        nextKeyHash = keyHash;
        return false;
      }
      leftBytes -= RECORD_OVERHEAD_BYTES + key.length + value.length;
      records.push({ keyHash, key: Buffer.from(key), value: Buffer.from(value) });
      return true;
    });
    yield* records;
    fromKeyHash = nextKeyHash;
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
  hasMissingRecords(table: string): boolean {
    return this.notes.has(noteName(table, DAMAGE_NOTE));
  }

  /** Yields the records of a table in key hash order. */
  *records(name: string): Generator<ClosedStoreRecord, void> {
    const note = this.notes.get(FILES_NOTE);
    const parts = note && decodeFilesNote(note, this.#disk, `${this.#directory}/memory`).tables.get(name);
    const side = this.#sides.find((store) => store.tables().includes(name));
    if (parts !== undefined) {
      const table = new SequentialTable(name);
      table.parts = parts;
      yield* readInBatches(table);
    } else if (side !== undefined) yield* readInBatches(side.openTable(name));
    else if (this.#home.tables().includes(name)) {
      const ignored = { onRecord: () => {}, onRange: () => {} };
      for (const { keyHash, key, value } of this.#home.records(name, toDatabaseName(name), ignored))
        if (value !== undefined) yield { keyHash, key, value };
    }
  }

  close(): void {
    this.#home.close();
  }
}
