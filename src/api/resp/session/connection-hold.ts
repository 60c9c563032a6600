/**
 * Holds the writes of one connection while a Sentinel may send its client away (`sentinel/write-holds.ts`). The socket is still read,
 * so that its end is noticed.
 *
 * Invariants:
 * - the hold begins between two pipelines, because ioredis fails the rest of one that is answered in part;
 * - once the connection is drained, no write of it runs until the hold is released, unless its client follows no Sentinel;
 * - the held writes of a client that has closed its side never run, because it may have repeated them elsewhere;
 * - nor do those of a client that may still leave when the hold ends: its connection is closed.
 */
import { ErrorReply } from '../../../keyspace/reply.js';
import type { CommandEntry } from '../commands/command-entry.js';
import type { ClientHold, ClientSession } from './session.js';

/** A client that never pauses between its commands is held after this time, and only writes are awaited any longer. */
const MAX_PIPELINE_MS = 1000;
/** A leaving ioredis passes errors to its application for its `disconnectTimeout`, which is 2 s by default. */
const REJECT_AFTER_MS = 2200;

const NOT_RUN = ErrorReply.of(
  'TIMEOUT',
  'the client closed its side of the connection while the master changed; the command was not run',
);

export class ConnectionHold implements ClientHold {
  rejection: ErrorReply | undefined;
  readonly #client: ClientSession;
  readonly #startedAtMs: number;
  #hasBegun = false;
  #isDrained = false;
  #isOverdue = false;
  #leftAtMs: number | undefined;

  constructor(client: ClientSession, nowMs: number) {
    this.#client = client;
    this.#startedAtMs = nowMs;
  }

  checkDrained(): boolean {
    const { link, wait, hasUsedData } = this.#client;
    this.#hasBegun ||= !hasUsedData || wait !== undefined || link.isBetweenPipelines;
    const isAnswered = !hasUsedData || link.inflight === (wait?.isAttempting === false ? 1 : 0);
    this.#isDrained ||= this.#hasBegun && (isAnswered || (this.#isOverdue && !link.hasUnansweredWrites));
    return this.#isDrained;
  }

  blocks(entry: CommandEntry | undefined, isPipelined: boolean): boolean {
    if (!this.#hasBegun || this.rejection !== undefined || !this.#affects(entry, isPipelined)) return false;
    const client = this.#client;
    if (client.replyMode !== 'off' && client.commandsProcessed > 0) return true;
    // Sentinel clients greet their master and read its replies. Another client would not repeat a write that its close has discarded.
    client.hold = undefined;
    return false;
  }

  #affects(entry: CommandEntry | undefined, isPipelined: boolean): boolean {
    if (this.#client.hasUsedData && (isPipelined || !this.checkDrained())) return true;
    if (entry?.data !== undefined) return isPipelined || entry.isWrite;
    return entry !== undefined && (entry.usesBucket || entry.publishes || entry.name === 'multi');
  }

  /** Closes the connection without running its held commands, unless it sends no writes to a master. Returns whether it did. */
  dismiss(): boolean {
    const client = this.#client;
    const { link, hasUsedData, isSentinelClient, isSubscriber } = client;
    if (client.hold !== this || link.hasLeft || link.isAbandoned) return false;
    if (client.replyMode === 'off' || client.commandsProcessed === 0) return false;
    if (!hasUsedData && (isSubscriber || isSentinelClient || client.isOnSentinelPort)) return false;
    link.abandon();
    return true;
  }

  /** Returns whether the hold is over. */
  tick(nowMs: number, isReleased: boolean): boolean {
    const client = this.#client;
    if (client.hold !== this) return true;
    if (client.link.hasLeft) {
      this.#leftAtMs ??= nowMs;
      if (nowMs - this.#leftAtMs < REJECT_AFTER_MS) return false;
      if (this.#hasBegun) this.rejection = NOT_RUN;
    } else if (!isReleased) {
      this.#isOverdue = nowMs - this.#startedAtMs >= MAX_PIPELINE_MS;
      this.#hasBegun ||= this.#isOverdue;
      return false;
    }
    if (this.rejection === undefined) client.hold = undefined;
    client.wait?.resume(this.rejection);
    client.link.unpause();
    return true;
  }
}
