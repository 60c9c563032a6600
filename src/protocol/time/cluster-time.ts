/**
 * Cluster time: the time with which a node stamps writes and checks expiry. It begins with the wall clock, less the lead that this
 * had before the start (`node/directory/clock-file.ts`). It continues with the monotonic clock whatever the wall clock does, and is
 * the same on all nodes, within `TOLERANCE_MS`, whatever their wall clocks show.
 *
 * Every node has a vote: a time that it proposes. Cluster time is the median of all votes, so a wrong clock is outvoted. Nodes
 * report both to each other (`TimeReport`) once a second and as soon as they are connected. The difference between monotonic
 * clocks is measured in both directions, so that the transmission time of messages cancels out.
 *
 * A node that starts votes for its wall clock, or for the time of the others if they have already agreed on one. It keeps that
 * vote until its time has been steady for a while, so that nodes that find each other do not chase each other's changes; then it
 * votes for its current time. Moving a vote to the median does not move the median.
 *
 * Invariants:
 * - after a node has agreed with others its wall clock alone never moves its time;
 * - the long delay of reports that have waited for a stalled node is not taken for a difference of clocks;
 * - a node that has just started does not count beside one that has agreed with others before, so that a restart with a wrong
 *   clock changes no time but its own;
 * - a node whose time has just changed waits for the rest of the cluster before it follows votes that mostly disagree;
 * - a node that reaches less than a majority keeps its time, unless it has not agreed with any node yet and meets one that has,
 *   or both a peer and its own wall clock are ahead of it.
 */
import type { NodeId } from '../log-core.js';
import { ClockOffset } from './clock-offset.js';
import { RecentMaximum } from './recent-maximum.js';

/** Smaller differences are ignored: messages and event loops cause delays of this order. */
const TOLERANCE_MS = 50;
/** Clocks that differ by less than this count as agreeing: both may be set correctly. */
const AGREEMENT_MS = 10_000;
/** How long nodes that disagree wait for the rest of the cluster. */
const COMPLETE_WITHIN_MS = 10_000;
/** A node whose time has not changed for this time knows the votes of the others. */
const STEADY_MS = 5000;
/** The vote of a peer that has been silent for this time no longer counts: its clock may have drifted. */
const SILENT_MS = 10_000;

/** A node's report about its time to another one. */
export interface TimeReport {
  /** The sender's monotonic time. */
  readonly monotonicMs: number;
  /** Cluster time according to the sender, minus its monotonic time. */
  readonly offsetMs: number;
  /** The time that the sender votes for, minus its monotonic time. */
  readonly voteMs: number;
  /** The sender has agreed with others on the time. */
  readonly isAgreed: boolean;
  /** The receiver's process that the sender has measured; '' when it has heard of none. */
  readonly measuredBoot: string;
  /** That process's monotonic time minus the sender's, less the transmission time of the receiver's fastest recent report. */
  readonly measuredMs: number;
}

/** The reports of a peer; its times are relative to this node's monotonic clock. */
interface Peer {
  readonly boot: string;
  heardAtMs: number;
  /** The peer's monotonic time minus this node's, less the transmission time. */
  readonly measured: RecentMaximum;
  /** This node's monotonic time minus the peer's, less the transmission time, as measured by the peer; undefined: not measured yet. */
  measuredThereMs: number | undefined;
  readonly difference: ClockOffset;
  offsetMs: number;
  voteMs: number;
  isAgreed: boolean;
}

/** Returns whether some `count` consecutive values lie within `AGREEMENT_MS` of each other. */
function doAgree(sorted: readonly number[], count: number): boolean {
  return sorted.some(
    (value, at) => (sorted[at + count - 1] ?? Number.POSITIVE_INFINITY) - value < AGREEMENT_MS,
  );
}

export class ClusterTime {
  readonly #self: NodeId;
  readonly #boot: string;
  #offsetMs: number;
  #voteMs: number;
  #isAgreed = false;
  #changedAtMs: number;
  #members: ReadonlySet<NodeId> = new Set();
  readonly #peers = new Map<NodeId, Peer>();
  /** Called after this node's time was set back; its earlier versions may be in the future now. */
  onSetBack: (timeMs: number) => void = () => {};

  /** `boot` identifies this process to the others. */
  constructor(self: NodeId, boot: string, startMs: number, monotonicMs: number) {
    this.#self = self;
    this.#boot = boot;
    this.#offsetMs = startMs - monotonicMs;
    this.#voteMs = this.#offsetMs;
    this.#changedAtMs = monotonicMs;
  }

  /** Milliseconds since 1970, a whole number. */
  at(monotonicMs: number): number {
    return Math.floor(monotonicMs + this.#offsetMs);
  }

  /** Cluster time minus monotonic time. */
  get offsetMs(): number {
    return this.#offsetMs;
  }

  /** False while this node's time is based only on its own wall clock. */
  get isAgreed(): boolean {
    return this.#isAgreed;
  }

  /** Whether this node has peers, and has agreed with them. */
  get isShared(): boolean {
    return this.#isAgreed && this.#members.size > 1;
  }

  /** Before an agreement, the offset of the earliest known clock, if there are two. No clock that is ahead can raise it alone. */
  get witnessedOffsetMs(): number {
    if (this.#peers.size === 0) return Number.NEGATIVE_INFINITY;
    return Math.min(this.#voteMs, ...[...this.#peers.values()].map(({ voteMs }) => voteMs));
  }

  /** Makes the time start no earlier than `timeMs`, at which this node's stored records were written. Other nodes may overrule that. */
  startFrom(timeMs: number, monotonicMs: number): void {
    if (this.isShared) return;
    this.#voteMs = Math.max(this.#voteMs, timeMs - monotonicMs);
    this.#offsetMs = this.#voteMs;
  }

  /** Makes this node's time the agreed one if it has only one peer, whose wrong clock no third node could outvote later. */
  decideForPair(): void {
    if (this.#members.size === 2) this.#isAgreed = true;
  }

  /** The nodes of the newest cluster map. */
  setMembers(members: readonly NodeId[], monotonicMs: number): void {
    this.#members = new Set(members);
    for (const peer of this.#peers.keys()) if (!this.#members.has(peer)) this.#peers.delete(peer);
    this.#agree(monotonicMs);
  }

  reportTo(peer: NodeId, monotonicMs: number): TimeReport {
    const known = this.#peers.get(peer);
    return {
      monotonicMs,
      offsetMs: this.#offsetMs,
      voteMs: this.#voteMs,
      isAgreed: this.#isAgreed,
      measuredBoot: known?.boot ?? '',
      measuredMs: known?.measured.value ?? 0,
    };
  }

  /** Handles a peer's report. `boot` identifies the reporting process. */
  receive(from: NodeId, boot: string, report: TimeReport, monotonicMs: number): void {
    if (from === this.#self || !this.#members.has(from)) return;
    this.#note(from, boot, report, monotonicMs);
    this.#agree(monotonicMs);
  }

  /**
   * Lets a node in a minority make up for a suspension, during which its monotonic clock stood still. It advances only as far as
   * both the peer's time and its own wall clock have come, so one wrong clock moves nothing.
   */
  catchUp(report: TimeReport, wallMs: number, monotonicMs: number): void {
    const offsetMs = Math.min(report.monotonicMs + report.offsetMs, wallMs) - monotonicMs;
    if (!this.isShared || !report.isAgreed || offsetMs - this.#offsetMs < TOLERANCE_MS) return;
    if (this.#listAgreed(monotonicMs).length + 1 < majoritySize(this.#members.size))
      this.#offsetMs = offsetMs;
  }

  #listAgreed(monotonicMs: number): Peer[] {
    return [...this.#peers.values()].filter(
      (peer) => peer.isAgreed && monotonicMs - peer.heardAtMs < SILENT_MS,
    );
  }

  #note(from: NodeId, boot: string, report: TimeReport, monotonicMs: number): void {
    const { offsetMs, voteMs, isAgreed } = report;
    let peer = this.#peers.get(from);
    if (peer?.boot !== boot) {
      const [measured, difference] = [new RecentMaximum(), new ClockOffset()];
      peer = {
        boot,
        heardAtMs: 0,
        measured,
        difference,
        measuredThereMs: undefined,
        offsetMs,
        voteMs,
        isAgreed,
      };
      this.#peers.set(from, peer);
    }
    peer.heardAtMs = monotonicMs;
    peer.measured.note(report.monotonicMs - monotonicMs, monotonicMs);
    if (report.measuredBoot === this.#boot) peer.measuredThereMs = report.measuredMs;
    const { measured, measuredThereMs, difference } = peer;
    const aheadMs =
      measuredThereMs === undefined
        ? measured.value
        : difference.estimate(measured.value, -measuredThereMs, monotonicMs);
    peer.offsetMs = offsetMs + aheadMs;
    peer.voteMs = voteMs + aheadMs;
    peer.isAgreed = isAgreed;
  }

  #agree(monotonicMs: number): void {
    const agreed = this.#listAgreed(monotonicMs);
    if (this.#isAgreed) {
      const votes = [this.#voteMs, ...agreed.map(({ voteMs }) => voteMs)];
      // Follow the votes only if there are enough. Otherwise, right after a cluster's first start, a node would return to its own
      // wall clock, or to a wrong one, and affect the others.
      if (this.#areEnough(votes, monotonicMs)) this.#follow(votes, monotonicMs);
      else this.#settle(monotonicMs);
    } else if (agreed.length > 0) {
      this.#isAgreed = true;
      this.#follow(
        agreed.map(({ offsetMs }) => offsetMs),
        monotonicMs,
      );
      this.#voteMs = this.#offsetMs;
    } else this.#decide(monotonicMs);
  }

  /** Determines the first cluster time, while no nodes have agreed on one yet. */
  #decide(monotonicMs: number): void {
    const votes = [this.#voteMs];
    for (const { voteMs } of this.#peers.values()) votes.push(voteMs);
    if (this.#members.size === 0 || !this.#areEnough(votes, monotonicMs)) return;
    this.#isAgreed = true;
    this.#changedAtMs = monotonicMs;
    this.#follow(votes, monotonicMs);
  }

  /**
   * Returns whether these votes are enough to determine the time. While most of them disagree, the next report may show which one
   * is right.
   */
  #areEnough(votes: number[], monotonicMs: number): boolean {
    const members = this.#members.size;
    const needed = majoritySize(members);
    if (votes.length < needed) return false;
    const isComplete = votes.length >= members || monotonicMs - this.#changedAtMs >= COMPLETE_WITHIN_MS;
    return isComplete || doAgree(votes.sort(ascending), needed);
  }

  /** Votes for the current time once it has been steady. */
  #settle(monotonicMs: number): void {
    if (monotonicMs - this.#changedAtMs >= STEADY_MS) this.#voteMs = this.#offsetMs;
  }

  #follow(offsets: number[], monotonicMs: number): void {
    const own = this.#offsetMs;
    const offsetMs = computeMedian(offsets);
    if (Math.abs(offsetMs - own) < TOLERANCE_MS) {
      this.#settle(monotonicMs);
      return;
    }
    this.#offsetMs = offsetMs;
    this.#changedAtMs = monotonicMs;
    if (offsetMs < own) this.onSetBack(this.at(monotonicMs));
  }
}

/**
 * Returns the median. With an even count it is unclear which half is right, so if the two middle values are far apart the later
 * one is used: versions assigned with it would be rejected as too far ahead at the earlier one.
 */
function computeMedian(values: number[]): number {
  values.sort(ascending);
  const lowMs = values[(values.length - 1) >> 1]!;
  const highMs = values[values.length >> 1]!;
  return highMs - lowMs < AGREEMENT_MS ? lowMs : highMs;
}

function ascending(left: number, right: number): number {
  return left - right;
}

function majoritySize(count: number): number {
  return Math.floor(count / 2) + 1;
}
