/** Prepares changes with large values for a reader: omitted values are looked up again, and the size of the reply is bounded. */
import { LIMITS } from '../../base/limits.js';
import type { KeyChangeRecord } from '../../keyspace/change.js';
import {
  type HistoryPart,
  hasLargeValue,
  keepLastPerKey,
  omitValue,
  sizeOfChange,
} from './change-history.js';

/** Returns the value of a put if the key still has its version. */
export type FindValue = (change: KeyChangeRecord) => Buffer | undefined;

/** Fills in omitted values where possible. The result may end earlier than `part`, but never in the middle of a version. */
export function fillValues(part: HistoryPart, maxBytes: number, findValue?: FindValue): HistoryPart {
  const { changes } = part;
  if (!changes.some((change) => change.isValueOmitted === true || hasLargeValue(change))) return part;
  const filled: KeyChangeRecord[] = [];
  let sizeBytes = 0;
  let end = 0;
  while (end < changes.length && sizeBytes <= maxBytes) {
    const first = end;
    while (changes[end]?.version === changes[first]!.version) end++;
    for (let change of keepLastPerKey(changes.slice(first, end))) {
      const value = change.isValueOmitted === true ? findValue?.(change) : undefined;
      if (value !== undefined) change = { ...change, value, isValueOmitted: false };
      // One transaction can copy a large value many times, and a message between nodes has a limit.
      if (hasLargeValue(change) && sizeBytes + change.value.length > LIMITS.maxPeerResponseBytes)
        change = omitValue(change);
      filled.push(change);
      sizeBytes += sizeOfChange(change);
    }
  }
  return { changes: filled, isAll: part.isAll && end === changes.length };
}
