/**
 * A replica applies an entry, or serves a read, without a pause. When that takes long it tells its peers first, so that they do not
 * consider it dead. A command that would take too long, or too much memory, is rejected before it enters the log.
 *
 * Invariant: no entry is applied while a read waits for its notice, so the read never sees the later writes of its pipeline.
 */

import { invariant } from '../../../base/errors.js';
import { decodeLevelMarker } from '../../../base/levels.js';
import { LIMITS } from '../../../base/limits.js';
import { MEMORY_GUARD } from '../../../base/memory/guard.js';
import type { NodeLevel } from '../../../base/node-level.js';
import { ErrorReply } from '../../../keyspace/reply.js';
import { checkWriteBytes } from '../../../keyspace/reply-admission.js';
import type { WriteMachine } from '../../../store/machine/roles.js';
import {
  type CommandCost,
  type EntryWork,
  type MeasuringOptions,
  needsEstimate,
} from '../../../store/machine/work-estimate.js';
import { isGuarded } from '../../../store/scripts/trial/entry-guard.js';
import type { KeyChanges } from '../../../types/collections/value-sizes.js';
import { DROPPED_READ } from '../../abandoned-requests.js';
import { BRIEF_NOTICE_MS, type BusyNotices } from '../../busy-notices.js';
import type { Driven, Driver } from '../../driver.js';
import { ApplySpeed } from './apply-speed.js';
import type { PendingRequest } from './pending.js';

const NOTICE_LEVEL = 2;
/** Effects of this size can be ten thousand records, which take about a tenth of a second. */
const LONG_EFFECTS_BYTES = 256 * 1024;
const LONG_ELEMENTS = 10_000;
/** A smaller entry gets a brief notice if it is expected to take half of the default `cluster.leaderSilence`. */
const SLOW_ENTRY_MS = 200;
/** The notice assumes a slow machine: it is withdrawn as soon as the work is done. */
const MIN_NOTICE_MS = 5000;
const SLOWEST_BYTES_PER_MS = 512;
const SLOWEST_ELEMENTS_PER_MS = 5;

export interface AnnouncingReplica extends Driven {
  readonly machine: Pick<WriteMachine, 'beginEstimate' | 'hasOutcome'>;
  readonly isReady: boolean;
  readonly host: {
    readonly busy: Pick<BusyNotices, 'announce' | 'abandoned'>;
    readonly level: Pick<NodeLevel, 'inUse'>;
    readonly driver: Pick<Driver, 'markDirty'>;
  };
}

interface LongRead {
  readonly request: PendingRequest;
  readonly elementCount: number;
  readonly serve: () => void;
}

function tooManyElements(elementCount: number, limit: number = LIMITS.maxCommandElements): ErrorReply {
  const cause = limit < LIMITS.maxCommandElements ? " with this node's heap and limits.memory" : '';
  return ErrorReply.of(
    'REQUEST_TOO_LARGE',
    `the request would process about ${elementCount} elements, and the limit is ${limit}${cause}; use ranges, counts or a scan`,
  );
}

function computeNoticeMs(elementCount: number, effectsBytes = 0): number {
  return MIN_NOTICE_MS + elementCount / SLOWEST_ELEMENTS_PER_MS + effectsBytes / SLOWEST_BYTES_PER_MS;
}

function checkCost(
  { elementCount, heldElements, heldBytes, isFinal }: CommandCost,
  isWrite: boolean,
): ErrorReply | undefined {
  if (elementCount > LIMITS.maxCommandElements) return tooManyElements(elementCount);
  // A read can be stopped while it runs.
  if (!isWrite) return undefined;
  if (heldElements > LIMITS.maxLoggedElements) return tooManyElements(heldElements, LIMITS.maxLoggedElements);
  return isFinal ? checkWriteBytes(heldBytes) : undefined;
}

export class LongWork {
  readonly #replica: AnnouncingReplica;
  /** The limits on requests in flight bound this queue. */
  #reads: LongRead[] = [];
  readonly #speed = new ApplySpeed();
  /** The work of the entry that is applied next. */
  #work: EntryWork | undefined;
  /** The notice that the next entry waits for. Reads add it to theirs, because they could otherwise take every notice. */
  #awaitedMs = 0;
  /** The part of this iteration's notice that is left for that entry. */
  #grantedMs = 0;

  constructor(replica: AnnouncingReplica) {
    this.#replica = replica;
  }

  #estimate({ bucketId, definition, args }: PendingRequest): number {
    if (!needsEstimate(definition) && args.length < LONG_ELEMENTS) return 0;
    const { machine, host } = this.#replica;
    return host.level.inUse < NOTICE_LEVEL
      ? 0
      : machine.beginEstimate().countCommand(bucketId, definition, args);
  }

  #announce(durationMs: number): boolean {
    return this.#replica.host.busy.announce(this.#replica, durationMs);
  }

  /** Returns the error if a request is too large for the log, or else its cost, if that can exceed its arguments. */
  checkSize(request: PendingRequest, pending: KeyChanges): ErrorReply | CommandCost | undefined {
    const { definition, args } = request;
    if (!needsEstimate(definition) && definition.estimateBytes === undefined && args.length < LONG_ELEMENTS)
      return undefined;
    if (this.#replica.host.level.inUse < NOTICE_LEVEL) return undefined;
    return this.#check(request, { pending, longElements: LONG_ELEMENTS });
  }

  /**
   * Measures a request whose cost was not final, now that all before it are applied. Returns 'later' while a long count waits for its
   * notice. The replica is then scheduled for a later loop iteration.
   */
  checkSizeAgain(request: PendingRequest): ErrorReply | 'later' | undefined {
    const elementCount = this.#estimate(request);
    if (elementCount >= LONG_ELEMENTS && !this.#announce(computeNoticeMs(elementCount))) return 'later';
    const outcome = this.#check(request, {});
    return outcome instanceof ErrorReply ? outcome : undefined;
  }

  #check(request: PendingRequest, options: MeasuringOptions): ErrorReply | CommandCost | undefined {
    const { machine } = this.#replica;
    const { isWrite } = request.definition;
    const maxBytes = MEMORY_GUARD.maxWriteBytes || Number.POSITIVE_INFINITY;
    const cost = machine.beginEstimate().computeCost(request, { ...options, maxBytes });
    const error = checkCost(cost, isWrite);
    if (error === undefined) return cost;
    // A retry of a write that has already happened gets the original reply, even if that write has enlarged its own input.
    return isWrite && machine.hasOutcome(request.requestId) ? undefined : error;
  }

  /**
   * Returns whether the entry may be applied now. If not, the replica is scheduled for a later loop iteration. The reads in an
   * entry run only on the replica that `isResponding`.
   */
  mayApply(payload: Buffer, isResponding: boolean): boolean {
    invariant(!this.hasReads, 'no entry is applied while a read waits for its notice');
    if (decodeLevelMarker(payload[0] ?? 0) === undefined) return true;
    const work = this.#replica.machine.beginEstimate().countEntry(payload, isResponding);
    const noticeMs = this.#computeEntryNoticeMs(payload, work);
    const mayApply = noticeMs <= this.#grantedMs || this.#announce(noticeMs);
    this.#grantedMs = 0;
    this.#awaitedMs = mayApply ? 0 : noticeMs;
    if (mayApply) this.#work = work;
    return mayApply;
  }

  /** Returns 0 if the entry needs no notice. */
  #computeEntryNoticeMs(payload: Buffer, work: EntryWork): number {
    const effectsBytes = payload.length >= LONG_EFFECTS_BYTES && isGuarded(payload) ? payload.length : 0;
    if (work.elementCount >= LONG_ELEMENTS || effectsBytes > 0)
      return computeNoticeMs(work.elementCount, effectsBytes);
    return this.#speed.predictMs(work) < SLOW_ENTRY_MS ? 0 : BRIEF_NOTICE_MS;
  }

  /** Called after the entries of each loop iteration, since a notice holds for only one. */
  afterEntries(): void {
    this.#grantedMs = 0;
  }

  noteApplied(tookMs: number): void {
    if (this.#work !== undefined) this.#speed.record(this.#work, tookMs);
    this.#work = undefined;
  }

  /** Returns whether a read can be served without a notice. */
  isShort(request: PendingRequest): boolean {
    return this.#estimate(request) < LONG_ELEMENTS;
  }

  /** While reads wait, the replica must not apply entries. */
  get hasReads(): boolean {
    return this.#reads.length > 0;
  }

  /** Rejects a long read, or calls `serve` after its notice. */
  deferRead(request: PendingRequest, serve: () => void): void {
    const elementCount = this.#estimate(request);
    if (elementCount > LIMITS.maxCommandElements) request.respond(tooManyElements(elementCount));
    else {
      this.#reads.push({ request, elementCount, serve });
      this.#replica.host.driver.markDirty(this.#replica);
    }
  }

  /** Serves waiting reads once they are announced. All fit into one notice, unless together they exceed the limit of one command. */
  serveReads(): void {
    if (!this.#replica.isReady) {
      this.rejectReads();
      return;
    }
    let [count, elementCount] = [0, 0];
    for (const read of this.#reads) {
      if (elementCount + read.elementCount > LIMITS.maxCommandElements) break;
      elementCount += read.elementCount;
      count++;
    }
    // Rounding up lets the notice also cover most reads that arrive while it is acknowledged.
    if (!this.#announce(computeNoticeMs(2 ** Math.ceil(Math.log2(elementCount))) + this.#awaitedMs)) return;
    this.#grantedMs = this.#awaitedMs;
    for (; count > 0 && this.hasReads; count--) {
      const { request, serve } = this.#reads.shift()!;
      if (this.#replica.host.busy.abandoned.has(request.requestId)) request.respond(DROPPED_READ);
      else serve();
    }
    if (this.#reads.length > 0) this.#replica.host.driver.markDirty(this.#replica);
  }

  /** Rejects the waiting reads, so that they are retried. */
  rejectReads(): void {
    const reads = this.#reads;
    if (reads.length === 0) return;
    this.#reads = [];
    for (const { request } of reads) request.refuse('not-leader');
  }
}
