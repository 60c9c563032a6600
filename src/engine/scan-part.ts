/**
 * Scans records until `isFull` says that there are enough. At least one record is visited, and keys with the same key hash are
 * never separated.
 */

import type { EngineRecord } from './record.js';
import type { Engine } from './types.js';

/** Returns the key hash to continue with, or `toKeyHash` when all records have been visited. */
export function scanPart(
  engine: Pick<Engine, 'scan'>,
  fromKeyHash: number,
  toKeyHash: number,
  isFull: () => boolean,
  visit: (key: Buffer, record: EngineRecord) => void,
): number {
  let lastKeyHash = -1;
  let nextKeyHash = toKeyHash;
  engine.scan(fromKeyHash, toKeyHash, (keyHash, key, record) => {
    if (lastKeyHash !== -1 && keyHash !== lastKeyHash && isFull()) {
      nextKeyHash = keyHash;
      return false;
    }
    lastKeyHash = keyHash;
    visit(key, record);
    return true;
  });
  return nextKeyHash;
}
