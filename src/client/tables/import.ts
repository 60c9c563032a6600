/**
 * Sets the rows of an export's lines in batches. It validates the next batch while one is being committed.
 *
 * Invariants:
 * - when it rejects a line, all lines before it are imported, and none after it;
 * - it holds two batches, which are bounded in rows and in bytes.
 */
import { asError, QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { ChangeOptions } from '../bucket/inputs.js';
import { hasErrorCode } from '../bucket/key-errors.js';
import { hasFields } from '../json/values.js';
import { runOutside } from '../transactions/outer-calls.js';
import { BATCH_ROWS, type RowBatchWriter } from './batches.js';
import type { TableParts } from './parts.js';
import type { EncodedRow } from './row-format.js';

export type ImportLines = Iterable<string> | AsyncIterable<string>;

interface ImportedRow {
  readonly line: number;
  readonly row: EncodedRow;
  /** It is undefined if the line names no expiry, and infinite for `null`. */
  readonly expiresAtMs: number | undefined;
}

const ISO_TIME = /^(\d{4}|\+\d{6})-\d\d-\d\dT.*(Z|[+-]\d\d:\d\d)$/;

function toFormatError(problem: string): QuoinError {
  return new QuoinError('WRONG_ARGUMENTS', problem, {
    remedy: 'Pass the lines of `quoin table export`, each like {"row":{"id":1},"expiresAt":null}.',
  });
}

function parseExpiry(expiresAt: unknown): number | undefined {
  if (expiresAt === undefined) return undefined;
  if (expiresAt === null) return Number.POSITIVE_INFINITY;
  const timeMs =
    typeof expiresAt === 'string' && ISO_TIME.test(expiresAt) ? Date.parse(expiresAt) : Number.NaN;
  if (Number.isNaN(timeMs)) throw toFormatError('expiresAt must be null, or an ISO time with its zone');
  return timeMs;
}

/** The messages repeat nothing of the line, which may hold a secret. */
function parseLine(text: unknown): {
  readonly row: Record<string, unknown>;
  readonly expiresAtMs: number | undefined;
} {
  if (typeof text !== 'string')
    throw toFormatError('it is no text; file.readLines() yields the lines of a file');
  let parsed: unknown;
  try {
    parsed = JSON.parse(text.trim());
  } catch {
    throw toFormatError('it is no JSON');
  }
  const { row, expiresAt, ...others } = hasFields(parsed) ? parsed : ({} as Record<string, unknown>);
  if (!hasFields(row) || Object.keys(others).length > 0)
    throw toFormatError('it must have an object in row, and no other field than expiresAt');
  return { row, expiresAtMs: parseExpiry(expiresAt) };
}

/** Such an error has had no effect, and one row may be its cause. */
function mayBeAboutRow(error: unknown): boolean {
  return hasErrorCode(
    error,
    'CONDITION_FAILED',
    'WRONG_ARGUMENTS',
    'KEY_TOO_LARGE',
    'VALUE_TOO_LARGE',
    'REQUEST_TOO_LARGE',
  );
}

export class RowImport {
  readonly #table: TableParts;
  readonly #options: ChangeOptions;
  readonly #writer: RowBatchWriter;
  #writtenRows = 0;

  constructor(table: TableParts, writer: RowBatchWriter, options: ChangeOptions) {
    this.#table = table;
    this.#options = options;
    this.#writer = writer;
  }

  /** Resolves to the number of rows that it has set. */
  async run(lines: ImportLines): Promise<number> {
    const isIterable = Symbol.iterator in Object(lines) || Symbol.asyncIterator in Object(lines);
    if (typeof lines === 'string' || !isIterable)
      throw toFormatError("import takes lines, such as file.readLines() or text.split('\\n')");
    const batch: ImportedRow[] = [];
    let writing = Promise.resolve();
    let [line, batchBytes] = [0, 0];
    try {
      for await (const text of lines) {
        this.#options.signal?.throwIfAborted();
        line++;
        if (typeof text === 'string' && text.trim() === '') continue;
        const row = await this.#encode(text, line);
        if (row === undefined) continue;
        batchBytes += text.length;
        if (batch.push(row) < BATCH_ROWS && batchBytes < LIMITS.maxKeyPageBytes) continue;
        await writing;
        writing = this.#write(batch.splice(0));
        // The next batch awaits it, or the end.
        writing.catch(() => undefined);
        batchBytes = 0;
      }
    } finally {
      // The error of an earlier line comes first.
      await writing;
      await this.#write(batch);
    }
    return this.#writtenRows;
  }

  /** Resolves to undefined for a row that has expired. */
  async #encode(text: unknown, line: number): Promise<ImportedRow | undefined> {
    const { bucket, format } = this.#table;
    const { upgrade } = format.options;
    try {
      const { row, expiresAtMs } = parseLine(text);
      if (expiresAtMs !== undefined && expiresAtMs <= bucket.clock.wallMs()) return undefined;
      const input = upgrade === undefined ? row : await runOutside(() => upgrade(row));
      return { line, row: await format.encode(input), expiresAtMs };
    } catch (error) {
      throw this.#nameLine(error, line);
    }
  }

  async #write(batch: readonly ImportedRow[]): Promise<void> {
    const nowMs = this.#table.bucket.clock.wallMs();
    const rows = batch.map(({ row, expiresAtMs }) => {
      if (expiresAtMs === undefined) return row;
      return {
        ...row,
        ttlMs: Number.isFinite(expiresAtMs) ? Math.max(1, Math.ceil(expiresAtMs - nowMs)) : 0,
      };
    });
    const before = this.#writtenRows;
    try {
      await this.#writer.set(rows, undefined, this.#options, (count) => {
        this.#writtenRows += count;
      });
    } catch (error) {
      const rest = batch.slice(this.#writtenRows - before);
      if (!(error instanceof QuoinError)) throw error;
      const cause = this.#writtenRows > before ? error.cause : error;
      if (rest.length === 1 || !mayBeAboutRow(error)) throw this.#nameLine(cause, rest[0]!.line);
      await this.#write(rest.slice(0, rest.length >> 1));
      await this.#write(rest.slice(rest.length >> 1));
    }
  }

  #nameLine(error: unknown, line: number): QuoinError {
    const { code, remedy, issues } = error instanceof QuoinError ? error : toFormatError('');
    const outcome = line > 1 ? '; the lines before it are imported' : '';
    const named = new QuoinError(code, `line ${line}: ${asError(error).message}${outcome}`, {
      cause: error,
      remedy:
        error instanceof QuoinError ? remedy : "Correct the line or the table's upgrade, and import again.",
      issues,
      ...(line > 1 && { hasTakenEffect: true }),
    });
    const { key, duplicate } = error instanceof QuoinError ? error : named;
    return Object.assign(named, key !== undefined && { key }, duplicate !== undefined && { duplicate });
  }
}
