/**
 * Reads the readable part of a damaged data file without LMDB, which would end the process.
 *
 * The meta page of the newest transaction refers to everything. Where its list of tables or its notes are damaged the previous
 * meta page is used: no page that this one refers to has been overwritten, so all its content is of one instant, the checkpoint
 * before the last.
 *
 * Invariants:
 * - a record is returned only when its checksum is right and its page is intact;
 * - all data that may be missing is reported: single records by key where their keys are intact, everything else as a range of
 *   key hashes between the readable records.
 */
import { QuoinError } from '../../base/errors.js';
import { KEY_HASH_END } from '../../base/slots.js';
import type { Disk, DiskFile } from '../../env/env.js';
import { decodeKeyHash, decodeNote, decodeRecord, isKeyIntact } from '../disk/record-codec.js';
import { getTableKeyMapping } from '../disk/table-names.js';
import { RecordDamaged } from '../repair/damage.js';
import { ALL_NAMES, intersectNames, isNoteName, type NameRange, toNameRange } from '../repair/note-loss.js';
import type { SalvagedNotes, TableDamage } from '../repair/salvaged-store.js';
import type { DiskWrite } from '../types.js';
import { dataFilePath, listMetaPages, type MetaPage } from './data-file.js';
import { FORMAT_KEY, NOTE_COPIES_TABLE, NOTES } from './lmdb-disk-store.js';
import { parseDatabaseName, toDatabaseName } from './lmdb-table.js';
import { databaseTrees } from './page-check.js';
import { checkPage, PageDamageError, readPage, type Tree, TreePage } from './pages.js';

/** The depth limit of LMDB's cursors. */
const MAX_DEPTH = 32;
const KEY_HASH_BYTES = 6;

/**
 * Signals that all pages are intact but the entry count is wrong: some page is stale or belongs to another table, so it is
 * unknown what is missing.
 */
const MISCOUNTED: unique symbol = Symbol('miscounted');

interface StoredNode {
  readonly key: Buffer;
  readonly data: () => Buffer;
}

/** The content that one meta page refers to. */
interface Content {
  readonly metaPage: MetaPage;
  readonly trees: ReadonlyMap<string, Tree>;
  readonly databases: ReadonlySet<string>;
}

/** Returns undefined if the list of tables is damaged. */
function readContent(metaPage: MetaPage): Content | undefined {
  const databases = new Set<string>();
  try {
    return { metaPage, trees: databaseTrees(metaPage, metaPage.trees, databases), databases };
  } catch (error) {
    if (!(error instanceof PageDamageError) && !(error instanceof RangeError)) throw error;
    return undefined;
  }
}

export class SalvagedFile {
  /** Whether the content is known to come from the last transaction. Damage can force a fallback to the previous one. */
  readonly isLatest: boolean;
  /** Whether the newest readable transaction has notes, and their first copy is incomplete. */
  readonly hasDamagedNotes: boolean;
  readonly #file: DiskFile;
  #content: Content | undefined;

  constructor(disk: Disk, directory: string) {
    this.#file = disk.open(dataFilePath(directory), { create: false });
    const contents = listMetaPages(this.#file).flatMap((metaPage) => readContent(metaPage) ?? []);
    this.#content = contents[0];
    this.hasDamagedNotes = this.#content?.trees.has(NOTES) === true && !this.#hasAllOriginals();
    // Prefers a state with intact notes. Without them it is unknown which log entries the state reflects, so the previous state
    // plus the log is more useful.
    this.#content = contents.find((content) => this.#hasNotes(content)) ?? contents[0];
    this.isLatest = contents.length > 1 && this.#content === contents[0];
  }

  #hasAllOriginals(): boolean {
    const { found, lost } = this.notes(NOTES);
    const copied = this.notes(toDatabaseName(NOTE_COPIES_TABLE)).found.keys();
    return lost.length === 0 && [...copied].every((name) => found.has(name));
  }

  #hasNotes(content: Content): boolean {
    this.#content = content;
    return this.mergeNotes().lost.length === 0;
  }

  tables(): string[] {
    return [...(this.#content?.databases ?? [])].flatMap((database) => parseDatabaseName(database) ?? []);
  }

  /** Returns the notes that either copy has. */
  mergeNotes(): SalvagedNotes {
    const originals = this.notes(NOTES);
    const copies = this.notes(toDatabaseName(NOTE_COPIES_TABLE));
    return {
      found: new Map([...copies.found, ...originals.found]),
      lost: intersectNames(originals.lost, copies.lost),
    };
  }

  /** Returns the notes of one copy. */
  notes(database: string): SalvagedNotes {
    const found = new Map<string, Buffer>();
    const lost: NameRange[] = [];
    let [nextName] = ALL_NAMES;
    let isInGap = this.#content?.trees.has(database) !== true;
    for (const part of this.#walk(database)) {
      if (part === MISCOUNTED) return { found, lost: [ALL_NAMES] };
      // The store's own note of its format, which a new store already has.
      if (part?.key.equals(FORMAT_KEY) === true) continue;
      const name = part?.key.toString() ?? '';
      if (part === undefined || !isNoteName(name)) {
        isInGap = true;
        continue;
      }
      if (isInGap) lost.push(nextName <= name ? [nextName, name] : ALL_NAMES);
      isInGap = false;
      [, nextName] = toNameRange(name);
      try {
        found.set(name, Buffer.from(decodeNote(name, part.data())));
      } catch (error) {
        if (!(error instanceof QuoinError)) throw error;
        lost.push(toNameRange(name));
      }
    }
    if (isInGap) lost.push([nextName, ALL_NAMES[1]]);
    return { found, lost };
  }

  /** Yields the records of a table in key hash order. */
  *records(table: string, database: string, { onRecord, onRange }: TableDamage): Generator<DiskWrite> {
    // Records are missing from this key hash on.
    let gapFrom: number | undefined;
    let nextKeyHash = 0;
    const keyMapping = getTableKeyMapping(table);
    for (const part of this.#walk(database)) {
      if (part === MISCOUNTED) {
        onRange({ fromKeyHash: 0, toKeyHash: KEY_HASH_END });
        return;
      }
      if (part === undefined) {
        gapFrom ??= nextKeyHash;
        continue;
      }
      let write: DiskWrite;
      try {
        const { key, record, isTruncated } = decodeRecord(
          table,
          Buffer.from(part.key),
          Buffer.from(part.data()),
        );
        write = { keyHash: decodeKeyHash(part.key), key, ...record };
        // No checksum protects the key hash.
        if (
          isTruncated !== true &&
          keyMapping !== undefined &&
          keyMapping.computeKeyHash(key) !== write.keyHash
        ) {
          gapFrom ??= nextKeyHash;
          continue;
        }
      } catch (error) {
        if (!(error instanceof RecordDamaged)) throw error;
        if (isKeyIntact(error, keyMapping)) onRecord(error);
        else gapFrom ??= nextKeyHash;
        continue;
      }
      if (gapFrom !== undefined)
        onRange({ fromKeyHash: gapFrom, toKeyHash: Math.max(write.keyHash, gapFrom + 1) });
      gapFrom = undefined;
      nextKeyHash = write.keyHash + 1;
      yield write;
    }
    if (gapFrom !== undefined) onRange({ fromKeyHash: gapFrom, toKeyHash: KEY_HASH_END });
  }

  /** The nodes of a database's leaves; undefined for each unreadable part. */
  *#walk(database: string): Generator<StoredNode | typeof MISCOUNTED | undefined> {
    const { metaPage, trees } = this.#content ?? {};
    const tree = trees?.get(database);
    if (metaPage === undefined || tree === undefined) return;
    if (tree.depth < 1 || tree.depth > MAX_DEPTH) {
      yield undefined;
      return;
    }
    let entries = 0;
    let isIntact = true;
    for (const page of walkLeaves(metaPage, tree, tree.root, 1)) {
      if (page === undefined) {
        isIntact = false;
        yield undefined;
        continue;
      }
      entries += page.nodeCount;
      for (let index = 0; index < page.nodeCount; index++) {
        const key = page.key(index);
        if (database.startsWith('table/') && key.length < KEY_HASH_BYTES) yield undefined;
        else yield { key, data: () => page.data(index, metaPage) };
      }
    }
    if (isIntact && entries !== tree.entries) yield MISCOUNTED;
  }

  close(): void {
    this.#file.close();
  }
}

function* walkLeaves(
  metaPage: MetaPage,
  tree: Tree,
  number: number,
  level: number,
): Generator<TreePage | undefined> {
  const isLeaf = level === tree.depth;
  let page: TreePage;
  try {
    if (number < 2 || number >= metaPage.pages) throw new PageDamageError('no such page');
    const bytes = readPage(metaPage, number);
    checkPage(metaPage, tree, number, bytes, isLeaf);
    page = new TreePage(bytes);
  } catch (error) {
    if (!(error instanceof PageDamageError)) throw error;
    yield undefined;
    return;
  }
  if (isLeaf) yield page;
  else
    for (let index = 0; index < page.nodeCount; index++)
      yield* walkLeaves(metaPage, tree, page.child(index), level + 1);
}
