/**
 * Finds a field that a schema would convert again, as one that turns euros into cents does. The store keeps the input, so a value
 * that is read and written back would change, and nothing tells such a value from a new one.
 *
 * Invariant: a schema that rejects its own output converts nothing in silence, so it passes.
 */
import {
  getPart,
  MAX_PROBES,
  type PartPath,
  type Probing,
  replaceParts,
  type SchemaProbe,
  toFieldName,
} from './probes.js';
import { findDifferingPath, getOwnField, getTypeTag, hasFields } from './values.js';

/** The elements of an array or a large record share a schema, so a few stand for all when they are probed one by one. */
const PROBED_ELEMENTS = 2;

/** Returns undefined unless both values are arrays, or both have fields. */
function listSharedNames(stored: unknown, read: unknown): PartPath | undefined {
  if (Array.isArray(stored) && Array.isArray(read)) return [...stored.keys()];
  return hasFields(stored) && hasFields(read) ? Object.keys(stored) : undefined;
}

/** Yields the paths of the stored values that are read as something else. A date and its text mean the same. */
function* listConvertedPaths(
  stored: unknown,
  read: unknown,
  path: PartPath,
  seen = new Set<unknown>(),
): Generator<PartPath> {
  if (stored === read || read === undefined || seen.has(stored)) return;
  const names = listSharedNames(stored, read);
  if (names === undefined) {
    const isSameDate = getTypeTag(read) === 'Date' && (read as Date).toJSON() === stored;
    if (!isSameDate && findDifferingPath(stored, read) !== undefined) yield path;
    return;
  }
  // A codec may support cycles.
  seen.add(stored);
  for (const name of names) {
    const [from, to] = [stored, read].map((parent) => getOwnField(parent as object, String(name)));
    if (from !== to) yield* listConvertedPaths(from, to, [...path, name], seen);
  }
}

/** Groups paths by their step at `depth`. A later element is kept only if it converts a field that the earlier ones do not. */
function selectChildren(converted: readonly PartPath[], depth: number): [string | number, PartPath[]][] {
  const children = [...Map.groupBy(converted, (path) => path[depth]!)];
  if (typeof children[0]![0] === 'string' && children.length <= MAX_PROBES) return children;
  const fields = new Set<string>();
  const selected = children.filter(([, paths], at) => {
    const known = fields.size;
    for (const path of paths) fields.add(toFieldName(path.slice(depth + 1)));
    return at < PROBED_ELEMENTS || fields.size > known;
  });
  return selected.slice(0, MAX_PROBES);
}

/**
 * Returns the name of such a field, or undefined. It first writes back the whole value. If the schema rejects that, a caller would
 * correct the rejected parts and overlook the others, so each part is then written back by itself.
 */
export function* findConversion(
  stored: unknown,
  value: unknown,
  probe: SchemaProbe,
): Probing<string | undefined> {
  const converted = [...listConvertedPaths(stored, value, [])];
  const parts = converted.length === 0 ? [] : [{ path: [] as PartPath, converted }];
  for (const [count, { path, converted }] of parts.entries()) {
    if (count === MAX_PROBES) break;
    const again = yield* probe.parse(replaceParts(stored, [path], () => getPart(value, path)));
    if (again !== undefined) {
      const changed = converted.find(
        (inner) => findDifferingPath(getPart(value, inner), getPart(again, inner)) !== undefined,
      );
      if (changed !== undefined) return toFieldName(changed);
    } else if (converted[0]!.length > path.length) {
      for (const [name, inner] of selectChildren(converted, path.length))
        parts.push({ path: [...path, name], converted: inner });
    }
  }
  return undefined;
}
