/**
 * Announces work that blocks this node's event loop for longer than peers wait for a heartbeat, and tracks such announcements of
 * peers.
 * While a node is busy, its silence starts no election, and its work does not count against the deadlines of requests. A closed
 * connection ends that: a node that has died is not busy.
 *
 * Messages cannot be sent while the work blocks the event loop, especially with TLS. So the node sends a notice, waits until its
 * peers have acknowledged it, works during one iteration of the event loop, and then says that it is done.
 *
 * From level 3 on a notice promises pulses (`peers/pulses.ts`), and holds only while they arrive. So a node that loses power or its
 * network during the work is replaced almost as soon as an idle one. A peer that pulses cannot reach waits for the announced time.
 *
 * A brief notice is a precaution, so it must cost little if the work proves quick. It has no pulses, and no minimum time to recover.
 *
 * Invariants:
 * - a notice only delays timeouts, by a bounded time. No safety property depends on it;
 * - a notice extends contact, and is not contact itself. It excuses a member only in a log in which that member was heard, in its
 *   role, shortly before the latest few notices or since. So a node that stays busy keeps no role that it has lost.
 */
import { type Codec, decode, encode, flag, fromLevel, variants, varint } from '../base/encoding/codec.js';
import type { Clock, Timer } from '../env/env.js';
import { MESSAGE, type MessageKind } from '../peers/frame.js';
import type { PeerHub } from '../peers/peer-hub.js';
import type { NodeId } from '../protocol/log-core.js';
import { AbandonedRequests } from './abandoned-requests.js';
import type { Driven, Driver, IterationParticipant } from './driver.js';
import type { MessageReceiver } from './runtime.js';

/** A notice of up to this duration is brief. */
export const BRIEF_NOTICE_MS = 1000;
/** A peer that has not acknowledged by then is busy itself, and finds the notice when it reads its socket again. */
const ACKNOWLEDGEMENT_MS = 50;
/** After its work a node writes the result and collects its garbage. It counts as busy for as long again as it has worked, and at least this long. */
const MIN_RECOVERY_MS = 1000;
/** A heartbeat that is due between two tasks may leave only after the second, so it may be missing for this many notices. */
const NOTICES_PER_HEARTBEAT = 2;
/** Its response may be read after one more task. */
const NOTICES_PER_RESPONSE = 3;
/** A notice that promises pulses lapses after this time without one. */
const PULSE_TIMEOUT_MS = 1000;
/** During a task of this length, peers that are cut off from this node may elect other leaders. */
const LONG_TASK_MS = 500;

const NO_STARTS: readonly number[] = [];

interface BusyPeriod {
  readonly sinceMs: number;
  readonly untilMs: number;
  /** When the recovery would end without its minimum, or infinity during the work. */
  readonly blockedUntilMs: number;
  readonly isBrief: boolean;
  /** When the latest notices began that have followed each other without a break, oldest first. */
  readonly startsMs: readonly number[];
  /** Since when this node had been busy itself when the notice arrived, so that the peer had nothing to respond to. */
  readonly unaskedSinceMs: number;
  /** When the node last showed that it lives, or undefined if it has promised no pulses. */
  pulsedAtMs: number | undefined;
}

type Notice =
  | {
      readonly kind: 'busy';
      readonly id: number;
      readonly durationMs: number;
      readonly hasPulses: boolean | undefined;
    }
  | { readonly kind: 'acknowledged'; readonly id: number }
  | { readonly kind: 'done' };

/** @level 2 */
const NOTICE: Codec<Notice> = variants('kind', {
  busy: [1, { id: varint, durationMs: varint, hasPulses: fromLevel(3, flag) }],
  acknowledged: [2, { id: varint }],
  done: [3, {}],
});

export interface BusyNoticesHost {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly peers: Pick<PeerHub, 'linkedIds' | 'beginMessage' | 'endMessage' | 'sendMessage' | 'pulses'>;
  readonly driver: Pick<Driver, 'addParticipant' | 'markDirty' | 'schedule'>;
}

export class BusyNotices implements MessageReceiver, IterationParticipant {
  readonly messageKinds: readonly MessageKind[] = [MESSAGE.busy, MESSAGE.pulse];
  /** The requests that are no longer worth a notice. */
  readonly abandoned: AbandonedRequests;
  readonly #host: BusyNoticesHost;
  readonly #busy = new Map<NodeId, BusyPeriod>();
  #state: 'idle' | 'preparing' | 'sent' | 'acknowledged' | 'ready' | 'working' = 'idle';
  #id = 0;
  #announcedMs = 0;
  readonly #awaitedPeers = new Set<NodeId>();
  #timer: Timer | undefined;
  /** The longest duration that each replica has asked for. The next notice belongs to the first replica. */
  readonly #waiting = new Map<Driven, number>();
  #tickedAtMs = 0;
  /** The sockets have been read since this time. Pulses are judged by it, so that a stall of this node does not count against a peer. */
  #polledAtMs = 0;
  #longTaskCount = 0;

  constructor(host: BusyNoticesHost) {
    this.#host = host;
    this.abandoned = new AbandonedRequests(host.self, host.peers);
    host.driver.addParticipant(this);
  }

  /**
   * Returns whether the caller may now block the event loop for up to `durationMs`. If not, `replica` is scheduled for a later
   * iteration and must call again. One notice covers one task.
   */
  announce(replica: Driven, durationMs: number): boolean {
    const longestMs = Math.max(durationMs, this.#waiting.get(replica) ?? 0);
    // The recovery from long work may cover a brief task, and another notice would cut it short.
    const isBriefAndIdle = durationMs <= BRIEF_NOTICE_MS && this.#state === 'idle';
    if (isBriefAndIdle && this.hasLongWork(this.#host.clock.monotonicMs() + durationMs)) {
      if (longestMs <= BRIEF_NOTICE_MS) this.#waiting.delete(replica);
      return true;
    }
    this.#waiting.set(replica, longestMs);
    const [first, firstMs] = this.#waiting.entries().next().value!;
    if (this.#state === 'idle') this.#prepare(Math.ceil(firstMs));
    if (this.#state !== 'ready' || replica !== first || durationMs > this.#announcedMs) return false;
    this.#waiting.delete(replica);
    // The replica may have asked for another task too.
    this.#host.driver.markDirty(replica);
    this.#state = 'working';
    return true;
  }

  #prepare(durationMs: number): void {
    const { peers, clock } = this.#host;
    if (durationMs <= BRIEF_NOTICE_MS) {
      this.#sendNotice(durationMs);
      return;
    }
    this.#state = 'preparing';
    let hasWaited = false;
    peers.pulses.prepare(
      (peer) => this.isBusy(peer, clock.monotonicMs()),
      () => {
        this.#sendNotice(durationMs);
        // All peers have gone meanwhile, so no acknowledgement will schedule the work.
        if (hasWaited && this.#state === 'ready') this.#acknowledged();
      },
    );
    hasWaited = true;
  }

  #sendNotice(durationMs: number): void {
    const { self, peers, clock } = this.#host;
    this.#announcedMs = durationMs;
    this.#noteBusy(self, durationMs, false);
    const needsPulses = durationMs > BRIEF_NOTICE_MS;
    // The recovery may take as long as the work.
    if (needsPulses) peers.pulses.start(2 * (durationMs + MIN_RECOVERY_MS));
    const notice = { kind: 'busy', id: ++this.#id, durationMs } as const;
    for (const peer of peers.linkedIds())
      if (this.#send(peer, { ...notice, hasPulses: needsPulses && peers.pulses.reaches(peer) }))
        this.#awaitedPeers.add(peer);
    this.#state = this.#awaitedPeers.size === 0 ? 'ready' : 'sent';
    if (this.#state === 'sent') this.#timer = clock.setTimer(ACKNOWLEDGEMENT_MS, () => this.#acknowledged());
  }

  #send(to: NodeId, notice: Notice): boolean {
    const { peers, driver } = this.#host;
    const writer = peers.beginMessage(to, MESSAGE.busy, 0);
    if (writer === undefined) return false;
    writer.raw(encode(NOTICE, notice, writer.level));
    driver.schedule();
    // A notice must not wait behind a large entry.
    return peers.endMessage(to, false);
  }

  #acknowledged(): void {
    this.#timer?.cancel();
    this.#awaitedPeers.clear();
    this.#state = 'acknowledged';
    this.#wake();
  }

  #wake(): void {
    for (const replica of this.#waiting.keys()) this.#host.driver.markDirty(replica);
  }

  beginIteration(): void {
    if (this.#state === 'acknowledged') this.#state = 'ready';
  }

  endIteration(): void {
    // Replicas that were woken and have not asked again need no notice.
    if (this.#state === 'idle' && this.#waiting.size > 0) this.#waiting.clear();
    if (this.#state !== 'ready' && this.#state !== 'working') return;
    this.#wake();
    if (this.#state === 'ready') this.#waiting.delete(this.#waiting.keys().next().value!);
    const { self, peers } = this.#host;
    this.#longTaskCount = this.longTaskCount;
    this.#state = 'idle';
    const recoveryMs = this.#noteDone(self);
    if (this.#announcedMs > BRIEF_NOTICE_MS) peers.pulses.stopAfter(recoveryMs);
    for (const peer of peers.linkedIds()) this.#send(peer, { kind: 'done' });
  }

  isWaiting(replica: Driven): boolean {
    return this.#waiting.has(replica);
  }

  /** The number of tasks, including the running one, during which this node may have been deposed without noticing. */
  get longTaskCount(): number {
    const { self, clock } = this.#host;
    const isLong =
      this.#state === 'working' && clock.monotonicMs() - this.#busy.get(self)!.sinceMs >= LONG_TASK_MS;
    return this.#longTaskCount + (isLong ? 1 : 0);
  }

  tick(nowMs: number): void {
    this.#polledAtMs = this.#tickedAtMs;
    this.#tickedAtMs = nowMs;
  }

  receive(from: NodeId, kind: MessageKind, _group: number, body: Buffer): void {
    const period = this.#busy.get(from);
    if (period?.pulsedAtMs !== undefined) period.pulsedAtMs = this.#host.clock.monotonicMs();
    if (kind === MESSAGE.pulse) return;
    const notice = decode(NOTICE, body);
    if (notice.kind === 'done') this.#noteDone(from);
    else if (notice.kind === 'busy') {
      this.#noteBusy(from, notice.durationMs, notice.hasPulses === true);
      this.#send(from, { kind: 'acknowledged', id: notice.id });
    } else if (notice.id === this.#id && this.#awaitedPeers.delete(from) && this.#awaitedPeers.size === 0)
      this.#acknowledged();
  }

  #noteBusy(node: NodeId, durationMs: number, hasPulses: boolean): void {
    const sinceMs = this.#host.clock.monotonicMs();
    this.#busy.set(node, {
      sinceMs,
      startsMs: [...this.#listStarts(node, sinceMs), sinceMs].slice(-NOTICES_PER_RESPONSE),
      unaskedSinceMs: this.#listStarts(this.#host.self, sinceMs)[0] ?? sinceMs,
      untilMs: sinceMs + durationMs + MIN_RECOVERY_MS,
      blockedUntilMs: Number.POSITIVE_INFINITY,
      isBrief: durationMs <= BRIEF_NOTICE_MS,
      pulsedAtMs: hasPulses ? sinceMs : undefined,
    });
  }

  /** Returns how long the node still counts as busy. */
  #noteDone(node: NodeId): number {
    const nowMs = this.#host.clock.monotonicMs();
    const {
      sinceMs = nowMs,
      untilMs = nowMs,
      unaskedSinceMs = nowMs,
      isBrief = false,
      pulsedAtMs,
    } = this.#busy.get(node) ?? {};
    // A notice that has run out, or was lost, says nothing about how long the work took.
    const workedMs = nowMs < untilMs ? nowMs - sinceMs : 0;
    const recoveryMs = isBrief ? workedMs : Math.max(MIN_RECOVERY_MS, workedMs);
    const startsMs = this.#listStarts(node, nowMs);
    this.#busy.set(node, {
      sinceMs: nowMs,
      untilMs: nowMs + recoveryMs,
      // This node learns only at its next tick that requests have waited, also if the work has outlasted its notice.
      blockedUntilMs: nowMs + (node === this.#host.self ? nowMs - sinceMs : workedMs),
      isBrief,
      pulsedAtMs,
      ...(startsMs.at(-1) === sinceMs
        ? { startsMs, unaskedSinceMs }
        : { startsMs: [nowMs], unaskedSinceMs: nowMs }),
    });
    return recoveryMs;
  }

  /** Returns whether a node, which may be this one, is working or has only just finished. */
  isBusy(node: NodeId, nowMs: number): boolean {
    const period = this.#busy.get(node);
    if (period === undefined || period.untilMs <= nowMs) return false;
    return period.pulsedAtMs === undefined || this.#polledAtMs - period.pulsedAtMs < PULSE_TIMEOUT_MS;
  }

  /** Returns whether a node's work explains why requests wait. Short tasks can keep a node busy forever, but it serves between them. */
  delaysRequests(node: NodeId, nowMs: number): boolean {
    return this.isBusy(node, nowMs) && nowMs < this.#busy.get(node)!.blockedUntilMs;
  }

  /** Returns whether this node is busy under a notice that is not brief. */
  hasLongWork(nowMs: number): boolean {
    const { self } = this.#host;
    return this.isBusy(self, nowMs) && !this.#busy.get(self)!.isBrief;
  }

  #listStarts(node: NodeId, nowMs: number): readonly number[] {
    return this.isBusy(node, nowMs) ? this.#busy.get(node)!.startsMs : NO_STARTS;
  }

  /** Returns since when a peer's work explains that it sends no heartbeats, or infinity. */
  getHeartbeatsExcusedSinceMs(peer: NodeId, nowMs: number): number {
    const startsMs = this.#listStarts(peer, nowMs);
    return startsMs.at(-NOTICES_PER_HEARTBEAT) ?? startsMs[0] ?? Number.POSITIVE_INFINITY;
  }

  /** Returns since when work explains that a follower does not respond, or infinity. It is also silent while its leader is busy. */
  getResponsesExcusedSinceMs(peer: NodeId, nowMs: number): number {
    const ownMs = this.#listStarts(this.#host.self, nowMs)[0] ?? Number.POSITIVE_INFINITY;
    if (!this.isBusy(peer, nowMs)) return ownMs;
    const { startsMs, unaskedSinceMs } = this.#busy.get(peer)!;
    return Math.min(ownMs, startsMs[0]!, unaskedSinceMs);
  }

  peerDead(node: NodeId): void {
    this.#busy.delete(node);
  }
}
