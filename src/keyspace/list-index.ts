/**
 * Finds the elements of one list by their values, for a script that removes many of them one by one. Job queues do so with their
 * stalled jobs, and a search of the list for each would take quadratic time.
 *
 * Invariants:
 * - an index lives only as long as a trial, in which nothing is undone, repaired or moved;
 * - it may name elements that have been removed since, but a write to the list discards it.
 */
import { countSharedBytes } from '../base/encoding/short-bytes.js';

/** Shorter searches do not count, so that they cannot displace the index of a long list. */
const MIN_VISITS = 64;
/** These two bound the index to some 60 MB. */
const MAX_ELEMENTS = 200_000;
const MAX_VALUE_BYTES = 128;

interface IndexedList {
  readonly length: number;
  walk(visitor: (element: { readonly name: Buffer; readonly value: Buffer }) => boolean): void;
}

interface SearchedList {
  /** The key prefix of the list's elements. */
  readonly prefix: Buffer;
  visitCount: number;
  /** The names of the elements by their values. */
  names: Map<string, Buffer | 'several'> | undefined;
}

export class ListIndex {
  #searched: SearchedList | undefined;

  /** Records that a search without the index has visited this many elements. */
  noteSearch(prefix: Buffer, visitCount: number): void {
    if (visitCount < MIN_VISITS) return;
    if (this.#searched?.prefix.equals(prefix) === true) this.#searched.visitCount += visitCount;
    else this.#searched = { prefix, visitCount, names: undefined };
  }

  noteWrite(elementKey: Buffer): void {
    const prefix = this.#searched?.prefix;
    if (prefix !== undefined && countSharedBytes(elementKey, prefix) === prefix.length)
      this.#searched = undefined;
  }

  /** Returns the name of the only element that can have this value, or none. Returns undefined when the list must be searched. */
  find(prefix: Buffer, list: IndexedList, value: Buffer): Buffer[] | undefined {
    const searched = this.#searched;
    if (searched?.prefix.equals(prefix) !== true || value.length > MAX_VALUE_BYTES) return undefined;
    // The index is built only after searches have cost as much as building it does.
    if (searched.visitCount < list.length || list.length > MAX_ELEMENTS) return undefined;
    searched.names ??= indexNames(list);
    const name = searched.names.get(value.toString('latin1'));
    if (name === undefined) return [];
    return name === 'several' ? undefined : [name];
  }
}

function indexNames(list: IndexedList): Map<string, Buffer | 'several'> {
  const names = new Map<string, Buffer | 'several'>();
  list.walk(({ name, value }) => {
    if (value.length > MAX_VALUE_BYTES) return true;
    const text = value.toString('latin1');
    names.set(text, names.has(text) ? 'several' : name);
    return true;
  });
  return names;
}
