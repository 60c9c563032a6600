/**
 * Placeholders in a damaged log for entries that cannot be read or may be out of date.
 *
 *   payload = 0xfe | kind u8 | rest
 *
 *   kind 0, unconfirmed: another value may have been decided; the rest is the content of an earlier record, if there is one
 *   kind 1, unreadable: the value that was proposed for this index, which is unknown
 *
 * No other entry begins with 0xfe. Placeholders occur only in logs where a single value is ever proposed for each index
 * (`LogProtocol.ownedIndexes`), up to the index that the node's state reflects.
 */
const MARK = 0xfe;
// The records in `test/levels` list kind 0 under this name.
const KIND = { doubtful: 0, unreadable: 1 } as const;
const HEADER_BYTES = 2;
const NOTHING = Buffer.alloc(0);

export function markUnconfirmed(payload: Buffer): Buffer {
  return Buffer.concat([Buffer.from([MARK, KIND.doubtful]), payload]);
}

/** The placeholder for an entry whose proposed value was decided, but whose content is unknown. */
export const UNREADABLE_ENTRY = Buffer.from([MARK, KIND.unreadable]);

/** Returns whether the entry is a placeholder whose value may or may not have been decided. */
export function isUnconfirmed(payload: Buffer): boolean {
  return payload[0] === MARK && payload[1] === KIND.doubtful;
}

export function isUnreadable(payload: Buffer): boolean {
  return payload[0] === MARK && payload[1] === KIND.unreadable;
}

/** The known part of the entry's value. */
export function stripPlaceholder(payload: Buffer): Buffer {
  if (isUnreadable(payload)) return NOTHING;
  return isUnconfirmed(payload) ? payload.subarray(HEADER_BYTES) : payload;
}
