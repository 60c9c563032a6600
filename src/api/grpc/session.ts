/**
 * `Session`: a pipeline of operations. Each request is carried out at once and gets one reply when all its operations have
 * results; replies are sent in the order of the requests.
 *
 * A write of a named session carries (session, sequence) to the state machine of its group, which carries each pair out once,
 * whichever node or stream it comes through. Without a name only the node's own retries are safe, and the client must not repeat
 * writes.
 *
 * Invariants:
 * - no read sees a later write of its stream (`api/operations/pipeline.ts`);
 * - reading pauses while a client sends faster than it is answered or does not read its replies: waiting operations are bounded in
 *   number and bytes;
 * - an invalid request has no effect and ends the stream, after the replies to earlier requests; an operation that fails has an error as its
 *   result.
 */

import type { ServerDuplexStream } from '@grpc/grpc-js';
import { QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { CALL_ACCOUNTS } from '../../base/memory/stream-accounts.js';
import type { CommandDefinition } from '../../commands/definition.js';
import type { Reply } from '../../keyspace/reply.js';
import type { BucketDescription, RequestId } from '../../keyspace/types.js';
import type { Completion, QuorumChoice, ReadConsistency, Request } from '../../replication/request.js';
import { submitFenced } from '../operations/fencing.js';
import { Pipeline } from '../operations/pipeline.js';
import { toErrorMessage, toServiceError } from './errors.js';
import type { GrpcGateway } from './gateway.js';
import type { OperationMessage, Result, SessionReply, SessionRequest } from './messages.js';
import { type GrpcStoreCall, toGrpcResult, toStoreCall, wholeNumber } from './operations.js';
import { checkReplyBytes, countValueBytes } from './replies.js';

type Call = ServerDuplexStream<SessionRequest, SessionReply>;

const SESSION = /^(?!0{16})[0-9A-Fa-f]{16}$/;
/** The size of a result without its value. */
const RESULT_BYTES = 64;
const BUFFER_FULL: Result = {
  error: toErrorMessage(
    new QuoinError('OVERLOADED', 'too many replies are waiting for this client to read them'),
  ),
};

/** Returns the results, with errors in place of their long values if the node has no memory to encode them. */
function admitResults(results: Result[]): Result[] {
  const rejection = checkReplyBytes(countValueBytes(results));
  if (rejection === undefined) return results;
  const failure = { error: toErrorMessage(rejection) };
  return results.map((result) =>
    'get' in result && result.get.value.length > LIMITS.maxShortResponseBytes ? failure : result,
  );
}

/** A request that is still waiting for the results of some of its operations. */
class PendingReply {
  readonly startedAtMs = performance.now();
  readonly firstSequence: number;
  readonly results: Result[];
  open: number;
  /** The size of the request's keys and values; `sizeBytes` is the size of its results. */
  requestBytes = 0;
  sizeBytes = 0;

  constructor(firstSequence: number, operations: number) {
    this.firstSequence = firstSequence;
    this.results = new Array<Result>(operations);
    this.open = operations;
  }
}

/** An operation in flight. Request and completion are one object, since there are thousands at a time. */
class SessionOperation implements Request, Completion {
  readonly definition: CommandDefinition;
  readonly bucket: BucketDescription;
  readonly args: readonly Buffer[];
  readonly consistency: ReadConsistency;
  readonly quorum: QuorumChoice | undefined;
  readonly ordered: boolean;
  readonly client: object;
  readonly session: RequestId | undefined;
  readonly fencingToken: number | undefined;
  readonly completion = this;
  readonly #stream: SessionStream;
  readonly #pending: PendingReply;
  readonly #index: number;

  constructor(
    { definition, bucket, args, consistency, quorum, fencingToken }: GrpcStoreCall,
    { ordered, session }: Pick<Request, 'ordered' | 'session'>,
    stream: SessionStream,
    pending: PendingReply,
    index: number,
  ) {
    this.definition = definition;
    this.bucket = bucket;
    this.args = args;
    this.consistency = consistency;
    this.quorum = quorum;
    this.ordered = ordered;
    this.client = stream;
    this.session = session;
    this.fencingToken = fencingToken;
    this.#stream = stream;
    this.#pending = pending;
    this.#index = index;
  }

  complete(reply: Reply): void {
    if (this.definition.isWrite) this.#stream.pendingWrites--;
    else this.#stream.readCompleted(this, reply);
    this.#stream.count(this.definition, this.#pending);
    this.#stream.finished(this.#pending, this.#index, toGrpcResult(this.definition, reply));
  }
}

export class SessionStream {
  readonly #gateway: GrpcGateway;
  readonly #call: Call;
  readonly #pipeline: Pipeline;
  /** Requests without a reply, oldest first. */
  #pending: PendingReply[] = [];
  /** The number of operations in the pending requests. */
  #operations = 0;
  #requestBytes = 0;
  /** Bytes of results that have not been sent to the client. */
  #bufferedBytes = 0;
  #hasStarted = false;
  #session: string | undefined;
  #nextSequence = 1;
  #answeredBelow = 0;
  #isPaused = false;
  #isWritable = true;
  #isSendingLarge = false;
  /** No further request is read: the client has ended its side or sent an invalid request. */
  #hasEnded = false;
  #failure: unknown;
  pendingWrites = 0;

  constructor(gateway: GrpcGateway, call: Call) {
    this.#gateway = gateway;
    this.#call = call;
    const { node } = gateway;
    this.#pipeline = new Pipeline({
      submit: (request) =>
        submitFenced(node, request instanceof SessionOperation ? request.fencingToken : undefined, request),
    });
    const account = CALL_ACCOUNTS.get(call.metadata);
    if (account !== undefined) account.countQueuedBytes = () => this.#bufferedBytes;
    call.on('data', (request: SessionRequest) => this.#receive(request));
    call.on('drain', () => {
      this.#isWritable = true;
      this.#send();
    });
    call.on('end', () => {
      this.#hasEnded = true;
      this.#send();
    });
    // The client has disconnected. Its operations are still carried out, and their results dropped.
    call.on('cancelled', () => {
      this.#pending = [];
    });
  }

  #receive(request: SessionRequest): void {
    if (this.#hasEnded) return;
    try {
      this.#begin(request);
    } catch (error) {
      this.#hasEnded = true;
      this.#failure = error;
      this.#send();
    }
  }

  #begin({ session, firstSequence, answeredBelow, operations }: SessionRequest): void {
    if (!this.#hasStarted) this.#name(session, firstSequence);
    else if (session !== '' && session.toLowerCase() !== this.#session)
      throw new QuoinError('WRONG_ARGUMENTS', 'the first request of a stream names its session');
    if (operations.length > LIMITS.maxConnectionInflight)
      throw new QuoinError(
        'REQUEST_TOO_LARGE',
        `at most ${LIMITS.maxConnectionInflight} operations in one request`,
      );
    const first = wholeNumber('first_sequence', firstSequence) || this.#nextSequence;
    const below = wholeNumber('answered_below', answeredBelow);
    if (below > first)
      throw new QuoinError('WRONG_ARGUMENTS', 'answered_below must not be above the first operation');
    this.#answeredBelow = Math.max(this.#answeredBelow, below);
    this.#nextSequence = wholeNumber('first_sequence', first + operations.length);

    const pending = new PendingReply(first, operations.length);
    this.#pending.push(pending);
    this.#operations += operations.length;
    for (let index = 0; index < operations.length; index++) this.#submit(pending, index, operations[index]!);
    this.#requestBytes += pending.requestBytes;
    this.#pipeline.flush();
    this.#send();
  }

  #name(session: string, firstSequence: number): void {
    if (session !== '' && !SESSION.test(session))
      throw new QuoinError('WRONG_ARGUMENTS', 'session must have 16 hexadecimal digits, not all of them 0');
    // If `first_sequence` had a default, writes on a second stream of the session would be mistaken for retries of its first
    // writes.
    if (session !== '' && firstSequence === 0)
      throw new QuoinError('WRONG_ARGUMENTS', 'the first request of a named session needs first_sequence');
    this.#session = session === '' ? undefined : session.toLowerCase();
    this.#hasStarted = true;
  }

  #submit(pending: PendingReply, index: number, operation: OperationMessage): void {
    try {
      const call = toStoreCall(this.#gateway, operation);
      const { definition, args, newVersion } = call;
      const ordered = this.pendingWrites > 0;
      const session = definition.isWrite
        ? this.#createRequestId(pending.firstSequence + index, newVersion)
        : undefined;
      if (definition.isWrite) this.pendingWrites++;
      for (const { length } of args) pending.requestBytes += length;
      this.#pipeline.add(new SessionOperation(call, { ordered, session }, this, pending, index));
    } catch (error) {
      this.finished(pending, index, { error: toErrorMessage(error) });
    }
  }

  #createRequestId(sequence: number, newVersion: number): RequestId | undefined {
    const session = this.#session;
    if (session === undefined) {
      if (newVersion === 0) return undefined;
      throw new QuoinError('WRONG_ARGUMENTS', 'new_version needs a stream with a session');
    }
    const acknowledgedBelow = Math.min(this.#answeredBelow, sequence);
    const version = newVersion === 0 ? undefined : newVersion;
    return { session, sequence, acknowledgedBelow, version };
  }

  readCompleted(read: Request, reply: Reply): void {
    this.#pipeline.readCompleted(read, reply);
    if (this.#pipeline.hasQueued) queueMicrotask(() => this.#pipeline.flush());
  }

  /** Records the latency of an operation that the store has completed. */
  count({ isWrite }: CommandDefinition, { startedAtMs }: PendingReply): void {
    const { traffic } = this.#gateway;
    if (traffic !== undefined)
      (isWrite ? traffic.writes : traffic.reads).add(performance.now() - startedAtMs);
  }

  finished(pending: PendingReply, index: number, result: Result): void {
    if ('error' in result) this.#gateway.traffic?.fail(result.error.code);
    let kept = result;
    let sizeBytes = RESULT_BYTES;
    if ('get' in result) {
      sizeBytes += result.get.value.length;
      if (this.#bufferedBytes > 0 && this.#bufferedBytes + sizeBytes > LIMITS.maxConnectionHeldBytes) {
        kept = BUFFER_FULL;
        sizeBytes = RESULT_BYTES;
      }
    }
    pending.results[index] = kept;
    pending.sizeBytes += sizeBytes;
    this.#bufferedBytes += sizeBytes;
    pending.open--;
    if (pending.open === 0 && pending === this.#pending[0]) this.#send();
  }

  /** Sends completed replies in order, until the stream applies backpressure. */
  #send(): void {
    const call = this.#call;
    let sent = 0;
    for (const pending of this.#pending) {
      if (pending.open > 0 || !this.#isWritable || this.#isSendingLarge) break;
      sent++;
      const { firstSequence, results, requestBytes, sizeBytes } = pending;
      this.#operations -= results.length;
      this.#requestBytes -= requestBytes;
      // The stream would encode a queued reply later, when the memory that was free for it may be taken.
      const isLarge = sizeBytes > LIMITS.maxSmallRequestBytes;
      if (isLarge) this.#isSendingLarge = true;
      this.#isWritable = call.write({ firstSequence, results: admitResults(results) }, () => {
        this.#bufferedBytes -= sizeBytes;
        if (!isLarge) return;
        this.#isSendingLarge = false;
        this.#send();
      });
    }
    if (sent > 0) this.#pending.splice(0, sent);
    if (this.#hasEnded && this.#pending.length === 0 && !this.#isSendingLarge) {
      if (this.#failure === undefined) call.end();
      else call.emit('error', toServiceError(this.#failure));
      return;
    }
    this.#setPaused(
      !this.#isWritable ||
        this.#isSendingLarge ||
        this.#operations >= LIMITS.maxConnectionInflight ||
        this.#requestBytes >= LIMITS.maxConnectionOutputBytes,
    );
  }

  #setPaused(paused: boolean): void {
    if (paused === this.#isPaused) return;
    this.#isPaused = paused;
    if (paused) this.#call.pause();
    else this.#call.resume();
  }
}
