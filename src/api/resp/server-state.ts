/**
 * The state that all clients of one Redis-protocol server share and that commands use: the node, the command table, settings, the
 * slow log and statistics. Sockets and the I/O loop are in `server.ts` and `io-loop.ts`.
 */

import { LIMITS } from '../../base/limits.js';
import { type Logger, SILENT_LOGGER } from '../../base/logger.js';
import { ErrorReply } from '../../keyspace/reply.js';
import type { BucketDescription } from '../../keyspace/types.js';
import type { ServerTraffic } from '../../node/statistics/client-traffic.js';
import type { NodeCounters, NodeServer } from '../../node/types.js';
import type { SyncMode } from '../../wal/types.js';
import { type AccessControl, USERS_UNKNOWN } from '../auth/access-control.js';
import type { ConnectionLimiter } from '../connection-limiter.js';
import { AbsenceSweeper } from './absences.js';
import type { CommandEntry } from './commands/command-entry.js';
import type { CommandTable } from './commands/command-table.js';
import { MissingCommands } from './commands/missing-commands.js';
import { KeyCounter } from './info/key-counter.js';
import { LatencyMonitor } from './info/latency.js';
import { Monitors } from './info/monitors.js';
import { Rate } from './info/rate.js';
import { RemoteClients } from './info/remote-clients.js';
import { ReplyStatistics } from './info/reply-statistics.js';
import { SlowLog } from './info/slowlog.js';
import { Sentinel } from './sentinel/sentinel.js';
import { CommandPause } from './session/pause.js';
import { type PendingReply, StoreRequest } from './session/pending.js';
import { auditCommand } from './session/rights.js';
import type { ClientSession } from './session/session.js';
import { Settings } from './settings.js';
import { Tracking } from './tracking/tracking.js';
import { InputBudget } from './wire/input-budget.js';

/** Caps the slow log entries per loop iteration. When all requests are slow, more entries add nothing and cost time. */
const MAX_SLOW_PER_ITERATION = 4;

export interface RespLimits {
  readonly maxKeyBytes: number;
  readonly maxValueBytes: number;
  readonly maxRequestBytes: number;
  readonly maxArguments: number;
  readonly maxConnections: number;
  /** Connections without a request for this long are closed. Absent or 0 disables the timeout. */
  readonly idleTimeoutMs?: number;
}

export class ServerState {
  readonly node: NodeServer;
  readonly limits: RespLimits;
  readonly access: AccessControl;
  /** Counts connections by address and user. Without it, they are not counted. */
  readonly connectionLimiter: ConnectionLimiter | undefined;
  readonly table: CommandTable;
  readonly settings: Settings;
  readonly slowLog = new SlowLog();
  readonly latency = new LatencyMonitor();
  readonly inputBudget = new InputBudget(LIMITS.maxHalfReadBytes);
  readonly rate = new Rate();
  readonly pause = new CommandPause();
  readonly missingCommands: MissingCommands;
  readonly monitors = new Monitors();
  readonly sentinel: Sentinel;
  readonly absences: AbsenceSweeper;
  readonly remoteClients: RemoteClients;
  readonly keyCounter: KeyCounter;
  readonly traffic: ServerTraffic;
  readonly tracking: Tracking;
  /** Connected clients by their ids. */
  readonly sessions = new Map<number, ClientSession>();
  readonly noAuthentication = ErrorReply.of('NOT_AUTHENTICATED', 'Authentication required.');
  readonly usersUnknown = ErrorReply.of('STARTING', USERS_UNKNOWN);
  readonly startedAtMs = performance.now();
  /** Called for SHUTDOWN. */
  readonly shutDown: () => void;
  /** True after SHUTDOWN: the connections that sent it stay open until the process ends. */
  keepsConnections = false;
  /** The bound `host:port`. */
  address = '';
  /** Whether the Redis port also serves HTTP. */
  servesHttp = false;
  /** When the node syncs its log. */
  sync: SyncMode = 'always';
  #serving = false;
  commandsProcessed = 0;
  connectionsReceived = 0;
  connectionsRejected = 0;
  /** Subscribers and monitors that were disconnected because they read too slowly. */
  slowSubscribers = 0;
  bytesRead = 0;
  bytesWritten = 0;
  replies = new ReplyStatistics();
  /** The node's counts of removed keys at the last CONFIG RESETSTAT. */
  #removalsAtReset = { expiredKeys: 0, evictedKeys: 0 };
  /** The time of the last loop iteration with slow requests, and how many of them were recorded. */
  #slowIterationMs = 0;
  #slowNoted = 0;

  constructor(
    node: NodeServer,
    limits: RespLimits,
    access: AccessControl,
    table: CommandTable,
    shutDown: () => void,
    connectionLimiter?: ConnectionLimiter,
    logger: Logger = SILENT_LOGGER,
  ) {
    this.missingCommands = new MissingCommands(logger);
    this.keyCounter = new KeyCounter(node);
    this.remoteClients = new RemoteClients(node, this.sessions);
    this.node = node;
    this.sentinel = new Sentinel(this);
    this.absences = new AbsenceSweeper(this, logger);
    this.traffic = node.status.traffic.resp;
    this.tracking = new Tracking(node, access);
    this.limits = limits;
    this.access = access;
    this.table = table;
    this.shutDown = shutDown;
    this.connectionLimiter = connectionLimiter;
    this.settings = new Settings(this);
  }

  /** True once the node has served. Later phases (stopping, failed) are answered by the node itself. */
  get serving(): boolean {
    return this.#serving;
  }

  /** The LOADING error while the node starts. */
  checkStarting(): ErrorReply | undefined {
    const { phase, reason } = this.node.status.state();
    if (phase === 'starting' || this.defaultBucket() === undefined) {
      return ErrorReply.of('STARTING', reason === '' ? 'the node is starting' : reason);
    }
    this.#serving = true;
    return undefined;
  }

  /** The bucket of a new connection: the first of the map. */
  defaultBucket(): BucketDescription | undefined {
    return this.node.data.bucketById(0) ?? this.node.status.map()?.buckets[0];
  }

  /** Records a reply in the statistics when it is written. `nowMs` is the same for all replies of a loop iteration. */
  account(pending: PendingReply, nowMs: number): void {
    const { entry, reply } = pending;
    const failed = reply instanceof ErrorReply;
    if (failed) {
      this.replies.countError(reply);
      this.traffic.fail(reply.code);
    }
    if (entry === undefined) return;
    if (entry.mayBeAudited) auditCommand(pending.owner.session, entry, pending.args, reply, this.access);
    entry.calls++;
    if (failed) entry.failedCalls++;
    else this.replies.countReply(entry, pending.sentArgs.length, reply);
    // WAIT and WAITAOF do nothing but wait, and as in Redis that time does not count.
    const isWait = entry.data === undefined && entry.shape.flags.includes('blocking');
    const durationMs = isWait ? 0 : nowMs - pending.startedAtMs;
    entry.totalMs += durationMs;
    entry.durations[32 - Math.clz32(durationMs * 1000)]!++;
    if (entry.isWrite || pending.isWrite) this.traffic.writes.add(durationMs);
    else if (entry.data !== undefined || pending instanceof StoreRequest) this.traffic.reads.add(durationMs);
    if (durationMs >= this.settings.minSlowMs) this.#accountSlow(pending, entry, durationMs, nowMs);
  }

  #accountSlow(pending: PendingReply, entry: CommandEntry, durationMs: number, nowMs: number): void {
    if (this.#slowIterationMs !== nowMs) {
      this.#slowIterationMs = nowMs;
      this.#slowNoted = 0;
    }
    const { thresholdMicros } = this.slowLog;
    const slow = thresholdMicros >= 0 && durationMs * 1000 >= thresholdMicros;
    if (slow && this.#slowNoted < MAX_SLOW_PER_ITERATION) {
      this.#slowNoted++;
      this.slowLog.add(durationMs, entry, pending);
    }
    const { thresholdMs } = this.latency;
    if (thresholdMs > 0 && durationMs >= thresholdMs) this.latency.add('command', durationMs);
  }

  /** Counts a connection that was refused. */
  reject(): void {
    this.connectionsRejected++;
    this.traffic.refuse();
  }

  /** Returns the keys that this node has removed since its start, or since CONFIG RESETSTAT. */
  countRemovals(counters: NodeCounters): { readonly expiredKeys: number; readonly evictedKeys: number } {
    // The counts of the node fall when a replica leaves it.
    return {
      expiredKeys: Math.max(0, counters.expiredKeys - this.#removalsAtReset.expiredKeys),
      evictedKeys: Math.max(0, counters.evictedKeys - this.#removalsAtReset.evictedKeys),
    };
  }

  /** CONFIG RESETSTAT. */
  resetStatistics(): void {
    this.commandsProcessed = 0;
    this.connectionsReceived = 0;
    this.connectionsRejected = 0;
    this.slowSubscribers = 0;
    this.bytesRead = 0;
    this.bytesWritten = 0;
    this.replies = new ReplyStatistics();
    this.#removalsAtReset = this.node.status.counters();
    this.rate.reset();
    for (const entry of this.table.entries) entry.resetStatistics();
  }
}
