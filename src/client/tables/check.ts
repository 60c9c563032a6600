/**
 * Compares the rows of a table with the schema and the declared indexes. An entry without a row is legal, so only rows are walked.
 *
 * Invariant: a fault is counted only after a transaction has confirmed all the reads that show it.
 */
import { walkRows } from './batches.js';
import { type IndexDefinition, parseStoredFields, type StoredFields } from './layout.js';
import { readStoredCatalog, type TableParts } from './parts.js';
import { decodeRowKey, ignoreUnindexable } from './tuples.js';
import type { RowSample, TableCheck } from './types.js';
import type { TableWriter } from './writer.js';

type RowFault = keyof TableCheck['samples'];

const MAX_SAMPLES = 100;

/** Counts rows, and keeps the primary keys of the first ones. */
export class RowTally {
  count = 0;
  readonly samples: RowSample[] = [];

  add(id: string): void {
    if (++this.count <= MAX_SAMPLES) this.samples.push(decodeRowKey(id) ?? id);
  }
}

class RowChecker {
  readonly #table: TableParts;
  readonly #indexes: readonly IndexDefinition[];
  /** The first row that is read with a unique value whose entry does not lead to it, by the key of that entry. */
  readonly #unindexed = new Map<string, string>();

  constructor(table: TableParts, indexes: readonly IndexDefinition[]) {
    this.#table = table;
    this.#indexes = indexes;
  }

  async findFaults(writer: TableWriter, id: string, bytes: Buffer): Promise<Set<RowFault>> {
    const { layout, format } = this.#table;
    const [stored, value] = [parseStoredFields(bytes), await this.#decode(id, bytes)];
    if (value === undefined) return new Set(['invalid']);
    const faults = new Set<RowFault>(format.listStaleFields(stored, value).length > 0 ? ['stale'] : []);
    const checkIndex = async (index: IndexDefinition): Promise<void> => {
      try {
        layout.checkIndexable(index, value);
        const unique = layout.listEntries(index, id, value).filter(({ isUnique }) => isUnique);
        const duplicates = await Promise.all(
          unique.map(({ key }) => this.#isDuplicate(writer, index, id, key)),
        );
        if (duplicates.includes(true)) faults.add('duplicates');
        else {
          const entries = layout.listEntries(index, id, stored);
          const owners = await Promise.all(entries.map(({ key }) => writer.readOwner(key)));
          if (owners.some((owner) => owner !== id)) faults.add('missing');
        }
      } catch (error) {
        ignoreUnindexable(error);
        faults.add('missing');
      }
    };
    await Promise.all(this.#indexes.map(checkIndex));
    return faults;
  }

  async #isDuplicate(writer: TableWriter, index: IndexDefinition, id: string, key: string): Promise<boolean> {
    const { layout } = this.#table;
    const hasValue = async (other: string): Promise<boolean> => {
      const row = await writer.readRow(other);
      return layout.hasEntry(index, other, row && (await this.#decode(other, row.value)), key);
    };
    const owner = await writer.readOwner(key);
    if (owner === id) return false;
    if (owner !== undefined && (await hasValue(owner))) return true;
    const first = this.#unindexed.get(key) ?? id;
    if (first !== id && (await hasValue(first))) return true;
    this.#unindexed.set(key, id);
    return false;
  }

  async #decode(id: string, bytes: Buffer): Promise<StoredFields | undefined> {
    return (await this.#table.format.decode(id, bytes).catch(() => undefined)) as StoredFields | undefined;
  }
}

/** Passes the faults of each row to `report`, with what `examine` has found out about it. Returns the number of rows. */
export async function inspectRows<Finding>(
  table: TableParts,
  signal: AbortSignal | undefined,
  examine: (id: string, bytes: Buffer) => Promise<Finding>,
  report: (id: string, faults: ReadonlySet<RowFault>, finding: Finding) => void,
): Promise<number> {
  const { layout } = table;
  // Entries mean nothing to a declaration that contradicts the catalog, so that rejects.
  const catalog = layout.parseCatalog(await readStoredCatalog(table, signal));
  const indexes = layout.indexes.map((index) => {
    const listed = layout.findListed(catalog, index);
    return index.sparse === undefined ? (listed ?? index) : index;
  });
  const checker = new RowChecker(table, indexes);
  let count = 0;
  await walkRows(
    table,
    { signal },
    (writer, rows) =>
      Promise.all(
        [...rows].map(async ([id, { value }]) => ({
          id,
          faults: await checker.findFaults(writer, id, value),
          finding: await examine(id, value),
        })),
      ),
    (results) => {
      count += results.length;
      for (const { id, faults, finding } of results) report(id, faults, finding);
    },
  );
  return count;
}

export async function checkTableRows(
  table: TableParts,
  signal: AbortSignal | undefined,
): Promise<TableCheck> {
  const tallies = {
    invalid: new RowTally(),
    stale: new RowTally(),
    missing: new RowTally(),
    duplicates: new RowTally(),
  };
  const rows = await inspectRows(
    table,
    signal,
    () => Promise.resolve(),
    (id, faults) => {
      for (const fault of faults) tallies[fault].add(id);
    },
  );
  const { invalid, stale, missing, duplicates } = tallies;
  return {
    rows,
    invalid: invalid.count,
    stale: stale.count,
    missing: missing.count,
    duplicates: duplicates.count,
    samples: {
      invalid: invalid.samples,
      stale: stale.samples,
      missing: missing.samples,
      duplicates: duplicates.samples,
    },
  };
}
