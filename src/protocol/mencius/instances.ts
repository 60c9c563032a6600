/**
 * Consensus on numbered instances, each of which belongs to one member: its owner starts it without a prepare phase, and others
 * can only revoke it, by full Paxos and with a no-op. `types.ts` has the messages and what must be durable before them. This file
 * has the acceptor and the learner; the proposer is in `proposer.ts`.
 *
 * Invariants:
 * - a value that a majority has accepted in one ballot is decided, and never changes;
 * - for an unknown instance nothing was accepted, which counts less than accepting in the owner's ballot;
 * - every started instance ends: if no majority responds in the owner's ballot, the owner continues with later ones, in which it
 *   finds out the outcome of the instance;
 * - a member drops instances that all members have finished, or, with an archive, the instances in it.
 */
import { invariant } from '../../base/errors.js';
import type { NodeId } from '../log-core.js';
import {
  type InstanceRange,
  iterateIndexes,
  MemberOrder,
  sliceAfter,
  sliceThrough,
} from './instance-range.js';
import { NONE, Promises } from './promises.js';
import { NO_OP, Proposer } from './proposer.js';
import {
  type AcceptedValue,
  DECIDED,
  type InstanceMessage,
  type InstanceValue,
  OWNERS_BALLOT,
} from './types.js';

/** The ways to send a message, which differ in when it leaves. */
export interface MessageSender {
  /** Sends the message at once. */
  send(to: NodeId, message: InstanceMessage): void;
  /** Sends the message once all changes so far are durable. */
  sendAfterPersist(to: NodeId, message: InstanceMessage): void;
  /** Piggybacks the message on the next one to this member, or sends it later on its own. */
  sendWithNext(to: NodeId, message: InstanceMessage): void;
}

/**
 * `gone` means that the value was dropped together with all earlier ones. `lost` means that it was damaged, though later ones may
 * be here. `unreadable` means that it was damaged, but the owner's value is known to have been decided.
 */
export type ArchivedValue = Buffer | 'gone' | 'lost' | 'unreadable';

/** Holds decided instances that a member has dropped. */
export interface Archive {
  readValue(index: number): ArchivedValue;
}

export interface InstancesOptions {
  readonly id: NodeId;
  readonly members: readonly NodeId[];
  readonly sender: MessageSender;
  readonly retryMs: number;
  readonly random: () => number;
  readonly archive?: Archive;
  readonly promises?: Promises;
  readonly isPlainPaxos?: boolean;
  /** The maximum bytes of values in one response. A larger value is sent alone. */
  readonly maxBytes?: number;
}

export type InstanceStatus =
  /** An undefined `payload` means that the owner's value was decided, but can no longer be read here. */
  | { readonly kind: 'decided'; readonly payload: Buffer | undefined }
  | { readonly kind: 'pending' }
  | { readonly kind: 'forgotten' }
  /** Only this instance is missing; later ones may be here. */
  | { readonly kind: 'lost' };

interface Instance {
  /** The highest ballot in which this member has accepted, or `NONE`. */
  accepted: number;
  payload: Buffer;
  isDecided: boolean;
  /** The highest ballot with known votes. `votes` has a bit for each member that accepted in it. */
  votedBallot: number;
  votes: number;
}

/** A member asks for the outcome of an instance after this multiple of its owner's retry time. */
const OUTCOME_WAIT_FACTOR = 4;

/** For this multiple of the retry time, a member may request a lost instance from others. After that it gets a snapshot instead. */
const LOST_WAIT_FACTOR = 20;

/** The maximum number of out-of-order proposals that are buffered. Further ones are dropped, and their senders repeat them. */
const MAX_EARLY = 64;

/** Local changes, in addition to messages. */
export interface InstanceChanges {
  /** Instances with a new content. */
  readonly changed: ReadonlySet<number>;
  /** Instances that were started here and have ended with another value. */
  readonly displaced: readonly number[];
  /** Members that need instances which were dropped here. */
  readonly laggards: readonly NodeId[];
  /** To be handled here, as if received from this member itself, when everything is durable. */
  readonly toSelf: readonly InstanceMessage[];
}

export class Instances {
  readonly order: MemberOrder;
  readonly promises: Promises;
  readonly #options: InstancesOptions;
  readonly #proposer: Proposer;
  readonly #instances = new Map<number, Instance>();
  /** Known instances without a known outcome, and when to ask for it. */
  readonly #awaited = new Map<number, number>();
  /** Proposals that have overtaken their predecessor, by the predecessor's index. */
  readonly #early = new Map<number, { readonly from: NodeId; readonly message: InstanceMessage }>();
  /** For each member, the index up to which it has finished all instances. */
  readonly #done = new Map<NodeId, number>();
  /** Instances up to here have been dropped. */
  #dropThrough = 0;
  #highest = 0;
  #nowMs = 0;
  readonly #toSelfNow: InstanceMessage[] = [];
  #toSelf: InstanceMessage[] = [];
  #changed = new Set<number>();
  #displaced: number[] = [];
  #laggards: NodeId[] = [];
  /** For each member, the first lost instance that it is requesting, and since when. */
  readonly #lostRequests = new Map<NodeId, { readonly index: number; readonly sinceMs: number }>();

  constructor(options: InstancesOptions) {
    const { id, members, retryMs, random, isPlainPaxos = false, promises = new Promises() } = options;
    this.#options = options;
    this.order = new MemberOrder(members);
    this.promises = promises;
    this.#proposer = new Proposer({
      id,
      order: this.order,
      promises,
      retryMs,
      random,
      isPlainPaxos,
      isDecided: (index) => this.isDecided(index),
      getContent: (index) => this.getContent(index),
      hasVoted: (index, rank) => {
        const instance = this.#instances.get(index);
        return instance?.votedBallot === OWNERS_BALLOT && (instance.votes & (1 << rank)) !== 0;
      },
      send: (to, message) => this.#send(to, message),
      sendAfterPersist: (to, message) => this.#sendAfterPersist(to, message),
    });
  }

  /** Proposes a value for an instance of this member. Does nothing for others' instances. */
  start(index: number, payload: Buffer, nowMs: number): void {
    const { id, isPlainPaxos = false } = this.#options;
    if (this.isDecided(index) || this.#proposer.hasStarted(index)) return;
    if (!isPlainPaxos && this.order.getOwner(index) !== id) return;
    this.noteHighest(index);
    this.#proposer.start(index, payload, nowMs);
    this.#handleOwnMessages(nowMs);
  }

  status(index: number): InstanceStatus {
    if (index <= this.#dropThrough) {
      const payload = this.#options.archive?.readValue(index) ?? 'gone';
      if (payload === 'gone') return { kind: 'forgotten' };
      if (payload === 'lost') return { kind: 'lost' };
      return { kind: 'decided', payload: payload === 'unreadable' ? undefined : payload };
    }
    const instance = this.#instances.get(index);
    return instance?.isDecided === true
      ? { kind: 'decided', payload: instance.payload }
      : { kind: 'pending' };
  }

  /** This member has finished all instances up to `index`. */
  done(index: number): void {
    this.heardDone(this.#options.id, index);
  }

  /** The highest known instance with a value; 0: none. */
  max(): number {
    return this.#highest;
  }

  /** Returns the lowest instance that some member has not finished. */
  min(): number {
    return 1 + Math.min(...this.order.members.map((member) => this.getDoneIndex(member)));
  }

  /**
   * Makes the members decide instances of one member, whatever their state: with the owner's values where these are found,
   * otherwise with no-ops.
   */
  revoke(range: InstanceRange, nowMs: number): void {
    const open = sliceAfter(range, this.#dropThrough);
    if (open !== undefined) this.#proposer.revoke(open, nowMs);
    this.#handleOwnMessages(nowMs);
  }

  /** Skips instances of this member that it will not use. */
  skip(range: InstanceRange): void {
    for (const index of iterateIndexes(range)) this.#decide(index, NO_OP);
    this.#toOthers((to) => this.#options.sender.sendWithNext(to, { kind: 'skipped', range }));
  }

  /** Restores an instance that was in the log when this member started. If `isCertain` is false, it must be written again. */
  recover(index: number, payload: Buffer, isCertain: boolean): void {
    if (!isCertain) this.#changed.add(index);
    const ballot = this.promises.acceptedAt(index);
    if (payload.length === 0 && ballot === NONE) return;
    const instance = this.#get(index);
    instance.accepted = Math.max(ballot, OWNERS_BALLOT);
    instance.payload = payload;
    instance.isDecided = isCertain && ballot === DECIDED && this.order.size > 0;
    if (payload.length > 0) this.noteHighest(index);
  }

  /** Drops instances up to `index`. */
  dropThrough(index: number): void {
    if (index <= this.#dropThrough) return;
    if (index - this.#dropThrough < this.#instances.size)
      for (let gone = this.#dropThrough + 1; gone <= index; gone++) this.#instances.delete(gone);
    else for (const known of this.#instances.keys()) if (known <= index) this.#instances.delete(known);
    for (const awaited of this.#awaited.keys()) if (awaited <= index) this.#awaited.delete(awaited);
    for (const after of this.#early.keys()) if (after <= index) this.#early.delete(after);
    this.#dropThrough = index;
    this.promises.forget(index);
    this.#proposer.forget(index);
  }

  heardDone(member: NodeId, index: number): void {
    if (index <= this.getDoneIndex(member)) return;
    this.#done.set(member, index);
    if (this.#options.archive === undefined) this.dropThrough(this.min() - 1);
  }

  getDoneIndex(member: NodeId): number {
    return this.#done.get(member) ?? 0;
  }

  isDecided(index: number): boolean {
    return index <= this.#dropThrough || this.#instances.get(index)?.isDecided === true;
  }

  /** The accepted or decided value; a no-op if there is none. */
  getContent(index: number): Buffer {
    return this.#instances.get(index)?.payload ?? NO_OP;
  }

  /** Returns whether the content of this instance has changed since the last `takeChanges`. */
  isUnwritten(index: number): boolean {
    return this.#changed.has(index);
  }

  /** Returns whether damage has left this instance with competing outcomes. */
  isContested(index: number): boolean {
    return this.#proposer.contested.has(index);
  }

  isRevoking(range: InstanceRange): boolean {
    return this.#proposer.isRevoking(range);
  }

  /** The number and size of the instances started here whose outcome is not known yet. */
  get pending(): { readonly count: number; readonly sizeBytes: number } {
    return this.#proposer.pending;
  }

  /** Returns the last instance of a member that has been promised to others, as far as is known here. */
  takenThrough(member: NodeId): number {
    const taken = this.promises.takenThrough(this.order.nextInstance(member, 0), this.order.size);
    return member === this.#options.id ? Math.max(taken, this.#proposer.takenThrough) : taken;
  }

  get hasChanges(): boolean {
    return (
      this.#changed.size > 0 ||
      this.promises.isChanged ||
      this.#displaced.length > 0 ||
      this.#laggards.length > 0 ||
      this.#toSelf.length > 0
    );
  }

  /** The changes since the last call. Changed promises are taken separately. */
  takeChanges(): InstanceChanges {
    const changes = {
      changed: this.#changed,
      displaced: this.#displaced,
      laggards: this.#laggards,
      toSelf: this.#toSelf,
    };
    this.#changed = new Set();
    this.#displaced = [];
    this.#laggards = [];
    this.#toSelf = [];
    return changes;
  }

  /** Asks a member for the values of these instances. */
  requestValues(member: NodeId, range: InstanceRange): void {
    const held: number[] = [];
    if (this.#options.isPlainPaxos !== true)
      for (const index of iterateIndexes(range)) if (this.getContent(index).length > 0) held.push(index);
    this.#send(member, { kind: 'ask', range, held });
  }

  tick(nowMs: number): void {
    this.#nowMs = nowMs;
    this.#proposer.tick(nowMs);
    for (const [index, requestAtMs] of this.#awaited)
      if (nowMs >= requestAtMs) this.#requestOutcome(index, undefined);
    this.#handleOwnMessages(nowMs);
  }

  step(from: NodeId, message: InstanceMessage, nowMs: number): void {
    this.#nowMs = nowMs;
    this.#handle(from, message);
    this.#handleOwnMessages(nowMs);
  }

  #handle(from: NodeId, message: InstanceMessage): void {
    if (message.kind === 'ask') {
      this.#sendChosen(from, message.range, message.held);
      return;
    }
    if (message.kind === 'chosen') {
      this.#chosen(message.range, message.values);
      return;
    }
    // Non-members take no part in decisions.
    if (!this.order.members.includes(from)) return;
    const { range } = message;
    switch (message.kind) {
      case 'accept':
        if (message.after === 0 || this.#holds(message.after))
          this.#accept(from, message.ballot, range, message.values);
        else if (this.#early.size < MAX_EARLY) this.#early.set(message.after, { from, message });
        return;
      case 'accepted':
        this.#countVotes(from, message.ballot, range);
        return;
      case 'refused':
        this.#proposer.refused(message.ballot, range);
        return;
      case 'prepare':
        this.#promise(from, message.ballot, range, message.held);
        return;
      case 'promise':
        for (const value of message.accepted) this.#restoreDamaged(value);
        this.#proposer.promised(from, message);
        return;
      case 'decided':
        for (const index of iterateIndexes(range))
          if (!this.#learn(index, message.ballot)) this.#requestOutcome(index, from);
        return;
      case 'skipped':
        if (this.#isOwner(from, range)) for (const index of iterateIndexes(range)) this.#decide(index, NO_OP);
        return;
    }
  }

  #accept(from: NodeId, ballot: number, requested: InstanceRange, values: readonly InstanceValue[]): void {
    if (ballot === OWNERS_BALLOT && !this.#isOwner(from, requested)) return;
    const range = this.#trimDropped(from, requested);
    if (range === undefined || this.#isRefused(from, ballot, range)) return;
    if (ballot === OWNERS_BALLOT && this.isDecided(range.from)) {
      this.#sendChosen(from, range, []);
      return;
    }
    const payloads = new Map<number, Buffer>();
    for (const { index, payload = this.getContent(index) } of values) {
      // The held value has since been replaced by a no-op.
      if (payload.length === 0 && !this.isDecided(index)) return;
      payloads.set(index, payload);
    }
    for (const index of iterateIndexes(range)) this.#acceptAt(index, ballot, payloads.get(index) ?? NO_OP);
    if (ballot > OWNERS_BALLOT) this.promises.accept(range, ballot);
    const next = this.#early.get(range.through);
    this.#early.delete(range.through);
    if (next !== undefined) this.#handle(next.from, next.message);
    const response: InstanceMessage = { kind: 'accepted', ballot, range };
    this.#sendAfterPersist(from, response);
    if (this.#options.archive === undefined) return;
    for (const member of this.#waitingOwners()) if (member !== from) this.#sendAfterPersist(member, response);
  }

  #holds(index: number): boolean {
    const status = this.status(index);
    if (status.kind !== 'decided') return this.getContent(index).length > 0;
    return status.payload === undefined || status.payload.length > 0;
  }

  #acceptAt(index: number, ballot: number, payload: Buffer): void {
    const instance = this.#get(index);
    if (payload.length > 0) this.noteHighest(index);
    if (instance.isDecided) return;
    instance.accepted = ballot;
    this.#awaited.set(index, this.#nowMs + OUTCOME_WAIT_FACTOR * this.#options.retryMs);
    this.#hold(index, instance, payload);
    if (instance.votedBallot === ballot && this.order.isMajority(instance.votes))
      this.#decide(index, payload);
  }

  #hold(index: number, instance: Instance, payload: Buffer): void {
    if (instance.payload.equals(payload)) return;
    instance.payload = payload;
    this.#changed.add(index);
  }

  /** Members that have proposed something and can continue only when they know the outcome of earlier instances. */
  #waitingOwners(): ReadonlySet<NodeId> {
    const owners = new Set<NodeId>();
    for (const [index, { isDecided, payload }] of this.#instances)
      if (!isDecided && payload.length > 0) owners.add(this.order.getOwner(index));
    owners.delete(this.#options.id);
    return owners;
  }

  #promise(from: NodeId, ballot: number, requested: InstanceRange, held: readonly number[]): void {
    const range = this.#trimDropped(from, requested);
    if (range === undefined || this.#isRefused(from, ballot, range)) return;
    // The proposer has been sent the outcome of the dropped instances, and will prepare the rest again.
    if (range.from !== requested.from) return;
    this.promises.promise(range, ballot);
    const known = new Set(this.#options.isPlainPaxos === true ? [] : held);
    const accepted: AcceptedValue[] = [];
    for (const index of iterateIndexes(range)) {
      const instance = this.#instances.get(index);
      if (instance === undefined || (instance.accepted === NONE && !instance.isDecided)) continue;
      const { payload } = instance;
      accepted.push({
        index,
        ballot: instance.isDecided ? DECIDED : instance.accepted,
        payload: payload.length > 0 && known.has(index) ? undefined : payload,
      });
    }
    const isPartial = this.promises.arePartial(range);
    const revoking = isPartial
      ? [...iterateIndexes(range)].filter((index) => this.promises.wasBeingRevoked(index))
      : [];
    this.#sendAfterPersist(from, { kind: 'promise', ballot, range, accepted, isPartial, revoking });
  }

  /**
   * Replaces a damaged entry by what another member reports, so that the next promise is whole. That is either the lost value,
   * since an instance has only one, or a proposal whose ballot is at least as high, which a round would prefer anyway.
   */
  #restoreDamaged({ index, ballot, payload }: AcceptedValue): void {
    const lost = this.promises.forgotten?.damaged?.get(index);
    if (lost === undefined || this.isDecided(index)) return;
    const content = payload ?? this.getContent(index);
    if (payload === undefined && content.length === 0) return;
    if (ballot < lost.ballot && !(lost.hadValue && content.length > 0)) return;
    const instance = this.#get(index);
    instance.accepted = Math.max(ballot, lost.ballot);
    this.#hold(index, instance, content);
    this.promises.restore(index, instance.accepted);
  }

  /** Returns the instances that this member has not dropped, and sends the outcome of the others to the requester. */
  #trimDropped(from: NodeId, range: InstanceRange): InstanceRange | undefined {
    const settled = sliceThrough(range, this.#dropThrough);
    if (settled !== undefined) this.#sendChosen(from, settled, []);
    return sliceAfter(range, this.#dropThrough);
  }

  #isRefused(from: NodeId, ballot: number, range: InstanceRange): boolean {
    const promised = this.promises.highestPromised(range);
    if (promised <= ballot) return false;
    const through = Math.max(range.through, this.promises.takenThrough(range.from, range.step));
    this.#send(from, { kind: 'refused', ballot: promised, range: { ...range, through } });
    return true;
  }

  #isOwner(member: NodeId, { from, step }: InstanceRange): boolean {
    return step === this.order.size && this.order.getOwner(from) === member;
  }

  #countVotes(from: NodeId, ballot: number, range: InstanceRange): void {
    const vote = 1 << this.order.members.indexOf(from);
    for (const index of iterateIndexes(range)) {
      if (this.isDecided(index)) continue;
      const instance = this.#get(index);
      if (ballot < instance.votedBallot) continue;
      if (ballot > instance.votedBallot) instance.votes = 0;
      instance.votedBallot = ballot;
      instance.votes |= vote;
      if (!this.order.isMajority(instance.votes)) continue;
      const isOwn = ballot === OWNERS_BALLOT && this.#proposer.hasStarted(index);
      if (this.#learn(index, ballot) && isOwn)
        this.#announce(ballot, { ...range, from: index, through: index });
    }
    if (this.#proposer.noteAccepted(from, ballot, range))
      this.#toOthers((to) => this.#options.sender.send(to, { kind: 'decided', ballot, range }));
  }

  /** Announces a decision: at once to members that have proposed a value and may be waiting for it, piggybacked to the others. */
  #announce(ballot: number, range: InstanceRange): void {
    const waiting = this.#waitingOwners();
    const message: InstanceMessage = { kind: 'decided', ballot, range };
    this.#toOthers((to) => {
      if (waiting.has(to)) this.#options.sender.send(to, message);
      else this.#options.sender.sendWithNext(to, message);
    });
  }

  /**
   * Handles the news that a majority has accepted in this ballot. A member that accepted in it, or in a later one, has the
   * decided value. Returns false if this member did not.
   */
  #learn(index: number, ballot: number): boolean {
    if (this.isDecided(index)) return true;
    const instance = this.#get(index);
    if (instance.accepted < ballot) return false;
    this.#decide(index, instance.payload);
    return true;
  }

  #requestOutcome(index: number, member: NodeId | undefined): void {
    const { members, size } = this.order;
    const { id, retryMs, random } = this.#options;
    const others = members.filter((other) => other !== id);
    const requested = member ?? others[Math.floor(random() * others.length)];
    this.#awaited.set(index, this.#nowMs + retryMs);
    if (requested !== undefined) this.requestValues(requested, { from: index, through: index, step: size });
  }

  #decide(index: number, payload: Buffer): void {
    if (index <= this.#dropThrough) return;
    const instance = this.#get(index);
    if (instance.isDecided) {
      invariant(instance.payload.equals(payload), `instance ${index} is decided twice with different values`);
      return;
    }
    instance.isDecided = true;
    if (this.promises.forgotten?.damaged?.has(index) === true) this.promises.restore(index, DECIDED);
    this.#awaited.delete(index);
    this.#hold(index, instance, payload);
    if (payload.length > 0) this.noteHighest(index);
    if (this.#proposer.settled(index, payload)) this.#displaced.push(index);
  }

  /** Sends the values of these instances, up to the first that is not decided. Other members may know instances that are lost here. */
  #sendChosen(to: NodeId, range: InstanceRange, held: readonly number[]): void {
    const { maxBytes = Number.POSITIVE_INFINITY } = this.#options;
    const known = new Set(held);
    let values: InstanceValue[] = [];
    let { from } = range;
    let through = 0;
    let sizeBytes = 0;
    const send = (): void => {
      if (through >= from) this.#send(to, { kind: 'chosen', range: { ...range, from, through }, values });
      values = [];
    };
    for (const index of iterateIndexes(range)) {
      const status = this.status(index);
      const isUnreadable = status.kind === 'decided' && status.payload === undefined && !known.has(index);
      if (status.kind === 'lost' || isUnreadable) {
        send();
        from = index + range.step;
        if (index === range.from && this.#isRequestedTooLong(to, index)) this.#laggards.push(to);
        continue;
      }
      if (status.kind === 'forgotten') this.#laggards.push(to);
      if (status.kind !== 'decided') break;
      const payload = known.has(index) ? undefined : status.payload;
      sizeBytes += payload?.length ?? 0;
      if (sizeBytes > maxBytes && through > 0) break;
      if (status.payload?.length !== 0) values.push({ index, payload });
      through = index;
    }
    send();
  }

  /** Returns whether `member` has been requesting this lost instance for too long, which means that no other member has supplied it. */
  #isRequestedTooLong(member: NodeId, index: number): boolean {
    const requested = this.#lostRequests.get(member);
    if (requested?.index === index)
      return this.#nowMs - requested.sinceMs > LOST_WAIT_FACTOR * this.#options.retryMs;
    this.#lostRequests.set(member, { index, sinceMs: this.#nowMs });
    return false;
  }

  #chosen(range: InstanceRange, values: readonly InstanceValue[]): void {
    const payloads = new Map(
      values.map(({ index, payload = this.getContent(index) }) => [index, payload] as const),
    );
    for (const index of iterateIndexes(range)) {
      const payload = payloads.get(index);
      // A value that was held when the request was sent may have been dropped since. It is then requested again.
      if (payload === undefined) this.#decide(index, NO_OP);
      else if (payload.length > 0) this.#decide(index, payload);
    }
  }

  #get(index: number): Instance {
    let instance = this.#instances.get(index);
    if (instance === undefined) {
      instance = { accepted: NONE, payload: NO_OP, isDecided: false, votedBallot: NONE, votes: 0 };
      this.#instances.set(index, instance);
    }
    return instance;
  }

  /** Records that a member may have proposed a value at this index. */
  noteHighest(index: number): void {
    if (index > this.#highest) this.#highest = index;
  }

  #toOthers(send: (to: NodeId) => void): void {
    for (const member of this.order.members) if (member !== this.#options.id) send(member);
  }

  #send(to: NodeId, message: InstanceMessage): void {
    if (to === this.#options.id) this.#toSelfNow.push(message);
    else this.#options.sender.send(to, message);
  }

  #sendAfterPersist(to: NodeId, message: InstanceMessage): void {
    if (to === this.#options.id) this.#toSelf.push(message);
    else this.#options.sender.sendAfterPersist(to, message);
  }

  #handleOwnMessages(nowMs: number): void {
    this.#nowMs = nowMs;
    for (let message = this.#toSelfNow.shift(); message !== undefined; message = this.#toSelfNow.shift())
      this.#handle(this.#options.id, message);
  }
}
