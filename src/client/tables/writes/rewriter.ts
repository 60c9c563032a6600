/** Stores rows as the schema reads them, and adds the entries that they lack, in one run of a transaction. */
import { InvalidValueError } from '../../json/invalid-value-error.js';
import { findDifferingPath } from '../../json/values.js';
import type { TransactionEntry } from '../../transactions/types.js';
import { getIndexFields } from '../indexes/fields.js';
import { type ListedIndex, parseStoredFields, type TableLayout } from '../layout.js';
import type { EncodedRow, RowFormat } from '../row-format.js';
import { encodeRepairedRow } from '../row-repair.js';
import type { EntryWriter } from './entries.js';
import type { WriteStage } from './stage.js';

/** Says whether a row or one of its entries has changed, or why the row cannot be read. */
export type RewriteOutcome = { readonly isChanged: boolean } | InvalidValueError;

export class RowRewriter {
  readonly #layout: TableLayout;
  readonly #format: RowFormat;
  readonly #stage: WriteStage;
  readonly #entries: EntryWriter;

  constructor(layout: TableLayout, format: RowFormat, stage: WriteStage, entries: EntryWriter) {
    this.#layout = layout;
    this.#format = format;
    this.#stage = stage;
    this.#entries = entries;
  }

  /** A repair keeps all stored fields. A rewrite for another version than the catalog's keeps the nested ones that this schema strips. */
  async rewrite(
    rows: ReadonlyMap<string, TransactionEntry>,
    isRepair: boolean,
  ): Promise<Map<string, RewriteOutcome>> {
    const catalog = await this.#stage.readCatalog();
    const { indexes, version } = catalog;
    const keepsNestedFields = isRepair || version !== this.#layout.version;
    const indexedFields = indexes.flatMap(getIndexFields);
    const encodings = await Promise.all(
      [...rows].map(async ([id, old]) => {
        try {
          const migrated = await this.#format.encodeAgain(id, old.value, keepsNestedFields);
          this.#layout.checkSameId(id, migrated.id);
          const row = isRepair
            ? await encodeRepairedRow(
                this.#format,
                migrated,
                old.value,
                indexedFields,
                this.#layout.isOutdated(catalog),
              )
            : migrated;
          await Promise.all(
            [row.stored, parseStoredFields(old.value)].map((fields) =>
              this.#entries.fetchEntries(indexes, id, fields),
            ),
          );
          return row;
        } catch (error) {
          if (error instanceof InvalidValueError) return error;
          throw error;
        }
      }),
    );
    const outcomes = new Map<string, RewriteOutcome>();
    await this.#stage.run(async () => {
      for (const [at, [id, old]] of [...rows].entries()) {
        const row = encodings[at]!;
        outcomes.set(id, 'stored' in row ? { isChanged: await this.#rewriteRow(indexes, row, old) } : row);
      }
    });
    return outcomes;
  }

  async #rewriteRow(
    indexes: readonly ListedIndex[],
    { id, stored }: EncodedRow,
    old: TransactionEntry,
  ): Promise<boolean> {
    const before = parseStoredFields(old.value);
    const checked: ListedIndex[] = [];
    let isChanged = findDifferingPath(stored, before) !== undefined;
    for (const index of indexes) {
      // An index that lacks the row's entry is treated as one that is being built.
      const unbuilt = { ...index, isReady: false };
      const isMissing =
        index.isReady &&
        (await this.#entries.listOwnKeys(index, id, before)).length !==
          (await this.#entries.listOwnKeys(unbuilt, id, before)).length;
      checked.push(isMissing ? unbuilt : index);
      isChanged ||= isMissing;
    }
    if (isChanged) await this.#entries.replaceRow(checked, id, old, stored, 'keep');
    return isChanged;
  }
}
