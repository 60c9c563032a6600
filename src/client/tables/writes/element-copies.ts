/**
 * Finds out which element of an array each new object is a copy of, when the callback of `update` has returned copies.
 * Only an unchanged copy has an origin, and no two have the same.
 */
import { findDifferingPath, getOwnField, getTypeTag, hasFields, toContent } from '../../json/values.js';

interface MatchedCopies<Origin> {
  /** The origins of the copies, by their positions. */
  readonly origins: ReadonlyMap<number, Origin>;
  /** Origins whose copy may as well be the changed copy of the element that was in its place. */
  readonly doubtful: readonly Origin[];
}

/** Returns a text that equal values share, whatever the order of their fields. */
function toContentKey(value: unknown, ancestors: readonly object[] = []): string {
  if (typeof value === 'string') return JSON.stringify(value);
  if (typeof value !== 'object' || value === null) return String(value);
  if (ancestors.includes(value)) return 'cycle';
  const fields = Object.entries(toContent(value, getTypeTag(value)))
    .filter(([, field]) => field !== undefined)
    .map(([name, field]) => `${name}:${toContentKey(field, [...ancestors, value])}`);
  return `{${fields.sort().join()}}`;
}

/** Returns the names of the fields in which two objects differ. */
export function listChanged(before: unknown, after: unknown): string[] {
  if (!hasFields(before) || !hasFields(after)) return [];
  return Object.keys({ ...before, ...after }).filter(
    (name) => findDifferingPath(getOwnField(before, name), getOwnField(after, name)) !== undefined,
  );
}

/** Both maps are by position. `former` has the elements that have not come back themselves. */
export function matchCopies<Origin extends { readonly read: unknown }>(
  copies: ReadonlyMap<number, unknown>,
  former: ReadonlyMap<number, Origin>,
): MatchedCopies<Origin> {
  const origins = new Map(
    former
      .entries()
      .filter(([at, { read }]) => copies.has(at) && findDifferingPath(read, copies.get(at)) === undefined),
  );
  const others = [...copies.keys()].filter((at) => !origins.has(at));
  const spare = Map.groupBy(
    former.entries().filter(([at]) => !origins.has(at)),
    ([, { read }]) => toContentKey(read),
  );
  for (const at of others) {
    const [, origin] = spare.get(toContentKey(copies.get(at)))?.shift() ?? [];
    if (origin !== undefined) origins.set(at, origin);
  }
  // Adding 1 to each of 1, 2 and 3 looks like dropping the first and appending 4.
  const findOnlyChange = (at: number): string | undefined => {
    const names = listChanged(former.get(at)?.read, copies.get(at));
    return names.length === 1 ? names[0] : undefined;
  };
  const edited = new Set(others.filter((at) => !origins.has(at)).map(findOnlyChange));
  edited.delete(undefined);
  const doubtful = others.flatMap((at) => (edited.has(findOnlyChange(at)) ? (origins.get(at) ?? []) : []));
  return { origins, doubtful };
}
