/**
 * Finds out which stored element of an array a schema has made each element of its output from, although it may sort, filter and convert.
 *
 * The schema reads its own output unchanged. So if as many elements have a value after the read as before, they are the same elements.
 * Such values divide the array into groups, and each group again, until the schema cannot tell the elements of a group apart.
 * A pair can still be wrong, so the caller checks how the result reads.
 */
import { hasFields } from '../../json/values.js';
import { toKeyScalar } from '../tuples.js';

export interface ElementPair {
  /** It is undefined if the schema has added the element, or if there are too many candidates. */
  readonly stored: unknown;
  /** A field of those candidates that the schema ignores. */
  readonly fieldAtRisk?: string | undefined;
}

interface Element {
  readonly position: number;
  readonly value: unknown;
  /** The name of each field at any depth, by its path. A path has no positions, because the schema may sort inner arrays too. */
  readonly names: Map<string, string>;
  /** Each trait is a path with its value, as it is and without what trimming, a change of case, a coercion or a sort changes. */
  readonly traits: Map<string, { readonly path: string; readonly isExact: boolean }>;
}

interface Group {
  readonly stored: readonly Element[];
  readonly read: readonly Element[];
}

interface TraitUse {
  /** How many elements of the group have the trait before and after the read. */
  readonly stored: number;
  readonly read: number;
  /** Whether each stored element has another value in this field. */
  readonly isKey: boolean;
  /** Whether the schema may have added this field to some elements. */
  readonly mayBeDefault: boolean;
}

/** Returns whether a trait shows which elements are the same. */
type Division = (use: TraitUse) => boolean;

const DIVISIONS: readonly Division[] = [({ stored, read }) => stored === read];
/** A dropped element can make up for one that has got its value from the schema, so the surest way comes first. */
const DIVISIONS_AFTER_DROPS: readonly Division[] = [
  ({ stored, read, isKey }) => stored === read && isKey,
  ({ stored, read, mayBeDefault }) => stored === read && !mayBeDefault,
  ({ stored, read, mayBeDefault }) => stored >= read && !mayBeDefault,
  ({ stored, read }) => stored >= read,
];

function fold(value: unknown): string {
  const text = String(typeof value === 'bigint' ? value : toKeyScalar(value)).trim();
  const number = /^\d{4}-\d\d/.test(text) ? Date.parse(text) : Number(text);
  return Number.isNaN(number) ? text.toLowerCase() : String(number);
}

/** Fields outside `storedPaths` say nothing about a pair, and may lead into a cycle. */
function describe(value: unknown, position: number, storedPaths?: ReadonlySet<string>): Element {
  const element: Element = { position, value, names: new Map(), traits: new Map() };
  const visit = (part: unknown, path: string): void => {
    if (hasFields(part) || (Array.isArray(part) && part.some((item) => toKeyScalar(item) === undefined)))
      for (const [name, child] of Object.entries(part)) {
        const childPath = `${path}/${Array.isArray(part) ? '' : JSON.stringify(name)}`;
        if (storedPaths?.has(childPath) === false) continue;
        element.names.set(childPath, Array.isArray(part) ? '' : name);
        visit(child, childPath);
      }
    else {
      const values: unknown[] = Array.isArray(part) ? part : [part];
      element.traits.set(`${path}=${JSON.stringify(values.map(toKeyScalar))}`, { path, isExact: true });
      element.traits.set(`${path}~${values.map(fold).sort().join()}`, { path, isExact: false });
    }
  };
  visit(value, '');
  return element;
}

function countKeys(maps: readonly ReadonlyMap<string, unknown>[]): Map<string, number> {
  const counts = new Map<string, number>();
  for (const map of maps) for (const key of map.keys()) counts.set(key, (counts.get(key) ?? 0) + 1);
  return counts;
}

/** Returns smaller groups, or only one if no value divides the elements. */
function divide({ stored, read }: Group, isTelling: Division): Group[] {
  const count = (part: 'names' | 'traits') =>
    [countKeys(stored.map((one) => one[part])), countKeys(read.map((one) => one[part]))] as const;
  const [storedTraits, readTraits] = count('traits');
  const [storedPaths, readPaths] = count('names');
  const repeatedPaths = new Set(
    stored.flatMap(({ traits }) =>
      [...traits].flatMap(([trait, { path }]) => (storedTraits.get(trait) === 1 ? [] : path)),
    ),
  );
  const toKey = ({ traits }: Element): string => {
    const telling = [...traits].filter(([trait, { path, isExact }]) => {
      // A schema that removes duplicates may have kept the one in another case.
      if (!readTraits.has(trait) || (isExact && stored.length > read.length)) return false;
      const isInAll = storedPaths.get(path) === stored.length;
      return isTelling({
        stored: storedTraits.get(trait) ?? 0,
        read: readTraits.get(trait) ?? 0,
        isKey: isInAll && !repeatedPaths.has(path),
        mayBeDefault: !isInAll && readPaths.get(path) === read.length,
      });
    });
    return JSON.stringify(telling.map(([trait]) => trait).sort());
  };
  const [before, after] = [Map.groupBy(stored, toKey), Map.groupBy(read, toKey)];
  const groups = [...new Set([...before.keys(), ...after.keys()])].map((key) => ({
    stored: before.get(key) ?? [],
    read: after.get(key) ?? [],
  }));
  if (groups.every((group) => group.stored.length >= group.read.length)) return groups;
  // An element without a candidate may come from any group that has one to spare.
  const isEven = (group: Group): boolean => group.stored.length === group.read.length;
  const uneven = groups.filter((group) => !isEven(group));
  const collect = (side: keyof Group): Element[] =>
    uneven.flatMap((group) => group[side]).sort((one, other) => one.position - other.position);
  return [...groups.filter(isEven), { stored: collect('stored'), read: collect('read') }];
}

function findParts(group: Group): Group[] | undefined {
  const { stored, read } = group;
  if (stored.length + read.length <= 2) return undefined;
  return (stored.length > read.length ? DIVISIONS_AFTER_DROPS : DIVISIONS)
    .values()
    .map((division) => divide(group, division))
    .find((parts) => parts.length > 1);
}

/** Returns the pairs of a group that no value divides. A sort keeps the order of elements that it cannot tell apart. */
function pairInOrder({ stored, read }: Group): ElementPair[] {
  if (stored.length === read.length) return stored.map(({ value }) => ({ stored: value }));
  const readPaths = countKeys(read.map(({ names }) => names));
  const findIgnored = ({ names }: Element): string | undefined =>
    names.entries().find(([path, name]) => name !== '' && !readPaths.has(path))?.[1];
  // If enough objects have no ignored fields, the others may be those that the schema drops.
  const complete = stored.filter((one) => one.names.size > 0 && findIgnored(one) === undefined);
  if (complete.length >= read.length) return read.map((_, at) => ({ stored: complete[at]?.value }));
  const fieldAtRisk = stored.map(findIgnored).find((name) => name !== undefined);
  return read.map(() => ({ stored: undefined, fieldAtRisk }));
}

/** Returns whether the schema has only added or stripped fields, or made dates. */
function isInPlace(stored: unknown, read: unknown): boolean {
  if (Array.isArray(stored) && Array.isArray(read))
    return stored.length === read.length && stored.every((element, at) => isInPlace(element, read[at]));
  if (hasFields(stored) && hasFields(read))
    return Object.keys(read).every(
      (name) => !Object.hasOwn(stored, name) || isInPlace(stored[name], read[name]),
    );
  return stored === read || stored === toKeyScalar(read);
}

/** Returns a pair for each element that was read. No stored element is in two pairs. */
export function pairElements(stored: readonly unknown[], read: readonly unknown[]): ElementPair[] {
  if (isInPlace(stored, read)) return stored.map((element) => ({ stored: element }));
  const elements = stored.map((value, at) => describe(value, at));
  const storedPaths = new Set(elements.flatMap(({ names }) => [...names.keys()]));
  const groups: Group[] = [
    { stored: elements, read: read.map((value, at) => describe(value, at, storedPaths)) },
  ];
  const pairs: ElementPair[] = [];
  for (let group = groups.pop(); group !== undefined; group = groups.pop()) {
    if (group.read.length === 0) continue;
    const parts = findParts(group);
    if (parts !== undefined) for (const part of parts) groups.push(part);
    else for (const [at, pair] of pairInOrder(group).entries()) pairs[group.read[at]!.position] = pair;
  }
  return pairs;
}
