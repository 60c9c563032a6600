/**
 * Anti-entropy (Dynamo, SOSP 2007, section 4.7): keeps the replicas of every slot equal when writes, hints and read repair have
 * missed something.
 *
 * Each pair of replicas of a group compares its records about every `intervalMs`; the earlier of the two in the group's order
 * initiates (`session.ts`), the other responds (`responder.ts`). Equal replicas cost one small request and its response for all
 * buckets of a group. Dead records are dropped once all replicas hold them (`purge.ts`).
 *
 * Invariants:
 * - a node has one session of its own at a time, rate-limited in bytes per second; it responds to any number of sessions;
 * - every session ends: done, unanswered for `responseTimeoutMs`, or with the peer unreachable;
 * - merging is by version, so lost, repeated and late messages do no harm;
 * - a node whose disk is full merges and purges nothing. It is compared only to fill a replica, which must not wait for its space.
 *
 * Differences from the paper: Dynamo keeps a tree for each key range up to date; here only the leaves are kept (the slots'
 * digests, which all replications keep anyway), and the tree is computed during the comparison. The order within a pair is fixed,
 * so that a pair never runs two sessions at the same time.
 */
import { decode } from '../../base/encoding/codec.js';
import { hash32, mix32 } from '../../base/slots.js';
import type { NodeId } from '../quorum/types.js';
import { repairMessage } from './codec.js';
import { PurgeDriver } from './purge.js';
import { RemovalKnowledge } from './removal-knowledge.js';
import { listRepairPeers, type RepairedBucket, type RepairGroup } from './repair-groups.js';
import { RepairOutbox } from './repair-outbox.js';
import { RepairResponder } from './responder.js';
import { type ByteBudget, MAX_RECORD_BYTES, RepairSession } from './session.js';
import type { AntiEntropyEffects, AntiEntropyOptions, AntiEntropyStatistics } from './types.js';

/** The burst window of the rate limit: short enough for an even load, long enough for a coarse tick. */
const BURST_WINDOW_MS = 250;
/** The maximum delay before comparing with a peer that has come back. The delay lets its hints go first. */
const SOON_MS = 1000;
/** Delay before a node that is being filled tries again, when it could not compare everything. */
const FILL_AGAIN_MS = 500;

/** This node and one other replica of a group. */
interface Pair {
  readonly group: RepairGroup;
  readonly peer: NodeId;
  /** Whether this node initiates the comparison, according to the group's order. */
  readonly initiates: boolean;
  /** When the next comparison is due. If undefined, the next tick schedules it. */
  dueMs: number | undefined;
}

interface KnownGroup {
  readonly group: RepairGroup;
  /** The hash is computed at its first use, which never comes on a single node. */
  layout?: number;
}

export class AntiEntropy {
  readonly #options: AntiEntropyOptions;
  readonly #outbox = new RepairOutbox();
  readonly #removals: RemovalKnowledge | undefined;
  readonly #responder: RepairResponder;
  readonly #purge: PurgeDriver;
  readonly #reachable = new Set<NodeId>();
  readonly #budget: ByteBudget = { bytes: 0 };
  #groups = new Map<number, KnownGroup>();
  #pairs: Pair[] = [];
  #session: RepairSession | undefined;
  /** The pair that the session compares. */
  #sessionPair: Pair | undefined;
  /** The layout and buckets that the current session compares (`#computeScope`). */
  #sessionScope = '';
  #nextId: number;
  readonly #nextRequestId = (): number => this.#nextId++;
  #lastTickMs = 0;
  #waitsForSpace = false;
  readonly #isFull = (node = this.#options.self): boolean => this.#options.hasFreeSpace?.(node) === false;

  constructor(options: AntiEntropyOptions) {
    this.#options = options;
    // Ids start at random, so that a response to an earlier process of this node is not mistaken for one to this process.
    this.#nextId = Math.floor(options.random() * 2 ** 32);
    if (options.removals !== undefined)
      this.#removals = new RemovalKnowledge({
        ...options,
        contents: options.removals,
        outbox: this.#outbox,
      });
    this.#responder = new RepairResponder(
      options,
      this.#outbox,
      this.#removals,
      (group, layout) => {
        const known = this.#groups.get(group);
        return this.#getLayout(group) === layout ? known?.group.slots : undefined;
      },
      MAX_RECORD_BYTES,
    );
    this.#purge = new PurgeDriver({
      ...options,
      outbox: this.#outbox,
      isReachable: (peer) => this.#reachable.has(peer),
      nextId: this.#nextRequestId,
    });
  }

  /** Sets the groups of the cluster map; groups without this node are ignored. */
  setGroups(groups: readonly RepairGroup[]): void {
    const { self } = this.#options;
    const before = new Map(this.#pairs.map((pair) => [pairName(pair), pair]));
    this.#options.filling?.setGroups(groups);
    this.#options.refill?.setGroups(groups);
    const formerGroups = this.#groups;
    this.#groups = new Map();
    this.#pairs = [];
    const own: RepairGroup[] = [];
    for (const group of groups) {
      const position = group.members.indexOf(self);
      if (position === -1) continue;
      own.push(group);
      const former = formerGroups.get(group.group);
      this.#groups.set(group.group, former?.group === group ? former : { group });
      group.members.forEach((peer, index) => {
        if (peer === self) return;
        const pair: Pair = { group, peer, initiates: position < index, dueMs: undefined };
        const known = before.get(pairName(pair));
        if (known?.initiates === pair.initiates) pair.dueMs = known.dueMs;
        this.#pairs.push(pair);
      });
    }
    this.#followSession();
    this.#purge.setGroups(own);
    this.#removals?.setGroups(own);
  }

  /**
   * Keeps the session across a map change, unless the range that it compares has changed. Otherwise no session would finish while
   * nodes come and go frequently.
   */
  #followSession(): void {
    const before = this.#sessionPair;
    if (before === undefined) return;
    const pair = this.#pairs.find((one) => pairName(one) === pairName(before));
    if (pair !== undefined && this.#computeScope(pair) === this.#sessionScope) this.#sessionPair = pair;
    else this.#endSession();
  }

  #getLayout(group: number): number | undefined {
    const known = this.#groups.get(group);
    if (known !== undefined) known.layout ??= hashLayout(known.group);
    return known?.layout;
  }

  #computeScope({ group, peer }: Pair): string {
    return JSON.stringify([this.#getLayout(group.group), this.#listSharedBuckets(group, peer)]);
  }

  setReachable(peer: NodeId, reachable: boolean): void {
    if (reachable === this.#reachable.has(peer)) return;
    if (reachable) {
      this.#reachable.add(peer);
      for (const pair of this.#pairs) if (pair.peer === peer && pair.initiates) this.#makeDue(pair);
      return;
    }
    this.#reachable.delete(peer);
    this.peerReset(peer);
  }

  /** The link to this peer broke or the peer restarted: messages in flight are lost. */
  peerReset(peer: NodeId): void {
    this.#options.filling?.peerReset(peer);
    this.#removals?.peerReset(peer);
    this.#purge.unreachable(peer, this.#lastTickMs);
    if (this.#session?.peer !== peer) return;
    const pair = this.#sessionPair;
    this.#session.abandon();
    this.#closeSession(this.#lastTickMs);
    if (pair !== undefined) this.#makeDue(pair);
  }

  /**
   * Schedules a comparison soon with a peer that is known to lack data (its hints were dropped), whichever of the two usually
   * initiates.
   */
  requestRound(peer: NodeId): void {
    for (const pair of this.#pairs) if (pair.peer === peer) this.#makeDue(pair);
  }

  #makeDue(pair: Pair): void {
    const soonMs = Math.min(SOON_MS, this.#options.intervalMs) * this.#options.random();
    pair.dueMs = Math.min(pair.dueMs ?? Number.POSITIVE_INFINITY, this.#lastTickMs + soonMs);
  }

  /**
   * Handles one message. Throws `DecodeError` if it is not valid. `isBehind` is true if the peer has not seen the latest replica
   * change, and so does not know which nodes must hold a dead record before it may be dropped.
   */
  step(from: NodeId, body: Buffer, nowMs: number, timeMs: number, isBehind = false): void {
    const message = decode(repairMessage, body);
    if ((message.kind === 'purge-query' || message.kind === 'purge') && (isBehind || this.#isFull())) return;
    this.#removals?.noteTime(nowMs);
    switch (message.kind) {
      case 'roots':
      case 'compare':
      case 'list':
      case 'want':
      case 'push':
        this.#responder.respond(from, message, timeMs);
        return;
      case 'purge-query': {
        const { whenWrittenBack = (respond) => respond() } = this.#options;
        whenWrittenBack(() => this.#responder.respond(from, message, timeMs));
        return;
      }
      case 'purge':
        this.#purge.execute(message.bucketId, message.throughMs, message.slots, message.digests);
        return;
      case 'compared':
      case 'compared-answer':
        this.#removals?.compared(from, message.id, message.buckets, message.kind === 'compared');
        return;
      case 'replaced':
        this.#removals?.refused(from, message.bucketId, message.unusedMs, message.records);
        return;
      case 'purge-answer':
        this.#purge.handleResponse(from, message.id, message.equal);
        return;
      default:
        if (this.#session?.peer !== from) return;
        this.#session.handleResponse(message, body.length, nowMs, timeMs);
        if (this.#session.isDone) this.#closeSession(nowMs);
    }
  }

  tick(nowMs: number, timeMs: number): void {
    const { maxBytesPerSecond, responseTimeoutMs } = this.#options;
    const elapsedMs = this.#lastTickMs === 0 ? 0 : Math.max(0, nowMs - this.#lastTickMs);
    this.#lastTickMs = nowMs;
    this.#removals?.noteTime(nowMs);
    this.#budget.bytes = Math.min(
      this.#budget.bytes + (maxBytesPerSecond * elapsedMs) / 1000,
      (maxBytesPerSecond * BURST_WINDOW_MS) / 1000,
    );
    const session = this.#session;
    if (session !== undefined) {
      if (nowMs - session.waitingSinceMs >= responseTimeoutMs) session.abandon();
      else session.sendRequests(nowMs);
      if (session.isDone) this.#closeSession(nowMs);
    }
    this.#options.filling?.tick(nowMs, (peer) => this.#reachable.has(peer));
    this.#options.refill?.tick(nowMs, (peer) => this.#reachable.has(peer));
    if (this.#session === undefined) this.#openSession(nowMs);
    if (this.#isFull()) return;
    this.#waitsForSpace = false;
    this.#purge.tick(nowMs, timeMs);
  }

  /** Whether another replica has newer records, which this node cannot take while its disk is full. */
  get waitsForSpace(): boolean {
    return this.#waitsForSpace;
  }

  /** Whether no comparison, purge or fill is in progress. */
  get isIdle(): boolean {
    return (
      this.#session === undefined && !this.#purge.isSweeping && this.#options.filling?.isFilling() !== true
    );
  }

  #openSession(nowMs: number): void {
    let due: Pair | undefined;
    let earliestMs = nowMs;
    for (const pair of this.#pairs) {
      pair.dueMs ??= pair.initiates
        ? nowMs + this.#options.random() * this.#options.intervalMs
        : Number.POSITIVE_INFINITY;
      if (this.#fills(pair) && pair.dueMs > nowMs + FILL_AGAIN_MS) pair.dueMs = nowMs;
      if (pair.dueMs > earliestMs || !this.#reachable.has(pair.peer)) continue;
      if ((this.#isFull() || this.#isFull(pair.peer)) && !this.#fills(pair)) continue;
      earliestMs = pair.dueMs;
      due = pair;
    }
    if (due === undefined) return;
    const { group, peer } = due;
    const buckets = this.#listSharedBuckets(group, peer);
    if (buckets.length === 0) {
      due.dueMs = this.#nextDueMs(due, nowMs);
      return;
    }
    const { contents, random } = this.#options;
    this.#session = new RepairSession({
      peer,
      group: group.group,
      layout: this.#getLayout(group.group) ?? 0,
      slots: group.slots,
      buckets,
      contents,
      outbox: this.#outbox,
      responder: this.#responder,
      budget: this.#budget,
      hasTime: this.#options.hasTime,
      isFull: this.#isFull,
      salt: Math.floor(random() * 2 ** 32),
      nextId: this.#nextRequestId,
    });
    this.#sessionPair = due;
    this.#sessionScope = this.#computeScope(due);
    this.#outbox.counters.sessions++;
    this.#session.start(nowMs);
    this.#removals?.comparisonStarted(group.group, peer, this.#session.id);
  }

  /** Buckets for which both nodes are replicas. */
  #listSharedBuckets(group: RepairGroup, peer: NodeId): readonly RepairedBucket[] {
    const { filling, refill, contents, self } = this.#options;
    const isWanted = filling?.isFilling() === true || refill?.wants(group.group, peer) === true;
    return contents.buckets().filter((bucket) => {
      if (!bucket.antiEntropy && !isWanted) return false;
      const replicas = listRepairPeers(group, bucket);
      return replicas.includes(self) && replicas.includes(peer);
    });
  }

  #fills(pair: Pair): boolean {
    const { filling, refill } = this.#options;
    const { group } = pair.group;
    return filling?.wants(group, pair.peer) === true || refill?.wants(group, pair.peer) === true;
  }

  /** About an interval from now, with some randomness, so that pairs do not stay in step. */
  #nextDueMs(pair: Pair, nowMs: number): number {
    if (this.#fills(pair)) return nowMs + Math.min(FILL_AGAIN_MS, this.#options.intervalMs);
    if (!pair.initiates) return Number.POSITIVE_INFINITY;
    return nowMs + this.#options.intervalMs * (0.75 + 0.5 * this.#options.random());
  }

  #closeSession(nowMs: number): void {
    const session = this.#session;
    const pair = this.#sessionPair;
    if (session === undefined || pair === undefined) return;
    if (session.wasAbandoned) this.#outbox.counters.abandoned++;
    else {
      if (!session.foundDifferences) this.#outbox.counters.equal++;
      if (session.lackedSpace) this.#waitsForSpace = true;
      this.#removals?.ended(session.peer, session.id, session.comparedBuckets);
      const comparison = {
        group: session.group,
        peer: session.peer,
        beganAtMs: session.startedAtMs,
        endedAtMs: nowMs,
        bucketIds: session.comparedBuckets,
        untakenIds: session.untakenBuckets,
        peerIsFilling: session.peerIsFilling,
      };
      this.#options.filling?.compared(comparison);
      this.#options.refill?.compared(comparison);
    }
    pair.dueMs = this.#nextDueMs(pair, nowMs);
    this.#endSession();
  }

  #endSession(): void {
    this.#session = undefined;
    this.#sessionPair = undefined;
  }

  hasEffects(): boolean {
    return !this.#outbox.isEmpty;
  }

  takeEffects(): AntiEntropyEffects {
    return this.#outbox.take();
  }

  statistics(): AntiEntropyStatistics {
    return { ...this.#outbox.counters };
  }
}

function pairName(pair: { readonly group: RepairGroup; readonly peer: NodeId }): string {
  return `${pair.group.group}/${pair.peer}`;
}

/** A hash on which both sides of a comparison must agree. */
function hashLayout(group: RepairGroup): number {
  const step = group.changing === undefined ? '' : `@${group.changing.since}`;
  let hash = hash32(Buffer.from(group.members.join(',') + step));
  for (const slot of group.slots) hash = mix32(hash + slot);
  return hash;
}
