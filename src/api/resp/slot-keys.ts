/**
 * Lists the keys of one slot through the internal command `quoin.list`. A slot is a range of key hashes (tokens), and a cursor is
 * a key hash divided by four, so the list can start and end with the slot. Its size is bounded like that of a request.
 *
 * For clients the slot of a key is always the one that `CLUSTER KEYSLOT` gives. Where the keys of a bucket live together, they
 * are all
 * looked at.
 */
import { LIMITS } from '../../base/limits.js';
import { firstTokenOfSlot, slotOf } from '../../base/slots.js';
import { commandByName } from '../../store/registry.js';
import { ErrorReply, type Reply } from '../../store/reply.js';
import type { ClientSession } from './session.js';
import { bulk } from './words.js';

const PAGE_KEYS = 1000;

/** At most `most` keys of a slot in the client's bucket, or an error. */
export async function keysInSlot(
  client: ClientSession,
  slot: number,
  most: number,
): Promise<Buffer[] | ErrorReply> {
  const list = commandByName('quoin.list');
  if (list === undefined) return ErrorReply.of('NOT_SUPPORTED', 'this node does not list keys');
  const walked = client.bucket.slot ?? slot;
  const keys: Buffer[] = [];
  const limit = Math.min(most, LIMITS.maxArguments);
  let cursor = String(firstTokenOfSlot(walked) / 4);
  // As an argument the cursor 0 is the start of slot 0, in a reply it is the end.
  const slotEnd = firstTokenOfSlot(walked + 1) / 4;
  while (keys.length < limit) {
    const reply: Reply = await client.link.request(list, [
      bulk(cursor),
      Buffer.alloc(0),
      bulk(String(PAGE_KEYS)),
    ]);
    if (reply instanceof ErrorReply) return reply;
    if (!Array.isArray(reply)) break;
    const [next, page] = reply as readonly Reply[];
    if (!Buffer.isBuffer(next) || !Array.isArray(page)) break;
    for (const key of page) {
      if (!Buffer.isBuffer(key) || slotOf(key) !== slot) continue;
      keys.push(key);
      if (keys.length >= limit) return keys;
    }
    cursor = next.toString('latin1');
    if (cursor === '0' || Number(cursor) >= slotEnd) break;
  }
  return keys;
}
