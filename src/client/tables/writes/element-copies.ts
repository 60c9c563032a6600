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
  const origins = new Map<number, Origin>();
  const hasSameLength = copies.size === former.size;
  const formerPositions = Map.groupBy(former.keys(), (at) => toContentKey(former.get(at)!.read));
  for (const [content, positions] of Map.groupBy(copies.keys(), (at) => toContentKey(copies.get(at)))) {
    const [from, to] = [new Set(formerPositions.get(content)), new Set(positions)];
    // Equal elements keep their order. If one of them was changed, the others have probably stayed in place.
    const stayed = hasSameLength && to.size < from.size ? from.intersection(to) : new Set<number>();
    const moved = from.difference(stayed).values();
    for (const at of positions) {
      const source = stayed.has(at) ? at : moved.next().value;
      if (source !== undefined) origins.set(at, former.get(source)!);
    }
  }
  if (!hasSameLength) return { origins, doubtful: [] };
  // Adding 1 to each of 1, 2 and 3 looks like dropping the first and appending 4.
  const findOnlyChange = (at: number): string | undefined => {
    const names = listChanged(former.get(at)?.read, copies.get(at));
    return names.length === 1 ? names[0] : undefined;
  };
  const edited = new Set(
    copies
      .keys()
      .filter((at) => !origins.has(at))
      .map(findOnlyChange),
  );
  edited.delete(undefined);
  const doubtful = [...origins].flatMap(([at, origin]) => (edited.has(findOnlyChange(at)) ? origin : []));
  return { origins, doubtful };
}
