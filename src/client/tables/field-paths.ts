/** Addresses the fields of a row at any depth. A path has no positions of arrays, so `lines.price` has a value for each line. */
import { getOwnField, hasFields } from '../json/values.js';

export type FieldPath = readonly string[];

function flattenValue(value: unknown): unknown[] {
  if (Array.isArray(value)) return value.flatMap(flattenValue);
  return value === undefined ? [] : [value];
}

export function listFieldValues(row: unknown, path: FieldPath): unknown[] {
  return path.reduce(
    (values, name) => values.filter(hasFields).flatMap((value) => flattenValue(getOwnField(value, name))),
    flattenValue(row),
  );
}

/** Returns the paths of the fields directly below `path`. */
export function listChildPaths(row: unknown, path: FieldPath): FieldPath[] {
  const names = listFieldValues(row, path).flatMap((value) => (hasFields(value) ? Object.keys(value) : []));
  return [...new Set(names)].map((name) => [...path, name]);
}

/** Returns a copy in which the field has other values. JSON leaves out a field that becomes undefined. */
export function mapFieldValues<Row>(row: Row, path: FieldPath, change: (value: unknown) => unknown): Row {
  const [name, ...rest] = path;
  if (name === undefined) return change(row) as Row;
  if (Array.isArray(row)) return row.map((element: unknown) => mapFieldValues(element, path, change)) as Row;
  if (!hasFields(row) || !Object.hasOwn(row, name)) return row;
  return { ...row, [name]: mapFieldValues(row[name], rest, change) };
}

export function removeField<Row>(row: Row, path: FieldPath): Row {
  return mapFieldValues(row, path, () => undefined);
}
