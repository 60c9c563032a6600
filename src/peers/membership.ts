/**
 * Tracks which nodes this node can reach. It runs the membership core (`src/protocol/swim`) over the peer links,
 * and combines it with the state of the links.
 *
 * - A member is dead when it is suspected and has not refuted that (the core decides), or at once when there is proof that its
 *   process is gone (the hub's `onPeerDead`). A closed link proves nothing about the member.
 * - A member is reachable when there is a link to it, or none is kept, and it is not dead. A suspicion alone changes nothing:
 *   most suspects are alive.
 * - A process that has come back is pinged at once, and counts as alive from its first message on.
 *
 * The node calls `setMembers` with every map, `tick` every 10 to 25 ms, `receive` for every message of kind `swim`, `peerUp` and
 * `peerDead` for the hub's callbacks of these names, and flushes the hub afterwards.
 */
import { decode } from '../base/encoding/codec.js';
import type { Env } from '../env/env.js';
import type { NodeId } from '../protocol/log-core.js';
import { swimMessage } from '../protocol/swim/codec.js';
import { SwimCore } from '../protocol/swim/core.js';
import { SWIM_TIMING, type SwimTiming } from '../protocol/swim/options.js';
import type { LoadDigest, MemberState, SwimStatistics } from '../protocol/swim/types.js';
import { MESSAGE } from './frame.js';
import type { PeerHub } from './peer-hub.js';

/** The state of a member, for display. */
export interface MemberReport {
  readonly id: NodeId;
  readonly state: MemberState;
  readonly reachable: boolean;
  readonly incarnation: number;
  /** How long the member has been in this state. */
  readonly stateAgeMs: number;
  readonly load: LoadDigest | undefined;
}

export interface LivenessChange {
  readonly node: NodeId;
  readonly state: MemberState;
  readonly reachable: boolean;
}

export type MemberListener = (change: LivenessChange) => void;

/** A member heard from within this time need not be pinged. Nodes that share groups exchange heartbeats more often than this. */
const HEARD_MS = 250;
/** The same time on an idle node, for a member that others monitor. Such a member only sends a report once a second. */
const IDLE_HEARD_MS = 1500;
/** A member whose latest heartbeat is older than this no longer shares a group with this node, or has long been found silent. */
const HEARTBEAT_MEMORY_MS = 5000;
/** How long a tick may be delayed while no response is expected, so that it coincides with an idle node's next heartbeat. */
const GRACE_MS = 210;

export interface MembershipOptions {
  readonly env: Pick<Env, 'clock' | 'random'>;
  readonly self: NodeId;
  readonly peers: Pick<
    PeerHub,
    'beginMessage' | 'endMessage' | 'connected' | 'getBootId' | 'silentMs' | 'keepsLinkTo'
  > &
    Partial<Pick<PeerHub, 'connectionChanges'>>;
  readonly timing?: Partial<SwimTiming>;
  /** Returns whether this node is idle. */
  readonly isIdle?: () => boolean;
  /** Returns whether long work explains a member's silence. */
  readonly isBusy?: (node: NodeId) => boolean;
}

export class Membership {
  readonly #env: MembershipOptions['env'];
  readonly #self: NodeId;
  readonly #peers: MembershipOptions['peers'];
  readonly #isBusy: MembershipOptions['isBusy'];
  readonly #core: SwimCore;
  readonly #listeners: MemberListener[] = [];
  /** The last reported state of the other members. */
  #reported = new Map<NodeId, LivenessChange>();
  readonly #reached = new Set<NodeId>();
  /** The boot id of the process from which each member's messages came. */
  #boots = new Map<NodeId, string>();
  /** When each member last sent a heartbeat or a response to one. */
  readonly #heartbeatsAtMs = new Map<NodeId, number>();
  /** The members that an idle node monitors although they send it no heartbeats, or undefined for all. */
  #monitored: readonly NodeId[] | undefined;
  #seenConnectionChanges = -1;

  constructor({ env, self, peers, timing, isIdle, isBusy }: MembershipOptions) {
    this.#env = env;
    this.#self = self;
    this.#peers = peers;
    this.#isBusy = isBusy;
    this.#core = new SwimCore({
      self,
      random: () => env.random.float(),
      nowMs: env.clock.monotonicMs(),
      firstIncarnation: env.clock.wallMs(),
      timing: { ...SWIM_TIMING, ...timing },
      isHeard: (member) =>
        peers.silentMs(member) < (isIdle?.() === true && !this.#monitors(member) ? IDLE_HEARD_MS : HEARD_MS),
      isNear: (member) => peers.keepsLinkTo(member),
      ...(isIdle === undefined ? {} : { isIdle }),
    });
  }

  /** The nodes of the newest cluster map. */
  setMembers(nodes: readonly { readonly id: NodeId }[]): void {
    this.#core.setMembers(nodes.map(({ id }) => id));
    const reported = new Map<NodeId, LivenessChange>();
    const boots = new Map<NodeId, string>();
    for (const { id } of nodes) {
      const state = this.#core.getState(id);
      if (id === this.#self || state === undefined) continue;
      // Listeners have heard nothing of a new member, and so consider it unreachable.
      reported.set(id, this.#reported.get(id) ?? { node: id, state, reachable: false });
      const boot = this.#boots.get(id);
      if (boot !== undefined) boots.set(id, boot);
    }
    this.#reported = reported;
    this.#boots = boots;
    for (const id of this.#heartbeatsAtMs.keys()) if (!reported.has(id)) this.#heartbeatsAtMs.delete(id);
    this.#notifyListeners();
  }

  /**
   * Lets an idle node monitor only these members and those that send it heartbeats. It probes the others only when their reports
   * stop. The caller ensures that every member is monitored by some node.
   */
  setMonitored(members: readonly NodeId[]): void {
    this.#monitored = members;
  }

  noteHeartbeat(from: NodeId): void {
    this.#heartbeatsAtMs.set(from, this.#env.clock.monotonicMs());
  }

  #monitors(member: NodeId): boolean {
    if (this.#monitored?.includes(member) !== false) return true;
    const heartbeatAtMs = this.#heartbeatsAtMs.get(member) ?? Number.NEGATIVE_INFINITY;
    return this.#env.clock.monotonicMs() - heartbeatAtMs < HEARTBEAT_MEMORY_MS;
  }

  planTick(dueMs: number): void {
    this.#core.planTick(dueMs);
  }

  tick(nowMs: number): void {
    this.#core.tick(nowMs);
    const hasNewStates = this.#send();
    const { connectionChanges } = this.#peers;
    if (!hasNewStates && connectionChanges === this.#seenConnectionChanges) return;
    this.#seenConnectionChanges = connectionChanges ?? -1;
    this.#notifyListeners();
  }

  /** Returns when `tick` is next due. While no response is expected, the tick is delayed to coincide with a heartbeat. */
  nextDueMs(): number {
    const deadlineMs = this.#core.nextDeadlineMs();
    return this.#core.isQuiet ? deadlineMs + GRACE_MS : deadlineMs;
  }

  /** Throws `DecodeError` when the message is not valid. */
  receive(from: NodeId, body: Buffer): void {
    const message = decode(swimMessage, body);
    const boot = this.#peers.getBootId(from);
    if (boot !== '' && this.#core.getState(from) !== undefined) this.#boots.set(from, boot);
    this.#core.step(from, message, this.#env.clock.monotonicMs());
    if (this.#send()) this.#notifyListeners();
  }

  /** Probes a peer to which a link has opened, so that it can report its state, whatever was known before. */
  peerUp(peer: NodeId): void {
    this.#core.probe(peer, this.#env.clock.monotonicMs());
    this.#send();
    this.#notifyListeners();
  }

  /** Handles proof that this peer's process is gone. If a new process has already replaced it, that one is pinged. */
  peerDead(peer: NodeId, isReplaced = false): void {
    const nowMs = this.#env.clock.monotonicMs();
    const lastBoot = this.#boots.get(peer);
    const boot = this.#peers.getBootId(peer);
    // Without a kept link the restart may be long past, and this node may never have exchanged a probe with either process.
    const isOldNews = isReplaced && !this.#peers.keepsLinkTo(peer);
    if (isOldNews || (lastBoot !== undefined && boot !== lastBoot)) {
      this.#boots.set(peer, boot);
      this.#core.probe(peer, nowMs);
    } else this.#core.confirmDead(peer, nowMs);
    this.#send();
    this.#notifyListeners();
  }

  /** Returns whether a node can be expected to respond to requests: true for this node itself, false for unknown nodes. */
  reachable(node: NodeId): boolean {
    if (node === this.#self) return true;
    const state = this.#core.getState(node);
    return state !== undefined && state !== 'dead' && this.#peers.connected(node);
  }

  /**
   * Like `reachable`, for messages that no other node can take. A busy node answers no probes, so that eventual buckets turn to other
   * replicas, but it reads its messages after the work.
   */
  isReachableOrBusy(node: NodeId): boolean {
    return this.reachable(node) || (this.#isBusy?.(node) === true && this.#peers.connected(node));
  }

  /** Returns how long this member is known to have been dead, or 0 if it is not dead. */
  missingMs(node: NodeId): number {
    const sinceMs = this.#core.deadSinceMs(node);
    return sinceMs === undefined ? 0 : Math.max(1, this.#env.clock.monotonicMs() - sinceMs);
  }

  /** Returns whether a message of this member has arrived, which shows that its link to this node is open. */
  hasHeardFrom(node: NodeId): boolean {
    return this.#boots.has(node);
  }

  /** Whether every other member has either been reached since this node started or turned out to be unreachable. */
  get hasTriedAll(): boolean {
    for (const { node, state } of this.#reported.values())
      if (state === 'alive' && !this.#reached.has(node)) return false;
    return true;
  }

  /** All members, in the order of the map, including this node. */
  states(): MemberReport[] {
    const nowMs = this.#env.clock.monotonicMs();
    return this.#core.members().map(({ id, state, incarnation, sinceMs, load }) => ({
      id,
      state,
      reachable: this.reachable(id),
      incarnation,
      stateAgeMs: Math.max(0, nowMs - sinceMs),
      load,
    }));
  }

  /** The latest load that a member has reported; undefined when there was none since it was last seen dead. */
  getLoad(node: NodeId): LoadDigest | undefined {
    return this.#core.getLoad(node);
  }

  /** Sets this node's load, which is spread to all members. Once a second is sufficient. */
  setLoad(digest: LoadDigest): void {
    this.#core.setLoad(digest);
  }

  /**
   * Registers a listener for every change of another member's state or reachability. It may be called synchronously from the call
   * that revealed the change. It does not get the current state: members count as unreachable until a change is reported.
   */
  onChange(listener: MemberListener): void {
    this.#listeners.push(listener);
  }

  statistics(): SwimStatistics {
    return this.#core.statistics();
  }

  /** Sends the core's pending messages. Returns whether a member's state has changed. */
  #send(): boolean {
    if (!this.#core.hasEffects()) return false;
    const { messages, events } = this.#core.takeEffects();
    for (const { to, message } of messages) {
      // Without a link the message is lost, like any other.
      const writer = this.#peers.beginMessage(to, MESSAGE.swim, 0);
      if (writer === undefined) continue;
      swimMessage.write(writer, message);
      this.#peers.endMessage(to);
    }
    return events.length > 0;
  }

  #notifyListeners(): void {
    for (const { node, state, reachable } of this.#reported.values()) {
      const stateNow = this.#core.getState(node) ?? 'dead';
      const reachableNow = this.reachable(node);
      if (state === stateNow && reachable === reachableNow) continue;
      const change = { node, state: stateNow, reachable: reachableNow };
      if (reachableNow) this.#reached.add(node);
      this.#reported.set(node, change);
      for (const listener of this.#listeners) listener(change);
    }
  }
}
