/**
 * The membership core of one node: no I/O, no clock, no timers. `types.ts` has the caller's duties.
 *
 * Source: SWIM (DSN 2002) and Lifeguard (2018). This file handles calls, applies updates, and returns effects. The parts: `members`
 * (the known states, and which update is newer), `prober` (pings, directly and through others), `suspicions` (how long a suspect
 * has), `dissemination` (the updates piggybacked on messages), `local-health` (is this node itself slow?).
 *
 * Invariants:
 * - a member's record only moves up in the order of updates (`members.ts`); its own incarnation only grows;
 * - every message is bounded in updates and digests, whatever the size of the cluster;
 * - the number of messages that a node sends on its own initiative does not grow with the cluster.
 *
 * Departures from the papers:
 * - the cluster map determines the members; joining and leaving need no gossip, and a dead member may become alive again;
 * - any message to a member that counts as suspect or dead, or that has shown an incarnation older than the known one, informs it
 *   of that first, so that its response already refutes it;
 * - spare space in a message is used for one of the dead members, round-robin, so that a node that has just started learns of them,
 *   and for the sender's own digest, so that every member has a fresh one once a round.
 */
import { LIMITS } from '../../base/limits.js';
import { Dissemination } from './dissemination.js';
import { roundDigest } from './load-digest.js';
import { AwakeClock, LocalHealth } from './local-health.js';
import { MAX_INCARNATION, type Member, MemberTable, supersedes } from './members.js';
import type { SwimOptions, SwimTiming } from './options.js';
import { ProbeOrder } from './probe-order.js';
import { Prober } from './prober.js';
import { Suspicions } from './suspicions.js';
import type {
  LoadDigest,
  MemberEvent,
  MemberLoad,
  MemberState,
  MemberUpdate,
  NodeId,
  OutgoingSwimMessage,
  SwimEffects,
  SwimMember,
  SwimMessage,
  SwimStatistics,
} from './types.js';

/** In an idle cluster, the minimum interval between pings that are sent only to spread load digests. */
const LOADS_INTERVAL_MS = 1000;

export class SwimCore {
  readonly #self: NodeId;
  readonly #timing: SwimTiming;
  readonly #startedMs: number;
  readonly #clock: AwakeClock;
  readonly #health = new LocalHealth();
  readonly #table = new MemberTable();
  readonly #order: ProbeOrder;
  readonly #prober: Prober;
  readonly #suspicions = new Suspicions();
  readonly #gossip = new Dissemination<MemberUpdate>();
  readonly #loads = new Dissemination<MemberLoad>();
  #incarnation: number;
  #load: MemberLoad | undefined;
  #nextLoadsMs = 0;
  /** All members of the map, in its order. */
  #ids: readonly NodeId[] = [];
  #messages: OutgoingSwimMessage[] = [];
  #events: MemberEvent[] = [];
  #messagesSent = 0;
  #suspected = 0;
  #deaths = 0;
  #refutations = 0;

  constructor(options: SwimOptions) {
    const { self, random, nowMs, firstIncarnation, timing, isHeard, isNear, isIdle } = options;
    this.#self = self;
    this.#timing = timing;
    this.#startedMs = nowMs;
    this.#incarnation = Math.min(firstIncarnation, MAX_INCARNATION);
    this.#clock = new AwakeClock(nowMs, timing.maxTickGapMs);
    this.#order = new ProbeOrder(random);
    const host = {
      ping: (to: NodeId, sequence: number) => {
        this.#nextLoadsMs = this.#clock.awakeMs + LOADS_INTERVAL_MS;
        this.#send(to, 'ping', sequence);
      },
      requestPing: (proxy: NodeId, sequence: number, target: NodeId) =>
        this.#requestPing(proxy, sequence, target),
      reply: (requester: NodeId, kind: 'ack' | 'nack', sequence: number, about: NodeId | undefined) =>
        this.#send(requester, kind, sequence, about === undefined ? undefined : this.#table.get(about)),
      getState: (member: NodeId) => this.#table.get(member)?.state,
      accused: (maximum: number) => this.#suspicions.accusedBy(self, maximum),
      missed: (member: NodeId) => this.#missed(member),
      isNear: (member: NodeId) => isNear?.(member) ?? true,
      needsNoPing: (member: NodeId) =>
        isHeard?.(member) === true &&
        this.#gossip.isEmpty &&
        (this.#loads.isEmpty || (isIdle?.() === true && this.#clock.awakeMs < this.#nextLoadsMs)),
    };
    // Late responses to an earlier process must not be mistaken for responses to this one.
    const firstSequence = Math.floor(random() * 2 ** 31);
    this.#prober = new Prober(host, this.#order, timing, this.#health, firstSequence);
  }

  /** The members of the newest cluster map, which may or may not include this node. */
  setMembers(ids: readonly NodeId[]): void {
    this.#ids = ids;
    const others = new Set(ids);
    others.delete(this.#self);
    for (const { id } of [...this.#table.values()]) if (!others.has(id)) this.#forget(id);
    for (const id of others) {
      if (this.#table.has(id)) continue;
      this.#table.add(id, this.#clock.nowMs);
      this.#order.add(id);
    }
    const sends = Math.ceil(this.#timing.disseminationMultiplier * Math.log(this.#table.size + 2));
    this.#gossip.maxSends = sends;
    this.#loads.maxSends = sends;
  }

  /** Handles one message. Messages of non-members are ignored. */
  step(from: NodeId, message: SwimMessage, nowMs: number): void {
    const sender = this.#table.get(from);
    if (sender === undefined) return;
    this.#advance(nowMs);
    const { incarnation, sequence } = message;
    if (incarnation > sender.incarnation) this.#hearFrom(sender, incarnation);
    const isBehind = incarnation < sender.incarnation;
    for (const update of message.updates) this.#hear(update);
    for (const load of message.loads) this.#hearLoad(load);
    switch (message.kind) {
      case 'ping':
        this.#send(from, 'ack', sequence, undefined, isBehind);
        return;
      case 'ping-request':
        // A map that is older than the sender's may lack the target.
        if (message.target !== this.#self) this.#relay(from, message);
        return;
      case 'ack':
        this.#prober.acknowledged(from, sequence);
        return;
      case 'nack':
        this.#prober.refused(from, sequence);
        return;
    }
  }

  /** Handles the passing of time. */
  tick(nowMs: number): void {
    this.#advance(nowMs);
    const { awakeMs } = this.#clock;
    if (awakeMs >= this.#suspicions.nextDeadlineMs) {
      for (const suspect of this.#suspicions.expired(awakeMs)) this.#declareDead(suspect);
    }
    this.#prober.tick(awakeMs);
  }

  /** Announces that the next tick will not come before `dueMs`, so that the gap does not count as a blocked process. */
  planTick(dueMs: number): void {
    this.#clock.nextCallMs = dueMs + this.#timing.maxTickGapMs / 2;
  }

  /** When `tick` has something to do, unless the process sleeps until then. */
  nextDeadlineMs(): number {
    const deadlineMs = Math.min(this.#prober.nextDeadlineMs, this.#suspicions.nextDeadlineMs);
    return this.#clock.nowMs + Math.max(0, deadlineMs - this.#clock.awakeMs);
  }

  /** Whether no response is expected and no member is suspected. */
  get isQuiet(): boolean {
    return !this.#prober.isProbing && this.#suspicions.nextDeadlineMs === Number.POSITIVE_INFINITY;
  }

  /** Declares a member dead without a suspicion, because there is proof that its process is gone. */
  confirmDead(member: NodeId, nowMs: number): void {
    this.#advance(nowMs);
    this.#declareDead(member);
  }

  /** There is a sign that this member is back: pings it at once. */
  probe(member: NodeId, nowMs: number): void {
    this.#advance(nowMs);
    if (this.#table.has(member)) this.#prober.ping(member);
  }

  /** Sets this node's load, which is spread to all members. */
  setLoad(digest: LoadDigest): void {
    const version = Math.max((this.#load?.version ?? -1) + 1, this.#incarnation);
    this.#load = {
      member: this.#self,
      version: Math.min(version, MAX_INCARNATION),
      digest: roundDigest(digest),
    };
    this.#loads.offer(this.#self, this.#load);
  }

  getState(member: NodeId): MemberState | undefined {
    return member === this.#self ? 'alive' : this.#table.get(member)?.state;
  }

  /** Returns the monotonic time at which the member was declared dead, or undefined if it is not dead. */
  deadSinceMs(member: NodeId): number | undefined {
    const known = this.#table.get(member);
    return known?.state === 'dead' ? known.sinceMs : undefined;
  }

  getLoad(member: NodeId): LoadDigest | undefined {
    return member === this.#self ? this.#load?.digest : this.#table.get(member)?.load;
  }

  /** All members of the map, in its order. */
  members(): SwimMember[] {
    const statuses: SwimMember[] = [];
    for (const id of this.#ids) {
      const member = this.#table.get(id);
      if (member === undefined) statuses.push(this.#ownStatus());
      else {
        const { state, incarnation, sinceMs, load } = member;
        statuses.push({ id, state, incarnation, sinceMs, load });
      }
    }
    return statuses;
  }

  hasEffects(): boolean {
    return this.#messages.length > 0 || this.#events.length > 0;
  }

  takeEffects(): SwimEffects {
    const effects = { messages: this.#messages, events: this.#events };
    if (this.#messages.length > 0) this.#messages = [];
    if (this.#events.length > 0) this.#events = [];
    return effects;
  }

  statistics(): SwimStatistics {
    return {
      messagesSent: this.#messagesSent,
      suspicions: this.#suspected,
      deaths: this.#deaths,
      refutations: this.#refutations,
      localHealth: this.#health.score,
    };
  }

  #advance(nowMs: number): void {
    if (this.#clock.advance(nowMs)) this.#health.worse(1);
  }

  #ownStatus(): SwimMember {
    return {
      id: this.#self,
      state: 'alive',
      incarnation: this.#incarnation,
      sinceMs: this.#startedMs,
      load: this.#load?.digest,
    };
  }

  #forget(id: NodeId): void {
    this.#table.remove(id);
    this.#order.remove(id);
    this.#suspicions.end(id);
    this.#gossip.forget(id);
    this.#loads.forget(id);
  }

  /** A message from a member proves that it is alive with this incarnation, which may be newer than the known one. */
  #hearFrom(sender: Member, incarnation: number): void {
    const update: MemberUpdate = { member: sender.id, state: 'alive', incarnation, accuser: '' };
    // Do not gossip about a member that was already alive, or a starting cluster would spread one update per member.
    if (sender.state === 'alive') this.#table.change(sender, update, this.#clock.nowMs);
    else this.#take(sender, update);
  }

  #hear(update: MemberUpdate): void {
    if (update.member === this.#self) {
      this.#hearOfSelf(update);
      return;
    }
    const member = this.#table.get(update.member);
    if (member === undefined) return;
    if (supersedes(update, member)) this.#take(member, update);
    else if (update.incarnation < member.incarnation) this.#correct(member, update);
    else if (update.state === 'suspect') this.#confirm(member, update);
  }

  /** Applies an update that supersedes the known state. */
  #take(member: Member, update: MemberUpdate): void {
    const changed = this.#table.change(member, update, this.#clock.nowMs);
    if (update.state === 'suspect') this.#beginSuspicion(member.id, update.accuser);
    else this.#suspicions.end(member.id);
    this.#gossip.offer(member.id, update);
    if (!changed) return;
    if (update.state === 'dead') this.#deaths++;
    this.#events.push({ kind: update.state, node: member.id });
  }

  #beginSuspicion(suspect: NodeId, accuser: NodeId): void {
    const { periodMs, suspicionMultiplier, suspicionMaxMultiplier, minSuspicionMs, suspicionConfirmations } =
      this.#timing;
    const { liveCount } = this.#table;
    const confirmedMs = suspicionMultiplier * Math.max(1, Math.log10(liveCount + 1)) * periodMs;
    this.#suspicions.start(
      suspect,
      accuser,
      {
        minMs: Math.max(minSuspicionMs, confirmedMs),
        maxMs: Math.max(minSuspicionMs, confirmedMs * suspicionMaxMultiplier),
        // All live members except the suspect; this node and the accuser may be the same, or this node may accuse later.
        wanted: Math.min(suspicionConfirmations, liveCount - 1),
      },
      this.#clock.awakeMs,
    );
  }

  /**
   * Gossips the current state in response to a suspicion or death of an older incarnation, so that members that still believe it
   * are corrected.
   */
  #correct(member: Member, { state }: MemberUpdate): void {
    if (state !== 'alive' && !this.#gossip.has(member.id)) this.#gossip.offer(member.id, toUpdate(member));
  }

  /** Handles a suspicion that is already known, perhaps from another accuser. In any other state it is outdated. */
  #confirm(member: Member, update: MemberUpdate): void {
    if (!this.#suspicions.confirm(member.id, update.accuser)) return;
    member.accuser = update.accuser;
    this.#gossip.offer(member.id, update);
  }

  #missed(id: NodeId): void {
    const member = this.#table.get(id);
    if (member === undefined) return;
    this.#suspected++;
    this.#hear({ member: id, state: 'suspect', incarnation: member.incarnation, accuser: this.#self });
  }

  #declareDead(id: NodeId): void {
    const member = this.#table.get(id);
    if (member === undefined || member.state === 'dead') return;
    this.#take(member, { member: id, state: 'dead', incarnation: member.incarnation, accuser: '' });
  }

  /**
   * Refutes an update that calls this node suspect or dead, or that shows a higher incarnation from an earlier process, by
   * announcing an even higher one.
   */
  #hearOfSelf({ state, incarnation }: MemberUpdate): void {
    if (state === 'alive' && incarnation <= this.#incarnation) return;
    if (incarnation >= this.#incarnation) {
      if (incarnation >= MAX_INCARNATION) return;
      this.#incarnation = incarnation + 1;
      if (state !== 'alive') {
        this.#refutations++;
        this.#health.worse(1);
      }
    } else if (this.#gossip.has(this.#self)) return;
    this.#gossip.offer(this.#self, {
      member: this.#self,
      state: 'alive',
      incarnation: this.#incarnation,
      accuser: '',
    });
  }

  #hearLoad(load: MemberLoad): void {
    if (load.member === this.#self) {
      // The digest comes from an earlier process.
      if (this.#load !== undefined && load.version > this.#load.version) {
        this.#load = { ...this.#load, version: load.version };
        this.setLoad(this.#load.digest);
      }
      return;
    }
    const member = this.#table.get(load.member);
    if (member !== undefined && this.#table.takeLoad(member, load)) this.#loads.offer(load.member, load);
  }

  #relay(
    requester: NodeId,
    { sequence, target, updates }: SwimMessage & { readonly kind: 'ping-request' },
  ): void {
    const isSuspected = updates.some(({ member, state }) => member === target && state !== 'alive');
    this.#prober.relay(requester, sequence, target, isSuspected, this.#clock.awakeMs);
  }

  #requestPing(proxy: NodeId, sequence: number, target: NodeId): void {
    const member = this.#table.get(target);
    const { incarnation, updates, loads } = this.#compose(
      proxy,
      member?.state === 'alive' ? undefined : member,
      false,
    );
    this.#post(proxy, { kind: 'ping-request', sequence, incarnation, target, updates, loads });
  }

  /**
   * Sends a message. `about` is the member that it concerns. `includeKnown` is true if the receiver has shown an older incarnation
   * than others know, and must be told what is known about it.
   */
  #send(
    to: NodeId,
    kind: 'ping' | 'ack' | 'nack',
    sequence: number,
    about?: Member,
    includeKnown = false,
  ): void {
    const { incarnation, updates, loads } = this.#compose(to, about, includeKnown);
    this.#post(to, { kind, sequence, incarnation, updates, loads });
  }

  #post(to: NodeId, message: SwimMessage): void {
    this.#messagesSent++;
    this.#messages.push({ to, message });
  }

  #compose(
    to: NodeId,
    about: Member | undefined,
    includeKnown: boolean,
  ): Pick<SwimMessage, 'incarnation' | 'updates' | 'loads'> {
    const updates: MemberUpdate[] = [];
    const loads: MemberLoad[] = [];
    const receiver = this.#table.get(to);
    if (receiver !== undefined && (receiver.state !== 'alive' || includeKnown)) {
      updates.push(toUpdate(receiver));
      if (includeKnown && receiver.load !== undefined)
        loads.push({ member: to, version: receiver.loadVersion, digest: receiver.load });
    }
    if (about !== undefined) updates.push(toUpdate(about));
    this.#gossip.take(updates, LIMITS.maxSwimUpdates);
    if (updates.length < LIMITS.maxSwimUpdates) {
      const dead = this.#table.nextDead();
      if (dead !== undefined && dead !== receiver && dead !== about) updates.push(toUpdate(dead));
    }
    this.#loads.take(loads, LIMITS.maxSwimLoads);
    const own = this.#load;
    if (own !== undefined && loads.length < LIMITS.maxSwimLoads && !loads.includes(own)) loads.push(own);
    return { incarnation: this.#incarnation, updates, loads };
  }
}

function toUpdate({ id, state, incarnation, accuser }: Member): MemberUpdate {
  return { member: id, state, incarnation, accuser };
}
