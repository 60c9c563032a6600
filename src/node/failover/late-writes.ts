/**
 * Recognizes writes whose clients may have given up this node. Such a client repeats its write at another node and goes on, so the
 * copy that is still here would undo newer writes. That copy may be in a queue, in a socket, or in a packet that TCP sends again.
 *
 * A write is late if its connection was open while this node:
 * - was replaced as the master without a handover (`master-role.ts`);
 * - stalled without computing, unless the write's log cannot have gone on meanwhile (`kept-terms.ts`);
 * - became cut off from the write's log (`../isolation.ts`).
 *
 * After long work or a shorter silence most clients are still waiting, so a write is late only if its connection has ended.
 *
 * Invariants:
 * - a stall is noticed before the first write after it is sent, whether or not a tick comes first;
 * - no write is late at the only node of a cluster.
 */
import type { BucketDescription } from '../../keyspace/types.js';
import { computeMaxAbsenceMs, type IsolationMonitor } from '../isolation.js';
import type { NodeParts } from '../parts.js';
import { KeptTerms } from './kept-terms.js';
import { type FailoverTiming, MasterRole } from './master-role.js';

/** The longest pause between two retransmissions of TCP on Linux. Bytes that arrive later were not sent during the absence. */
const MAX_RETRANSMISSION_MS = 120_000;
/** A socket's end is read one loop iteration after its data, and the sockets are read at least once between two ticks. */
const READING_TICKS = 3;
/** With a long election timeout, a stall can be too short to count as an absence, and yet long enough for clients to leave. */
const LONG_STALL_MS = computeMaxAbsenceMs();

export class LateWrites {
  readonly minStallMs: number;
  readonly #parts: NodeParts;
  readonly #isolation: IsolationMonitor;
  readonly #master: MasterRole;
  readonly #maxStallMs: number;
  readonly #listeners: ((nowMs: number) => void)[] = [];
  #awakeAtMs = Infinity;
  /** The node's total of observed work at that time. */
  #workedMs = 0;
  #absentAtMs = -Infinity;
  #recalledAtMs = -Infinity;
  readonly #kept: KeptTerms;
  /** Grows whenever an absence makes more connections outdated. */
  revision = 0;
  /** The times of the latest ticks, the oldest first. */
  readonly #ticksAtMs = new Array<number>(READING_TICKS).fill(-Infinity);
  /** When the last long stall ended, and until when the node was reading what had arrived during it. */
  #stalledAtMs = -Infinity;
  #readingUntilMs = -Infinity;

  constructor(parts: NodeParts, isolation: IsolationMonitor, timing: FailoverTiming) {
    this.#parts = parts;
    this.#isolation = isolation;
    this.#master = new MasterRole(parts, isolation, timing, () =>
      this.noteAbsence('was replaced as the master'),
    );
    this.minStallMs = Math.min(timing.leaderSilenceMs, LONG_STALL_MS);
    this.#maxStallMs = computeMaxAbsenceMs(timing.electionTimeoutMs);
    this.#kept = new KeptTerms(parts);
    // A leader of which the node learns after a hang must not count as one that it had before.
    parts.leaders.prependListener(() => void this.checkClock());
    parts.driver.addParticipant({ beginIteration: () => this.#recallProposals(), endIteration: () => {} });
  }

  /**
   * Where all members propose, no term fences the commands that a replica has collected before an absence. So they go back to their
   * routes, which check them again.
   */
  #recallProposals(): void {
    this.checkClock();
    if (this.#recalledAtMs === this.#absentAtMs) return;
    this.#recalledAtMs = this.#absentAtMs;
    for (const replica of this.#parts.logs.allData()) if (replica.acceptsAlways) replica.refusePending();
  }

  onAbsence(listener: (nowMs: number) => void): void {
    this.#listeners.push(listener);
  }

  tick(nowMs: number): void {
    this.checkClock(nowMs);
    this.#awakeAtMs = nowMs;
    this.#workedMs = this.#parts.busy.workedMs;
    this.#ticksAtMs.shift();
    this.#ticksAtMs.push(nowMs);
    if (this.#readingUntilMs === Infinity && this.#ticksAtMs[0]! > this.#stalledAtMs)
      this.#readingUntilMs = nowMs;
    this.#master.tick(nowMs);
    if (this.#kept.prune()) this.revision++;
  }

  checkClock(nowMs = this.#parts.clock.monotonicMs()): number {
    const stalledMs = nowMs - this.#awakeAtMs;
    if (stalledMs < this.minStallMs) return nowMs;
    this.#awakeAtMs = nowMs;
    const { busy, env } = this.#parts;
    const { workedMs } = busy;
    const hungMs = stalledMs - (workedMs - this.#workedMs);
    this.#workedMs = workedMs;
    if (this.#isAlone || env.clock.isSharedByCluster === true) return nowMs;
    this.#master.requireConfirmation(nowMs);
    if (hungMs >= this.#maxStallMs)
      this.noteAbsence(`stalled for ${Math.round(stalledMs)} ms`, nowMs - stalledMs);
    if (stalledMs >= LONG_STALL_MS) {
      this.#stalledAtMs = nowMs;
      this.#readingUntilMs = Infinity;
    }
    return nowMs;
  }

  get wasAbsentRecently(): boolean {
    return this.#awakeAtMs - this.#absentAtMs < this.#maxStallMs;
  }

  get #isAlone(): boolean {
    return this.#parts.known.current?.nodes.length === 1;
  }

  /** `hungSinceMs` is the start of the absence, if that is a hang. */
  noteAbsence(reason: string, hungSinceMs?: number): void {
    const { clock, logger, logs } = this.#parts;
    if (this.#isAlone || logs.runtimes.length === 0) return;
    if (hungSinceMs === undefined) this.#kept.clear();
    else this.#kept.noteHang(hungSinceMs, this.#absentAtMs);
    this.#absentAtMs = clock.monotonicMs();
    this.revision++;
    logger.info(
      { reason },
      'the node was absent, and closes the Redis connections whose writes may have been repeated elsewhere',
    );
    for (const listener of this.#listeners) listener(this.#absentAtMs);
  }

  isOutdated(bucket: BucketDescription, logNumber: number, openedAtMs: number, nowMs: number): boolean {
    const absentAtMs = this.#kept.find(logNumber)?.absentAtMs ?? this.#absentAtMs;
    if (openedAtMs <= absentAtMs && nowMs - absentAtMs <= MAX_RETRANSMISSION_MS) return true;
    // A client that has connected since the cut reaches this node, so its writes were rejected as they came.
    const { sinceMs, untilMs } = this.#isolation.getLastCutOff(bucket, logNumber);
    return openedAtMs <= sinceMs && nowMs - untilMs <= MAX_RETRANSMISSION_MS;
  }

  wasDelayed(logNumber: number, submittedAtMs: number): boolean {
    return submittedAtMs <= Math.max(this.#readingUntilMs, this.#isolation.getSilentAtMs(logNumber));
  }

  holdsWrite(logNumber: number, submittedAtMs: number, nowMs: number): boolean {
    return (
      this.#kept.find(logNumber)?.unconfirmedSinceMs !== undefined ||
      this.awaitsEnd(logNumber, submittedAtMs) ||
      this.#master.holdsWrite(logNumber, submittedAtMs, nowMs)
    );
  }

  awaitsEnd(logNumber: number, submittedAtMs: number): boolean {
    if (submittedAtMs > this.#readingUntilMs || submittedAtMs < this.#ticksAtMs[0]!) return false;
    // At the leader, a wait would let the client's writes through other nodes overtake this one.
    return this.#kept.find(logNumber)?.leader !== this.#parts.self;
  }
}
