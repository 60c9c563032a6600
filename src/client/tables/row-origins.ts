/** Finds out from which part of a stored row each part of an updated row comes. */
import { getOwnField, getTypeTag, hasFields, toContent } from '../json/values.js';

/** A part of a row before an update. */
export interface RowOrigin {
  readonly stored: unknown;
  readonly read: unknown;
}

/** The proven origins of elements, by the array in which they are read. */
export type ElementPairs = ReadonlyMap<unknown, RowOrigin[]>;

export function findFieldOrigin({ stored = {}, read }: RowOrigin, name: string): RowOrigin | undefined {
  return hasFields(stored) && hasFields(read) && Object.hasOwn(read, name)
    ? { stored: getOwnField(stored, name), read: read[name] }
    : undefined;
}

/** Without pairs for the array, this guesses by position. */
export function listElementOrigins({ stored, read }: RowOrigin, pairs?: ElementPairs): RowOrigin[] {
  const paired = pairs?.get(read);
  if (paired !== undefined) return paired;
  return Array.isArray(stored) && Array.isArray(read) && stored.length === read.length
    ? read.map((item: unknown, at) => ({ stored: stored[at] as unknown, read: item }))
    : [];
}

/** Returns the origin of each object in `value`, which must still equal `origin.read`. */
export function mapOrigins(
  value: unknown,
  origin: RowOrigin | undefined,
  pairs?: ElementPairs,
  origins = new Map<unknown, RowOrigin>(),
): Map<unknown, RowOrigin> {
  if (origin === undefined || typeof value !== 'object' || value === null || origins.has(value))
    return origins;
  origins.set(value, origin);
  if (Array.isArray(value))
    for (const [at, element] of listElementOrigins(origin, pairs).entries())
      mapOrigins(value[at], element, pairs, origins);
  else if (hasFields(value))
    for (const [name, field] of Object.entries(value))
      mapOrigins(field, findFieldOrigin(origin, name), pairs, origins);
  return origins;
}

/** Returns a text that equal values share, whatever the order of their fields. */
export function toContentKey(value: unknown, ancestors: readonly object[] = []): string {
  if (typeof value === 'string') return JSON.stringify(value);
  if (typeof value !== 'object' || value === null) return String(value);
  if (ancestors.includes(value)) return 'cycle';
  const fields = Object.entries(toContent(value, getTypeTag(value)))
    .filter(([, field]) => field !== undefined)
    .map(([name, field]) => `${name}:${toContentKey(field, [...ancestors, value])}`);
  return `{${fields.sort().join()}}`;
}

const listFieldKeys = (value: unknown): string[] =>
  hasFields(value) ? Object.entries(value).map((field) => toContentKey(field)) : [];

function groupOrigins(origins: Iterable<RowOrigin>, listKeys: (read: unknown) => string[]) {
  const groups = new Map<string, RowOrigin[]>();
  for (const origin of origins)
    for (const key of listKeys(origin.read)) {
      if (!groups.has(key)) groups.set(key, []);
      groups.get(key)!.push(origin);
    }
  return groups;
}

/** Returns the origin that shares most of its distinctive fields, such as an id, with the element. */
function findMostSimilar(
  element: unknown,
  byField: ReadonlyMap<string, RowOrigin[]>,
  atPosition: RowOrigin | undefined,
): RowOrigin | undefined {
  const votes = new Map([[atPosition, 0]]);
  for (const key of listFieldKeys(element)) {
    const group = byField.get(key);
    if (group?.length === 1) votes.set(group[0], (votes.get(group[0]) ?? 0) + 1);
  }
  return [...votes].reduce((best, next) => (next[1] > best[1] ? next : best))[0];
}

/** Matches the elements of an array with its former ones: by identity, by content, by single fields, and then by position. */
export function matchElements(
  elements: readonly unknown[],
  former: readonly RowOrigin[],
  byIdentity: ReadonlyMap<unknown, RowOrigin>,
): (RowOrigin | undefined)[] {
  const matches = Array.from(elements, (element) => byIdentity.get(element));
  const taken = new Set(matches.map((match) => match?.read));
  const free = new Set(former.filter(({ read }) => !taken.has(read)));
  const byContent = groupOrigins([...free].reverse(), (read) => [toContentKey(read)]);
  for (const [at, element] of elements.entries()) {
    const match = matches[at] ?? byContent.get(toContentKey(element))?.pop();
    if (match !== undefined && free.delete(match)) matches[at] = match;
  }
  const byField = groupOrigins(free, listFieldKeys);
  return matches.map(
    (match, at) =>
      match ?? findMostSimilar(elements[at], byField, free.has(former[at]!) ? former[at] : undefined),
  );
}
