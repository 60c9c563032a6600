/**
 * Keeps an index from being used while it misses *stale* rows: those in which the schema changes an indexed value when it reads
 * them. No catalog shows that a schema has changed, so the first use of an index samples the rows.
 *
 * Invariant: a stale row is no error while a migration is due, or while rows of older code wait for their repair.
 */
import { QuoinError } from '../../../base/errors.js';
import { hasErrorCode } from '../../bucket/key-errors.js';
import { unlessAborted } from '../../signals.js';
import type { StructureBucket } from '../../transactions/structures.js';
import {
  DEFAULT_TABLE_VERSION,
  type IndexDefinition,
  parseStoredFields,
  type StoredFields,
  type TableCatalog,
  type TableLayout,
} from '../layout.js';
import { ignoreDenial, peekEntry, peekRange } from '../lookups/peek.js';
import { parseMark } from '../marks.js';
import type { RowFormat } from '../row-format.js';
import { quoteTuple, toKeyScalar } from '../tuples.js';
import { getIndexFields, type IndexField } from './fields.js';

const SAMPLED_ROWS = 100;
/** During a deploy a loop may meet many stale rows, so it asks for the marks only this often. */
const DEPLOY_RECHECK_MS = 5000;

export class StaleRowGuard {
  readonly #bucket: StructureBucket;
  readonly #layout: TableLayout;
  readonly #format: RowFormat;
  readonly #samples = new Map<IndexDefinition, Promise<void> | 'passed'>();
  #deployLastsUntilMs = Number.NEGATIVE_INFINITY;

  constructor(bucket: StructureBucket, layout: TableLayout, format: RowFormat) {
    this.#bucket = bucket;
    this.#layout = layout;
    this.#format = format;
  }

  /** Returns one of `fields` that is not stored as it is read. The fallback of `.catch` hides a value on purpose, so it is none. */
  async findStaleField(
    id: string,
    bytes: Buffer,
    fields: readonly IndexField[],
  ): Promise<string | undefined> {
    const format = this.#format;
    const value = (await format.decode(id, bytes).catch(() => undefined)) as StoredFields | undefined;
    if (value === undefined) return undefined;
    const stored = parseStoredFields(bytes);
    for (const field of fields) {
      const summary = field.summarize(stored);
      if (summary === field.summarize(value)) continue;
      const input = Object(await format.upgrade(bytes)) as StoredFields;
      const kept = new Set(field.listValues(stored).map(toKeyScalar));
      const isCaught =
        field.getScalar(stored) !== undefined &&
        summary === field.summarize(input) &&
        (field.isPath || value[field.name] !== undefined) &&
        (await format.hasFallback(input, field, value, kept));
      if (!isCaught) return field.name;
    }
    return undefined;
  }

  explain(id: string, field: string, catalog: TableCatalog): QuoinError {
    const layout = this.#layout;
    const problem = `table '${layout.name}': the schema changes the stored value of the field ${field} when it reads row ${quoteTuple(id)}`;
    if (layout.key.includes(field))
      return new QuoinError('NOT_SUPPORTED', `${problem}, so its primary key misses it`, {
        remedy: 'Delete each such row and set it again. check() lists them.',
      });
    const next = Math.max(catalog.version ?? 0, layout.version ?? 0, DEFAULT_TABLE_VERSION) + 1;
    const cure = layout.isOutdated(catalog)
      ? 'call rewrite()'
      : `declare version: ${next}, and await prepare()`;
    return new QuoinError('NOT_SUPPORTED', `${problem}, so an index would miss it; ${cure}`, {
      remedy: layout.isOutdated(catalog)
        ? 'Newer code has migrated the table. Once that code is gone, rewrite() stores the rows as this code reads them.'
        : `Declare version: ${next}, and await prepare(). It stores the rows as they are read now.`,
    });
  }

  /** Rejects with NOT_SUPPORTED if the stored row is stale in one of `fields`. Resolves to false if a deploy excuses that. */
  async rejectIfStale(
    id: string,
    fields: readonly IndexField[],
    signal: AbortSignal | undefined,
  ): Promise<boolean> {
    const [bucket, layout] = [this.#bucket, this.#layout];
    const row = await peekEntry(bucket, layout.rowPrefix + id, signal);
    const field = row && (await this.findStaleField(id, row.value, fields));
    if (field === undefined) return true;
    const marks = await peekRange(bucket, { prefix: layout.markPrefix, pageSize: SAMPLED_ROWS, signal });
    const catalog = layout.parseCatalog((await peekEntry(bucket, layout.catalogKey, signal))?.value);
    const olderVersions = [...marks.map(({ value }) => parseMark(value)), catalog.markOfAll ?? []].flat();
    if (layout.needsRewrite(catalog) || olderVersions.some(({ version }) => version < (layout.version ?? -1)))
      return false;
    // A repair may have changed the row and removed its mark between the reads.
    if ((await peekEntry(bucket, layout.rowPrefix + id, signal))?.version !== row?.version) return true;
    throw this.explain(id, field, catalog);
  }

  /** Checks a row that a read of the index has found under another value than it shows. */
  async checkFound(index: IndexDefinition, id: string, signal: AbortSignal | undefined): Promise<void> {
    const { clock } = this.#bucket;
    if (clock.monotonicMs() < this.#deployLastsUntilMs) return;
    if ((await this.rejectIfStale(id, getIndexFields(index), signal).catch(ignoreMissingRight)) !== true)
      this.#deployLastsUntilMs = clock.monotonicMs() + DEPLOY_RECHECK_MS;
  }

  /** Saves the samples, because the table is new or all its rows have been checked. */
  passAll(): void {
    for (const index of this.#layout.indexes) this.#samples.set(index, 'passed');
  }

  /** Returns undefined once the index has passed, so that later calls await nothing. */
  checkFirstUse(index: IndexDefinition, signal: AbortSignal | undefined): Promise<void> | undefined {
    let sample = this.#samples.get(index);
    if (sample === 'passed') return undefined;
    if (sample === undefined) {
      sample = this.#sample(index);
      this.#samples.set(index, sample);
    }
    return signal === undefined ? sample : unlessAborted(sample, signal);
  }

  async #sample(index: IndexDefinition): Promise<void> {
    const { rowPrefix } = this.#layout;
    try {
      const listing = peekRange(this.#bucket, { prefix: rowPrefix, pageSize: SAMPLED_ROWS });
      for (const { key, value } of (await listing.catch(ignoreDenial)) ?? []) {
        const id = key.slice(rowPrefix.length);
        if ((await this.findStaleField(id, value, getIndexFields(index))) === undefined) continue;
        if (
          (await this.rejectIfStale(id, getIndexFields(index), undefined).catch(ignoreMissingRight)) !== true
        )
          break;
      }
      this.#samples.set(index, 'passed');
    } catch (error) {
      this.#samples.delete(index);
      throw error;
    }
  }
}

/** A user who may not list the marks cannot tell a deploy from a forgotten migration. */
function ignoreMissingRight(error: unknown): undefined {
  if (!hasErrorCode(error, 'NOT_PERMITTED')) throw error;
}
