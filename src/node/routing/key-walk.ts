/**
 * Continues a command that iterates over keys with a cursor (SCAN) from group to group. A group's reply stops at the end of its
 * range of slots, and in a small database most ranges are empty. Without this class a client would receive many replies without
 * keys.
 *
 * Invariants:
 * - one request queries at most `MAX_GROUPS` groups, and each examines at most as many keys as the client's COUNT;
 * - when a group fails, the results of the earlier ones are not lost: the client's reply ends before that group.
 */
import { getKeyMapping } from '../../base/key-mapping.js';
import { KEY_HASH_END, keyHashToSlot, SLOT_COUNT, slotToFirstKeyHash } from '../../base/slots.js';
import { formatCursor } from '../../commands/cursor.js';
import { isArrayReply, type Reply } from '../../keyspace/reply.js';
import type { Completion, Request } from '../../replication/request.js';

const MAX_GROUPS = 64;

export class KeyWalk implements Completion {
  readonly #request: Request;
  readonly #slotOwners: Uint16Array;
  readonly #toSlot: (request: Request, slot: number) => void;
  readonly #keys: Reply[] = [];
  #keyHash = 0;
  #queriedGroups = 0;

  constructor(request: Request, slotOwners: Uint16Array, toSlot: (request: Request, slot: number) => void) {
    this.#request = request;
    this.#slotOwners = slotOwners;
    this.#toSlot = toSlot;
  }

  start(): void {
    const { definition, args, bucket } = this.#request;
    const keyHash = definition.cursorKeyHash?.(args) ?? 0;
    const isStart = keyHash === getKeyMapping(bucket).firstKeyHash || this.#isStartOfRun(keyHash);
    // A cursor within a range of slots continues there, although another group may own them by now. Otherwise the range's
    // remaining keys would be missed.
    this.#keyHash = isStart ? this.#skipOthers(keyHash) : keyHash;
    if (this.#keyHash === keyHash) this.#queryGroup(args);
    else if (this.#keyHash >= KEY_HASH_END) this.#finish();
    else this.#queryGroup([formatCursor(this.#keyHash), ...args.slice(1)]);
  }

  #queryGroup(args: readonly Buffer[]): void {
    this.#queriedGroups++;
    const slot = Math.min(SLOT_COUNT - 1, keyHashToSlot(this.#keyHash));
    this.#toSlot({ ...this.#request, args, completion: this, session: undefined }, slot);
  }

  complete(reply: Reply): void {
    const { definition, args, completion } = this.#request;
    const [cursor, keys] = isArrayReply(reply) ? reply : [];
    if (!Buffer.isBuffer(cursor) || keys === undefined || !isArrayReply(keys)) {
      if (this.#queriedGroups === 1) completion.complete(reply);
      else this.#finish();
      return;
    }
    for (const key of keys) this.#keys.push(key);
    const next = cursor.equals(formatCursor(KEY_HASH_END))
      ? KEY_HASH_END
      : (definition.cursorKeyHash?.([cursor]) ?? 0);
    const hasEndedRun = next >= KEY_HASH_END || this.#isStartOfRun(next);
    this.#keyHash = hasEndedRun ? this.#skipOthers(next) : next;
    if (
      !hasEndedRun ||
      this.#keyHash >= KEY_HASH_END ||
      this.#queriedGroups >= MAX_GROUPS ||
      definition.resume === undefined
    )
      this.#finish();
    else this.#queryGroup(definition.resume(args, formatCursor(this.#keyHash), this.#keys.length));
  }

  #finish(): void {
    this.#request.completion.complete([formatCursor(this.#keyHash), this.#keys]);
  }

  #isStartOfRun(keyHash: number): boolean {
    const slot = keyHashToSlot(keyHash);
    return (
      keyHash === slotToFirstKeyHash(slot) &&
      (slot === 0 || this.#slotOwners[slot] !== this.#slotOwners[slot - 1])
    );
  }

  /** Returns the start of the next range that the request concerns. */
  #skipOthers(keyHash: number): number {
    const { groups } = this.#request;
    if (groups === undefined) return keyHash;
    let slot = keyHashToSlot(keyHash);
    while (slot < SLOT_COUNT && !groups.has(this.#slotOwners[slot]!)) slot++;
    return slotToFirstKeyHash(slot);
  }
}
