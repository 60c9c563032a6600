/**
 * Measures how long committed entries wait to be applied, on this member and on those that report their applied index. A leader
 * answers nothing before it has applied its backlog, so a complete log does not yet make a good successor.
 *
 * A member that merely lags is passed over as a successor, while a leader gives up only when it is far behind. The gap between
 * the two keeps the lead from going back and forth.
 *
 * The time in which a leader answers the reads before an entry does not count, because the next leader would get the same reads.
 *
 * Invariant: the marks ascend in index and time, and their number is bounded.
 */
import type { MemberId } from './member-ids.js';

/** The interval of the members' reports (`../replica/state-reports.ts`). */
export const STATE_REPORT_MS = 1000;

/** These durations are in election timeouts. A report is judged more mildly, because a follower learns of commits late. */
const OWN_LAG = 1 / 4;
const REPORTED_LAG = 1 / 2;
const FAR_BEHIND = 4;
const MARK_DISTANCE = 1 / 10;
/** A pause or one long command counts for this much at most, because it says nothing about the speed of a member. */
const LONGEST_TICK = 1 / 4;

/** The entries after the previous mark and up to `index` were committed at about this time. */
interface CommitMark {
  index: number;
  readonly atMs: number;
}

export class MemberLag {
  readonly #self: MemberId;
  readonly #electionTimeoutMs: number;
  readonly #marks: CommitMark[] = [];
  readonly #reports = new Map<MemberId, { readonly appliedIndex: number; readonly waitMs: number }>();
  #lastTickMs: number | undefined;
  #runningMs = 0;
  #excusedMs = 0;
  #ownWaitMs = 0;
  /** A member that has just started cannot tell yet how long its backlog takes. */
  #startsWithBacklog = false;

  constructor(self: MemberId, electionTimeoutMs: number) {
    this.#self = self;
    this.#electionTimeoutMs = electionTimeoutMs;
  }

  tick(nowMs: number, commitIndex: number, appliedIndex: number): void {
    const passedMs = Math.max(0, nowMs - (this.#lastTickMs ?? nowMs) - this.#excusedMs);
    this.#runningMs += Math.min(passedMs, LONGEST_TICK * this.#electionTimeoutMs);
    this.#excusedMs = 0;
    this.#lastTickMs = nowMs;
    this.#mark(commitIndex);
    this.#ownWaitMs = this.#measureWaitMs(appliedIndex);
    this.#startsWithBacklog = appliedIndex < commitIndex && this.#runningMs < this.#electionTimeoutMs;
  }

  /** Takes this much off the time since the last tick. */
  excuse(durationMs: number): void {
    this.#excusedMs += durationMs;
  }

  reported(member: MemberId, appliedIndex: number): void {
    this.#reports.set(member, { appliedIndex, waitMs: this.#measureWaitMs(appliedIndex) });
  }

  /** The member's next process replays its log, so it lags until it reports otherwise. */
  noteDeath(member: MemberId): void {
    if (this.#reports.has(member))
      this.#reports.set(member, { appliedIndex: 0, waitMs: Number.POSITIVE_INFINITY });
  }

  /** Returns whether a member, possibly this one, is known to lag. */
  isLagging(member: MemberId): boolean {
    if (member === this.#self)
      return this.#startsWithBacklog || this.#ownWaitMs > OWN_LAG * this.#electionTimeoutMs;
    const report = this.#reports.get(member);
    if (report === undefined) return false;
    // A member that has stopped reporting is taken to have applied nothing since.
    const overdueMs = this.#measureWaitMs(report.appliedIndex) - 2 * STATE_REPORT_MS;
    return Math.max(report.waitMs, overdueMs) > REPORTED_LAG * this.#electionTimeoutMs;
  }

  /** Returns whether a running member reports no applied entry at all, as it does without a state or while it starves. */
  declinesLead(member: MemberId): boolean {
    const report = this.#reports.get(member);
    // In a new group no member has applied anything.
    if (report?.appliedIndex !== 0 || report.waitMs <= REPORTED_LAG * this.#electionTimeoutMs) return false;
    return Number.isFinite(report.waitMs);
  }

  /** Whether this member should give up the lead to one that does not lag. */
  get isFarBehind(): boolean {
    return this.#ownWaitMs > FAR_BEHIND * this.#electionTimeoutMs;
  }

  #mark(index: number): void {
    const marks = this.#marks;
    const atMs = this.#runningMs;
    // The commit index goes back when a member drops a state that its leader contradicts.
    while ((marks.at(-1)?.index ?? 0) > index) marks.pop();
    const last = marks.at(-1);
    if (last?.index === index) return;
    if (last !== undefined && atMs - last.atMs < MARK_DISTANCE * this.#electionTimeoutMs) last.index = index;
    else marks.push({ index, atMs });
    // One mark that is older than every threshold stands for all earlier ones.
    const oldMs = atMs - FAR_BEHIND * this.#electionTimeoutMs - 2 * STATE_REPORT_MS;
    while ((marks[1]?.atMs ?? atMs) < oldMs) marks.shift();
  }

  /** Returns how long the entry after this index has been committed, or 0 if it is not. */
  #measureWaitMs(appliedIndex: number): number {
    const mark = this.#marks.find(({ index }) => index > appliedIndex);
    return mark === undefined ? 0 : this.#runningMs - mark.atMs;
  }
}
