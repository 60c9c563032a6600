/**
 * Warns of a schema that would convert its own output again, as one that turns euros into cents does. The callback of `update` gets
 * that output and returns input, and equal values can then mean different things.
 */
import { findDifferingPath, getOwnField, hasFields } from '../json/values.js';
import { warn } from '../known-options.js';

type Path = readonly string[];
/** Resolves to the schema's output, or to undefined if the schema rejects the input. */
type Parse = (input: unknown) => Promise<object | undefined>;

/** Each check costs a validation, so only this many are made for a table. */
const MAX_CHECKS = 64;
/** An application may declare a table again for each request, so the checks are counted for the schema. */
const CHECKED = new WeakMap<object, Map<string, { checks: number; readonly fields: Set<string> }>>();

const isContainer = (value: unknown): value is object => hasFields(value) || Array.isArray(value);
const followPath = (value: unknown, path: Path): unknown =>
  path.reduce((part, name) => getOwnField(Object(part) as object, name), value);

function* listConvertedPaths(stored: unknown, read: unknown, path: Path): Iterable<Path> {
  if (isContainer(stored) && isContainer(read))
    // The elements of an array share a schema, so the first few stand for all.
    for (const name of Object.keys(stored).slice(0, Array.isArray(stored) ? 2 : undefined))
      yield* listConvertedPaths(getOwnField(stored, name), getOwnField(read, name), [...path, name]);
  else if (read !== undefined && findDifferingPath(stored, read) !== undefined) yield path;
}

function replaceAt(whole: unknown, [name, ...rest]: Path, value: unknown): unknown {
  if (name === undefined) return value;
  const part = replaceAt(getOwnField(whole as object, name), rest, value);
  return Array.isArray(whole) ? whole.with(Number(name), part) : { ...(whole as object), [name]: part };
}

export async function warnOfConversions(
  table: string,
  schema: object,
  { stored, value }: { readonly stored: object; readonly value: object },
  parse: Parse,
): Promise<void> {
  const tables = CHECKED.get(schema) ?? new Map<string, { checks: number; readonly fields: Set<string> }>();
  const state = tables.get(table) ?? { checks: 0, fields: new Set() };
  if (state.checks >= MAX_CHECKS) return;
  CHECKED.set(schema, tables.set(table, state));
  state.checks++;
  for (const path of listConvertedPaths(stored, value, [])) {
    const field = path.filter((_, at) => !Array.isArray(followPath(stored, path.slice(0, at)))).join('.');
    if (state.fields.has(field)) continue;
    if (state.checks++ > MAX_CHECKS) return;
    const read = followPath(value, path);
    const again = await parse(replaceAt(stored, path, read));
    // A schema that rejects its output converts nothing in silence.
    if (again === undefined || findDifferingPath(read, followPath(again, path)) === undefined) continue;
    state.fields.add(field);
    warn(
      `table '${table}': the schema would convert the field ${field} again, so a callback of update can store a wrong value; convert it before writing, or pass fields to update (docs/develop/tables.md#what-a-write-stores)`,
    );
  }
}
