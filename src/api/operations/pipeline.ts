/**
 * Submits the pipelined requests of one connection so that no read sees a later write of that connection. The router keeps
 * the reads in order among themselves (`node/routing/read-order.ts`).
 *
 * Until a read has its reply it can run again: after an election, a broken link or a slot migration, when it meets an expired key,
 * or at another replica of an eventual bucket. So a write waits for the pending reads of its keys.
 *
 * That costs a round trip for each pair of a read and a write. A read whose write has already arrived is therefore *logged*: it
 * is sent as a transaction of one command. Like any write it then runs once, in order, and a retry gets the remembered reply.
 *
 * Invariants:
 * - requests are submitted in the order in which they were added;
 * - no write is submitted while a read of one of its keys is pending, unless that read is logged;
 * - nor is a logged read or a read of all groups, because the router cannot repeat them;
 * - if a read fails for lack of memory, so do the writes that wait for it: they may destroy what the client has not seen.
 *
 * The connection bounds the number and the size of its requests, and with them the queue.
 */

import { getKeyMapping } from '../../base/key-mapping.js';
import { LIMITS } from '../../base/limits.js';
import { MEMORY_GUARD } from '../../base/memory/guard.js';
import { computeCommandSlot, findFirstKey } from '../../commands/command-keys.js';
import { quoinEvalRo } from '../../commands/internal/scripts/quoin-eval-ro.js';
import { quoinExec } from '../../commands/internal/scripts/quoin-exec.js';
import { quoinExecRo } from '../../commands/internal/scripts/quoin-exec-ro.js';
import { encodeTransaction } from '../../commands/internal/transaction.js';
import { unpackOutermost } from '../../keyspace/packed-replies.js';
import { getReplication } from '../../keyspace/replication-kinds/index.js';
import { ErrorReply, isArrayReply, type Reply } from '../../keyspace/reply.js';
import { isRejectedForMemory } from '../../keyspace/reply-admission.js';
import { estimateReplyBytes } from '../../keyspace/reply-size.js';
import { type Request, sizeOfArguments } from '../../replication/request.js';
import { RequestKeys } from './request-keys.js';

/** Every replica runs a logged read. One that may be long is worth that only in a run of this many requests. */
const MIN_RUN_LENGTH = 6;

const REPLY_LOST = ErrorReply.of('TIMEOUT', 'no answer in time');
const READ_REJECTED = ErrorReply.of(
  'OVERLOADED',
  'the write was not carried out, because the node had no memory for the read before it',
);

export interface PipelineHost {
  submit(request: Request): void;
}

export class Pipeline {
  readonly #host: PipelineHost;
  readonly #queue: Request[] = [];
  readonly #queuedWrites = new RequestKeys();
  /** The reads that are submitted and not logged. */
  readonly #pendingReads = new RequestKeys();
  /** The reads that have failed for lack of memory, and the last request that was queued by then. */
  #rejected: { readonly reads: RequestKeys; readonly last: Request } | undefined;
  #loggedReadCount = 0;
  /** Whether the last read before a write had a reply that sessions remember. A larger one may not survive its leader. */
  #areRepliesSmall = false;
  /** Whether a pending read has kept another from being logged. Then all queued reads are logged. */
  #logsAllReads = false;
  #isFlushing = false;

  constructor(host: PipelineHost) {
    this.#host = host;
  }

  /** Whether requests wait for `flush`. */
  get hasQueued(): boolean {
    return this.#queue.length > 0;
  }

  /** Adds a request. The caller calls `flush` once it has added all that have arrived. */
  add(request: Request): void {
    const { isWrite, scope } = request.definition;
    if (isWrite && !this.hasQueued && !this.#mustWait(request)) {
      this.#host.submit(request);
      return;
    }
    this.#queue.push(request);
    // A write to all groups takes another route than a logged read, and could overtake it.
    if (isWrite && scope === 'keys') this.#queuedWrites.add(request);
  }

  /** Returns whether a pending read could run after this request. */
  #mustWait(request: Request): boolean {
    return (
      this.#pendingReads.overlaps(request) ||
      (this.#loggedReadCount > 0 && request.definition.scope !== 'keys')
    );
  }

  /** Called with the reply to each read. If requests are queued, the caller calls `flush` once the store's call has returned. */
  readCompleted(read: Request, reply: Reply): void {
    this.#pendingReads.delete(read);
    if (!this.#queuedWrites.isEmpty) this.#noteReply(reply);
    if (!this.hasQueued || !isRejectedForMemory(reply)) return;
    this.#areRepliesSmall = false;
    this.#rejected = { reads: this.#rejected?.reads ?? new RequestKeys(), last: this.#queue.at(-1)! };
    this.#rejected.reads.add(read);
  }

  /** Submits the queued requests, up to the first that must wait. */
  flush(): void {
    if (this.#isFlushing || !this.hasQueued) return;
    this.#isFlushing = true;
    let submitted = 0;
    for (const request of this.#queue) {
      const { isWrite, scope } = request.definition;
      if ((isWrite || scope === 'all-groups') && this.#mustWait(request)) break;
      if (!isWrite) this.#submitRead(request);
      else {
        this.#queuedWrites.delete(request);
        if (this.#rejected?.reads.overlaps(request) === true) request.completion.complete(READ_REJECTED);
        else this.#host.submit(request);
      }
      if (request === this.#rejected?.last) this.#rejected = undefined;
      submitted++;
    }
    this.#queue.splice(0, submitted);
    if (this.#queuedWrites.isEmpty) this.#logsAllReads = false;
    this.#isFlushing = false;
  }

  #submitRead(read: Request): void {
    if ((this.#logsAllReads || this.#queuedWrites.overlaps(read)) && this.#mayLog(read)) {
      if (!this.#pendingReads.overlaps(read)) {
        this.#submitLogged(read);
        return;
      }
      this.#logsAllReads = true;
    }
    this.#pendingReads.add(read);
    // A logged read is a write to the router, so this one follows it through the log.
    this.#host.submit(this.#loggedReadCount > 0 && !read.ordered ? { ...read, ordered: true } : read);
  }

  #mayLog({ definition, bucket, args, consistency, ordered }: Request): boolean {
    if (!this.#areRepliesSmall) return false;
    // The write behind a logged read could not be held back if the reply had to be dropped.
    if (MEMORY_GUARD.isShort) return false;
    if (!getReplication(bucket).linearizable || (consistency !== 'linearizable' && !ordered)) return false;
    if (definition.scope !== 'keys' || definition === quoinEvalRo || definition === quoinExecRo) return false;
    if (definition.estimateElements !== undefined && this.#queue.length < MIN_RUN_LENGTH) return false;
    return (
      sizeOfArguments(args) <= LIMITS.maxKeyBytes &&
      computeCommandSlot(getKeyMapping(bucket), definition, args) >= 0
    );
  }

  #submitLogged(read: Request): void {
    const { definition, bucket, args, client } = read;
    const complete = (packed: Reply): void => {
      const outcome = unpackOutermost(packed);
      const reply = isArrayReply(outcome) ? (outcome[0] ?? null) : outcome;
      this.#loggedReadCount--;
      this.#noteReply(reply);
      // The client has sent no write, so nothing may have happened.
      read.completion.complete(
        reply instanceof ErrorReply && reply.code === 'OUTCOME_UNKNOWN' ? REPLY_LOST : reply,
      );
    };
    this.#loggedReadCount++;
    this.#host.submit({
      definition: quoinExec,
      bucket,
      args: encodeTransaction(
        findFirstKey(definition, args)!,
        [],
        [{ bucketId: bucket.id, definition, args }],
      ),
      completion: { complete },
      consistency: 'linearizable',
      ordered: true,
      client,
      session: undefined,
      takesPackedReply: read.takesPackedReply === true && definition.split === undefined,
    });
  }

  #noteReply(reply: Reply): void {
    this.#areRepliesSmall = estimateReplyBytes(reply) <= LIMITS.maxRememberedReplyBytes;
  }
}
