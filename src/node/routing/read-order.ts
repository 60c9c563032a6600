/**
 * Keeps the linearizable reads of one connection in order on each key, although all are sent at once.
 *
 * A read can run after a later one: it takes the log, is retried, or goes to the leader while the next is served here. So each reply
 * has the position of the state that it shows, and a read that is behind an earlier read of its keys runs again. That is safe because
 * later writes of its keys wait until it is complete (`api/operations/pipeline.ts`).
 *
 * Invariants:
 * - a read is completed after the earlier reads of its keys;
 * - its reply has reached their positions, or it was sent after they were complete;
 * - a read is repeated at most three times.
 *
 * The connection bounds the number of reads.
 */
import { invariant } from '../../base/errors.js';
import { getKeyMapping } from '../../base/key-mapping.js';
import { LIMITS } from '../../base/limits.js';
import type { CommandDefinition } from '../../commands/definition.js';
import type { Clock } from '../../env/env.js';
import { getReplication } from '../../keyspace/replication-kinds/index.js';
import { ErrorReply, type Reply } from '../../keyspace/reply.js';
import { estimateReplyBytes } from '../../keyspace/reply-size.js';
import type { BucketDescription, RequestId } from '../../keyspace/types.js';
import { INCOMPARABLE, isAtOrAfter, type ReadPosition } from '../../replication/read-position.js';
import type { Completion, ReadConsistency, Request, RequestClient } from '../../replication/request.js';
import { STOPPING } from './chunked-write.js';
import { ANY_KEY_HASH, hashKeys } from './key-hashes.js';

/** This repeat takes the log, where reads keep their order. Otherwise each read that always needs the log would cost a round. */
const LOGGED_REPEAT = 2;

const NO_KEYS: readonly number[] = [];

/**
 * The open reads of one client in one bucket. The replies of one log nearly always come in order, so reads only form a queue until
 * one does not. Then they are indexed by their keys, until all are complete.
 */
class OpenReads {
  #head: TrackedRead | undefined;
  #tail: TrackedRead | undefined;
  readonly #lastByKey = new Map<number, TrackedRead>();
  /** The last read that may touch any key. The reads in `#lastByKey` are later. */
  #lastOfAll: TrackedRead | undefined;
  /** The size of the replies that wait for earlier ones. */
  heldBytes = 0;
  readonly #hasOneSlot: boolean;

  constructor(bucket: BucketDescription) {
    this.#hasOneSlot = getKeyMapping(bucket).areTogether;
  }

  get #isIndexed(): boolean {
    return this.#lastByKey.size > 0 || this.#lastOfAll !== undefined;
  }

  get isEmpty(): boolean {
    return this.#head === undefined && !this.#isIndexed;
  }

  add(read: TrackedRead): void {
    if (!this.#hasOneSlot) this.#index(read, [read.slot]);
    else if (this.#isIndexed) this.#index(read, hashKeys(read));
    else {
      if (this.#tail === undefined) this.#head = read;
      else this.#tail.next = read;
      this.#tail = read;
    }
  }

  /** Removes an answered read from the queue if it is in order. Otherwise indexes the queue, and returns false. */
  dequeue(read: TrackedRead): boolean {
    if (read === this.#head && read.position !== undefined && !read.isBehind) {
      read.next?.raiseFloor(read.position);
      this.#shift();
      return true;
    }
    const floor = this.#head?.floor;
    for (let queued = this.#shift(); queued !== undefined; queued = this.#shift()) {
      queued.raiseFloor(floor);
      this.#index(queued, hashKeys(queued));
    }
    return false;
  }

  #shift(): TrackedRead | undefined {
    const read = this.#head;
    if (read === undefined) return undefined;
    this.#head = read.next;
    if (read.next === undefined) this.#tail = undefined;
    read.next = undefined;
    return read;
  }

  #index(read: TrackedRead, keys: readonly number[]): void {
    read.keys = keys;
    if (read.keys[0] === ANY_KEY_HASH) {
      read.follow(this.#lastOfAll);
      for (const earlier of this.#lastByKey.values()) read.follow(earlier);
      this.#lastByKey.clear();
      this.#lastOfAll = read;
      return;
    }
    for (const key of read.keys) {
      read.follow(this.#lastByKey.get(key) ?? this.#lastOfAll);
      this.#lastByKey.set(key, read);
    }
  }

  delete(read: TrackedRead): void {
    if (this.#lastOfAll === read) this.#lastOfAll = undefined;
    for (const key of read.keys) if (this.#lastByKey.get(key) === read) this.#lastByKey.delete(key);
  }
}

/** A read as its route sees it. Request and completion are one object, since there are thousands at a time. */
class TrackedRead implements Request, Completion {
  readonly definition: CommandDefinition;
  readonly bucket: BucketDescription;
  readonly args: readonly Buffer[];
  readonly consistency: ReadConsistency;
  readonly client: RequestClient | undefined;
  readonly session: RequestId | undefined;
  readonly takesPackedReply: boolean | undefined;
  readonly completion = this;
  readonly ordered: boolean;

  readonly original: Completion;
  readonly open: OpenReads;
  readonly slot: number;
  readonly sequence: number;
  /** The hashes of the keys, once the read is indexed. In a spread bucket the slot stands for them. */
  keys = NO_KEYS;
  next: TrackedRead | undefined;
  readonly #order: ReadOrder;
  /** The number of open reads that this one follows directly. */
  earlierCount = 0;
  /** The reads that follow this one directly. */
  later: TrackedRead[] | undefined;
  /** The position that the reply must reach, if earlier reads were completed since this one was sent. */
  floor: ReadPosition | undefined;
  repeats = 0;
  /** The reply is undefined while the read is in flight. */
  reply: Reply | undefined;
  position: ReadPosition | undefined;
  heldBytes = 0;

  constructor(order: ReadOrder, open: OpenReads, request: Request, slot: number, sequence: number) {
    this.definition = request.definition;
    this.bucket = request.bucket;
    this.args = request.args;
    this.consistency = request.consistency;
    this.client = request.client;
    this.session = request.session;
    this.takesPackedReply = request.takesPackedReply;
    this.ordered = request.ordered;
    this.original = request.completion;
    this.open = open;
    this.slot = slot;
    this.sequence = sequence;
    this.#order = order;
  }

  /** Whether the reply is an error that shows no state, such as a timeout. */
  get hasFailed(): boolean {
    return this.position === undefined && this.reply instanceof ErrorReply;
  }

  get isBehind(): boolean {
    return this.floor !== undefined && !this.hasFailed && !isAtOrAfter(this.position, this.floor);
  }

  /** The position that later reads must reach. A failed read passes on its own floor, unless a repeat has reset that. */
  get nextFloor(): ReadPosition | undefined {
    return this.hasFailed && this.repeats === 0 ? this.floor : (this.position ?? INCOMPARABLE);
  }

  follow(earlier: TrackedRead | undefined): void {
    if (earlier === undefined || earlier === this || earlier.later?.at(-1) === this) return;
    if (earlier.later === undefined) earlier.later = [this];
    else earlier.later.push(this);
    this.earlierCount++;
  }

  raiseFloor(floor: ReadPosition | undefined): void {
    if (floor === undefined || isAtOrAfter(this.floor, floor)) return;
    this.floor = this.floor === undefined || isAtOrAfter(floor, this.floor) ? floor : INCOMPARABLE;
  }

  /** Returns the request for another attempt. Replies to earlier attempts are ignored from now on. */
  repeat(throughLog: boolean): Request {
    invariant(this.repeats <= LOGGED_REPEAT, 'a read is repeated at most three times');
    if (this.reply !== undefined) this.takeReply();
    this.floor = undefined;
    const repeats = ++this.repeats;
    const complete = (reply: Reply, position?: ReadPosition): void => {
      if (this.repeats === repeats) this.#receive(reply, position);
    };
    const request: Request = this.completion;
    return { ...request, ordered: this.ordered || throughLog, completion: { complete } };
  }

  complete(reply: Reply, position?: ReadPosition): void {
    if (this.repeats === 0) this.#receive(reply, position);
  }

  #receive(reply: Reply, position: ReadPosition | undefined): void {
    invariant(this.reply === undefined, 'each attempt of a read has one reply');
    this.reply = reply;
    this.position = position;
    if (this.open.dequeue(this)) this.original.complete(this.takeReply());
    else if (this.earlierCount === 0) this.#order.settle(this);
    else this.#hold(reply);
  }

  #hold(reply: Reply): void {
    const sizeBytes = estimateReplyBytes(reply);
    if (this.hasFailed || this.open.heldBytes + sizeBytes <= LIMITS.maxConnectionHeldBytes) {
      this.heldBytes = sizeBytes;
      this.open.heldBytes += sizeBytes;
    } else {
      // The reply is dropped, and read again after the earlier ones.
      this.reply = null;
      this.floor = INCOMPARABLE;
    }
  }

  takeReply(): Reply {
    const { reply } = this;
    invariant(reply !== undefined, 'a read in flight is not completed');
    this.open.heldBytes -= this.heldBytes;
    this.heldBytes = 0;
    this.reply = undefined;
    return reply;
  }
}

export class ReadOrder {
  readonly #clock: Pick<Clock, 'defer'>;
  readonly #send: (request: Request, slot: number) => void;
  readonly #clients = new WeakMap<RequestClient, Map<number, OpenReads>>();
  readonly #behind: TrackedRead[] = [];
  #sequence = 0;
  #isStopped = false;

  constructor(clock: Pick<Clock, 'defer'>, send: (request: Request, slot: number) => void) {
    this.#clock = clock;
    this.#send = send;
  }

  /** Returns the request to send in place of this one. */
  track(request: Request, slot: number): Request {
    const { definition, client, consistency, bucket } = request;
    if (definition.isWrite || client === undefined) return request;
    if (consistency !== 'linearizable' && consistency !== 'follower') return request;
    const known = this.#clients.get(client)?.get(bucket.id);
    if (known === undefined && !getReplication(bucket).linearizable) return request;
    const open = known ?? this.#addBucket(client, bucket);
    const read = new TrackedRead(this, open, request, slot, this.#sequence++);
    open.add(read);
    return read;
  }

  #addBucket(client: RequestClient, bucket: BucketDescription): OpenReads {
    const buckets = this.#clients.get(client) ?? new Map<number, OpenReads>();
    for (const [id, { isEmpty }] of buckets) if (isEmpty) buckets.delete(id);
    const open = new OpenReads(bucket);
    this.#clients.set(client, buckets.set(bucket.id, open));
    return open;
  }

  /** Completes or repeats a read that has its reply, and then the reads that have waited only for it. */
  settle(first: TrackedRead): void {
    const ready = [first];
    for (const read of ready) {
      invariant(read.earlierCount === 0, 'a read is completed after the earlier reads of its keys');
      if (read.isBehind) {
        // Replies arrive in the middle of a route's work.
        if (this.#behind.push(read) === 1) this.#clock.defer(() => this.#repeat());
        continue;
      }
      read.open.delete(read);
      if (read.later !== undefined)
        for (const later of read.later) {
          later.raiseFloor(read.nextFloor);
          if (--later.earlierCount === 0 && later.reply !== undefined) ready.push(later);
        }
      // One dead read in the old generation would keep all later ones alive.
      read.later = undefined;
      read.original.complete(read.takeReply());
    }
  }

  /** Repeats the reads that are behind, and with them the later ones of their keys, which would be behind the new replies. */
  #repeat(): void {
    const behind = this.#behind.splice(0);
    // Replies that keep coming without a position can only be ordered one by one.
    const comparable = behind.filter(({ repeats, position }) => repeats === 0 || position !== undefined);
    const logged = new Set(
      comparable.filter(({ repeats }) => repeats + 1 === LOGGED_REPEAT).map(({ open }) => open),
    );
    const reads = new Set(comparable);
    for (const read of reads)
      for (const later of read.later ?? []) if (later.repeats < LOGGED_REPEAT) reads.add(later);
    for (const read of behind) reads.add(read);
    const attempts = [...reads]
      .sort((left, right) => left.sequence - right.sequence)
      .map((read) => ({ request: read.repeat(logged.has(read.open)), slot: read.slot }));
    for (const { request, slot } of attempts) {
      if (this.#isStopped) request.completion.complete(STOPPING);
      else this.#send(request, slot);
    }
  }

  /** From now on, reads fail instead of running again. */
  stop(): void {
    this.#isStopped = true;
  }
}
