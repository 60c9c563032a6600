/**
 * Tracks which nodes, including this one, are busy: their event loop computes for longer than peers wait for a heartbeat. While a
 * node is busy, its silence starts no election, and its work does not count against the deadlines of requests.
 *
 * A node's pulse thread observes such work, and sends a notice, pulses and `done` (`peers/pulses.ts`). The notice holds only while
 * pulses arrive, so a node that stops during the work is replaced almost as soon as an idle one.
 *
 * Invariants:
 * - a notice only delays timeouts, by a bounded time. No safety property depends on it;
 * - a notice extends contact, and is not contact itself. It excuses a member only in a log in which that member was heard, in its
 *   role, shortly before the latest few notices or since. So a node that stays busy keeps no role that it has lost.
 */
import { decode } from '../base/encoding/codec.js';
import { type Clock, MAX_WORK_MS } from '../env/env.js';
import { MESSAGE, type MessageKind } from '../peers/frame.js';
import type { PeerHub } from '../peers/peer-hub.js';
import { BUSY_NOTICE } from '../peers/pulses.js';
import type { NodeId } from '../protocol/log-core.js';
import { AbandonedRequests } from './abandoned-requests.js';
import type { MessageReceiver } from './runtime.js';

/** Work is observed once a tick is this late, or sooner if followers wait for less than four times as long. */
const OVERDUE_MS = 100;
/** After its work a node counts as busy for as long again. Work of this length is long, and later tasks do not shorten that time. */
const MIN_RECOVERY_MS = 1000;
/** A heartbeat that is due between two tasks may leave only after the second, so it may be missing for this many notices. */
const NOTICES_PER_HEARTBEAT = 2;
/** Its response may be read after one more task. */
const NOTICES_PER_RESPONSE = 3;
/** Long work is often followed by several garbage collections. For at most this time they do not use up those notices. */
const MAX_RESPONSE_GRACE_MS = 3000;
/** A notice lapses after this time without a pulse. */
const PULSE_TIMEOUT_MS = 1000;

const NO_STARTS: readonly number[] = [];

interface BusyPeriod {
  readonly sinceMs: number;
  untilMs: number;
  /** When the recovery would end without its minimum, or infinity during the work. */
  blockedUntilMs: number;
  readonly minRecoveryMs: number;
  /** When the latest notices began that have followed each other without a break, oldest first. */
  readonly startsMs: readonly number[];
  /** Since when this node had been busy itself when the notice arrived, so that the peer had nothing to respond to. */
  readonly unaskedSinceMs: number;
  /** When the node last showed that it lives, or undefined if it is this node. */
  pulsedAtMs: number | undefined;
}

interface BusyNoticesHost {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly peers: Pick<PeerHub, 'sendMessage' | 'pulses'>;
  readonly leaderSilenceMs?: number;
  /** Returns whether the topology has replicated logs. Without them no node is waited for, so no thread starts. */
  hasLogs(): boolean;
}

export class BusyNotices implements MessageReceiver {
  readonly messageKinds: readonly MessageKind[] = [MESSAGE.busy, MESSAGE.pulse];
  /** The requests that are no longer worth long work. */
  readonly abandoned: AbandonedRequests;
  readonly #host: BusyNoticesHost;
  readonly #overdueMs: number;
  readonly #busy = new Map<NodeId, BusyPeriod>();
  #dueMs = Number.POSITIVE_INFINITY;
  #tickedAtMs = 0;
  /** The sockets have been read since this time. Pulses are judged by it, so that a stall of this node does not count against a peer. */
  #polledAtMs = 0;
  #stallCount = 0;
  /** The value of `workedMs` when the next tick was planned, and the part of it that this node's own period reflects. */
  #plannedWorkMs = 0;
  #notedWorkMs = 0;
  /** Since when this node's latest long work explains missing responses, and until when. */
  #longWork: Pick<BusyPeriod, 'sinceMs' | 'untilMs'> | undefined;

  constructor(host: BusyNoticesHost) {
    this.#host = host;
    this.#overdueMs = Math.min(OVERDUE_MS, (host.leaderSilenceMs ?? Number.POSITIVE_INFINITY) / 4);
    this.abandoned = new AbandonedRequests(host.self, host.peers);
  }

  /**
   * The total of this node's stalled time that was work, including a stall that still lasts. A stall counts from when its tick was
   * due, until the thread's latest sample. Without a pulse thread nothing counts.
   */
  get workedMs(): number {
    return this.#host.peers.pulses.workedMs;
  }

  /** The number of stalls of any cause, including the running one, during which this node may have been deposed without noticing. */
  get stallCount(): number {
    // An idle leader has used up half of its followers' timeout when its tick is due.
    const isStalled = this.#host.clock.monotonicMs() - this.#dueMs >= 2 * this.#overdueMs;
    return this.#stallCount + (isStalled ? 1 : 0);
  }

  planTick(dueMs: number): void {
    this.#stallCount = this.stallCount;
    this.#host.peers.pulses.planTick(dueMs);
    this.#noteOwnWork();
    this.#dueMs = dueMs;
    this.#plannedWorkMs = this.#notedWorkMs;
  }

  tick(nowMs: number): void {
    this.#polledAtMs = this.#tickedAtMs;
    this.#tickedAtMs = nowMs;
    if (this.#host.hasLogs()) this.#host.peers.pulses.maintain(nowMs, this.#overdueMs);
  }

  /** Begins or extends this node's own period, if the thread has observed more work. */
  #noteOwnWork(): void {
    const { workedMs } = this;
    if (workedMs === this.#notedWorkMs) return;
    const { self, clock } = this.#host;
    const isNewStall = this.#notedWorkMs === this.#plannedWorkMs;
    this.#notedWorkMs = workedMs;
    const nowMs = clock.monotonicMs();
    const stallWorkMs = workedMs - this.#plannedWorkMs;
    if (isNewStall) this.#noteBusy(self, nowMs - stallWorkMs, { untilMs: nowMs, pulsedAtMs: undefined });
    const period = this.#busy.get(self)!;
    this.#beginRecovery(period, nowMs, stallWorkMs);
    if (stallWorkMs < MIN_RECOVERY_MS) return;
    const untilMs = nowMs + Math.min(stallWorkMs, MAX_RESPONSE_GRACE_MS);
    // No heartbeat has left since the tick was due, even if the loop has spent part of that time waiting for other threads.
    this.#longWork = { sinceMs: Math.min(period.startsMs[0]!, this.#dueMs), untilMs };
  }

  receive(from: NodeId, kind: MessageKind, _group: number, body: Buffer): void {
    const nowMs = this.#host.clock.monotonicMs();
    const period = this.#busy.get(from);
    const isWorking = period?.blockedUntilMs === Number.POSITIVE_INFINITY && this.isBusy(from, nowMs);
    const notice = kind === MESSAGE.pulse ? undefined : decode(BUSY_NOTICE, body);
    if (notice?.kind === 'busy') this.#noteOwnWork();
    if (notice?.kind === 'done') {
      // A notice that has lapsed says nothing about how long the work took.
      if (isWorking) this.#beginRecovery(period, nowMs, nowMs - period.sinceMs);
      else this.#busy.delete(from);
    } else if (notice?.kind === 'busy' && !isWorking) {
      // The notice may have waited in its socket while this node was stalled. A repeated one counts as a pulse.
      this.#noteBusy(from, this.#polledAtMs, {
        untilMs: nowMs + MAX_WORK_MS,
        pulsedAtMs: nowMs,
        sinceMs: nowMs - this.#overdueMs,
      });
    }
    if (period?.pulsedAtMs !== undefined) period.pulsedAtMs = nowMs;
  }

  #noteBusy(
    node: NodeId,
    startMs: number,
    terms: Pick<BusyPeriod, 'untilMs' | 'pulsedAtMs'> & Partial<BusyPeriod>,
  ): void {
    const earlierStartsMs = this.#listStarts(node, startMs);
    // A short task does not end the recovery from a long one.
    const recoveryLeftMs =
      earlierStartsMs.length === 0 ? 0 : this.#busy.get(node)!.untilMs - (terms.sinceMs ?? startMs);
    this.#busy.set(node, {
      sinceMs: startMs,
      startsMs: [...earlierStartsMs, startMs].slice(-NOTICES_PER_RESPONSE),
      unaskedSinceMs: this.#listStarts(this.#host.self, startMs)[0] ?? startMs,
      blockedUntilMs: Number.POSITIVE_INFINITY,
      minRecoveryMs: Math.min(recoveryLeftMs, MIN_RECOVERY_MS),
      ...terms,
    });
  }

  #beginRecovery(period: BusyPeriod, nowMs: number, workedMs: number): void {
    period.blockedUntilMs = nowMs + workedMs;
    period.untilMs = nowMs + Math.max(period.minRecoveryMs, workedMs);
  }

  /** Returns whether a node, which may be this one, is working or has only just finished. */
  isBusy(node: NodeId, nowMs: number): boolean {
    if (node === this.#host.self) this.#noteOwnWork();
    return this.#hasPeriod(node, nowMs);
  }

  /** This does not read the thread's total, which may grow while a period is being recorded. */
  #hasPeriod(node: NodeId, nowMs: number): boolean {
    const period = this.#busy.get(node);
    if (period === undefined || period.untilMs <= nowMs) return false;
    return period.pulsedAtMs === undefined || this.#polledAtMs - period.pulsedAtMs < PULSE_TIMEOUT_MS;
  }

  /** Returns whether a node's work explains why requests wait. Short tasks can keep a node busy forever, but it serves between them. */
  delaysRequests(node: NodeId, nowMs: number): boolean {
    const isBusy = this.isBusy(node, nowMs);
    const blockedUntilMs = this.#busy.get(node)?.blockedUntilMs ?? nowMs;
    // The recovery needs no pulses here: a leader's followers apply its long entry then, and commit nothing meanwhile.
    return blockedUntilMs === Number.POSITIVE_INFINITY ? isBusy : nowMs < blockedUntilMs;
  }

  #listStarts(node: NodeId, nowMs: number): readonly number[] {
    return this.#hasPeriod(node, nowMs) ? this.#busy.get(node)!.startsMs : NO_STARTS;
  }

  /** Returns since when a peer's work explains that it sends no heartbeats, or infinity. */
  getHeartbeatsExcusedSinceMs(peer: NodeId, nowMs: number): number {
    const startsMs = this.#listStarts(peer, nowMs);
    return startsMs.at(-NOTICES_PER_HEARTBEAT) ?? startsMs[0] ?? Number.POSITIVE_INFINITY;
  }

  /** Returns since when work explains that a follower does not respond, or infinity. It is also silent while its leader is busy. */
  getResponsesExcusedSinceMs(peer: NodeId, nowMs: number): number {
    this.#noteOwnWork();
    let ownMs = this.#listStarts(this.#host.self, nowMs)[0] ?? Number.POSITIVE_INFINITY;
    if (this.#longWork !== undefined && nowMs < this.#longWork.untilMs)
      ownMs = Math.min(ownMs, this.#longWork.sinceMs);
    if (!this.isBusy(peer, nowMs)) return ownMs;
    const { startsMs, unaskedSinceMs } = this.#busy.get(peer)!;
    return Math.min(ownMs, startsMs[0]!, unaskedSinceMs);
  }

  peerDead(node: NodeId): void {
    this.#busy.delete(node);
  }
}
