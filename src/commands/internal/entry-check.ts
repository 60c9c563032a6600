/**
 * Confirms on a node that a row has the values of an index's entry, so that a count need not send it.
 *
 * Invariant: it confirms only what the client would accept (`client/tables/indexes/follower.ts`). The client judges the rest.
 */
import { type CountedIndex, encodeScalar, NULL_PART } from '../../base/encoding/key-scalars.js';

export interface EntryCheck {
  /** Returns the id with which the key of an entry ends. It is empty for a unique value. */
  parseId(key: string): string;
  confirms(key: string, id: string, row: Buffer): boolean;
}

function tryParse(json: Buffer): unknown {
  try {
    return JSON.parse(json.toString('utf8'));
  } catch {
    return undefined;
  }
}

function hasFields(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function isCountedIndex(value: unknown): value is CountedIndex {
  if (!hasFields(value)) return false;
  const { paths, isUnique, nullsFrom } = value;
  const isPath = (path: unknown): boolean =>
    Array.isArray(path) && path.every((step) => step === null || typeof step === 'string');
  return (
    Array.isArray(paths) &&
    paths.every(isPath) &&
    typeof isUnique === 'boolean' &&
    typeof nullsFrom === 'number'
  );
}

/** Returns the encoding of the value at the path, if `text` has it at `offset`. */
function findPart(
  value: unknown,
  path: CountedIndex['paths'][number],
  text: string,
  offset: number,
): string | undefined {
  let found = value;
  for (const [at, step] of path.entries()) {
    if (found === null && at > 0) break;
    if (step === null) {
      const rest = path.slice(at + 1);
      for (const element of Array.isArray(found) && !rest.includes(null) ? found : []) {
        const part = findPart(element, rest, text, offset);
        if (part !== undefined && part !== NULL_PART) return part;
      }
      return undefined;
    }
    if (!hasFields(found)) return undefined;
    found = Object.hasOwn(found, step) ? found[step] : null;
  }
  const part = found === null ? NULL_PART : encodeScalar(found);
  return part !== undefined && text.startsWith(part, offset) ? part : undefined;
}

/** `base` is what the keys of the index begin with. Returns undefined for a malformed description. */
export function createEntryCheck(base: string, description: Buffer): EntryCheck | undefined {
  const index = tryParse(description);
  if (!isCountedIndex(index)) return undefined;
  const { paths, isUnique, nullsFrom } = index;
  return {
    parseId(key) {
      let offset = base.length;
      for (let left = paths.length; left > 0 && offset > 0; left--) offset = key.indexOf('#', offset) + 1;
      return offset === 0 ? '' : key.slice(offset);
    },
    confirms(key, id, bytes) {
      const row = tryParse(bytes);
      let offset = base.length;
      let endsWithId = !isUnique;
      for (const [at, path] of paths.entries()) {
        const part = findPart(row, path, key, offset);
        if (part === undefined || (part === NULL_PART && at < nullsFrom)) return false;
        endsWithId ||= part === NULL_PART;
        offset += part.length;
      }
      return key.slice(offset) === (endsWithId ? id : '');
    },
  };
}
