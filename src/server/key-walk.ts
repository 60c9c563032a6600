/**
 * Continues a command that iterates over keys with a cursor (SCAN) from group to group. A group's reply stops at the end of its
 * range of slots, and in a small database most ranges are empty. Without this class a client would receive many replies without
 * keys.
 *
 * Invariants:
 * - one request queries at most `MAX_GROUPS` groups, and each examines at most as many keys as the client's COUNT;
 * - when a group fails, the results of the earlier ones are not lost: the client's reply ends before that group.
 */
import { placesOf } from '../base/key-places.js';
import { firstTokenOfSlot, SLOT_COUNT, slotOfToken, TOKEN_END } from '../base/slots.js';
import type { Completion, Request } from '../replication/request.js';
import { formatCursor } from '../store/cursor.js';
import { isArrayReply, type Reply } from '../store/reply.js';

const MAX_GROUPS = 64;

export class KeyWalk implements Completion {
  readonly #request: Request;
  readonly #slotOwners: Uint16Array;
  readonly #toSlot: (request: Request, slot: number) => void;
  readonly #keys: Reply[] = [];
  #token = 0;
  #asked = 0;

  constructor(request: Request, slotOwners: Uint16Array, toSlot: (request: Request, slot: number) => void) {
    this.#request = request;
    this.#slotOwners = slotOwners;
    this.#toSlot = toSlot;
  }

  start(): void {
    const { definition, args, bucket } = this.#request;
    const token = definition.cursorToken?.(args) ?? 0;
    const isStart = token === placesOf(bucket).firstToken || this.#isStartOfRun(token);
    // A cursor within a range of slots continues there, although another group may own them by now. Otherwise the range's
    // remaining keys would be missed.
    this.#token = isStart ? this.#skipOthers(token) : token;
    if (this.#token === token) this.#ask(args);
    else if (this.#token >= TOKEN_END) this.#finish();
    else this.#ask([formatCursor(this.#token), ...args.slice(1)]);
  }

  #ask(args: readonly Buffer[]): void {
    this.#asked++;
    const slot = Math.min(SLOT_COUNT - 1, slotOfToken(this.#token));
    this.#toSlot({ ...this.#request, args, completion: this, session: undefined }, slot);
  }

  complete(reply: Reply): void {
    const { definition, args, completion } = this.#request;
    const [cursor, keys] = isArrayReply(reply) ? reply : [];
    if (!Buffer.isBuffer(cursor) || keys === undefined || !isArrayReply(keys)) {
      if (this.#asked === 1) completion.complete(reply);
      else this.#finish();
      return;
    }
    for (const key of keys) this.#keys.push(key);
    const next = cursor.equals(formatCursor(TOKEN_END))
      ? TOKEN_END
      : (definition.cursorToken?.([cursor]) ?? 0);
    const hasEndedRun = next >= TOKEN_END || this.#isStartOfRun(next);
    this.#token = hasEndedRun ? this.#skipOthers(next) : next;
    if (
      !hasEndedRun ||
      this.#token >= TOKEN_END ||
      this.#asked >= MAX_GROUPS ||
      definition.resume === undefined
    )
      this.#finish();
    else this.#ask(definition.resume(args, formatCursor(this.#token), this.#keys.length));
  }

  #finish(): void {
    this.#request.completion.complete([formatCursor(this.#token), this.#keys]);
  }

  #isStartOfRun(token: number): boolean {
    const slot = slotOfToken(token);
    return (
      token === firstTokenOfSlot(slot) &&
      (slot === 0 || this.#slotOwners[slot] !== this.#slotOwners[slot - 1])
    );
  }

  /** Returns the start of the next range that the request concerns. */
  #skipOthers(token: number): number {
    const { groups } = this.#request;
    if (groups === undefined) return token;
    let slot = slotOfToken(token);
    while (slot < SLOT_COUNT && !groups.has(this.#slotOwners[slot]!)) slot++;
    return firstTokenOfSlot(slot);
  }
}
