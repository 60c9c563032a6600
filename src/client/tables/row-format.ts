/**
 * Converts rows to the fields that are stored.
 *
 * Invariants:
 * - a field of the key or of a declared index is stored as it is read, because writers index what is stored;
 * - a write keeps the top-level fields that its schema ignores, because newer code may have written them.
 */
import { QuoinError } from '../../base/errors.js';
import { JsonFormat } from '../json/json-format.js';
import type { JsonOptions } from '../json/options.js';
import type { StandardSchema } from '../json/standard-schema.js';
import { distinguishFromSummary } from '../json/summaries.js';
import { findDifferingPath } from '../json/values.js';
import { parseStoredFields, type StoredFields, type TableLayout } from './layout.js';
import { checkKeyDate, toKeyScalar } from './tuples.js';

export interface EncodedRow {
  readonly id: string;
  readonly stored: StoredFields;
  /** What a read of the row returns. */
  readonly value: object;
}

export function toRowBytes(stored: StoredFields): Buffer {
  return Buffer.from(distinguishFromSummary(JSON.stringify(stored)));
}

export class RowFormat {
  readonly options: JsonOptions;
  readonly #layout: TableLayout;
  readonly #json: JsonFormat<unknown, object>;

  constructor(
    layout: TableLayout,
    schema: StandardSchema<unknown, object>,
    { upgrade, onInvalid }: JsonOptions,
  ) {
    this.options = { onInvalid, ...(upgrade !== undefined && { upgrade }) };
    this.#layout = layout;
    this.#json = new JsonFormat(schema, this.options);
  }

  decode(id: string, bytes: Buffer): Promise<object> {
    return this.#json.decode(this.#layout.rowPrefix + id, bytes);
  }

  /** Rejects with WRONG_ARGUMENTS. */
  async encode(input: unknown): Promise<EncodedRow> {
    const { name, key, indexes } = this.#layout;
    const bytes = Buffer.from(await this.#json.encode(`table:${name}`, input));
    const value = await this.decode('', bytes);
    let stored = parseStoredFields(bytes);
    // A schema may normalize a field, such as the case of an address. Any field can get an index later.
    for (const [field, read] of Object.entries(value)) {
      const isIndexed = key.includes(field) || indexes.some(({ fields }) => fields.includes(field));
      if (isIndexed) checkKeyDate(read);
      if (toKeyScalar(read) === toKeyScalar(stored[field])) continue;
      const normalized = { ...stored, [field]: toKeyScalar(read) };
      if (await this.#readsAs(normalized, value)) stored = normalized;
      else if (isIndexed)
        throw new QuoinError(
          'WRONG_ARGUMENTS',
          `the schema of table '${name}' changes the field ${field} at each read, so it cannot be in a key or an index`,
        );
    }
    return { id: this.#layout.toId(stored), stored, value };
  }

  /** Returns a stored row in today's form, as input for the schema. */
  async upgrade(bytes: Buffer): Promise<unknown> {
    const stored = parseStoredFields(bytes);
    return this.options.upgrade === undefined ? stored : await this.options.upgrade(stored);
  }

  /** Adds the fields of the replaced row that make no difference to this schema. */
  async keepUnknownFields(row: EncodedRow, replaced: Buffer): Promise<StoredFields> {
    let { stored } = row;
    // A row on which `upgrade` fails must remain replaceable.
    const old = await this.upgrade(replaced).catch(() => parseStoredFields(replaced));
    for (const [field, value] of Object.entries((old ?? {}) as StoredFields)) {
      if (Object.hasOwn(stored, field)) continue;
      const extended = { ...stored, [field]: value };
      if (await this.#readsAs(extended, row.value)) stored = extended;
    }
    return stored;
  }

  #readsAs(stored: StoredFields, expected: object): Promise<boolean> {
    return this.decode('', toRowBytes(stored)).then(
      (value) => findDifferingPath(expected, value) === undefined,
      () => false,
    );
  }
}
