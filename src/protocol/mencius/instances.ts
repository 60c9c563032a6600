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
import { NONE, Promises } from './promises.js';
import { NO_OP, Proposer } from './proposer.js';
import { behind, indexesOf, Order, type Turns, upTo } from './turns.js';
import {
  type AcceptedValue,
  DECIDED,
  type InstanceMessage,
  type InstanceValue,
  OWNERS_BALLOT,
} from './types.js';

/** The ways to send a message, which differ in when it leaves. */
export interface Mail {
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
  valueOf(index: number): ArchivedValue;
}

export interface InstancesOptions {
  readonly id: NodeId;
  readonly members: readonly NodeId[];
  readonly mail: Mail;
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
const PATIENCE = 4;

/** For this multiple of the retry time, a member may request a lost instance from others. After that it gets a snapshot instead. */
const PATIENCE_WITH_LOSS = 20;

/** The maximum number of out-of-order proposals that are buffered. Further ones are dropped, and their senders repeat them. */
const MAX_EARLY = 64;

/** Local changes, in addition to messages. */
export interface Changes {
  /** Instances with a new content. */
  readonly changed: ReadonlySet<number>;
  /** Instances that were started here and have ended with another value. */
  readonly displaced: readonly number[];
  /** Members that need instances which were dropped here. */
  readonly latecomers: readonly NodeId[];
  /** To be handled here, as if received from this member itself, when everything is durable. */
  readonly toSelf: readonly InstanceMessage[];
}

export class Instances {
  readonly order: Order;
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
  #letGo = 0;
  #highest = 0;
  #nowMs = 0;
  readonly #toSelfNow: InstanceMessage[] = [];
  #toSelf: InstanceMessage[] = [];
  #changed = new Set<number>();
  #displaced: number[] = [];
  #latecomers: NodeId[] = [];
  /** For each member, the first lost instance that it is requesting, and since when. */
  readonly #askedForLost = new Map<NodeId, { readonly index: number; readonly sinceMs: number }>();

  constructor(options: InstancesOptions) {
    const { id, members, retryMs, random, isPlainPaxos = false, promises = new Promises() } = options;
    this.#options = options;
    this.order = new Order(members);
    this.promises = promises;
    this.#proposer = new Proposer({
      id,
      order: this.order,
      promises,
      retryMs,
      random,
      isPlainPaxos,
      isDecided: (index) => this.isDecided(index),
      contentOf: (index) => this.contentOf(index),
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
    if (!isPlainPaxos && this.order.ownerOf(index) !== id) return;
    this.noteHighest(index);
    this.#proposer.start(index, payload, nowMs);
    this.#answerSelf(nowMs);
  }

  status(index: number): InstanceStatus {
    if (index <= this.#letGo) {
      const payload = this.#options.archive?.valueOf(index) ?? 'gone';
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
    return 1 + Math.min(...this.order.members.map((member) => this.doneOf(member)));
  }

  /**
   * Makes the members decide instances of one member, whatever their state: with the owner's values where these are found,
   * otherwise with no-ops.
   */
  revoke(turns: Turns, nowMs: number): void {
    const open = behind(turns, this.#letGo);
    if (open !== undefined) this.#proposer.revoke(open, nowMs);
    this.#answerSelf(nowMs);
  }

  /** Skips instances of this member that it will not use. */
  skip(turns: Turns): void {
    for (const index of indexesOf(turns)) this.#decide(index, NO_OP);
    this.#toOthers((to) => this.#options.mail.sendWithNext(to, { kind: 'skipped', turns }));
  }

  /** Restores an instance that was in the log when this member started. If `isCertain` is false, it must be written again. */
  recover(index: number, payload: Buffer, isCertain: boolean): void {
    if (!isCertain) this.#changed.add(index);
    const ballot = this.promises.acceptedAt(index);
    if (payload.length === 0 && ballot === NONE) return;
    const instance = this.#get(index);
    instance.accepted = Math.max(ballot, OWNERS_BALLOT);
    instance.payload = payload;
    if (payload.length > 0) this.noteHighest(index);
  }

  /** Drops instances up to `index`. */
  letGo(index: number): void {
    if (index <= this.#letGo) return;
    if (index - this.#letGo < this.#instances.size)
      for (let gone = this.#letGo + 1; gone <= index; gone++) this.#instances.delete(gone);
    else for (const known of this.#instances.keys()) if (known <= index) this.#instances.delete(known);
    for (const awaited of this.#awaited.keys()) if (awaited <= index) this.#awaited.delete(awaited);
    for (const after of this.#early.keys()) if (after <= index) this.#early.delete(after);
    this.#letGo = index;
    this.promises.forget(index);
    this.#proposer.forget(index);
  }

  heardDone(member: NodeId, index: number): void {
    if (index <= this.doneOf(member)) return;
    this.#done.set(member, index);
    if (this.#options.archive === undefined) this.letGo(this.min() - 1);
  }

  doneOf(member: NodeId): number {
    return this.#done.get(member) ?? 0;
  }

  isDecided(index: number): boolean {
    return index <= this.#letGo || this.#instances.get(index)?.isDecided === true;
  }

  /** The accepted or decided value; a no-op if there is none. */
  contentOf(index: number): Buffer {
    return this.#instances.get(index)?.payload ?? NO_OP;
  }

  isRevoking(turns: Turns): boolean {
    return this.#proposer.isRevoking(turns);
  }

  /** The number and size of the instances started here whose outcome is not known yet. */
  get pending(): { readonly count: number; readonly sizeBytes: number } {
    return this.#proposer.pending;
  }

  /** Returns the last instance of a member that has been promised to others, as far as is known here. */
  takenThrough(member: NodeId): number {
    const taken = this.promises.takenThrough(this.order.nextTurn(member, 0), this.order.size);
    return member === this.#options.id ? Math.max(taken, this.#proposer.takenThrough) : taken;
  }

  get hasChanges(): boolean {
    return (
      this.#changed.size > 0 ||
      this.promises.isChanged ||
      this.#displaced.length > 0 ||
      this.#latecomers.length > 0 ||
      this.#toSelf.length > 0
    );
  }

  /** The changes since the last call. Changed promises are taken separately. */
  takeChanges(): Changes {
    const changes = {
      changed: this.#changed,
      displaced: this.#displaced,
      latecomers: this.#latecomers,
      toSelf: this.#toSelf,
    };
    this.#changed = new Set();
    this.#displaced = [];
    this.#latecomers = [];
    this.#toSelf = [];
    return changes;
  }

  /** Asks a member for the values of these instances. */
  ask(member: NodeId, turns: Turns): void {
    const held: number[] = [];
    if (this.#options.isPlainPaxos !== true)
      for (const index of indexesOf(turns)) if (this.contentOf(index).length > 0) held.push(index);
    this.#send(member, { kind: 'ask', turns, held });
  }

  tick(nowMs: number): void {
    this.#nowMs = nowMs;
    this.#proposer.tick(nowMs);
    for (const [index, askAtMs] of this.#awaited) if (nowMs >= askAtMs) this.#askForOutcome(index, undefined);
    this.#answerSelf(nowMs);
  }

  step(from: NodeId, message: InstanceMessage, nowMs: number): void {
    this.#nowMs = nowMs;
    this.#handle(from, message);
    this.#answerSelf(nowMs);
  }

  #handle(from: NodeId, message: InstanceMessage): void {
    if (message.kind === 'ask') {
      this.#tell(from, message.turns, message.held);
      return;
    }
    if (message.kind === 'chosen') {
      this.#chosen(message.turns, message.values);
      return;
    }
    // Non-members take no part in decisions.
    if (!this.order.members.includes(from)) return;
    const { turns } = message;
    switch (message.kind) {
      case 'accept':
        if (message.after === 0 || this.#holds(message.after))
          this.#accept(from, message.ballot, turns, message.values);
        else if (this.#early.size < MAX_EARLY) this.#early.set(message.after, { from, message });
        return;
      case 'accepted':
        this.#countVotes(from, message.ballot, turns);
        return;
      case 'refused':
        this.#proposer.refused(message.ballot, turns);
        return;
      case 'prepare':
        this.#promise(from, message.ballot, turns, message.held);
        return;
      case 'promise':
        this.#proposer.promised(from, message.ballot, turns, message.accepted, message.isPartial);
        return;
      case 'decided':
        for (const index of indexesOf(turns))
          if (!this.#learn(index, message.ballot)) this.#askForOutcome(index, from);
        return;
      case 'skipped':
        if (this.#isOwner(from, turns)) for (const index of indexesOf(turns)) this.#decide(index, NO_OP);
        return;
    }
  }

  #accept(from: NodeId, ballot: number, asked: Turns, values: readonly InstanceValue[]): void {
    if (ballot === OWNERS_BALLOT && !this.#isOwner(from, asked)) return;
    const turns = this.#openPartOf(from, asked);
    if (turns === undefined || this.#isRefused(from, ballot, turns)) return;
    if (ballot === OWNERS_BALLOT && this.isDecided(turns.from)) {
      this.#tell(from, turns, []);
      return;
    }
    const payloads = new Map<number, Buffer>();
    for (const { index, payload = this.contentOf(index) } of values) {
      // The held value has since been replaced by a no-op.
      if (payload.length === 0 && !this.isDecided(index)) return;
      payloads.set(index, payload);
    }
    for (const index of indexesOf(turns)) this.#acceptAt(index, ballot, payloads.get(index) ?? NO_OP);
    if (ballot > OWNERS_BALLOT) this.promises.accept(turns, ballot);
    const next = this.#early.get(turns.through);
    this.#early.delete(turns.through);
    if (next !== undefined) this.#handle(next.from, next.message);
    const answer: InstanceMessage = { kind: 'accepted', ballot, turns };
    this.#sendAfterPersist(from, answer);
    if (this.#options.archive === undefined) return;
    for (const member of this.#waitingOwners()) if (member !== from) this.#sendAfterPersist(member, answer);
  }

  #holds(index: number): boolean {
    const status = this.status(index);
    if (status.kind !== 'decided') return this.contentOf(index).length > 0;
    return status.payload === undefined || status.payload.length > 0;
  }

  #acceptAt(index: number, ballot: number, payload: Buffer): void {
    const instance = this.#get(index);
    if (payload.length > 0) this.noteHighest(index);
    if (instance.isDecided) return;
    instance.accepted = ballot;
    this.#awaited.set(index, this.#nowMs + PATIENCE * this.#options.retryMs);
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
      if (!isDecided && payload.length > 0) owners.add(this.order.ownerOf(index));
    owners.delete(this.#options.id);
    return owners;
  }

  #promise(from: NodeId, ballot: number, asked: Turns, held: readonly number[]): void {
    const turns = this.#openPartOf(from, asked);
    if (turns === undefined || this.#isRefused(from, ballot, turns)) return;
    // The proposer has been sent the outcome of the dropped instances, and will prepare the rest again.
    if (turns.from !== asked.from) return;
    this.promises.promise(turns, ballot);
    const known = new Set(this.#options.isPlainPaxos === true ? [] : held);
    const accepted: AcceptedValue[] = [];
    for (const index of indexesOf(turns)) {
      const instance = this.#instances.get(index);
      if (instance === undefined || (instance.accepted === NONE && !instance.isDecided)) continue;
      const { payload } = instance;
      accepted.push({
        index,
        ballot: instance.isDecided ? DECIDED : instance.accepted,
        payload: payload.length > 0 && known.has(index) ? undefined : payload,
      });
    }
    const isPartial = this.promises.arePartial(turns);
    this.#sendAfterPersist(from, { kind: 'promise', ballot, turns, accepted, isPartial });
  }

  /** Returns the instances that this member has not dropped, and sends the outcome of the others to the requester. */
  #openPartOf(from: NodeId, turns: Turns): Turns | undefined {
    const settled = upTo(turns, this.#letGo);
    if (settled !== undefined) this.#tell(from, settled, []);
    return behind(turns, this.#letGo);
  }

  #isRefused(from: NodeId, ballot: number, turns: Turns): boolean {
    const promised = this.promises.over(turns);
    if (promised <= ballot) return false;
    const through = Math.max(turns.through, this.promises.takenThrough(turns.from, turns.step));
    this.#send(from, { kind: 'refused', ballot: promised, turns: { ...turns, through } });
    return true;
  }

  #isOwner(member: NodeId, { from, step }: Turns): boolean {
    return step === this.order.size && this.order.ownerOf(from) === member;
  }

  #countVotes(from: NodeId, ballot: number, turns: Turns): void {
    const vote = 1 << this.order.members.indexOf(from);
    for (const index of indexesOf(turns)) {
      if (this.isDecided(index)) continue;
      const instance = this.#get(index);
      if (ballot < instance.votedBallot) continue;
      if (ballot > instance.votedBallot) instance.votes = 0;
      instance.votedBallot = ballot;
      instance.votes |= vote;
      if (!this.order.isMajority(instance.votes)) continue;
      const isOwn = ballot === OWNERS_BALLOT && this.#proposer.hasStarted(index);
      if (this.#learn(index, ballot) && isOwn)
        this.#announce(ballot, { ...turns, from: index, through: index });
    }
    if (this.#proposer.hasEnded(ballot, turns))
      this.#toOthers((to) => this.#options.mail.send(to, { kind: 'decided', ballot, turns }));
  }

  /** Announces a decision: at once to members that have proposed a value and may be waiting for it, piggybacked to the others. */
  #announce(ballot: number, turns: Turns): void {
    const waiting = this.#waitingOwners();
    const message: InstanceMessage = { kind: 'decided', ballot, turns };
    this.#toOthers((to) => {
      if (waiting.has(to)) this.#options.mail.send(to, message);
      else this.#options.mail.sendWithNext(to, message);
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

  #askForOutcome(index: number, member: NodeId | undefined): void {
    const { members, size } = this.order;
    const { id, retryMs, random } = this.#options;
    const others = members.filter((other) => other !== id);
    const asked = member ?? others[Math.floor(random() * others.length)];
    this.#awaited.set(index, this.#nowMs + retryMs);
    if (asked !== undefined) this.ask(asked, { from: index, through: index, step: size });
  }

  #decide(index: number, payload: Buffer): void {
    if (index <= this.#letGo) return;
    const instance = this.#get(index);
    if (instance.isDecided) {
      invariant(instance.payload.equals(payload), `instance ${index} is decided twice with different values`);
      return;
    }
    instance.isDecided = true;
    this.#awaited.delete(index);
    this.#hold(index, instance, payload);
    if (payload.length > 0) this.noteHighest(index);
    if (this.#proposer.settled(index, payload)) this.#displaced.push(index);
  }

  /** Sends the values of these instances, up to the first that is not decided. Other members may know instances that are lost here. */
  #tell(to: NodeId, turns: Turns, held: readonly number[]): void {
    const { maxBytes = Number.POSITIVE_INFINITY } = this.#options;
    const known = new Set(held);
    let values: InstanceValue[] = [];
    let { from } = turns;
    let through = 0;
    let sizeBytes = 0;
    const send = (): void => {
      if (through >= from) this.#send(to, { kind: 'chosen', turns: { ...turns, from, through }, values });
      values = [];
    };
    for (const index of indexesOf(turns)) {
      const status = this.status(index);
      const isUnreadable = status.kind === 'decided' && status.payload === undefined && !known.has(index);
      if (status.kind === 'lost' || isUnreadable) {
        send();
        from = index + turns.step;
        if (index === turns.from && this.#isAskedForTooLong(to, index)) this.#latecomers.push(to);
        continue;
      }
      if (status.kind === 'forgotten') this.#latecomers.push(to);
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
  #isAskedForTooLong(member: NodeId, index: number): boolean {
    const asked = this.#askedForLost.get(member);
    if (asked?.index === index)
      return this.#nowMs - asked.sinceMs > PATIENCE_WITH_LOSS * this.#options.retryMs;
    this.#askedForLost.set(member, { index, sinceMs: this.#nowMs });
    return false;
  }

  #chosen(turns: Turns, values: readonly InstanceValue[]): void {
    const payloads = new Map(
      values.map(({ index, payload = this.contentOf(index) }) => [index, payload] as const),
    );
    for (const index of indexesOf(turns)) {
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
    else this.#options.mail.send(to, message);
  }

  #sendAfterPersist(to: NodeId, message: InstanceMessage): void {
    if (to === this.#options.id) this.#toSelf.push(message);
    else this.#options.mail.sendAfterPersist(to, message);
  }

  #answerSelf(nowMs: number): void {
    this.#nowMs = nowMs;
    for (let message = this.#toSelfNow.shift(); message !== undefined; message = this.#toSelfNow.shift())
      this.#handle(this.#options.id, message);
  }
}
