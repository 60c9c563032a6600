/**
 * Encodes a row that older code has written after a migration. The row may have both an old field and its successor, and only the
 * application knows which of them is right.
 *
 * Invariants:
 * - a repair removes no stored field, and replaces a value only if an index or `upgrade` needs that;
 * - a repair replaces no value with the fallback of `.catch`, not even for an index;
 * - the repaired row is read as it was before.
 */
import { invariant, QuoinError } from '../../base/errors.js';
import { findDifferingPath, getOwnField, hasFields } from '../json/values.js';
import {
  type FieldPath,
  listChildPaths,
  listFieldValues,
  mapFieldValues,
  removeField,
} from './field-paths.js';
import type { IndexField } from './indexes/fields.js';
import { parseStoredFields, type StoredFields } from './layout.js';
import { type EncodedRow, type RowFormat, toRowBytes } from './row-format.js';
import { quoteTuple } from './tuples.js';

/** Each field costs several validations, and a row may use its fields as a map. */
const MAX_HIDDEN_FIELDS = 100;

/** Counts the rows in which each field has a value that a read does not show. */
export class HiddenFieldTally {
  readonly #rows = new Map<string, number>();

  /** Adds the fields of one row. */
  add(fields: readonly string[]): void {
    for (const field of fields)
      if (this.#rows.has(field) || this.#rows.size < MAX_HIDDEN_FIELDS)
        this.#rows.set(field, (this.#rows.get(field) ?? 0) + 1);
  }

  list(): { readonly field: string; readonly rows: number }[] {
    return [...this.#rows].map(([field, rows]) => ({ field, rows }));
  }
}

const areEqual = (one: unknown, other: unknown): boolean => findDifferingPath(one, other) === undefined;

/** Adds the fields that only `other` has, at any depth. */
function addMissingFields<Value>(value: Value, other: unknown): Value {
  if (Array.isArray(value) && Array.isArray(other) && value.length === other.length)
    return value.map((element: unknown, at) => addMissingFields(element, other[at])) as Value;
  if (!hasFields(value) || !hasFields(other)) return value === undefined ? (other as Value) : value;
  return Object.fromEntries(
    Object.keys({ ...value, ...other }).map((name) => [
      name,
      addMissingFields(getOwnField(value, name), getOwnField(other, name)),
    ]),
  ) as Value;
}

function alterValue(value: unknown): unknown {
  if (typeof value === 'boolean') return !value;
  if (typeof value === 'number') return value + 1;
  return typeof value === 'string' || value === null ? `x${value}` : value;
}

/** Equal values would not prove that `upgrade` has carried a field over, so the row is read without it and with another value. */
async function affectsRead(format: RowFormat, stored: StoredFields, path: FieldPath): Promise<boolean> {
  const read = (row: StoredFields) => format.decode('', toRowBytes(row)).catch(() => ({}));
  const first = await read(stored);
  const varied = [
    await read(removeField(stored, path)),
    await read(mapFieldValues(stored, path, alterValue)),
  ];
  // A default may differ at each read.
  const last = await read(stored);
  const differs = (row: object, name: string) => !areEqual(getOwnField(first, name), getOwnField(row, name));
  return varied.some((row) =>
    Object.keys({ ...first, ...row }).some((name) => differs(row, name) && !differs(last, name)),
  );
}

/** Returns the fields of `before` that `repaired` still has, and that a read does not show. */
async function listHiddenPaths(
  format: RowFormat,
  before: StoredFields,
  repaired: StoredFields,
  migrated: EncodedRow,
): Promise<FieldPath[]> {
  const hidden: FieldPath[] = [];
  let probes = 0;
  const visit = async (path: FieldPath): Promise<void> => {
    const kept = listFieldValues(repaired, path);
    const shown = listFieldValues(migrated.value, path);
    if (areEqual(kept, shown)) return;
    if (shown.length === 0) {
      if (++probes <= MAX_HIDDEN_FIELDS && !(await affectsRead(format, before, path))) hidden.push(path);
    } else if (kept.every(hasFields)) for (const child of listChildPaths(before, path)) await visit(child);
    else if (!areEqual(kept, listFieldValues(migrated.stored, path))) hidden.push(path);
  };
  await visit([]);
  return hidden;
}

export async function listHiddenFields(...args: Parameters<typeof listHiddenPaths>): Promise<string[]> {
  return (await listHiddenPaths(...args)).map((path) => path.join('.'));
}

/** Returns whether the row's next write would lose a value that no read shows, as when `upgrade` prefers a field's new name. */
async function isDiscarded(
  format: RowFormat,
  bytes: Buffer,
  path: FieldPath,
  value: object,
): Promise<boolean> {
  const before = parseStoredFields(bytes);
  const name = path.join('.');
  // A field that reads show has a newer value, which `upgrade` has chosen.
  if (listFieldValues(value, path).length > 0) return false;
  if (format.dropped.some((dropped) => name === dropped || name.startsWith(`${dropped}.`))) return false;
  if (areEqual(listFieldValues(before, path), listFieldValues(await format.upgrade(bytes), path)))
    return false;
  if (await affectsRead(format, before, path)) return false;
  // An earlier repair may have stored what `upgrade` makes of this value, under the new name.
  for (const successor of Object.keys(before).slice(0, MAX_HIDDEN_FIELDS)) {
    const original = removeField(before, [successor]);
    if (
      successor !== path[0] &&
      (await format.readsAs(original, value)) &&
      (await affectsRead(format, original, path))
    )
      return false;
  }
  return true;
}

/** Returns the stored fields for which the schema reads a fallback. */
async function findCaughtFields(
  format: RowFormat,
  migrated: EncodedRow,
  bytes: Buffer,
): Promise<StoredFields> {
  const input = Object(await format.upgrade(bytes)) as StoredFields;
  const caught: [string, unknown][] = [];
  for (const [name, old] of Object.entries(parseStoredFields(bytes))) {
    if (old === null || !Object.hasOwn(migrated.value, name) || areEqual(old, migrated.stored[name]))
      continue;
    if (areEqual(old, input[name]) && (await format.ignoresField(input, [name], migrated.value)))
      caught.push([name, old]);
  }
  return Object.fromEntries(caught);
}

/**
 * `migrated` is what a migration would make of the stored `bytes`. Rejects with CONDITION_FAILED if a field would have to go, now or
 * at the next write. Code that `isOutdated` itself cannot judge the latter, because it does not know the fields of newer code.
 */
export async function encodeRepairedRow(
  format: RowFormat,
  migrated: EncodedRow,
  bytes: Buffer,
  indexedFields: readonly IndexField[],
  isOutdated: boolean,
): Promise<EncodedRow> {
  const before = parseStoredFields(bytes);
  const rewritten = parseStoredFields(toRowBytes(migrated.stored));
  const after = { ...rewritten, ...(await findCaughtFields(format, migrated, bytes)) };
  const indexed = indexedFields
    .filter(({ names }) => Object.hasOwn(after, names[0]!))
    .reduce((row, field) => field.withValuesFrom(row, after), before);
  // An `upgrade` may recognize today's form by one field, and then misread a row that has only a part of that form.
  for (const stored of [addMissingFields(indexed, after), indexed, addMissingFields(after, before)]) {
    if (!areEqual(stored, after) && !(await format.readsAs(stored, migrated.value))) continue;
    invariant(
      !hasFields(before) || Object.keys(before).every((name) => stored[name] !== undefined),
      'a repair removes no stored field',
    );
    const hidden = isOutdated
      ? []
      : await listHiddenPaths(format, before, stored, { ...migrated, stored: rewritten });
    for (const path of hidden)
      if (await isDiscarded(format, bytes, path, migrated.value))
        throw new QuoinError(
          'CONDITION_FAILED',
          `row ${quoteTuple(migrated.id)} has a value in the field ${path.join('.')} that this version does not show, and that its next write would lose`,
          { remedy: 'Let upgrade prefer this field to its successor, or name it in the option dropped.' },
        );
    return { ...migrated, stored };
  }
  const removed = Object.keys(before).filter((name) => !Object.hasOwn(after, name));
  throw new QuoinError(
    'CONDITION_FAILED',
    `row ${quoteTuple(migrated.id)} needs rewrite(), because it would be misread if it kept ${removed.join(', ') || 'its old fields'}`,
  );
}
