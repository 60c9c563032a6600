/**
 * Tells an undo log which records it need not save. An undo ends with a key's oldest record, and the later ones would take gigabytes
 * if a transaction changes a large value thousands of times.
 */
import type { EngineRecord } from '../engine/record.js';

/** Saving a shorter value again costs less than looking up whether its key has been saved. */
const LARGE_VALUE_BYTES = 1024;

export class SavedKeys {
  /** The keys of which a large record is saved, by key space. */
  #largeKeys: Map<object, Set<string>> | undefined;

  /** Notes a record that is about to be replaced, and returns whether it must be saved. */
  add(keyspace: object, key: Buffer, record: EngineRecord | undefined): boolean {
    if (record === undefined || record.value.length < LARGE_VALUE_BYTES) return true;
    this.#largeKeys ??= new Map();
    const keys = this.#largeKeys.get(keyspace) ?? new Set<string>();
    const name = key.toString('latin1');
    if (keys.has(name)) return false;
    this.#largeKeys.set(keyspace, keys.add(name));
    return true;
  }

  clear(): void {
    this.#largeKeys = undefined;
  }
}
