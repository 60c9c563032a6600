/** Finds out which stored element of an array a schema has made each element of its output from. */
import { getOwnField, getTypeTag, hasFields } from '../../json/values.js';
import { toKeyScalar } from '../tuples.js';

/** The search for the elements that a schema has moved takes quadratic time. */
const MAX_SEARCHED_ELEMENTS = 200;

const isSameScalar = (stored: unknown, read: unknown): boolean => toKeyScalar(stored) === toKeyScalar(read);

/** Also accepts what trimming, a change of case or a coercion makes of the stored value. */
function isSimilarScalar(stored: unknown, read: unknown): boolean {
  if (getTypeTag(read) === 'Date') return isSameScalar(new Date(toKeyScalar(stored) as string), read);
  if (typeof read === 'number' && typeof stored === 'string') return Number(stored) === read;
  const fold = (value: unknown): string => String(toKeyScalar(value)).trim().toLowerCase();
  return fold(stored) === fold(read);
}

/** Returns whether two forms of an element agree in the single values that both have. */
function isSameElement(stored: unknown, read: unknown, agrees = isSameScalar): boolean {
  if (!hasFields(stored) || !hasFields(read)) return false;
  return Object.entries(read).every(
    ([name, field]) => !Object.hasOwn(stored, name) || agrees(stored[name], field),
  );
}

/** Returns whether the stored part has all that was read, at any depth, so that the schema has only stripped fields. */
function contains(stored: unknown, read: unknown): boolean {
  if (Array.isArray(stored) && Array.isArray(read))
    return stored.length === read.length && stored.every((element, at) => contains(element, read[at]));
  if (hasFields(stored) && hasFields(read))
    return Object.entries(read).every(([name, field]) => contains(getOwnField(stored, name), field));
  return (toKeyScalar(stored) ?? stored) === (toKeyScalar(read) ?? read);
}

interface PairingStep {
  readonly matches: (stored: unknown, read: unknown) => boolean;
  readonly keepsPosition?: boolean;
}

export const isSimilarElement = (stored: unknown, read: unknown): boolean =>
  isSameElement(stored, read, isSimilarScalar);
const SIMILAR: PairingStep = { matches: isSimilarElement };
const SIMILAR_IN_PLACE: PairingStep = { matches: isSimilarElement, keepsPosition: true };

/** The surest way comes first. A way counts only if it pairs all objects, because a converted one could take the place of its twin. */
const PAIRINGS: readonly (readonly PairingStep[])[] = [
  [{ matches: contains }],
  [{ matches: isSameElement }],
  [SIMILAR_IN_PLACE],
  [SIMILAR],
  [SIMILAR_IN_PLACE, SIMILAR],
];

/**
 * Returns the stored element of each one that was read, and none twice. A schema may sort or filter an array, so an element's values
 * count for more than its position. `merge` checks the result.
 */
export function pairElements(stored: readonly unknown[], read: readonly unknown[]): readonly unknown[] {
  const isSameLength = stored.length === read.length;
  if (stored.length > MAX_SEARCHED_ELEMENTS)
    return isSameLength
      ? stored
      : read.map((part, at) => (isSimilarElement(stored[at], part) ? stored[at] : undefined));
  let pairs: unknown[] = [];
  let unpaired = new Map<number, unknown>();
  for (const steps of PAIRINGS) {
    pairs = read.map(() => undefined);
    unpaired = new Map(stored.entries());
    for (const { matches, keepsPosition } of steps)
      for (const [at, part] of read.entries()) {
        if (!hasFields(part) || pairs[at] !== undefined) continue;
        const candidates = keepsPosition === true ? [at].values() : unpaired.keys();
        const found = candidates.find((from) => matches(unpaired.get(from), part));
        // A way with one step has failed now, and the rest of its search could take quadratic time.
        if (found === undefined && steps.length === 1) break;
        if (found === undefined) continue;
        pairs[at] = stored[found];
        unpaired.delete(found);
      }
    if (read.every((part, at) => !hasFields(part) || pairs[at] !== undefined)) break;
  }
  const rest = unpaired.values();
  return isSameLength ? pairs.map((element) => element ?? rest.next().value) : pairs;
}
