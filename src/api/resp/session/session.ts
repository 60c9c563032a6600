/**
 * The state of one client: its settings and its history. Commands get it, and use the connection through `link`.
 */
import { LIMITS } from '../../../base/limits.js';
import type { CommandDefinition } from '../../../commands/definition.js';
import type { ErrorReply, PushReply, Reply, SimpleString } from '../../../keyspace/reply.js';
import type { BucketDescription, RequestId } from '../../../keyspace/types.js';
import type { QuorumChoice, ReadConsistency } from '../../../replication/request.js';
import type { AccessControl, Account } from '../../auth/access-control.js';
import type { ConnectionEnds } from '../../connection-limiter.js';
import type { CommandEntry } from '../commands/command-entry.js';
import { describeFailedSelect } from '../database-hints.js';
import type { ClientTracking } from '../tracking/client-tracking.js';
import type { ProtocolVersion } from '../wire/writer.js';
import type { HeldLocks } from './held-locks.js';
import type { ClientSubscriptions } from './subscriptions.js';
import { type ClientTransaction, type ReplyTransform, WatchList } from './transaction.js';

/** The target of a command that names its own bucket, instead of the settings of its connection. */
export interface CallTarget {
  readonly bucket: BucketDescription;
  readonly session: RequestId | undefined;
  readonly quorum: QuorumChoice | undefined;
}

/** The connection under a session. */
export interface ClientLink {
  /** `host:port` of both ends. */
  readonly remoteAddress: string;
  readonly localAddress: string;
  /** Whether protected mode applies to the client. */
  readonly isRemote: boolean;
  readonly ends: ConnectionEnds;
  /** Bytes of replies and messages that the socket has not sent. */
  readonly unsentBytes: number;
  readonly memory: { readonly inputBytes: number; readonly heldBytes: number };
  /** Requests whose reply has not been written. */
  readonly inflight: number;
  readonly pendingWrites: number;
  /** Whether the client has closed its side of the connection. */
  readonly hasLeft: boolean;
  readonly isAbandoned: boolean;
  /** Whether all commands that the client has sent together have begun. */
  readonly isBetweenPipelines: boolean;
  /** Whether the reply to a write has not been sent yet. */
  readonly hasUnansweredWrites: boolean;
  /** Whether the reply to a write waits for the store, and not for the client to read. */
  readonly awaitsStore: boolean;
  /** Abandons the connection after a failover (`abandonment.ts`). */
  readonly gate: { sweep(isAfterAbsence: boolean, nowMs: number): void };
  /** Submits a command to the node. Its reply is the next one that the client gets. */
  submit(
    entry: CommandEntry | undefined,
    definition: CommandDefinition,
    args: readonly Buffer[],
    transform: ReplyTransform | undefined,
    target?: CallTarget,
  ): void;
  /** Carries out a command whose reply goes to the caller and not to the client. */
  request(
    definition: CommandDefinition,
    args: readonly Buffer[],
    consistency?: ReadConsistency,
  ): Promise<Reply>;
  /** Sends a message that answers no command, or disconnects a client that has too many unread ones. */
  push(message: PushReply | SimpleString): void;
  /** Resolves once every earlier command of the store has been answered. */
  idle(): Promise<void>;
  /** Runs the commands that were postponed. */
  unpause(): void;
  /** Ends the connection after the reply to the current command. */
  closeAfterReply(): void;
  /** Reads no more, answers what was read, then ends. */
  shutdown(): void;
  /** Cancels the writes that have not run, answers those that have, then ends. */
  abandon(): void;
  /** Ends the connection for CLIENT KILL. */
  kill(): void;
  /** Ends the connection at once. */
  destroy(): void;
  /** Stops reading and answering, and leaves the connection open until the process ends. */
  keepUntilEnd(): void;
}

/** A summary of the write quorums that a client used earlier (`api/resp/commands/cluster/guaranteed-replicas.ts`). */
export interface PastWriteQuorums {
  readonly least: number;
  /** Whether the client at some point had no w of its own, so that the bucket's w applied. */
  readonly own: boolean;
}

/** CLIENT REPLY: `skip-next` is set by SKIP itself, `skipping` holds for the command after it. */
export type ReplyMode = 'on' | 'off' | 'skip-next' | 'skipping';

/** A client's blocking command, such as BLPOP (`client-wait.ts`). */
export interface WaitingCommand {
  readonly slot: number | undefined;
  readonly isBlocked: boolean;
  /** Whether an attempt that may take an element is in flight. */
  readonly isAttempting: boolean;
  /** Sends the attempt that a hold has postponed, or fails the command. */
  resume(rejection: ErrorReply | undefined): void;
  /** Implements CLIENT UNBLOCK. Returns false if the command is not waiting. */
  unblock(isError: boolean): boolean;
  /** The client has ended its side. It may still read the reply of a command that need not wait. */
  inputEnded(): void;
  /** Fails the command if its user may no longer run it. */
  checkRights(access: AccessControl): void;
  /** Ends the wait because the connection is closing. */
  end(): void;
}

/** Postpones a client's writes while the master changes (`connection-hold.ts`). */
export interface ClientHold {
  /** The reply to all held commands of a client that has closed its side, and may still read. */
  readonly rejection: ErrorReply | undefined;
  /** Returns whether all earlier commands are answered, so that the client can leave without harm. */
  checkDrained(): boolean;
  /** Returns whether the next command must wait. A single read need not, since its client can repeat it. */
  blocks(entry: CommandEntry | undefined, isPipelined: boolean): boolean;
}

export class ClientSession {
  readonly id: number;
  readonly link: ClientLink;
  /** On the monotonic clock. */
  readonly connectedAtMs = performance.now();

  // Settings of the client.
  name = '';
  libraryName = '';
  libraryVersion = '';
  protocol: ProtocolVersion = 2;
  bucket: BucketDescription;
  /** SELECT has chosen the bucket by its number (`database-hints.ts`). */
  isSelectedByNumber = false;
  /** The error of all commands on data while the last SELECT has failed. */
  failedSelect: ErrorReply | undefined = undefined;
  readConsistency: ReadConsistency = 'linearizable';
  /** The client's r and w for eventual buckets (CLIENT QUORUM), or undefined to use each bucket's own. */
  quorum: QuorumChoice | undefined = undefined;
  replyMode: ReplyMode = 'on';
  /** Error replies end with their code (CLIENT ERRORS). */
  showsErrorCodes = false;
  /** Set by `Monitors`. */
  isMonitor = false;
  /** Whether the connection serves an HTTP request, as for the console, and so cannot move to another node (`local-connection.ts`). */
  isConsole = false;
  /** Whether the client has connected to `listen.sentinel` (`sentinel/port.ts`). */
  isOnSentinelPort = false;
  noEvict = false;
  noTouch = false;
  /** The user. Before a login it is the default user, which may need a login itself. */
  account: Account;
  /** Undefined if the client connected before the node knew whether there are users. */
  #isAuthenticated: boolean | undefined;
  transaction: ClientTransaction | undefined = undefined;
  readonly watched = new WatchList();
  /** Undefined until the client first subscribes. */
  subscriptions: ClientSubscriptions | undefined = undefined;
  /** The client's blocking command, if there is one. */
  wait: WaitingCommand | undefined = undefined;
  hold: ClientHold | undefined = undefined;
  /** Undefined until the client first holds a lock. */
  heldLocks: HeldLocks | undefined = undefined;
  /** The state of client-side caching (CLIENT TRACKING), or undefined while it is off. */
  tracking: ClientTracking | undefined = undefined;

  // History of the client.
  lastActiveMs = performance.now();
  lastCommand: CommandEntry | undefined = undefined;
  commandsProcessed = 0;
  /** How many of the processed commands are ones that cluster tools send before they inspect each node. */
  clusterToolCommands = 0;
  /** Whether the client behaves like a cluster tool: it listed the nodes first, and now inspects each of them (`visible-groups.ts`). */
  inspectsEachNode = false;
  /** Whether the client has queried this node as a Sentinel. */
  isSentinelClient = false;
  /** Whether it has had a reply to SENTINEL MASTER. */
  hasDescribedMaster = false;
  /** The bucket of the last command on keys (`cut-off.ts`). */
  lastUsedBucket: BucketDescription | undefined = undefined;
  /** The last written key, for WAIT. */
  lastWrittenKey: Buffer | undefined = undefined;
  /** The write quorums that the client used earlier in eventual buckets, for WAIT. */
  pastWriteQuorums: PastWriteQuorums | undefined = undefined;

  /** `account` is the default user. */
  constructor(id: number, link: ClientLink, bucket: BucketDescription, account: Account) {
    this.id = id;
    this.link = link;
    this.bucket = bucket;
    this.account = account;
  }

  get authenticated(): boolean {
    if (this.#isAuthenticated !== undefined) return this.#isAuthenticated;
    const needsNoLogin = this.account.isOpen && !this.link.isRemote;
    if (!this.account.isAssumed) this.#isAuthenticated = needsNoLogin;
    return needsNoLogin;
  }

  logIn(account: Account): void {
    this.account = account;
    this.#isAuthenticated = account.isAssumed ? undefined : true;
  }

  get hasUsedData(): boolean {
    return this.lastUsedBucket !== undefined || this.lastCommand?.publishes === true;
  }

  /** Whether the client has named itself as ioredis or its fork for Valkey. */
  get isIoredis(): boolean {
    return /^io(redis|valkey)\b/.test(this.libraryName);
  }

  /** Whether ioredis watches the master on this connection. Older versions do not name themselves, but all subscribe to a single channel. */
  get isFailoverDetector(): boolean {
    return (
      this.subscriptions?.hasOnlyChannel('+switch-master') === true &&
      (this.isIoredis || this.libraryName === '')
    );
  }

  get isSubscriber(): boolean {
    return this.subscriptions?.isEmpty === false;
  }

  /** Whether the client is a RESP2 subscriber, which cannot distinguish messages from replies. */
  get awaitsMessagesOnly(): boolean {
    return this.subscriptions !== undefined && this.protocol === 2 && !this.subscriptions.isEmpty;
  }

  /** Whether the reply to the current command is suppressed. */
  get silent(): boolean {
    return this.replyMode !== 'on';
  }

  /** Called at the start of each command: CLIENT REPLY SKIP applies to one. */
  advanceReplyMode(): void {
    if (this.replyMode === 'skip-next') this.replyMode = 'skipping';
    else if (this.replyMode === 'skipping') this.replyMode = 'on';
  }

  /** Returns whether an argument of SELECT names the current bucket. */
  hasSelected(argument: Buffer | undefined): boolean {
    const requested = argument?.toString('utf8', 0, LIMITS.maxBucketNameBytes + 1);
    return requested === String(this.bucket.id) || requested === this.bucket.name;
  }

  /** Called for CLUSTER NODES. */
  noteNodesListed(): void {
    if (this.clusterToolCommands === this.commandsProcessed) this.inspectsEachNode = true;
  }

  /**
   * Some clients ignore the error of SELECT, and would go on in the wrong database. If the node is only starting, the
   * connection is also closed, so that they connect and select again.
   */
  noteFailedSelect(argument: Buffer | undefined, error: ErrorReply): void {
    if (this.hasSelected(argument)) return;
    this.failedSelect = describeFailedSelect(argument, error);
    if (error.code === 'STARTING') this.link.closeAfterReply();
  }

  /** Closes the connection after the earlier replies, so that the client sends the current command again when it has reconnected. */
  closeWithoutReply(): void {
    this.replyMode = 'off';
    this.link.closeAfterReply();
  }

  endTracking(): void {
    this.tracking?.end();
    this.tracking = undefined;
  }

  endTransaction(): void {
    this.transaction = undefined;
    this.watched.clear();
  }

  /** Restores the state of a new connection (RESET). */
  reset(bucket: BucketDescription, account: Account): void {
    this.endTransaction();
    this.subscriptions?.end();
    this.endTracking();
    this.name = '';
    this.protocol = 2;
    this.bucket = bucket;
    this.isSelectedByNumber = false;
    this.failedSelect = undefined;
    this.readConsistency = 'linearizable';
    this.quorum = undefined;
    this.replyMode = 'on';
    this.showsErrorCodes = false;
    this.noEvict = false;
    this.noTouch = false;
    this.inspectsEachNode = false;
    this.account = account;
    this.#isAuthenticated = undefined;
  }
}

/** `quoin/client` changes nodes by error codes, which also tell it whether a write may have happened. The console has only this node. */
export function movesWhenClosed(client: ClientSession): boolean {
  return !client.showsErrorCodes && !client.isConsole;
}
