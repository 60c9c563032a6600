/**
 * Migrates the rows that older code has marked (`marks.ts`), without removing their fields (`row-repair.ts`).
 *
 * Invariant: a row that cannot be migrated keeps its mark, and holds back no other row.
 */
import { asError, isError, QuoinError } from '../../base/errors.js';
import type { KeyedEntry } from '../bucket/bucket.js';
import type { ChangeOptions } from '../bucket/inputs.js';
import { hasErrorCode } from '../bucket/key-errors.js';
import { InvalidValueError } from '../json/invalid-value-error.js';
import { transactOnBuffer } from '../transactions/structures.js';
import { BATCH_ROWS, listRowIds, visitRows } from './batches.js';
import { groupIntoBatches } from './index-pages.js';
import type { TableCatalog } from './layout.js';
import { parseMark, toMarkBytes } from './marks.js';
import type { TableParts } from './parts.js';
import { isUnindexable } from './tuples.js';
import { TableWriter } from './writer.js';

function concernsOneRow(error: unknown): boolean {
  return (
    isUnindexable(error) || hasErrorCode(error, 'CONDITION_FAILED', 'VALUE_TOO_LARGE', 'REQUEST_TOO_LARGE')
  );
}

export class MarkRepair {
  changedRows = 0;
  #failedRows = 0;
  /** The first failure that `onInvalid` has not taken. */
  #firstError: Error | undefined;
  /** A rewrite has passed the invalid rows to `onInvalid` already. */
  #hasRewritten = false;
  readonly #table: TableParts;
  readonly #options: ChangeOptions;

  constructor(table: TableParts, options: ChangeOptions) {
    this.#table = table;
    this.#options = options;
  }

  /** With `hasRewritten`, the caller has just rewritten all rows. `markOfAll` is that of the catalog before. */
  async run(markOfAll: TableCatalog['markOfAll'], hasRewritten = false): Promise<void> {
    const { bucket, layout } = this.#table;
    const { signal } = this.#options;
    this.#hasRewritten = hasRewritten;
    if (markOfAll !== undefined && markOfAll.version < (layout.version ?? -1)) {
      if (!hasRewritten)
        for await (const ids of groupIntoBatches(listRowIds(this.#table, signal), BATCH_ROWS))
          await this.#migrate(ids);
      if (this.#failedRows === 0) await this.#removeMarkOfAll(markOfAll.unique);
    }
    for await (const marks of groupIntoBatches(
      bucket.entries({ prefix: layout.markPrefix, signal }),
      BATCH_ROWS,
    )) {
      const due = marks.filter(({ value }) => parseMark(value).version < (layout.version ?? -1));
      const ids = [...new Set(due.flatMap(({ value }) => parseMark(value).ids))];
      const failed = new Set<string>();
      for (let at = 0; at < ids.length; at += BATCH_ROWS)
        for (const id of await this.#migrate(ids.slice(at, at + BATCH_ROWS))) failed.add(id);
      if (due.length > 0) await this.#settle(due, failed);
    }
  }

  /** An index may miss a row that is not migrated, so the caller must learn of it. */
  throwIfFailed(): void {
    const error = this.#firstError;
    if (error === undefined) return;
    if (error instanceof QuoinError) error.message += ' (in a row that older code has written)';
    throw error;
  }

  /** Returns the ids of the rows that stay as they are because of an error. */
  async #migrate(ids: readonly string[]): Promise<string[]> {
    const failures = new Map<string, unknown>();
    const visit = (some: readonly string[]): Promise<void> =>
      visitRows(
        this.#table,
        some,
        this.#options,
        (writer, rows) => writer.rewrite(rows, true),
        (outcomes) => {
          for (const [id, outcome] of outcomes)
            if (isError(outcome)) failures.set(id, outcome);
            else this.changedRows += Number(outcome.isChanged);
        },
      );
    try {
      await visit(ids);
    } catch (batchError) {
      if (!concernsOneRow(batchError)) throw batchError;
      for (const id of ids)
        await visit([id]).catch((error: unknown) => {
          if (!concernsOneRow(error)) throw error;
          failures.set(id, error);
        });
    }
    const { onInvalid } = this.#table.format.options;
    for (const error of failures.values())
      if (!(error instanceof InvalidValueError) || onInvalid === undefined)
        this.#firstError ??= asError(error);
      else if (!this.#hasRewritten) await onInvalid(error);
    this.#failedRows += failures.size;
    return [...failures.keys()];
  }

  /** Older code cannot finish the migration, so it only notes how far the rows have come. */
  #settle(marks: readonly KeyedEntry[], failed: ReadonlySet<string>): Promise<void> {
    const { bucket, layout } = this.#table;
    return transactOnBuffer(
      bucket,
      async (buffer) => {
        const isOutdated = layout.isOutdated(await new TableWriter(this.#table, buffer).readCatalog());
        const stored = await Promise.all(marks.map(({ keyBytes }) => buffer.read(keyBytes)));
        for (const [at, { keyBytes, value, version }] of marks.entries()) {
          if (stored[at]?.version !== version) continue;
          const mark = parseMark(value);
          const left = mark.ids.filter((id) => failed.has(id));
          if (left.length > 0) {
            if (!isOutdated) buffer.set(keyBytes, toMarkBytes({ ...mark, ids: left }), 0);
          } else if (isOutdated)
            buffer.set(keyBytes, toMarkBytes({ ...mark, version: layout.version ?? -1 }), 0);
          else buffer.delete(keyBytes);
        }
      },
      this.#options,
    );
  }

  #removeMarkOfAll(seen: string): Promise<void> {
    return transactOnBuffer(
      this.#table.bucket,
      async (buffer) => {
        const writer = new TableWriter(this.#table, buffer);
        const { markOfAll, ...catalog } = await writer.readCatalog();
        if (markOfAll?.unique === seen && !this.#table.layout.isOutdated(catalog))
          writer.saveCatalog(catalog);
      },
      this.#options,
    );
  }
}
