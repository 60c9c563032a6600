/**
 * One client connection: reads requests, carries them out for the client's session, and replies in order.
 *
 * The path of a SET, top to bottom in this file:
 *
 *   receive          the server's loop (`io-loop.ts`) has read a chunk from the socket
 *   #readRequests    the parser finds the next request in it
 *   #execute        the command table finds `SET`; arity, login and rights are checked
 *   #toStore         syntax and keys are checked
 *   submit           the request is appended to the unanswered ones and goes through the pipeline to `DataApi.submit`
 *   completed        the node has replied
 *   flush            at the end of the loop iteration, all replies that are ready are written at once
 *
 * Invariants:
 * - replies are sent in the order of their requests, each in the protocol version that was in use when its request was read;
 * - no request runs while the unanswered requests, their bytes or the unsent replies are at their limit;
 * - after a command that replies by a Promise nothing is read until the Promise has settled;
 * - a command that can wait begins after the earlier commands of the store, and later commands begin after it (`client-wait.ts`);
 * - no read sees a later write (`api/operations/pipeline.ts`);
 * - a message is published after the earlier writes, which its receivers may want to read.
 */

import { LIMITS } from '../../../base/limits.js';
import { MEMORY_GUARD } from '../../../base/memory/guard.js';
import { formatAddress } from '../../../base/network/address.js';
import { findFirstKey } from '../../../commands/command-keys.js';
import { levelTooLow } from '../../../commands/command-levels.js';
import type { CommandDefinition } from '../../../commands/definition.js';
import { DEFAULT_ENGINE } from '../../../engine/engines.js';
import { ErrorReply, PushReply, QUEUED, type Reply, type SimpleString } from '../../../keyspace/reply.js';
import type { BucketDescription } from '../../../keyspace/types.js';
import {
  CANCELLED,
  type Completion,
  type PausedClient,
  type ReadConsistency,
  type Request,
} from '../../../replication/request.js';
import type { ClientSocket } from '../../client-socket.js';
import type { ConnectionEnds } from '../../connection-limiter.js';
import { Pipeline } from '../../operations/pipeline.js';
import type { CommandEntry } from '../commands/command-entry.js';
import { PipelinedReply, runConnectionCommand, SUBMITTED } from '../commands/connection-command.js';
import { addDatabaseHint } from '../database-hints.js';
import { MAX_ANONYMOUS_ARGUMENTS } from '../sentinel/access.js';
import type { ServerState } from '../server-state.js';
import { ClientInput } from '../wire/client-input.js';
import { ClientOutput } from '../wire/client-output.js';
import type { IoLoop, LoopClient } from '../wire/io-loop.js';
import { transactionDiscarded } from '../wire/messages.js';
import { COMMAND, INCOMPLETE, MALFORMED, REFUSED, RequestParser } from '../wire/parser.js';
import type { ReplyWriter } from '../wire/writer.js';
import { ConnectionGate } from './abandonment.js';
import { checkCall, isForeignProtocol, queueCommand } from './admission.js';
import { ClientMemoryHolder } from './client-memory.js';
import { ClientWait } from './client-wait.js';
import { PendingReply, type ReplyOwner, StoreRequest } from './pending.js';
import { ReplyQueue } from './reply-queue.js';
import { checkCommandAccess } from './rights.js';
import { checkKeys } from './routing.js';
import { type CallTarget, type ClientLink, ClientSession } from './session.js';
import type { ClientTransaction, ReplyTransform } from './transaction.js';
import { getVisibleGroups, isClusterToolCommand } from './visible-groups.js';
import { runVisibleListing } from './visible-listings.js';

/** The bucket of a connection until its node knows the cluster map. */
const NO_BUCKET: BucketDescription = {
  id: 0,
  name: 'default',
  replication: 'raft',
  engine: DEFAULT_ENGINE,
  ttlMs: 0,
};

const NO_ARGS: readonly Buffer[] = [];

function spansSlots({ scope }: CommandDefinition, bucket: ClientSession['bucket']): boolean {
  return scope === 'all-groups' || (scope === 'cursor' && bucket.slot === undefined);
}

export class ClientConnection implements ClientLink, ReplyOwner, LoopClient, PausedClient {
  readonly session: ClientSession;
  readonly gate: ConnectionGate;
  readonly memory: ClientMemoryHolder;
  readonly remoteAddress: string;
  readonly localAddress: string;
  readonly isRemote: boolean;
  readonly #server: ServerState;
  readonly #loop: IoLoop;
  readonly #socket: ClientSocket;
  readonly #parser: RequestParser;
  readonly #input: ClientInput;
  readonly #output: ClientOutput;
  readonly #pipeline: Pipeline;

  pendingWrites = 0;
  isAbandoned = false;
  dirty = false;
  /** As in `ThrottledClient`. */
  activeIn = 0;
  readonly #replies = new ReplyQueue();
  /** Whether the last command returned a Promise that has not settled yet. */
  #awaitsReply = false;
  /** The parser holds a command that waits for the end of CLIENT PAUSE, or of a hold. */
  #isPostponed = false;
  /** The parser holds a command that waits for earlier ones, or for the disk. */
  #deferredEntry: CommandEntry | undefined;
  #isReading = false;
  /** Whether input has arrived that cannot be processed yet. The socket is then paused, unless it is read ahead. */
  #isWaiting = false;
  #isPaused = false;
  #inputEnded = false;
  #closing = false;
  #closed = false;
  #iterationStartedAtMs = 0;
  #idleWaiters: (() => void)[] = [];
  readonly #listeners: readonly (readonly [event: string, listener: () => void])[] = [
    ['drain', () => this.#onDrain()],
    ['end', () => this.#onEnd()],
    // All replies are sent, so the connection counts as closed although the client may still hold it open.
    ['finish', () => this.#onClose()],
    ['close', () => this.#onClose()],
  ];

  /** `attach` starts to read, and returns the socket to use from then on. */
  constructor(
    server: ServerState,
    loop: IoLoop,
    accepted: ConnectionEnds,
    id: number,
    attach: (onData: (chunk: Buffer) => void) => ClientSocket,
  ) {
    this.#server = server;
    this.#loop = loop;
    this.remoteAddress = socketAddress(accepted.remoteAddress, accepted.remotePort);
    this.localAddress = socketAddress(accepted.localAddress, accepted.localPort);
    this.isRemote = server.access.isRemote(this.remoteAddress);
    this.#parser = new RequestParser(server.limits, server.inputBudget);
    const { node } = server;
    this.#pipeline = new Pipeline({
      submit: (request) => {
        if (this.isAbandoned && request.definition.isWrite) request.completion.complete(CANCELLED);
        else node.data.submit(request);
      },
    });
    const account = server.access.defaultAccount;
    this.session = new ClientSession(id, this, server.defaultBucket() ?? NO_BUCKET, account);
    this.gate = new ConnectionGate(this.session, server);
    const socket = attach((chunk) => loop.arrived(this, chunk));
    this.#socket = socket;
    this.#output = new ClientOutput(socket);
    this.#input = new ClientInput(this.#parser, this.#output, () => this.#readRequests());
    this.memory = new ClientMemoryHolder({
      session: this.session,
      parser: this.#parser,
      input: this.#input,
      replies: this.#replies,
      output: this.#output,
      isWaiting: () => this.#isWaiting,
      closeSocket: () => {
        this.#closing = true;
        socket.destroy();
      },
    });
    // The error does not matter: the client has disconnected, and `close` follows.
    socket.on('error', () => undefined);
    for (const [event, listener] of this.#listeners) socket.on(event, listener);
  }

  /** Ends the session of a connection that has run no command, and leaves its socket open for another protocol. */
  detach(): void {
    for (const [event, listener] of this.#listeners) this.#socket.off(event, listener);
    this.#onClose();
  }

  /** Confines a new connection to the commands of a Sentinel. */
  serveAsSentinel(): void {
    this.session.isOnSentinelPort = true;
    this.#parser.maxUntrustedArguments = MAX_ANONYMOUS_ARGUMENTS;
  }

  get ends(): ConnectionEnds {
    return this.#socket;
  }

  get unsentBytes(): number {
    return this.#output.unsentBytes + this.#replies.bufferedBytes;
  }

  get hasLeft(): boolean {
    return this.#inputEnded || this.#closed;
  }

  get hasOnlyReads(): boolean {
    return this.pendingWrites === 0 && !this.#replies.idle;
  }

  get hasUnansweredWrites(): boolean {
    return this.#replies.hasWrites;
  }

  get awaitsStore(): boolean {
    return !this.#replies.ready && this.#replies.hasWrites;
  }

  get inflight(): number {
    return this.#replies.length;
  }

  get isBetweenPipelines(): boolean {
    if (this.#input.hasMore || this.#parser.midRequest || this.#deferredEntry !== undefined) return false;
    return !this.#input.mayContinue || (this.#replies.length === 0 && !this.#isPaused);
  }

  /** Called with the next bytes of the client. */
  receive(chunk: Buffer): void {
    this.#server.bytesRead += chunk.length;
    // A closing connection accepts no further requests.
    if (this.#closing) return;
    this.session.lastActiveMs = performance.now();
    // A hold that has waited for the end of a pipeline begins before this chunk.
    this.session.hold?.checkDrained();
    this.#input.add(chunk, this.#isWaiting);
    this.#readRequests();
  }

  /** Whether the last command must complete before the next one is read. */
  get #isStalled(): boolean {
    return this.#awaitsReply || this.session.wait !== undefined;
  }

  /** Reads and carries out requests until the bytes end or something must be awaited. */
  #readRequests(): void {
    if (this.#isReading || this.#closed) return;
    this.#isReading = true;
    this.#isWaiting = false;
    this.#server.access.follow();
    this.#iterationStartedAtMs = performance.now();
    this.#refreshBucket();
    for (let count = 0; !this.#closing && !this.#isWaiting; count++) {
      if (this.#isStalled || !this.#replies.hasCapacity(this.#output.unsentBytes)) this.#isWaiting = true;
      else if (this.#isPostponed || this.#deferredEntry !== undefined)
        this.#isWaiting = !this.#executePostponed();
      else if (this.#input.hasMore && !this.#loop.admitRequest(this, count)) this.#isWaiting = true;
      else if (!this.#readNext()) break;
    }
    this.#pipeline.flush();
    this.#isReading = false;
    this.#controlFlow();
    this.#endWhenDone();
  }

  #controlFlow(): void {
    const input = this.#input;
    const { hold, wait } = this.session;
    const awaitsEnd =
      hold !== undefined && (this.#isPostponed || wait !== undefined)
        ? !input.isFull
        : wait !== undefined && input.unreadBytes < LIMITS.maxBytesBehindWait;
    const mustPause = (this.#isWaiting || input.isRejected) && !awaitsEnd && !input.readsAhead();
    if (mustPause === this.#isPaused) return;
    this.#isPaused = mustPause;
    if (mustPause) this.#socket.pause();
    else this.#socket.resume();
  }

  /** Parses and runs the next request. Returns false if more bytes are needed. */
  #readNext(): boolean {
    const parser = this.#parser;
    parser.isTrusted = this.session.authenticated;
    if (!parser.isTrusted)
      parser.untrustedRejection = this.#server.access.isWaiting ? this.#server.usersUnknown : undefined;
    const outcome = this.#input.next();
    if (outcome === INCOMPLETE) return false;
    if (outcome === COMMAND) {
      if (this.#mustPause()) {
        this.#isPostponed = true;
        this.#isWaiting = true;
      } else this.#execute();
      return true;
    }
    if (outcome === REFUSED) this.session.transaction?.fail();
    this.#replyNow(undefined, NO_ARGS, parser.error ?? null, outcome === MALFORMED);
    return true;
  }

  #execute(): void {
    const parser = this.#parser;
    const server = this.#server;
    const { session } = this;
    const entry = server.table.find(parser.nameBytes, parser.nameStart, parser.nameEnd);
    const { args } = parser;
    if (session.replyMode !== 'on') session.advanceReplyMode();
    if (entry === undefined) {
      const name = parser.nameBytes.subarray(parser.nameStart, parser.nameEnd);
      // A web page has sent an HTTP request to this port.
      if (isForeignProtocol(name)) this.destroy();
      else this.#reject(undefined, args, server.missingCommands.reject(name, args));
      return;
    }
    session.lastCommand = entry;
    session.commandsProcessed++;
    session.tracking?.beginCommand(entry.name);
    server.commandsProcessed++;
    const rejection = session.hold?.rejection ?? checkCall(session, entry, args, server);
    if (rejection !== undefined) {
      this.#reject(entry, args, rejection);
      return;
    }
    if (!server.serving && !entry.allowedWhileStarting) {
      const starting = server.checkStarting();
      if (starting !== undefined) {
        this.#reject(entry, args, starting);
        return;
      }
      this.#refreshBucket();
    }
    if (entry.data?.level !== undefined && entry.data.level > server.node.status.level.inUse) {
      this.#reject(entry, args, levelTooLow(entry.data, server.node.status.level.inUse));
      return;
    }
    if (session.transaction !== undefined && entry.inTransaction !== 'immediate') {
      this.#queue(session.transaction, entry, args);
      return;
    }
    const { transaction } = session;
    if (entry.data !== undefined) this.#toStore(entry, entry.data, args);
    else this.#runLocalCommand(entry, args);
    if (server.monitors.isEmpty) return;
    const name = parser.nameBytes.toString('latin1', parser.nameStart, parser.nameEnd);
    server.monitors.feed(session, name, { entry, args }, transaction);
  }

  #toStore(entry: CommandEntry, definition: CommandDefinition, args: Buffer[]): void {
    const failure = definition.validate?.(args);
    if (failure !== undefined) {
      this.#replyNow(entry, args, failure, false);
      return;
    }
    const { session } = this;
    const rejection = checkKeys(session, entry, args, this.#server);
    if (rejection !== undefined) {
      this.#reject(entry, args, rejection);
      return;
    }
    if (definition.isWrite) session.lastWrittenKey = findFirstKey(definition, args) ?? session.lastWrittenKey;
    // Leaders keep the order only within a slot, so a command on many could overtake a write that has to be sent again.
    if (this.pendingWrites > 0 && spansSlots(definition, session.bucket)) {
      this.#deferredEntry = entry;
      return;
    }
    const listing = definition.scope === 'keys' ? undefined : runVisibleListing(session, definition, args);
    if (listing !== undefined) {
      this.#replyLater(entry, args, listing);
      return;
    }
    if (definition.scope === 'all-groups') {
      // Run these one at a time: a flush of eventual buckets takes a different path than later commands, and several concurrent
      // KEYS would delay all clients.
      this.#replyLater(entry, args, this.request(definition, args, session.readConsistency));
      // A flush removes all keys, so invalidate the client's whole cache.
      if (definition.isWrite) session.tracking?.invalidate(undefined);
      return;
    }
    if (definition.isWrite && this.#mustWaitForDisk()) this.#deferredEntry = entry;
    else if (definition.getBlockingRequest?.(args) === undefined)
      this.submit(entry, definition, this.#server.settings.argumentsFor(definition, args), undefined);
    else if (!this.#replies.idle) this.#deferredEntry = entry;
    else this.#wait(entry, definition, args);
  }

  /** A log queues the writes that it cannot apply yet, whereas an eventual bucket would reject them. */
  #mustWaitForDisk(): boolean {
    if (this.session.bucket.quorum === undefined) return false;
    const isPipelined = this.#replies.length > 0 || this.#input.unreadBytes > 0;
    return isPipelined && this.#server.node.data.holdsPipeline(this);
  }

  #wait(entry: CommandEntry, definition: CommandDefinition, args: readonly Buffer[]): void {
    const { session } = this;
    const { isWrite } = definition;
    const pending = new PendingReply(
      this,
      entry,
      args,
      this.#iterationStartedAtMs,
      this.#parser.requestBytes,
      isWrite,
    );
    this.#replies.append(pending);
    session.tracking?.submitted(session.bucket, definition, args);
    const wait = new ClientWait(pending, this.#server);
    const request = this.#createRequest(definition, args, 'linearizable', wait);
    if (isWrite) this.pendingWrites++;
    session.wait = wait;
    wait.running = this.#server.node.data.wait(request, wait);
    if (this.#inputEnded) wait.inputEnded();
  }

  submit(
    entry: CommandEntry | undefined,
    definition: CommandDefinition,
    args: readonly Buffer[],
    transform: ReplyTransform | undefined,
    target?: CallTarget,
  ): void {
    const request = new StoreRequest(
      this,
      entry,
      definition,
      args,
      this.#iterationStartedAtMs,
      this.#parser.requestBytes,
      definition.scope === 'keys' ? undefined : getVisibleGroups(this.session, definition, this.#server),
      transform,
      target,
    );
    request.sentArgs = this.#parser.args;
    this.#replies.append(request);
    if (request.isWrite) this.pendingWrites++;
    this.session.tracking?.submitted(request.bucket, definition, args);
    this.#enqueue(request);
  }

  #enqueue(request: Request): void {
    this.#pipeline.add(request);
    if (!this.#isReading) this.#pipeline.flush();
  }

  /** A write that waits for the read is carried out even if the client has disconnected, as any other that has been read. */
  #readCompleted(read: Request, reply: Reply): void {
    this.#pipeline.readCompleted(read, reply);
    if (this.#pipeline.hasQueued && !this.dirty) this.#loop.willFlush(this);
  }

  completed(pending: PendingReply): void {
    if (pending.isWrite) {
      this.pendingWrites--;
      if (pending.reply instanceof ErrorReply) this.session.tracking?.writeFailed();
    }
    if (pending instanceof StoreRequest) {
      this.#replies.storeReplied();
      if (!pending.isWrite) this.#readCompleted(pending, pending.reply);
      if (this.#idleWaiters.length > 0 && this.#replies.idle) {
        for (const resolve of this.#idleWaiters.splice(0)) resolve();
      }
    }
    if (!this.#closed) this.#hold(pending);
  }

  /** Keeps a reply until it is written. */
  #hold(pending: PendingReply): void {
    if (pending.reply instanceof ErrorReply && pending.numberedBucket !== undefined)
      pending.reply = addDatabaseHint(pending.reply, pending.numberedBucket);
    const isFirst = this.#replies.hold(pending);
    // `flush` also resumes a command that is waiting for earlier ones.
    if ((isFirst || this.#deferredEntry !== undefined || this.#replies.isWithholding) && !this.dirty)
      this.#loop.willFlush(this);
  }

  /** Writes the replies that are ready, in order. Called once per loop iteration, with the writer that all connections share. */
  flush(writer: ReplyWriter, nowMs: number): void {
    this.dirty = false;
    this.#pipeline.flush();
    if (this.#closed || this.#output.isEnding) return;
    const { isolation, lateWrites } = this.#server.node.status;
    const awaitsLog = this.pendingWrites > 0 && this.session.wait === undefined;
    if (this.isAbandoned) this.#replies.chooseLast(isolation.hasLostLogs);
    else this.#replies.chooseNext(awaitsLog && lateWrites.wasAbsentRecently);
    if (this.#writeReplies(writer, nowMs)?.closes === true || this.#replies.isFinished) {
      this.#finish();
    } else if (this.#replies.ready) {
      // The rest is written after `drain` if the socket is full, otherwise in the next loop iteration.
      if (this.#replies.mayWrite(this.#output.unsentBytes)) this.#loop.willFlush(this);
      else this.#controlFlow();
    } else this.#proceed();
  }

  /** Returns the last reply that it has written. */
  #writeReplies(writer: ReplyWriter, nowMs: number): PendingReply | undefined {
    const last = this.#replies.write(writer, this.#server, nowMs);
    this.#server.bytesWritten += writer.pendingBytes;
    this.#output.send(writer);
    return last;
  }

  #proceed(): void {
    if (this.#isWaiting) this.#readRequests();
    else this.#endWhenDone();
  }

  /** Returns whether the parsed command must wait for the end of CLIENT PAUSE or of a hold. If so, `unpause` is called later. */
  #mustPause(): boolean {
    const { pause, table } = this.#server;
    const { hold } = this.session;
    if (!pause.active && hold === undefined) return false;
    const { nameBytes, nameStart, nameEnd } = this.#parser;
    const entry = table.find(nameBytes, nameStart, nameEnd);
    if (hold?.blocks(entry, this.#input.hasMore) === true) return true;
    if (!pause.blocks(entry)) return false;
    pause.postponed.add(this);
    return true;
  }

  /** Runs the command that the parser holds. Returns false if it must still wait. */
  #executePostponed(): boolean {
    const { rejection } = this.#input;
    if (rejection === undefined && this.#mustPause()) return false;
    const entry = this.#deferredEntry;
    this.#isPostponed = false;
    this.#deferredEntry = undefined;
    // The parser has gone on to count the rest of a rejected pipeline, and no longer has this command.
    if (rejection !== undefined) {
      this.#reject(undefined, NO_ARGS, rejection);
      return true;
    }
    const { args } = this.#parser;
    // The user may have changed while the command waited for earlier ones.
    const denial =
      entry &&
      (this.session.hold?.rejection ?? checkCommandAccess(this.session, entry, args, this.#server.access));
    if (entry === undefined) this.#execute();
    else if (denial !== undefined) this.#reject(entry, args, denial);
    else if (entry.data === undefined) this.#runLocalCommand(entry, args);
    else this.#toStore(entry, entry.data, args);
    return this.#deferredEntry === undefined;
  }

  /** Takes the bucket's current description, which may have changed with the cluster map. */
  #refreshBucket(): void {
    const { session } = this;
    const bucket = this.#server.node.data.bucketById(session.bucket.id);
    if (bucket !== undefined) session.bucket = bucket;
  }

  #queue(transaction: ClientTransaction, entry: CommandEntry, args: Buffer[]): void {
    const { requestBytes } = this.#parser;
    const rejection = queueCommand(this.session, transaction, entry, args, requestBytes, this.#server);
    if (rejection === undefined) this.#replyNow(entry, args, QUEUED, false);
    else this.#reject(entry, args, rejection);
  }

  #runLocalCommand(entry: CommandEntry, args: Buffer[]): void {
    if (entry.followsWrites && this.pendingWrites > 0) {
      this.#deferredEntry = entry;
      return;
    }
    const { session } = this;
    if (isClusterToolCommand(entry.name)) session.clusterToolCommands++;
    const outcome = runConnectionCommand(entry, session, args, this.#server);
    if (outcome === SUBMITTED) return;
    if (outcome instanceof Promise) this.#replyLater(entry, args, outcome);
    else if (outcome instanceof PipelinedReply) this.#replyLater(entry, args, outcome.reply, false);
    else this.#replyNow(entry, args, outcome, this.#closing);
  }

  #replyNow(entry: CommandEntry | undefined, args: readonly Buffer[], reply: Reply, closes: boolean): void {
    const pending = new PendingReply(this, entry, args, this.#iterationStartedAtMs, 0, false);
    pending.closes = closes;
    if (closes) this.#closing = true;
    // Like Redis, send push messages even after CLIENT REPLY OFF.
    if (reply instanceof PushReply) pending.silent = false;
    pending.done = true;
    pending.reply = reply;
    this.#replies.append(pending);
    this.#hold(pending);
  }

  /** Replies once `outcome` settles. With `isAwaited`, no further request is read until then. */
  #replyLater(entry: CommandEntry, args: readonly Buffer[], outcome: Promise<Reply>, isAwaited = true): void {
    const pending = new PendingReply(
      this,
      entry,
      args,
      this.#iterationStartedAtMs,
      this.#parser.requestBytes,
      false,
    );
    this.#replies.append(pending);
    if (isAwaited) this.#awaitsReply = true;
    const finish = (reply: Reply): void => {
      if (isAwaited) {
        this.#awaitsReply = false;
        // HELLO may have changed the protocol version.
        pending.protocol = this.session.protocol;
      }
      pending.complete(reply);
      if (this.#isWaiting && !this.#awaitsReply) this.#readRequests();
    };
    outcome.then(finish, (error: unknown) => finish(ErrorReply.from(error)));
  }

  push(message: PushReply | SimpleString): void {
    if (this.#closing) return;
    if (!this.memory.admitsMessage()) {
      this.#server.slowSubscribers++;
      this.destroy();
      return;
    }
    this.#replyNow(undefined, NO_ARGS, message, false);
    if (this.dirty && this.#replies.hasMessageBurst) this.#writeReplies(this.#loop.writer, performance.now());
  }

  /** Replies with an error, and marks any open transaction as failed so that its EXEC is rejected too. */
  #reject(entry: CommandEntry | undefined, args: readonly Buffer[], error: ErrorReply): void {
    const { session } = this;
    session.transaction?.fail();
    let reply = error;
    if (entry !== undefined) {
      entry.rejectedCalls++;
      // A refused EXEC also ends its transaction, as in Redis.
      if (entry.name === 'exec') {
        session.endTransaction();
        reply = transactionDiscarded(error);
      } else if (entry.name === 'select') session.noteFailedSelect(args[0], error);
    }
    // Omit the entry, because a rejected call does not count in the command's call statistics.
    this.#replyNow(undefined, args, reply, this.#closing);
  }

  #onDrain(): void {
    this.#output.drained();
    if (!this.#replies.ready) this.#proceed();
    else if (!this.dirty && this.#replies.mayWrite(this.#output.unsentBytes)) this.#loop.willFlush(this);
  }

  /** The client has ended its side. Its requests are still answered. */
  #onEnd(): void {
    this.#loop.readArrived();
    // Release locks only if the client closed first. If the node closed first, the client's FIN is just an automatic response.
    if (!this.#closing) this.session.heldLocks?.releaseAll();
    this.#inputEnded = true;
    this.session.wait?.inputEnded();
    // ioredis reconnects only when the node has closed too, and then repeats its held commands.
    if (this.session.hold !== undefined && this.session.isIoredis) this.shutdown();
    else this.#endWhenDone();
  }

  #endWhenDone(): void {
    if (this.#inputEnded ? this.#input.isSkipping : !this.#input.isExhausted) return;
    if (this.#replies.length === 0 && !this.#isWaiting && !this.#isReading) this.#finish();
  }

  /** Ends the connection after all written bytes are sent. */
  #finish(): void {
    this.#closing = true;
    this.#input.clear();
    this.#output.end();
  }

  #onClose(): void {
    if (this.#closed) return;
    this.#loop.readArrived();
    this.#closed = true;
    this.session.wait?.end();
    this.#replies.clear();
    this.#input.clear();
    this.#output.clear();
    MEMORY_GUARD.holders.delete(this.memory);
    this.#parser.release();
    this.session.transaction = undefined;
    this.session.subscriptions?.end();
    this.session.endTracking();
    this.#server.monitors.remove(this.session);
    this.#server.sessions.delete(this.session.id);
    this.#server.pause.postponed.delete(this);
  }

  closeAfterReply(): void {
    this.#closing = true;
  }

  abandon(): void {
    if (!this.dirty && !this.#closed) this.#loop.willFlush(this);
    if (this.isAbandoned) return;
    this.isAbandoned = true;
    this.#closing = true;
    this.session.wait?.end();
  }

  kill(): void {
    // The client would repeat its unanswered writes. One that does not read its replies must not keep its connection.
    if (this.#replies.hasWrites && this.#output.unsentBytes === 0) this.abandon();
    else this.destroy();
  }

  destroy(): void {
    this.#closing = true;
    this.session.wait?.end();
    this.#socket.destroy();
  }

  keepUntilEnd(): void {
    this.#closing = true;
    this.#socket.pause();
    // So that the connection does not keep the process running.
    this.#socket.unref();
    this.#server.keepsConnections = true;
    this.#onClose();
  }

  shutdown(): void {
    this.#inputEnded = true;
    this.#isWaiting = false;
    this.#closing = true;
    this.#socket.pause();
    this.session.wait?.end();
    this.#endWhenDone();
  }

  /** Continues after CLIENT PAUSE, a hold, or a wait for the disk. */
  unpause(): void {
    if (this.#isWaiting && !this.#awaitsReply) this.#readRequests();
  }

  idle(): Promise<void> {
    if (this.#replies.idle) return Promise.resolve();
    return new Promise((resolve) => this.#idleWaiters.push(resolve));
  }

  request(
    definition: CommandDefinition,
    args: readonly Buffer[],
    consistency: ReadConsistency = 'linearizable',
  ): Promise<Reply> {
    return new Promise((resolve) => {
      const complete = (reply: Reply): void => {
        if (!definition.isWrite) this.#readCompleted(request, reply);
        resolve(reply);
      };
      const request = this.#createRequest(definition, args, consistency, { complete });
      this.#enqueue(request);
    });
  }

  #createRequest(
    definition: CommandDefinition,
    args: readonly Buffer[],
    consistency: ReadConsistency,
    completion: Completion,
  ): Request {
    const { session } = this;
    return {
      definition,
      bucket: session.bucket,
      args,
      completion,
      consistency,
      ordered: this.pendingWrites > 0,
      client: this,
      session: undefined,
      quorum: session.quorum,
      groups: definition.scope === 'keys' ? undefined : getVisibleGroups(session, definition, this.#server),
    };
  }
}

function socketAddress(host: string | undefined, port: number | undefined): string {
  if (host === undefined || port === undefined) return '?:0';
  return formatAddress(host, port);
}
