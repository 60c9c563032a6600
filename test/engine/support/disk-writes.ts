/**
 * Helpers that write to and read from disk stores. Child processes that get killed use them too, so they do not depend on the
 * test runner.
 */
import { computeKeyHash, KEY_HASH_END } from '../../../src/base/slots.js';
import type { DiskBatch, DiskStore, DiskTable, DiskWrite } from '../../../src/engine/types.js';

export function commit(store: DiskStore, batch: Partial<DiskBatch>): Promise<void> {
  return new Promise((resolve, reject) => {
    store.commit({ tables: new Map(), notes: new Map(), ...batch }, (error) =>
      error === undefined ? resolve() : reject(error),
    );
  });
}

export function writeOf(text: string, value: string | Buffer | undefined, version = 1): DiskWrite {
  const key = Buffer.from(text, 'latin1');
  const bytes = typeof value === 'string' ? Buffer.from(value) : value;
  return { keyHash: computeKeyHash(key), key, value: bytes, version, expiresAtMs: 0 };
}

/** Keys and values of a table, in order. */
export function contents(table: DiskTable): [string, string][] {
  const found: [string, string][] = [];
  table.scan(0, KEY_HASH_END, (_token, key, record) => {
    found.push([key.toString('latin1'), record.value.toString('latin1')]);
    return true;
  });
  return found;
}
