/**
 * The pending requests of a connection. Each is one object in a linked list, in the order of the requests. For a command of the
 * store it is also the `Request` and its `Completion`.
 *
 * The objects are not pooled: a router may still refer to a completed request (to recognize a late reply), and reuse could send
 * one client's reply to another.
 *
 * Invariant: `complete` is called exactly once. A second call is a bug in the node and stops it.
 */
import { invariant } from '../../../base/errors.js';
import type { CommandDefinition } from '../../../commands/definition.js';
import type { Reply } from '../../../keyspace/reply.js';
import type { BucketDescription, RequestId } from '../../../keyspace/types.js';
import type { Completion, QuorumChoice, ReadConsistency, Request } from '../../../replication/request.js';
import type { CommandEntry } from '../commands/command-entry.js';
import type { ProtocolVersion } from '../wire/writer.js';
import type { CallTarget, ClientSession } from './session.js';
import type { ReplyTransform } from './transaction.js';

/** The connection of a request. */
export interface ReplyOwner {
  readonly session: ClientSession;
  /** The number of writes in flight. While there are any, later requests are `ordered`. */
  readonly pendingWrites: number;
  /** Called when a request has its reply. */
  completed(pending: PendingReply): void;
}

/** A request whose reply has not been written. */
export class PendingReply implements Completion {
  readonly owner: ReplyOwner;
  /** The command, or undefined if the request names no known command. */
  readonly entry: CommandEntry | undefined;
  /** The arguments after the command name. */
  readonly args: readonly Buffer[];
  /** The arguments as the client sent them, for the slow log. A script or a transaction reaches the store in an encoded form. */
  sentArgs: readonly Buffer[];
  startedAtMs: number;
  readonly sizeBytes: number;
  readonly isWrite: boolean;
  /** The connection's bucket when the request was read, if it was selected by its number. */
  readonly numberedBucket: BucketDescription | undefined;
  /** The connection's bucket when the request was read. */
  readonly selectedBucket: BucketDescription;
  next: PendingReply | undefined = undefined;
  done = false;
  reply: Reply = null;
  /** The size with which the reply counts in its queue. */
  replyBytes = 0;
  protocol: ProtocolVersion;
  /** Whether the reply is suppressed (CLIENT REPLY). */
  silent: boolean;
  /** Whether the connection closes after this reply. */
  closes = false;

  constructor(
    owner: ReplyOwner,
    entry: CommandEntry | undefined,
    args: readonly Buffer[],
    startedAtMs: number,
    sizeBytes: number,
    isWrite: boolean,
  ) {
    this.owner = owner;
    this.entry = entry;
    this.args = args;
    this.sentArgs = args;
    this.startedAtMs = startedAtMs;
    this.sizeBytes = sizeBytes;
    this.isWrite = isWrite;
    this.numberedBucket = owner.session.isSelectedByNumber ? owner.session.bucket : undefined;
    this.selectedBucket = owner.session.bucket;
    this.protocol = owner.session.protocol;
    this.silent = owner.session.silent;
  }

  complete(reply: Reply): void {
    invariant(!this.done, 'a request was completed twice');
    this.done = true;
    this.reply = reply;
    this.owner.completed(this);
  }
}

/** A request to the store. */
export class StoreRequest extends PendingReply implements Request {
  readonly definition: CommandDefinition;
  readonly bucket: BucketDescription;
  readonly completion: Completion;
  readonly consistency: ReadConsistency;
  readonly ordered: boolean;
  readonly client: object;
  readonly session: RequestId | undefined;
  readonly quorum: QuorumChoice | undefined;
  readonly groups: ReadonlySet<number> | undefined;
  readonly takesPackedReply = true;
  readonly #transform: ReplyTransform | undefined;

  constructor(
    owner: ReplyOwner,
    entry: CommandEntry | undefined,
    definition: CommandDefinition,
    args: readonly Buffer[],
    startedAtMs: number,
    sizeBytes: number,
    groups: ReadonlySet<number> | undefined,
    transform: ReplyTransform | undefined,
    target: CallTarget | undefined,
  ) {
    super(owner, entry, args, startedAtMs, sizeBytes, definition.isWrite);
    const { session } = owner;
    this.definition = definition;
    this.bucket = target === undefined ? session.bucket : target.bucket;
    this.session = target?.session;
    this.completion = this;
    this.consistency = session.readConsistency;
    this.ordered = owner.pendingWrites > 0;
    this.client = owner;
    this.quorum = target === undefined ? session.quorum : target.quorum;
    this.groups = groups;
    this.#transform = transform;
  }

  override complete(reply: Reply): void {
    const outcome = this.#transform === undefined ? reply : this.#transform.transform(reply);
    if (outcome instanceof Promise) void outcome.then((later) => super.complete(later));
    else super.complete(outcome);
  }
}
