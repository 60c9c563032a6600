/** Works on more rows than one transaction can hold, with a transaction for each batch. */
import { QuoinError } from '../../base/errors.js';
import { LostExpiryError, namesExpiry } from '../bucket/expiry.js';
import type { ChangeOptions } from '../bucket/inputs.js';
import { hasErrorCode } from '../bucket/key-errors.js';
import { toCheckedArray } from '../collections/command-arguments.js';
import { transactOnBuffer } from '../transactions/structures.js';
import type { TransactionEntry } from '../transactions/types.js';
import { groupIntoBatches } from './index-pages.js';
import type { TableParts } from './parts.js';
import type { EncodedRow } from './row-format.js';
import { isUnindexable, quoteTuple } from './tuples.js';
import type { RowWriteOptions } from './types.js';
import { requireAllKeys } from './visibility.js';
import { TableWriter } from './writer.js';
import type { RowTtl } from './writes/stage.js';

export const BATCH_ROWS = 100;
/** Bounds the encodings in flight, and the time for which they hold the event loop. */
const CONCURRENT_ENCODINGS = 1000;
const CONTENDED = new QuoinError('CONDITION_FAILED', 'a row of the batch has changed');

/** Returns whether a batch has had no effect, and may succeed in smaller parts or fail with an error that names its row. */
function maySplit(error: unknown): boolean {
  return error === CONTENDED || isUnindexable(error) || hasErrorCode(error, 'REQUEST_TOO_LARGE');
}

/** Splits a batch that is too large or conflicts, because among many rows some may change all the time. That also finds a row that is refused. */
async function* runBatch<Row extends { readonly id: string }, Result>(
  table: TableParts,
  rows: readonly Row[],
  work: (writer: TableWriter, rows: readonly Row[]) => Promise<Result>,
  options: ChangeOptions,
): AsyncIterable<Result> {
  let runs = 0;
  try {
    yield await transactOnBuffer(
      table.bucket,
      async (buffer) => {
        if (++runs > 1 && rows.length > 1) throw CONTENDED;
        return await work(new TableWriter(table, buffer), rows);
      },
      options,
    );
  } catch (error) {
    if (error instanceof LostExpiryError) throw error;
    if (rows.length === 1 && isUnindexable(error))
      throw new QuoinError(
        error.code,
        `row ${quoteTuple(rows[0]!.id)} of table '${table.layout.name}': ${error.message}`,
        { cause: error, issues: error.issues, remedy: 'Correct or delete the row, and repeat the call.' },
      );
    if (rows.length === 1 || !maySplit(error)) throw error;
    yield* runBatch(table, rows.slice(0, rows.length >> 1), work, options);
    yield* runBatch(table, rows.slice(rows.length >> 1), work, options);
  }
}

type RowWork<Result> = (writer: TableWriter, rows: ReadonlyMap<string, TransactionEntry>) => Promise<Result>;

/** Passes the rows with these ids to `work`, unless they are deleted. */
export async function visitRows<Result>(
  table: TableParts,
  ids: readonly string[],
  options: ChangeOptions,
  work: RowWork<Result>,
  onCommit?: (result: Result) => Promise<void> | void,
): Promise<void> {
  const readAndWork = async (writer: TableWriter, listed: readonly { readonly id: string }[]) => {
    const rows = await Promise.all(listed.map(({ id }) => writer.readRow(id)));
    return await work(
      writer,
      new Map(rows.flatMap((row, at) => (row === undefined ? [] : [[listed[at]!.id, row]]))),
    );
  };
  const listed = ids.map((id) => ({ id }));
  for await (const result of runBatch(table, listed, readAndWork, options)) await onCommit?.(result);
}

export async function* listRowIds(
  { bucket, layout }: TableParts,
  signal: AbortSignal | undefined,
): AsyncIterable<string> {
  const prefix = layout.rowPrefix;
  await requireAllKeys(bucket, layout.name, prefix, signal);
  for await (const { key } of bucket.entries({ prefix, keysOnly: true, signal }))
    yield key.slice(prefix.length);
}

/** Passes the stored rows to `work`, by their ids. */
export async function walkRows<Result>(
  table: TableParts,
  options: ChangeOptions,
  work: RowWork<Result>,
  onCommit?: (result: Result) => Promise<void> | void,
  ids = listRowIds(table, options.signal),
): Promise<void> {
  for await (const batch of groupIntoBatches(ids, BATCH_ROWS))
    await visitRows(table, batch, options, work, onCommit);
}

/** Rejects with WRONG_ARGUMENTS, and names the position of the row. */
export async function encodeRows(
  { bucket, format }: TableParts,
  inputs: Iterable<unknown>,
): Promise<EncodedRow[]> {
  const pending = toCheckedArray(inputs);
  const rows: EncodedRow[] = [];
  const encode = (input: unknown, offset: number): Promise<EncodedRow> =>
    format.encode(input).catch((error: unknown) => {
      if (!(error instanceof QuoinError)) throw error;
      const { code, message, remedy, issues } = error;
      throw new QuoinError(code, `rows[${rows.length + offset}]: ${message}`, {
        cause: error,
        remedy,
        issues,
      });
    });
  while (rows.length < pending.length) {
    if (rows.length > 0) await new Promise<void>(bucket.clock.runtime.defer);
    rows.push(
      ...(await Promise.all(pending.slice(rows.length, rows.length + CONCURRENT_ENCODINGS).map(encode))),
    );
  }
  return rows;
}

/**
 * Runs `setMany` outside a transaction. While the rows are new, as those of an import are, it guesses that the next batch is new
 * too, and writes it without reading. The commit checks the guess, so a wrong one has no effect and costs one log entry.
 */
export class RowBatchWriter {
  readonly #table: TableParts;
  /** Counts the rows since a batch has last replaced one, was split, or was guessed wrongly. */
  #newRows = 0;

  constructor(table: TableParts) {
    this.#table = table;
  }

  async set(
    rows: readonly EncodedRow[],
    ttlMs: RowTtl,
    options: RowWriteOptions,
    onCommit?: (rowCount: number) => void,
  ): Promise<void> {
    let writtenRows = 0;
    try {
      while (writtenRows < rows.length)
        for await (const count of this.#setBatch(
          rows.slice(writtenRows, writtenRows + BATCH_ROWS),
          ttlMs,
          options,
        )) {
          writtenRows += count;
          onCommit?.(count);
        }
    } catch (error) {
      if (writtenRows === 0 || !(error instanceof QuoinError)) throw error;
      const message = `${error.message}; the first ${writtenRows} rows are written`;
      throw Object.assign(new QuoinError(error.code, message, { cause: error, hasTakenEffect: true }), error);
    }
  }

  /** Yields the number of rows of each commit. */
  async *#setBatch(
    batch: readonly EncodedRow[],
    ttlMs: RowTtl,
    options: RowWriteOptions,
  ): AsyncIterable<number> {
    // A few new rows are no sign of an import, and a caller who keeps expiries expects rows that exist.
    const guesses = this.#newRows >= BATCH_ROWS && ttlMs !== 'keep';
    if (guesses && (await this.#tryInsert(batch, ttlMs, options))) {
      yield batch.length;
      return;
    }
    if (guesses) this.#newRows = 0;
    const write = async (writer: TableWriter, rows: readonly EncodedRow[]) => ({
      count: rows.length,
      areNew: await writer.set(rows, ttlMs, namesExpiry(options)),
    });
    for await (const { count, areNew } of runBatch(this.#table, batch, write, options)) {
      this.#newRows = areNew && count === batch.length && !guesses ? this.#newRows + count : 0;
      yield count;
    }
  }

  /** Returns false if nothing is written, and the batch needs its reads. It bypasses `runBatch`, which would split the batch. */
  async #tryInsert(batch: readonly EncodedRow[], ttlMs: RowTtl, options: ChangeOptions): Promise<boolean> {
    try {
      await transactOnBuffer(
        this.#table.bucket,
        async (buffer) => {
          if (!(await new TableWriter(this.#table, buffer).insertUnread(batch, ttlMs))) throw CONTENDED;
        },
        options,
      );
      return true;
    } catch (error) {
      // After any other error the commit may have been applied, and a second one could overwrite later writes.
      if (maySplit(error)) return false;
      throw error;
    }
  }
}
