/**
 * Collects commands for a group's log into batches. Each batch becomes an entry, and is remembered until that entry is applied.
 *
 * Invariants:
 * - commands enter the log in the order in which they were collected. While a batch waits for capacity in the log, no later one is
 *   proposed;
 * - a batch has the group's time at its proposal. If the log had no capacity, it gets the time of the later attempt;
 * - a script and all commands behind it wait in a queue (`script-queue.ts`). An entry with the effects of scripts
 *   keeps the time of its trial, and nothing else is proposed until it is applied;
 * - a command that still has to be measured waits in the same queue;
 * - all replicas run the transactions of an entry without a pause, so their expected time is limited (`transaction-cost.ts`).
 */

import { invariant } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { NodeLevel } from '../../../base/node-level.js';
import type { CommandDefinition } from '../../../commands/definition.js';
import {
  quoinGuard,
  REPLY_NOT_LOGGED,
  TRIAL_OUTDATED,
} from '../../../commands/internal/scripts/quoin-effects.js';
import type { Env } from '../../../env/env.js';
import { encodeInteger } from '../../../keyspace/arguments.js';
import type { Reply } from '../../../keyspace/reply.js';
import type { LogCore, LogEntry } from '../../../protocol/log-core.js';
import { BatchBuilder, rewriteTimestamp } from '../../../store/machine/batch.js';
import { mayRunScript } from '../../../store/scripts/trial/runs-script.js';
import type { WriteAheadLog } from '../../../wal/types.js';
import type { Driver } from '../../driver.js';
import type { SizeCheck, TrialCommand } from '../scripts/entry-trial.js';
import { type QueuedCost, ScriptQueue, type ScriptReplica } from '../scripts/script-queue.js';
import type { PendingRequest, Rejection } from './pending.js';
import type { LogTime } from './time/log-time.js';
import { FULL_ENTRY_MS, TransactionCost } from './transaction-cost.js';
import type { WriteHold } from './write-hold.js';
import type { GroupDiskSpace } from './writes/group-disk-space.js';
import type { LogBuckets } from './writes/log-buckets.js';
import type { BatchMaintenance, RetentionMaintenance } from './writes/retention-maintenance.js';

/** A batch that is in flight for this long waits for a slow disk. */
const SLOW_BATCH_MS = 100;

/** The commands for one entry. */
interface BufferedBatch {
  /** The request of each command; undefined for the node's own commands. */
  readonly requests: readonly (PendingRequest | undefined)[];
  readonly maintenance: BatchMaintenance | undefined;
  /** Buckets that the commands change. */
  readonly bucketIds: ReadonlySet<number>;
  readonly hasTransactions: boolean;
  /** The followers apply a long entry at the same time as the leader, so that clients wait for it only once. */
  readonly isLong: boolean;
  /** For an entry from a trial, the commands behind its guard. */
  readonly tried?: readonly TrialCommand[] | undefined;
}

/** A batch that the log cannot accept until other entries are committed. */
interface DelayedBatch extends BufferedBatch {
  readonly payload: Buffer;
}

interface ProposedBatch extends BufferedBatch {
  readonly index: number;
  readonly term: number;
  /** For a cut (`write-hold.ts`): called when exactly the entries before it have been applied, or with `false` when there is no cut. */
  readonly cut?: (isDone: boolean) => void;
}

/** The replica whose log gets the batches. */
export interface BatchingReplica extends ScriptReplica {
  readonly core: Pick<LogCore, 'propose' | 'broadcastCommit'>;
  readonly host: ScriptReplica['host'] & {
    readonly env: Pick<Env, 'clock'>;
    readonly log: Pick<WriteAheadLog, 'admitLargeEntry'>;
    readonly driver: Pick<Driver, 'markDirty'>;
  };
}

/** The components that decide when batches may enter the log, or that must be told what became of them. */
export interface BatchParts {
  readonly time: Pick<LogTime, 'canTimestamp' | 'nextTimestamp'>;
  readonly level: Pick<NodeLevel, 'inUse'>;
  readonly hold: WriteHold;
  readonly maintenance: Pick<RetentionMaintenance, 'take' | 'settle' | 'admitEffects'>;
  readonly buckets: Pick<LogBuckets, 'forget'>;
  readonly diskSpace: Pick<GroupDiskSpace, 'takes'>;
}

export class CommandBatches {
  readonly #replica: BatchingReplica;
  readonly #parts: BatchParts;
  readonly #builder = new BatchBuilder();
  #requests: (PendingRequest | undefined)[] = [];
  /** Buckets that the collected commands change. */
  #bucketIds = new Set<number>();
  readonly #transactionCost = new TransactionCost();
  /** Expected time for the collected scripts. */
  #transactionsMs = 0;
  /** The stored data that the collected commands will hold in memory. */
  #heldBytes = 0;
  #isLong = false;
  /** Waiting batches in their order. New batches are proposed after these. */
  #delayed: DelayedBatch[] = [];
  #delayedBytes = 0;
  /** Whether a large batch is waiting for admission to the log (`large-entry-queue.ts`), or has been admitted. */
  #admission: 'awaited' | 'come' | undefined;
  /** Proposed batches that are not applied yet, in their order. */
  #proposed: ProposedBatch[] = [];
  #proposedAtMs = 0;
  readonly #queue: ScriptQueue;
  /** Whether an entry from a trial is being built, waits for capacity in the log, or is not applied yet. */
  #isTrialOpen = false;

  constructor(replica: BatchingReplica, parts: BatchParts) {
    this.#replica = replica;
    this.#parts = parts;
    this.#queue = new ScriptQueue(replica, parts.maintenance, parts.diskSpace);
  }

  get #isQueueing(): boolean {
    return this.#isTrialOpen || !this.#queue.isEmpty;
  }

  /** Adds a client's command, or the one that replaces it in the log. */
  add(
    request: PendingRequest,
    definition: CommandDefinition,
    args: readonly Buffer[],
    cost?: QueuedCost,
  ): void {
    const { bucketId } = request;
    if (this.#isQueueing || mayRunScript(definition, args)) {
      this.#queue.add({ bucketId, definition, args }, request, cost);
      return;
    }
    this.#builder.add(
      request.requestId,
      bucketId,
      definition,
      this.#replica.machine.scripts.argumentsForLog(definition, args),
    );
    if (definition.isWrite) this.#bucketIds.add(bucketId);
    this.#heldBytes += cost?.heldBytes ?? 0;
    this.#isLong ||= (cost?.elementCount ?? args.length) >= LIMITS.longCommandElements;
    this.#transactionsMs += this.#transactionCost.expectedMs(request);
    this.#requests.push(request);
  }

  /** Adds a command that can be measured only when all before it are applied. Later commands wait behind it. */
  addUnmeasured(request: PendingRequest, elementCount: number, checkSize: SizeCheck): void {
    this.#queue.add(request, request, { elementCount, heldBytes: LIMITS.maxEntryHeldBytes }, checkSize);
  }

  /** Adds a command of the node itself. */
  addControl(bucketId: number, definition: CommandDefinition, args: readonly Buffer[]): void {
    if (this.#isQueueing) {
      this.#queue.add({ bucketId, definition, args }, undefined);
      return;
    }
    this.#builder.addControl(bucketId, definition, args);
    this.#bucketIds.add(bucketId);
    this.#requests.push(undefined);
  }

  /** Whether the collected commands have to be proposed before more are added. */
  get isFull(): boolean {
    return (
      this.#builder.isFull ||
      this.#heldBytes >= LIMITS.maxEntryHeldBytes ||
      this.#transactionsMs >= FULL_ENTRY_MS
    );
  }

  /** Whether there is anything to propose. */
  get isWaiting(): boolean {
    return this.#builder.commandCount > 0 || this.#delayed.length > 0 || !this.#queue.isEmpty;
  }

  get requestCount(): number {
    let count = this.#requests.length + this.#queue.length;
    for (const { requests } of this.#delayed) count += requests.length;
    for (const { requests } of this.#proposed) count += requests.length;
    return count;
  }

  /** Size of the collected commands and of the waiting batches. */
  get sizeBytes(): number {
    return this.#builder.sizeBytes + this.#delayedBytes + this.#queue.sizeBytes;
  }

  /** Proposes the batches that are due. */
  propose(nowMs: number): void {
    if (this.#delayed.length > 0) this.#proposeDelayed(nowMs);
    if (this.#isDue(nowMs)) this.#proposeCollected(nowMs);
    else if (!this.#queue.isEmpty && this.#isQueueDue(nowMs)) this.#proposeQueued(nowMs);
  }

  /** Tells the followers of the long entries that have been committed. */
  broadcastCommits(): void {
    for (const { isLong, index } of this.#proposed) if (isLong) this.#replica.core.broadcastCommit?.(index);
  }

  #proposeCollected(nowMs: number): void {
    invariant(this.#requests.length === this.#builder.commandCount, 'each collected command has its request');
    const requests = this.#requests;
    const bucketIds = this.#bucketIds;
    const hasTransactions = this.#transactionsMs > 0;
    const isLong = this.#isLong;
    this.#requests = [];
    this.#bucketIds = new Set();
    this.#transactionsMs = 0;
    this.#heldBytes = 0;
    this.#isLong = false;
    const payload = this.#builder.take(this.#parts.time.nextTimestamp(nowMs), this.#parts.level.inUse);
    this.#enterOrDelay(
      { payload, requests, bucketIds, hasTransactions, isLong, maintenance: this.#parts.maintenance.take() },
      nowMs,
    );
  }

  #isQueueDue(nowMs: number): boolean {
    const { time, hold } = this.#parts;
    const isFirst =
      this.#builder.commandCount === 0 && this.#delayed.length === 0 && this.#proposed.length === 0;
    return isFirst && time.canTimestamp(nowMs) && !hold.isHolding(nowMs);
  }

  #proposeQueued(nowMs: number): void {
    invariant(!this.#isTrialOpen, 'one trial is open at a time');
    const { time, level } = this.#parts;
    const timeMs = time.nextTimestamp(nowMs);
    // Requests that arrive from the callbacks of rejected ones must not overtake this entry.
    this.#isTrialOpen = true;
    const lengthBefore = this.#queue.length;
    const { commands, guardVersion } = this.#queue.take(timeMs);
    const tried = guardVersion === undefined || commands.length === 0 ? undefined : commands;
    this.#isTrialOpen = tried !== undefined;
    if (commands.length === 0) {
      // A trial has taken place, and the next one need not wait for anything.
      if (guardVersion !== undefined || this.#queue.length < lengthBefore)
        this.#replica.host.driver.markDirty(this.#replica);
      return;
    }
    const requests: (PendingRequest | undefined)[] = [];
    const bucketIds = new Set<number>();
    if (guardVersion !== undefined) {
      this.#builder.addControl(0, quoinGuard, [encodeInteger(guardVersion)]);
      requests.push(undefined);
    }
    for (const { queued, definition, args } of commands) {
      const { request, bucketId } = queued;
      if (request === undefined) this.#builder.addControl(bucketId, definition, args);
      else this.#builder.add(request.requestId, bucketId, definition, args);
      if (queued.definition.isWrite) bucketIds.add(bucketId);
      requests.push(request);
    }
    const payload = this.#builder.take(timeMs, level.inUse);
    // The commands of a trial may return to the queue, so each keeps its own reservation.
    const maintenance =
      tried === undefined ? commands.flatMap(({ queued }) => queued.maintenance ?? []) : undefined;
    const isLong =
      (tried !== undefined && payload.length >= LIMITS.longEffectsBytes) ||
      commands.some(
        ({ queued }) => (queued.elementCount ?? queued.args.length) >= LIMITS.longCommandElements,
      );
    const batch = { payload, requests, bucketIds, hasTransactions: false, isLong, maintenance, tried };
    // A trial can take seconds.
    this.#enterOrDelay(batch, this.#replica.host.env.clock.monotonicMs());
  }

  #enterOrDelay(batch: DelayedBatch, nowMs: number): void {
    const { payload } = batch;
    const rejection = this.#delayed.length > 0 ? 'overloaded' : this.#enter(batch, nowMs);
    if (rejection === undefined) return;
    if (rejection === 'overloaded' && this.#delayedBytes + payload.length <= LIMITS.maxDelayedBytes) {
      this.#delayed.push(batch);
      this.#delayedBytes += payload.length;
    } else this.#rejectBatch(batch, rejection);
  }

  /** Returns the reason when the batch was not accepted. */
  #enter({ payload, ...batch }: DelayedBatch, nowMs: number): Rejection | undefined {
    invariant(
      this.#delayed.length === 0 || this.#delayed[0]!.payload === payload,
      'no batch overtakes a delayed one',
    );
    invariant(!this.#parts.hold.isHolding(nowMs), 'no batch is proposed between a hold and its cut');
    if (payload.length > LIMITS.maxEntryBytes && !this.#tryAdmit()) return 'overloaded';
    const outcome = this.#replica.core.propose(payload, nowMs);
    if (!outcome.accepted) return outcome.reason === 'overloaded' ? 'overloaded' : 'not-leader';
    this.#proposed.push({ index: outcome.index, term: outcome.term, ...batch });
    this.#proposedAtMs = nowMs;
    return undefined;
  }

  /** Returns whether a large batch may enter this node's log now. If not, queues it for admission. */
  #tryAdmit(): boolean {
    if (this.#admission === undefined) {
      this.#admission = 'awaited';
      const { log, driver } = this.#replica.host;
      log.admitLargeEntry(() => {
        this.#admission = 'come';
        driver.markDirty(this.#replica);
      });
    }
    if (this.#admission !== 'come') return false;
    this.#admission = undefined;
    return true;
  }

  #rejectBatch({ requests, maintenance, tried }: BufferedBatch, rejection: Rejection): void {
    if (tried !== undefined) this.#isTrialOpen = false;
    // Commands that wait behind the batch must not overtake it.
    const behind = rejection === 'overloaded' ? [] : this.#queue.remove();
    for (const reserved of [
      maintenance,
      ...[...(tried ?? []).map(({ queued }) => queued), ...behind].map((each) => each.maintenance),
    ])
      if (reserved !== undefined) this.#parts.maintenance.settle(reserved);
    this.#parts.buckets.forget();
    for (const request of [...requests, ...behind.map((each) => each.request)]) request?.refuse(rejection);
  }

  #proposeDelayed(nowMs: number): void {
    const { time, hold } = this.#parts;
    while (this.#delayed.length > 0) {
      if (!time.canTimestamp(nowMs) || hold.isHolding(nowMs)) return;
      const batch = this.#delayed[0]!;
      if (batch.tried === undefined) rewriteTimestamp(batch.payload, time.nextTimestamp(nowMs));
      const rejection = this.#enter(batch, nowMs);
      if (rejection === 'overloaded') return;
      this.#delayed.shift();
      this.#delayedBytes -= batch.payload.length;
      if (rejection !== undefined) this.#rejectBatch(batch, rejection);
    }
  }

  /**
   * A batch costs frames, syncs and loop iterations on every member, regardless of its size. So at most two are in flight, and
   * the second is sent only when it has as many commands as the first. A few clients then do not wait, and many clients share the
   * cost.
   *
   * A command behind two batches waits for three syncs, which on a slow disk outlasts the lease of a lock. So further batches
   * follow slow ones, and share the next sync.
   */
  #isDue(nowMs: number): boolean {
    const { time, hold } = this.#parts;
    const { commandCount, isFull } = this.#builder;
    // The batch cannot take more commands, so the write hold is abandoned without a cut, and the backup retries.
    if (isFull) hold.end();
    if (commandCount === 0 || isFull) return isFull;
    if (!time.canTimestamp(nowMs) || hold.isHolding(nowMs)) return false;
    if (this.isFull) return true;
    const inFlight = this.#proposed.length;
    if (inFlight === 0) return true;
    if (nowMs - this.#proposedAtMs >= SLOW_BATCH_MS) return true;
    return inFlight === 1 && commandCount >= this.#proposed[0]!.requests.length;
  }

  /** Records that this entry is a cut. */
  addCut(index: number, term: number, cut: (isDone: boolean) => void): void {
    const nothing = {
      requests: [],
      maintenance: undefined,
      bucketIds: new Set<number>(),
      hasTransactions: false,
    };
    this.#proposed.push({ ...nothing, isLong: false, index, term, cut });
  }

  /** Returns the batch that has become this entry, or undefined if the entry comes from another member. */
  of({ index, term }: LogEntry): ProposedBatch | undefined {
    const batch = this.#proposed[0];
    return batch?.index === index && batch.term === term ? batch : undefined;
  }

  /**
   * Records that the batch of an entry has been applied, and how long that took. Also fills in the script replies that were not
   * logged and that only this node has.
   */
  applied(
    { hasTransactions, requests, maintenance, tried }: ProposedBatch,
    replies: Reply[],
    tookMs: number,
  ): void {
    if (maintenance !== undefined) this.#parts.maintenance.settle(maintenance);
    invariant(this.#proposed[0]?.requests === requests, 'batches are applied in the order of their proposal');
    if (hasTransactions) this.#transactionCost.note(requests, tookMs);
    if (tried !== undefined) this.#closeTrial(tried, replies);
    this.#proposed.shift();
  }

  #closeTrial(tried: readonly TrialCommand[], replies: Reply[]): void {
    this.#isTrialOpen = false;
    const outdated = [];
    for (const [i, { queued, evaluation }] of tried.entries()) {
      const reply = replies[1 + i];
      if (reply === TRIAL_OUTDATED) outdated.push(queued);
      else if (queued.maintenance !== undefined) this.#parts.maintenance.settle(queued.maintenance);
      if (reply === REPLY_NOT_LOGGED && evaluation !== undefined) replies[1 + i] = evaluation.reply;
    }
    this.#queue.putBack(outdated);
  }

  /**
   * Forgets all batches, because as far as this member knows none of them can still enter the log. Returns a function that
   * rejects their requests.
   */
  clear(): () => void {
    const batches = this.#proposed;
    const buffered = [...this.#delayed.flatMap(({ requests }) => requests), ...this.#requests];
    for (const { request } of this.#queue.remove()) buffered.push(request);
    this.#isTrialOpen = false;
    this.#delayed = [];
    this.#delayedBytes = 0;
    this.#proposed = [];
    this.#requests = [];
    this.#bucketIds = new Set();
    this.#transactionsMs = 0;
    this.#heldBytes = 0;
    this.#isLong = false;
    if (this.#builder.commandCount > 0) this.#builder.take(0);
    return () => {
      for (const { requests, cut } of batches) {
        cut?.(false);
        for (const request of requests) request?.refuse('leadership-lost');
      }
      for (const request of buffered) request?.refuse('not-leader');
    };
  }
}
