/** Reads the transfers of leadership that nodes report. */
import { asObject } from '../../base/encoding/json-values.js';
import type { LeaderTransfer } from '../../protocol/leader-transfer.js';

/** Returns undefined if a node reports no transfer, as one of release 0.8 does. */
export function parseLeaderTransfer(value: unknown): LeaderTransfer | undefined {
  const { group, log, term, from, to, reason, atMs } = asObject(value);
  if (typeof group !== 'number' || typeof log !== 'number' || typeof term !== 'number') return undefined;
  if (typeof from !== 'string' || typeof to !== 'string' || typeof reason !== 'string') return undefined;
  return typeof atMs === 'number' ? { group, log, term, from, to, reason, atMs } : undefined;
}
