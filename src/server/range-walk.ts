/**
 * Reads one page of a bucket's keys in key order (`quoin.range`). Groups store spread keys in hash order, so each group scans all
 * its keys, some thousands per request, and the page keeps the first keys overall. For keys that live together, their group knows
 * the key order, and one request is enough.
 *
 * Invariants:
 * - the groups keep no state of a page between two requests;
 * - each request is a separate read, as recent as any other: a page is not a point-in-time snapshot.
 */

import { placesOf } from '../base/key-places.js';
import { isEmptyRange, rangeBefore } from '../base/key-range.js';
import { LIMITS } from '../base/limits.js';
import { firstTokenOfSlot, slotOfToken, TOKEN_END } from '../base/slots.js';
import type { Clock } from '../env/env.js';
import type { Completion, Request } from '../replication/request.js';
import { RangePage } from '../store/range-page.js';
import {
  type RangeEntry,
  type RangeQuery,
  rangeAnswerOf,
  rangeArguments,
  rangeReply,
} from '../store/range-query.js';
import type { Reply } from '../store/reply.js';

export interface RangeWalkHost {
  readonly clock: Pick<Clock, 'defer'>;
  toSlot(request: Request, slot: number): void;
}

export class RangeWalk implements Completion {
  readonly #request: Request;
  readonly #query: RangeQuery;
  readonly #host: RangeWalkHost;
  readonly #page: RangePage<RangeEntry>;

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
    this.#walkFrom(slot === undefined ? this.#query.token : firstTokenOfSlot(slot));
  }

  /** Returns whether no key of the bucket has this key hash or a higher one. */
  #isBehindAll(token: number): boolean {
    const { slot } = this.#request.bucket;
    return token >= (slot === undefined ? TOKEN_END : firstTokenOfSlot(slot + 1));
  }

  #walkFrom(token: number): void {
    const { next } = this.#page;
    const { isReverse, range } = this.#query;
    const left = next === undefined ? range : rangeBefore(range, next, isReverse);
    if (this.#isBehindAll(token) || isEmptyRange(left)) {
      const answer = { token: TOKEN_END, next, entries: this.#page.entries() };
      this.#request.completion.complete(rangeReply(answer));
      return;
    }
    const from = Math.max(token, placesOf(this.#request.bucket).firstToken);
    const args = rangeArguments({ ...this.#query, token: from, range: left });
    this.#host.toSlot({ ...this.#request, args, completion: this, session: undefined }, slotOfToken(from));
  }

  complete(reply: Reply): void {
    const answer = rangeAnswerOf(reply);
    if (answer === undefined) {
      this.#request.completion.complete(reply);
      return;
    }
    for (const entry of answer.entries) this.#page.add(entry);
    if (answer.next !== undefined) this.#page.endBefore(answer.next);
    // The next request may run on this node, so yield to other work first.
    this.#host.clock.defer(() => this.#walkFrom(answer.token));
  }
}
