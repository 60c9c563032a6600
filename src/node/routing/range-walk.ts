/**
 * Reads one page of a bucket's keys in key order (`quoin.range`). Groups store spread keys in hash order, so each group scans all
 * its keys, some thousands per request, and the page keeps the first keys overall. For keys that live together, their group knows
 * the key order, and one request is enough.
 *
 * Invariants:
 * - the groups keep no state of a page between two requests;
 * - each request is a separate read, as recent as any other: a page is not a point-in-time snapshot.
 */

import { getKeyMapping } from '../../base/key-mapping.js';
import { isEmptyRange, rangeBefore } from '../../base/key-range.js';
import { LIMITS } from '../../base/limits.js';
import { KEY_HASH_END, keyHashToSlot, slotToFirstKeyHash } from '../../base/slots.js';
import { parseCursor } from '../../commands/cursor.js';
import { RangePage } from '../../commands/internal/range-page.js';
import {
  parseRangeResponse,
  type RangeEntry,
  type RangeQuery,
  rangeArguments,
  rangeReply,
} from '../../commands/internal/range-query.js';
import type { Clock } from '../../env/env.js';
import { isArrayReply, type Reply } from '../../keyspace/reply.js';
import type { ReadPosition } from '../../replication/read-position.js';
import type { Completion, Request } from '../../replication/request.js';

export interface RangeWalkHost {
  readonly clock: Pick<Clock, 'defer'>;
  toSlot(request: Request, slot: number): void;
}

/** Returns whether a reply is a range response that has reached the last key hash. */
function endsScan(reply: Reply): boolean {
  const cursor = isArrayReply(reply) ? reply[0] : undefined;
  return Buffer.isBuffer(cursor) && parseCursor(cursor) === 0;
}

export class RangeWalk implements Completion {
  readonly #request: Request;
  readonly #query: RangeQuery;
  readonly #host: RangeWalkHost;
  readonly #page: RangePage<RangeEntry>;
  #isFirstReply = true;

  constructor(request: Request, query: RangeQuery, host: RangeWalkHost) {
    this.#request = request;
    this.#query = query;
    this.#host = host;
    this.#page = new RangePage({
      isReverse: query.isReverse,
      maxEntries: query.limit,
      maxBytes: LIMITS.maxKeyPageBytes,
    });
  }

  start(): void {
    const { slot } = this.#request.bucket;
    this.#walkFrom(slot === undefined ? this.#query.keyHash : slotToFirstKeyHash(slot));
  }

  /** Returns whether no key of the bucket has this key hash or a higher one. */
  #isPastLastKey(keyHash: number): boolean {
    const { slot } = this.#request.bucket;
    return keyHash >= (slot === undefined ? KEY_HASH_END : slotToFirstKeyHash(slot + 1));
  }

  #walkFrom(keyHash: number): void {
    const { next } = this.#page;
    const { isReverse, range } = this.#query;
    const left = next === undefined ? range : rangeBefore(range, next, isReverse);
    if (this.#isPastLastKey(keyHash) || isEmptyRange(left)) {
      const result = { keyHash: KEY_HASH_END, next, entries: this.#page.entries() };
      this.#request.completion.complete(rangeReply(result));
      return;
    }
    const from = Math.max(keyHash, getKeyMapping(this.#request.bucket).firstKeyHash);
    const args = rangeArguments({ ...this.#query, keyHash: from, range: left });
    this.#host.toSlot({ ...this.#request, args, completion: this, session: undefined }, keyHashToSlot(from));
  }

  complete(reply: Reply, position?: ReadPosition): void {
    // A single response that ends the scan is the page, so it is passed on in this loop iteration.
    const isWholePage = this.#isFirstReply && endsScan(reply);
    this.#isFirstReply = false;
    const result = isWholePage ? undefined : parseRangeResponse(reply);
    if (result === undefined) {
      this.#request.completion.complete(reply, position);
      return;
    }
    for (const entry of result.entries) this.#page.add(entry);
    if (result.next !== undefined) this.#page.endBefore(result.next);
    // The next request may run on this node, so yield to other work first.
    this.#host.clock.defer(() => this.#walkFrom(result.keyHash));
  }
}
