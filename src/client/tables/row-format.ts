/**
 * Converts rows to the fields that are stored.
 *
 * Invariants:
 * - a field of the key or of a declared index is stored as it is read, because writers index what is stored. Only a value that
 *   `.catch` hides, and that the caller has not replaced, stays as it is in `update` and in a repair;
 * - a write keeps the top-level fields that its schema ignores in both the old and the new row, because newer code may have written
 *   them. It keeps no others.
 */

import { invariant, QuoinError } from '../../base/errors.js';
import { JsonFormat } from '../json/json-format.js';
import type { JsonOptions } from '../json/options.js';
import { runProbing } from '../json/probes.js';
import type { StandardSchema } from '../json/standard-schema.js';
import { distinguishFromSummary } from '../json/summaries.js';
import {
  alignWithOutput,
  copyPlainData,
  findDifferingPath,
  hasFields,
  isThenable,
  type RetainedFields,
  retainFields,
} from '../json/values.js';
import { runOutside } from '../transactions/outer-calls.js';
import { type FieldPath, listFieldValues, mapFieldValues, removeField } from './field-paths.js';
import type { IndexField } from './indexes/fields.js';
import {
  parseStoredFields,
  type StoredFields,
  type TableDeclaration,
  type TableLayout,
  tryParseFields,
} from './layout.js';
import { RowUpdate } from './row-update.js';
import { checkKeyDate, quoteTuple, toKeyScalar } from './tuples.js';

export interface EncodedRow {
  readonly id: string;
  readonly stored: StoredFields;
  /** What a read of the row returns. */
  readonly value: object;
  /** An imported row has its own, which overrides that of the call. 0 means no expiry. */
  readonly ttlMs?: number;
}

const PLAIN_JSON_REMEDY =
  'Rows are plain JSON. Use a schema that reads a date from text, such as z.coerce.date(); store big integers and bytes as text, and sets as arrays.';

const CALLBACK_REMEDY =
  'Let the callback return what the schema takes as its input, or call update(key, fields).';
const MIGRATION_REMEDY =
  'Then name the old field in dropped, raise version, and call prepare(). Until then, update(key, fields) works for all but a new secret.';

function parseDropped(dropped: unknown = []): string[] {
  if (Array.isArray(dropped) && dropped.every((field) => typeof field === 'string')) return [...dropped];
  throw new QuoinError('WRONG_ARGUMENTS', "dropped must be an array with names of fields, such as ['fax']");
}

function omitFields(stored: StoredFields, names: readonly string[]): StoredFields {
  const omitted = new Set(names);
  return Object.fromEntries(Object.entries(stored).filter(([name]) => !omitted.has(name)));
}

/** Returns as many names as `accepts` takes together. It usually takes all, which costs one call. */
async function selectAccepted(
  names: string[],
  accepts: (names: string[]) => Promise<boolean>,
): Promise<string[]> {
  if (names.length === 0 || (await accepts(names))) return names;
  const accepted: string[] = [];
  for (const name of names) if (await accepts([...accepted, name])) accepted.push(name);
  return accepted;
}

export function toRowBytes(stored: StoredFields): Buffer {
  return Buffer.from(distinguishFromSummary(JSON.stringify(stored)));
}

export class RowFormat {
  readonly options: JsonOptions;
  /** The fields whose values a migration may lose. */
  readonly dropped: readonly string[];
  readonly #layout: TableLayout;
  /** Stands for the key in the error of a write, because an invalid row may have none. */
  readonly #writeKey: string;
  readonly #json: JsonFormat<unknown, object>;

  constructor(
    layout: TableLayout,
    schema: StandardSchema<unknown, object>,
    { upgrade, onInvalid, dropped }: TableDeclaration,
  ) {
    this.dropped = parseDropped(dropped);
    this.options = { onInvalid, ...(upgrade !== undefined && { upgrade }) };
    this.#layout = layout;
    this.#writeKey = `table:${layout.name}`;
    const owner = `table '${layout.name}'`;
    this.#json = new JsonFormat(schema, this.options, owner, {
      isWrittenBack: true,
      nameStored: (key) => `row ${quoteTuple(key.slice(layout.rowPrefix.length))} of ${owner}`,
      remedy: PLAIN_JSON_REMEDY,
      migration: MIGRATION_REMEDY,
    });
  }

  decode(id: string, bytes: Buffer): Promise<object> {
    return this.#json.decode(this.#layout.rowPrefix + id, bytes);
  }

  /** Like `decode`, but it may throw, and makes no promise that it can do without. The schema gets `stored`, and may change it. */
  read(id: string, bytes: Buffer, stored = tryParseFields(bytes)): object | Promise<object> {
    return this.#json.decodeAtOnce(this.#layout.rowPrefix + id, bytes, stored);
  }

  /** Returns the fields of the key and the declared indexes that are not stored as they are read. */
  listStaleFields(stored: StoredFields, value: object): IndexField[] {
    return this.#layout.indexedFields.filter((field) => field.summarize(stored) !== field.summarize(value));
  }

  #toIndexableRow(stored: StoredFields, value: object): EncodedRow {
    const layout = this.#layout;
    const id = layout.toId(stored);
    for (const index of layout.indexes) layout.checkIndexable(index, stored);
    return { id, stored, value };
  }

  #toUnstableError(field: string): QuoinError {
    return new QuoinError(
      'WRONG_ARGUMENTS',
      `the schema of table '${this.#layout.name}' changes the field ${field} at each read, so it cannot be in a key or an index`,
    );
  }

  /** Stores the values of the indexed paths as they are read. */
  async #normalizePaths(input: StoredFields, value: object): Promise<StoredFields> {
    let stored = input;
    for (const field of this.#layout.indexedFields) {
      if (!field.isPath) continue;
      for (const read of field.listValues(value)) checkKeyDate(read);
      if (field.summarize(stored) === field.summarize(value)) continue;
      stored = parseStoredFields(toRowBytes(field.withValuesFrom(stored, value)));
      if (field.summarize(stored) !== field.summarize(value) || !(await this.readsAs(stored, value)))
        throw this.#toUnstableError(field.name);
    }
    return stored;
  }

  /** Rejects with WRONG_ARGUMENTS. `replaced` is the stored row that the input is made of, whose transforms are not held against it. */
  async encode(input: unknown, retained?: RetainedFields, replaced?: StoredFields): Promise<EncodedRow> {
    const { indexedFields } = this.#layout;
    const encoded = await this.#json.encodeChecked(this.#writeKey, input, retained);
    const { text, value } = encoded;
    if (text === undefined && hasFields(encoded.stored)) return this.#toIndexableRow(encoded.stored, value);
    let stored = parseStoredFields(Buffer.from(text ?? JSON.stringify(encoded.stored)));
    // A schema may normalize a field, such as the case of an address. Any field can get an index later.
    for (const [field, read] of Object.entries(value)) {
      const isIndexed = indexedFields.some(({ name, isPath }) => !isPath && name === field);
      if (isIndexed) checkKeyDate(read);
      if (toKeyScalar(read) === toKeyScalar(stored[field])) continue;
      const normalized = { ...stored, [field]: toKeyScalar(read) };
      if (await this.readsAs(normalized, value)) stored = normalized;
      else if (isIndexed) throw this.#toUnstableError(field);
    }
    if (indexedFields.some(({ isPath }) => isPath)) stored = await this.#normalizePaths(stored, value);
    invariant(
      this.listStaleFields(stored, value).every(
        ({ name, isPath }) => !(isPath || Object.keys(value).includes(name)),
      ),
      'an indexed field is stored as it is read',
    );
    const checked = await runProbing(this.#json.checkTransforms(this.#writeKey, stored, value, replaced));
    if (checked !== stored) stored = parseStoredFields(toRowBytes(checked as StoredFields));
    return this.#toIndexableRow(stored, value);
  }

  /** Rejects with WRONG_ARGUMENTS if the schema would accept its output for this row, and make something else of it. */
  async #rejectMisreading(stored: unknown, read: object): Promise<void> {
    if (findDifferingPath(stored, read) === undefined) return;
    await runProbing(this.#json.rejectConversion(this.#writeKey, stored, read));
    // If the schema rejects some of its output, the stored forms of those fields reveal whether it ignores a renamed one.
    const again =
      (await this.tryParse(copyPlainData(read))) ??
      (await this.tryParse(copyPlainData(alignWithOutput(stored, read))));
    const path = again && findDifferingPath(read, again);
    if (path !== undefined)
      throw this.#json.toTransformError(
        this.#writeKey,
        `the schema would change the field ${path.join('.')} when it is read and written back`,
      );
  }

  /** Encodes what the callback of `update` makes of a stored row. */
  async encodeUpdate(id: string, bytes: Buffer, change: (row: object) => unknown): Promise<EncodedRow> {
    const row = await this.read(id, bytes);
    const before = { stored: await this.upgrade(bytes), read: await this.decode(id, bytes) };
    await this.#rejectMisreading(before.stored, before.read);
    const update = new RowUpdate(row, before);
    const returned = change(row);
    if (isThenable(returned))
      throw new QuoinError(
        'WRONG_ARGUMENTS',
        'the callback of update must be synchronous; use get and set in a transaction',
      );
    const { input, retained } = await update.merge(returned, (merged) => this.tryParse(merged));
    const encoded = await this.encode(input, retained, parseStoredFields(bytes)).catch((error: unknown) => {
      const missesSchema = error instanceof QuoinError && error.issues !== undefined;
      throw missesSchema ? Object.assign(error, { remedy: CALLBACK_REMEDY }) : error;
    });
    // Some rows do not reveal a conversion, such as one whose price is 0.
    await runProbing(this.#json.rejectConversion(this.#writeKey, encoded.stored, encoded.value));
    return encoded;
  }

  /** Encodes a stored row with other values of some top-level fields. The other fields stay as they are stored, at any depth. */
  async encodeFields(id: string, bytes: Buffer, fields: StoredFields): Promise<EncodedRow> {
    const stored = await this.upgrade(bytes).catch(async (error: unknown) => {
      // A read names the row and `upgrade`.
      await this.decode(id, bytes);
      throw error;
    });
    const others = omitFields(Object(stored) as StoredFields, Object.keys(fields));
    // A schema may change its input, and the transaction may run again.
    const input = { ...(stored as object), ...(copyPlainData(fields) as object) };
    const row = await this.encode(input, retainFields(Object.values(others)), parseStoredFields(bytes));
    return { ...row, stored: await this.#restoreFields(row, others) };
  }

  /** Encoding stores the fallback of `.catch`, which would erase a value that only newer code understands. */
  async #restoreFields({ stored, value }: EncodedRow, others: StoredFields): Promise<StoredFields> {
    const { key } = this.#layout;
    let restored = stored;
    for (const [field, old] of Object.entries(others)) {
      if (old === undefined || key.includes(field) || !Object.hasOwn(value, field)) continue;
      if (findDifferingPath(old, stored[field]) === undefined) continue;
      const row = { ...restored, [field]: old };
      if (await this.#makesStale(row, field, value)) continue;
      const read = (await this.decode('', toRowBytes(row)).catch(() => undefined)) as
        | StoredFields
        | undefined;
      // An object may have gained a default that differs at each read, and that has to be stored.
      const needsDefault =
        typeof old === 'object' &&
        old !== null &&
        findDifferingPath((value as StoredFields)[field], read?.[field]) !== undefined;
      if (read !== undefined && !needsDefault) restored = row;
    }
    return restored;
  }

  /** Returns whether an index would miss the row because of this top-level field, although no `.catch` hides its value. */
  async #makesStale(row: StoredFields, name: string, value: object): Promise<boolean> {
    for (const field of this.#layout.indexedFields) {
      if (field.names[0] !== name || (field.isPath && field.summarize(row) === field.summarize(value)))
        continue;
      if (!(await this.hasFallback(row, field, value, new Set(field.listValues(row).map(toKeyScalar)))))
        return true;
    }
    return false;
  }

  /** Like `ignoresField`. An array may have a fallback for some elements, so those in `kept` need not be one. */
  async hasFallback(
    input: unknown,
    field: IndexField,
    output: object,
    kept: ReadonlySet<unknown> = new Set(),
  ): Promise<boolean> {
    if (!field.isArray) return await this.ignoresField(input, field.names, output);
    for (const invalid of [Symbol('invalid'), Number.NaN]) {
      const read = await this.tryParseWith(input, field, invalid);
      if (read === undefined) return false;
      const allowed = kept.union(new Set(field.listValues(read).map(toKeyScalar)));
      if (!field.listValues(output).every((element) => allowed.has(toKeyScalar(element)))) return false;
    }
    return true;
  }

  /** Returns whether `output` has a fallback in this field: the schema makes the same of values that fit no type. */
  async ignoresField(input: unknown, path: FieldPath, output: object): Promise<boolean> {
    // A coercion to a boolean takes both, but tells them apart.
    for (const invalid of [Symbol('invalid'), Number.NaN]) {
      const read = await this.tryParse(copyPlainData(mapFieldValues(input, path, () => invalid)));
      if (read === undefined) return false;
      if (findDifferingPath(listFieldValues(read, path), listFieldValues(output, path)) !== undefined)
        return false;
    }
    return true;
  }

  /** Like `tryParse`, with one value in the field. A schema may reject an array of one element, as if it checks a sum of them. */
  async tryParseWith(input: unknown, field: IndexField, value: unknown): Promise<StoredFields | undefined> {
    const output = await this.tryParse(copyPlainData(field.withValue(input, value)));
    if (output !== undefined || !field.isArray) return output;
    const repeated = await this.tryParse(copyPlainData(field.withValueInAll(input, value)));
    if (repeated !== undefined) return repeated;
    // The elements may have to be distinct. The value can equal only one of them, so one of two positions fits.
    for (const at of [0, 1]) {
      const mixed = await this.tryParse(copyPlainData(field.withValueAt(input, at, value)));
      const read = mixed && field.findAddedValue(mixed, field.withValueAt(input, at, undefined));
      if (read !== undefined) return field.withValue(mixed, read);
    }
    return undefined;
  }

  /** Resolves to the schema's output without `upgrade`, or to undefined if the schema rejects the input. */
  tryParse(input: unknown): Promise<StoredFields | undefined> {
    return this.#json.tryParse(input) as Promise<StoredFields | undefined>;
  }

  /** Encodes a stored row in today's form. Rejects with `InvalidValueError` if it cannot be read. */
  async encodeAgain(id: string, bytes: Buffer, keepsNestedFields: boolean): Promise<EncodedRow> {
    await this.decode(id, bytes);
    const input = await this.upgrade(bytes);
    const row = await this.encode(
      input,
      keepsNestedFields ? retainFields(input) : undefined,
      parseStoredFields(bytes),
    );
    const stored = await this.keepUnknownFields(row, bytes);
    // A field that no read shows must not keep the row in an index.
    const stale = this.listStaleFields(stored, row.value).filter(
      ({ name }) => !this.#layout.key.includes(name),
    );
    const topLevel = stale.filter(({ isPath }) => !isPath).map(({ name }) => name);
    let kept = omitFields(stored, await this.#selectIgnored(stored, topLevel, row.value));
    const nested = stale.filter(({ isPath }) => isPath).map(({ names }) => names);
    for (const path of [...nested, ...this.dropped.map((field) => field.split('.'))]) {
      if (listFieldValues(row.value, path).length > 0) continue;
      const without = parseStoredFields(toRowBytes(removeField(kept, path)));
      const isRemoved = findDifferingPath(without, kept) !== undefined;
      if (isRemoved && (await this.readsAs(without, row.value))) kept = without;
    }
    return { ...row, stored: kept };
  }

  /** Adds the fields of the replaced row that make no difference to this schema, neither there nor in the new row. */
  async keepUnknownFields(row: EncodedRow, replaced: Buffer): Promise<StoredFields> {
    // A row on which `upgrade` fails must remain replaceable.
    const old = ((await this.upgrade(replaced).catch(() => parseStoredFields(replaced))) ??
      {}) as StoredFields;
    const absent = Object.keys(old).filter((field) => !Object.hasOwn(row.stored, field));
    if (absent.length === 0) return row.stored;
    const extend = (fields: readonly string[]): StoredFields => ({
      ...row.stored,
      ...Object.fromEntries(fields.map((field) => [field, old[field]])),
    });
    const unknown = await this.#selectUnknown(old, absent);
    const stored = extend(await selectAccepted(unknown, (fields) => this.readsAs(extend(fields), row.value)));
    invariant(
      Object.keys(row.stored).every((field) => Object.is(stored[field], row.stored[field])),
      'a kept field replaces none of the new row',
    );
    return stored;
  }

  /** Returns the fields that the schema neither shows nor uses in a row, or all if it cannot read the row. */
  async #selectUnknown(stored: StoredFields, fields: string[]): Promise<string[]> {
    const value = await this.#json.tryParse(stored);
    if (value === undefined) return fields;
    const unshown = fields.filter((field) => !Object.hasOwn(value, field));
    if (unshown.length === 0) return [];
    // A default may differ at each read, so the comparison needs a row that has its defaults.
    for (const row of [alignWithOutput(stored, value, retainFields(stored)) as StoredFields, stored])
      if (await this.#parsesAs(row, value)) return await this.#selectIgnored(row, unshown, value);
    return unshown;
  }

  #selectIgnored(stored: StoredFields, fields: string[], value: object): Promise<string[]> {
    return selectAccepted(fields, (names) => this.#parsesAs(omitFields(stored, names), value));
  }

  async #parsesAs(input: StoredFields, expected: object): Promise<boolean> {
    return findDifferingPath(expected, await this.#json.tryParse(input)) === undefined;
  }

  /** Returns a stored row in today's form, as input for the schema. */
  async upgrade(bytes: Buffer): Promise<unknown> {
    const stored = parseStoredFields(bytes);
    const { upgrade } = this.options;
    return upgrade === undefined ? stored : await runOutside(() => upgrade(stored));
  }

  readsAs(stored: StoredFields, expected: object): Promise<boolean> {
    return this.decode('', toRowBytes(stored)).then(
      (value) => findDifferingPath(expected, value) === undefined,
      () => false,
    );
  }
}
