/**
 * Scans records until `isFull` says that there are enough. At least one record is visited, and keys with the same key hash are
 * never separated.
 */

import type { EngineRecord } from './record.js';
import type { Engine } from './types.js';

/** Returns the key hash to continue with, or `toToken` when all records have been visited. */
export function scanPart(
  engine: Pick<Engine, 'scan'>,
  fromToken: number,
  toToken: number,
  isFull: () => boolean,
  visit: (key: Buffer, record: EngineRecord) => void,
): number {
  let lastToken = -1;
  let nextToken = toToken;
  engine.scan(fromToken, toToken, (token, key, record) => {
    if (lastToken !== -1 && token !== lastToken && isFull()) {
      nextToken = token;
      return false;
    }
    lastToken = token;
    visit(key, record);
    return true;
  });
  return nextToken;
}
