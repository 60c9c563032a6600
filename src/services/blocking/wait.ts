/**
 * A blocking command of a client of this node. It is queued at the leader and, when woken, runs as an ordinary request: through
 * the log, and only once even if leaders fail meanwhile.
 *
 * Invariants:
 * - at most one attempt is in flight, and none begins after `end`;
 * - elements that an attempt has taken are always returned to the client, even if the wait was ended meanwhile;
 * - the request is completed once;
 * - a number that has left a queue joins none again, because the request to leave may arrive after a later one to join.
 */

import type { CommandDefinition, Demand, Waiting } from '../../commands/definition.js';
import type { Timer } from '../../env/env.js';
import { isArrayReply, NULL_ARRAY, NullArray, type Reply } from '../../keyspace/reply.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { Request, Route } from '../../replication/request.js';
import type { WaitNotice, WaitRequest } from './messages.js';
import type { WaitsHost } from './types.js';

/** How often a wait renews its queue entry at the leader. */
export const RENEW_MS = 10_000;
/** A wait that the leader has not confirmed retries after this time. */
const RETRY_MS = 300;

/** A blocked command, as the client servers see it. */
export interface RunningWait {
  readonly slot: number;
  /** True once the command is queued, or no leader is known. */
  readonly isBlocked: boolean;
  /** Ends the wait with this reply, unless an attempt in flight gets something. */
  end(reply: Reply): void;
  /** Like `end`, but a command that has not blocked yet still gets the elements that are available. */
  endUnlessAvailable(reply: Reply): void;
}

/** The leader that owns a wait queue. */
export interface QueueOwner {
  readonly node: NodeId;
  readonly logNumber: number;
}

/** What a wait needs of `Waits`, which has all blocked clients of the node. */
interface WaitOwner {
  readonly host: Pick<WaitsHost, 'clock'>;
  /** Returns the leader that owns the wait's queue, or undefined if no leader is known. */
  findOwner(wait: Wait): QueueOwner | undefined;
  send(owner: QueueOwner, request: WaitRequest): void;
  countWoken(wait: Wait, change: 1 | -1): void;
  /** Returns a new number for the wait, and forgets its present one. */
  renumber(wait: Wait): number;
  forget(wait: Wait): void;
}

export class Wait implements RunningWait {
  number: number;
  readonly request: Request;
  readonly slot: number;
  isBlocked = false;
  readonly #waits: WaitOwner;
  readonly #route: Route;
  #args: readonly Buffer[];
  #waiting: Waiting;
  #owner: QueueOwner | undefined;
  /** True until a leader has confirmed that nothing is available. */
  #isNew = true;
  #nextJoinMs = 0;
  #timer: Timer | undefined;
  #isTimeOver = false;
  #isTrying = false;
  /** The reply to send if the attempt in flight, or the leader's first check, finds nothing. */
  #lastReply: Reply | undefined;
  #isDone = false;

  /** Attempts are submitted to `route`. */
  constructor(
    waits: WaitOwner,
    route: Route,
    number: number,
    request: Request,
    slot: number,
    waiting: Waiting,
  ) {
    this.#waits = waits;
    this.#route = route;
    this.number = number;
    this.request = request;
    this.slot = slot;
    this.#args = request.args;
    this.#waiting = waiting;
  }

  start(): void {
    const { timeoutMs, preparation } = this.#waiting;
    if (timeoutMs > 0) this.#timer = this.#waits.host.clock.setTimer(timeoutMs, () => this.#timeOut());
    if (preparation === undefined) this.#join();
    else this.#submit(preparation, this.#args, (reply) => this.#prepared(reply));
  }

  #prepared(reply: Reply): void {
    if (!isArrayReply(reply)) {
      this.#finish(reply);
      return;
    }
    this.#args = reply.filter((arg) => Buffer.isBuffer(arg));
    this.#waiting = this.request.definition.getBlockingRequest?.(this.#args) ?? this.#waiting;
    if (this.#isTimeOver) this.#timeOut();
    else this.#join();
  }

  #timeOut(): void {
    this.#isTimeOver = true;
    if (this.#isTrying) return;
    // The timeout may be shorter than the round trip to the leader, so an unconfirmed wait makes one attempt first.
    if (this.#isNew) this.#attempt(undefined);
    else this.#finish(NULL_ARRAY);
  }

  #join(): void {
    const waits = this.#waits;
    const owner = waits.findOwner(this);
    if (this.#owner !== undefined && !this.isOwnedBy(owner)) {
      this.#leave();
      this.number = waits.renumber(this);
    }
    this.#owner = owner;
    this.#nextJoinMs = waits.host.clock.monotonicMs() + RETRY_MS;
    if (owner === undefined) {
      this.isBlocked = true;
      return;
    }
    const { bucket, definition } = this.request;
    waits.send(owner, {
      kind: 'join',
      number: this.number,
      isNew: this.#isNew,
      bucketId: bucket.id,
      commandId: definition.id,
      args: this.#args,
    });
  }

  #leave(): void {
    if (this.#owner !== undefined) this.#waits.send(this.#owner, { kind: 'leave', number: this.number });
  }

  /** Called regularly, and when leaders or the owners of slots have changed. `electedLog` has a new leader, or the same one in a new term. */
  follow(nowMs: number, electedLog?: number): void {
    if (this.#isTrying) return;
    const owner = this.#waits.findOwner(this);
    const isElected = owner !== undefined && owner.logNumber === electedLog;
    if (this.isOwnedBy(owner) && !isElected && nowMs < this.#nextJoinMs) return;
    if (this.#lastReply === undefined) this.#join();
    else this.#finish(this.#lastReply);
  }

  isOwnedBy(owner: QueueOwner | undefined): boolean {
    return this.#owner?.node === owner?.node && this.#owner?.logNumber === owner?.logNumber;
  }

  notice(notice: WaitNotice): void {
    if (this.#isTrying) return;
    if (notice.kind === 'turn') this.#attempt(this.#isNew ? undefined : this.#waiting.demands[notice.demand]);
    else if (this.#lastReply !== undefined) this.#finish(this.#lastReply);
    else {
      this.#isNew = false;
      this.isBlocked = true;
      this.#nextJoinMs = this.#waits.host.clock.monotonicMs() + RENEW_MS;
    }
  }

  /** Runs the command for the demand that it was woken for. Without a demand, it runs as the client sent it. */
  #attempt(demand: Demand | undefined): void {
    const { definition } = this.request;
    if (demand === undefined) {
      this.#submit(definition, this.#args, (reply) => this.#attempted(reply));
      return;
    }
    if (definition.isWrite) this.#waits.countWoken(this, 1);
    this.#submit(this.#waiting.woken ?? definition, demand.args, (reply) => {
      if (definition.isWrite) this.#waits.countWoken(this, -1);
      this.#attempted(reply);
    });
  }

  #submit(definition: CommandDefinition, args: readonly Buffer[], then: (reply: Reply) => void): void {
    this.#isTrying = true;
    const complete = (reply: Reply): void => {
      this.#isTrying = false;
      if (!this.#isDone) then(reply);
    };
    // A lagging replica would not show what the leader has seen.
    const consistency = 'linearizable';
    this.#route.submit({ ...this.request, definition, args, consistency, completion: { complete } });
  }

  #attempted(reply: Reply): void {
    if (reply !== null && !(reply instanceof NullArray)) this.#finish(reply);
    else if (this.#lastReply !== undefined) this.#finish(this.#lastReply);
    else if (this.#isTimeOver) this.#finish(NULL_ARRAY);
    else this.#join();
  }

  end(reply: Reply): void {
    this.#lastReply = reply;
    // A read takes nothing, so its attempt need not be awaited.
    if (!this.#isTrying || !this.request.definition.isWrite) this.#finish(reply);
  }

  endUnlessAvailable(reply: Reply): void {
    if (this.isBlocked) this.end(reply);
    else this.#lastReply = reply;
  }

  #finish(reply: Reply): void {
    if (this.#isDone) return;
    this.#isDone = true;
    this.#timer?.cancel();
    this.#leave();
    this.#waits.forget(this);
    this.request.completion.complete(reply);
  }
}
