/**
 * Lists the keys of one slot through the internal command `quoin.list`. A slot is a range of key hashes, and a cursor is a key
 * hash divided by four, so the list can start and end with the slot. Its size is bounded like that of a request.
 *
 * For clients the slot of a key is always the one that `CLUSTER KEYSLOT` gives. Where the keys of a bucket live together, all of
 * them are scanned.
 */
import { LIMITS } from '../../../base/limits.js';
import { computeSlot, slotToFirstKeyHash } from '../../../base/slots.js';
import { quoinList } from '../../../commands/internal/quoin-list.js';
import { EMPTY } from '../../../keyspace/arguments.js';
import { ErrorReply } from '../../../keyspace/reply.js';
import { decodeKeyPage, encodeListArguments } from '../../operations/listing.js';
import type { ClientSession } from '../session/session.js';
import { redactListingError } from '../session/visible-listings.js';

const PAGE_KEYS = 1000;

/** Returns at most `maxCount` keys of a slot in the client's bucket that its user may read, or an error. */
export async function listKeysInSlot(
  client: ClientSession,
  slot: number,
  maxCount: number,
): Promise<Buffer[] | ErrorReply> {
  const walked = client.bucket.slot ?? slot;
  const visible = client.account.rights.findVisibleKeys(client.bucket.name);
  const keys: Buffer[] = [];
  const limit = Math.min(maxCount, LIMITS.maxArguments);
  let cursor = String(slotToFirstKeyHash(walked) / 4);
  // As an argument the cursor 0 is the start of slot 0, in a reply it is the end.
  const slotEnd = slotToFirstKeyHash(walked + 1) / 4;
  while (keys.length < limit) {
    const reply = await client.link.request(quoinList, encodeListArguments(cursor, EMPTY, PAGE_KEYS));
    if (reply instanceof ErrorReply) return redactListingError(reply, visible);
    const page = decodeKeyPage(reply);
    for (const key of page.keys) {
      if (computeSlot(key) !== slot || visible?.has(key) === false) continue;
      keys.push(key);
      if (keys.length >= limit) return keys;
    }
    if (page.cursor === undefined || Number(page.cursor) >= slotEnd) break;
    cursor = page.cursor;
  }
  return keys;
}
