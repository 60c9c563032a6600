/**
 * The Paxos proposer. It runs *starts*, which are proposals in the owner's ballot and need no prepare phase, and *rounds* in
 * later ballots.
 *
 * Invariants:
 * - a ballot is used once, by one member, whatever happens to it: its use is durable before others hear of it;
 * - a round proposes the value that was accepted in the highest ballot known to a majority; otherwise the value with which this
 *   member has started the instance, and otherwise a no-op;
 * - after damage, a round never chooses between competing outcomes (`competing-outcomes.ts`).
 */
import type { NodeId } from '../log-core.js';
import { findCompetition } from './competing-outcomes.js';
import {
  type InstanceRange,
  iterateIndexes,
  type MemberOrder,
  sliceAfter,
  sliceThrough,
} from './instance-range.js';
import { NONE, type Promises } from './promises.js';
import {
  type AcceptedValue,
  type InstanceMessage,
  type InstanceValue,
  OWNERS_BALLOT,
  type PromiseMessage,
} from './types.js';

export const NO_OP = Buffer.alloc(0);

export interface ProposerHost {
  readonly id: NodeId;
  readonly order: MemberOrder;
  readonly promises: Promises;
  /** The time without a response after which a message is repeated. */
  readonly retryMs: number;
  readonly random: () => number;
  /** Runs plain Paxos, for comparison: instances have no owner, and each start begins with a prepare phase. */
  readonly isPlainPaxos: boolean;
  readonly isDecided: (index: number) => boolean;
  /** The value held here, whether it is decided or not. */
  readonly getContent: (index: number) => Buffer;
  /** Returns whether the member is known to have accepted the instance in the owner's ballot. */
  readonly hasVoted: (index: number, rank: number) => boolean;
  readonly send: (to: NodeId, message: InstanceMessage) => void;
  readonly sendAfterPersist: (to: NodeId, message: InstanceMessage) => void;
}

/** An instance started by this member whose outcome is not known yet. */
interface Start {
  readonly payload: Buffer;
  retryAtMs: number;
  tries: number;
}

/** Consecutive ballots for some instances of one owner. */
interface Round {
  range: InstanceRange;
  ballot: number;
  tries: number;
  retryAtMs: number;
  readonly promises: Map<NodeId, PromiseMessage>;
  isAccepting: boolean;
  /** The members that have accepted in the current ballot. */
  readonly acceptors: Set<NodeId>;
}

/** Number of tries in the owner's ballot before a start continues with later ones. */
const OWNERS_TRIES = 2;
/** Each try waits twice as long as the previous one, up to this number of doublings. */
const MAX_DOUBLINGS = 5;
/**
 * The assumed transfer rate, by which the retry of a large value is delayed. It takes time to arrive, and a resend would double
 * the load.
 */
const RETRY_BYTES_PER_MS = 32 * 1024;

export class Proposer {
  readonly #host: ProposerHost;
  readonly #starts = new Map<number, Start>();
  readonly #rounds = new Set<Round>();
  #nowMs = 0;
  /** Instances of this member up to here have been promised to others. */
  takenThrough = 0;
  /** The instances for which a round has found competing outcomes. */
  readonly contested = new Set<number>();

  constructor(host: ProposerHost) {
    this.#host = host;
  }

  start(index: number, payload: Buffer, nowMs: number): void {
    this.#nowMs = nowMs;
    this.#starts.set(index, { payload, tries: 0, retryAtMs: this.#retryAt(0, payload.length) });
    if (this.#host.isPlainPaxos) this.#begin(this.#one(index));
    else this.#propose(index, payload, () => true);
  }

  hasStarted(index: number): boolean {
    return this.#starts.has(index);
  }

  get pending(): { readonly count: number; readonly sizeBytes: number } {
    let sizeBytes = 0;
    for (const { payload } of this.#starts.values()) sizeBytes += payload.length;
    return { count: this.#starts.size, sizeBytes };
  }

  revoke(range: InstanceRange, nowMs: number): void {
    this.#nowMs = nowMs;
    if (!this.isRevoking(range)) this.#begin(range);
  }

  /** Returns whether a round is in progress for the first of these instances. */
  isRevoking({ from }: InstanceRange): boolean {
    for (const { range } of this.#rounds)
      if (range.from <= from && range.through >= from && this.#isOfSameOwner(range.from, from)) return true;
    return false;
  }

  /** Ends the start of a decided instance. Returns whether the decided value differs from the one that this member proposed. */
  settled(index: number, payload: Buffer): boolean {
    const start = this.#starts.get(index);
    this.#starts.delete(index);
    this.contested.delete(index);
    return start !== undefined && !start.payload.equals(payload);
  }

  /** Instances up to `index` are no longer needed. */
  forget(index: number): void {
    for (const started of this.#starts.keys()) if (started <= index) this.#starts.delete(started);
    for (const round of this.#rounds) if (round.range.through <= index) this.#rounds.delete(round);
  }

  tick(nowMs: number): void {
    this.#nowMs = nowMs;
    for (const [index, start] of this.#starts) {
      if (nowMs < start.retryAtMs) continue;
      start.tries++;
      start.retryAtMs = this.#retryAt(start.tries, start.payload.length);
      if (start.tries > OWNERS_TRIES || this.#host.isPlainPaxos) this.revoke(this.#one(index), nowMs);
      else this.#propose(index, start.payload, (rank) => !this.#host.hasVoted(index, rank));
    }
    for (const round of this.#rounds) if (nowMs >= round.retryAtMs) this.#prepare(round);
  }

  #one(index: number): InstanceRange {
    return { from: index, through: index, step: this.#host.order.size };
  }

  #isOfSameOwner(a: number, b: number): boolean {
    return (a - b) % this.#host.order.size === 0;
  }

  /** Proposes in the owner's ballot, to the members that `isAddressed` selects by their rank. */
  #propose(index: number, payload: Buffer, isAddressed: (rank: number) => boolean): void {
    let after = 0;
    for (const started of this.#starts.keys()) if (started < index) after = Math.max(after, started);
    const message: InstanceMessage = {
      kind: 'accept',
      ballot: OWNERS_BALLOT,
      after,
      range: this.#one(index),
      values: payload.length > 0 ? [{ index, payload }] : [],
    };
    for (const [rank, member] of this.#host.order.members.entries())
      if (isAddressed(rank)) this.#host.send(member, message);
  }

  #begin(range: InstanceRange): void {
    const round: Round = {
      range,
      ballot: NONE,
      tries: 0,
      retryAtMs: 0,
      promises: new Map(),
      isAccepting: false,
      acceptors: new Set(),
    };
    this.#rounds.add(round);
    this.#prepare(round);
  }

  #prepare(round: Round): void {
    const { id, order, promises, getContent } = this.#host;
    const open = this.#undecided(round.range);
    if (open === undefined) {
      this.#rounds.delete(round);
      return;
    }
    round.range = open;
    round.ballot = promises.nextBallot(order.size, order.members.indexOf(id));
    round.retryAtMs = this.#retryAt(round.tries++, 0);
    round.promises.clear();
    round.acceptors.clear();
    round.isAccepting = false;
    const held = [...iterateIndexes(open)].filter((index) => getContent(index).length > 0);
    const message: InstanceMessage = { kind: 'prepare', ballot: round.ballot, range: open, held };
    for (const member of order.members)
      if (member === id) this.#host.send(member, message);
      else this.#host.sendAfterPersist(member, message);
  }

  /** Returns the part of the range that begins with the first instance without a known outcome. */
  #undecided(range: InstanceRange): InstanceRange | undefined {
    for (const index of iterateIndexes(range))
      if (!this.#host.isDecided(index)) return sliceAfter(range, index - 1);
    return undefined;
  }

  #retryAt(tries: number, sizeBytes: number): number {
    const { retryMs, random } = this.#host;
    const timeoutMs = retryMs * 2 ** Math.min(tries, MAX_DOUBLINGS) * (1 + random());
    return this.#nowMs + timeoutMs + sizeBytes / RETRY_BYTES_PER_MS;
  }

  promised(from: NodeId, promise: PromiseMessage): void {
    const { ballot, range } = promise;
    const round = this.#findRound(ballot, range);
    if (round === undefined || round.isAccepting || round.promises.has(from)) return;
    const { order, send, isPlainPaxos } = this.#host;
    round.promises.set(from, promise);
    const promises = [...round.promises.values()];
    const whole = promises.filter(({ isPartial }) => !isPartial).length;
    if (whole * 2 <= order.size && promises.length < order.size) return;
    const contested = whole * 2 > order.size ? undefined : findCompetition(range, promises);
    if (contested !== undefined) {
      this.#stopBefore(round, contested);
      return;
    }
    round.isAccepting = true;
    const values = this.#valuesFor(round);
    if (values === undefined) return;
    for (const member of order.members) {
      const held = new Set<number>();
      for (const { index, payload } of round.promises.get(member)?.accepted ?? [])
        if (payload?.length !== 0 && !isPlainPaxos) held.add(index);
      send(member, {
        kind: 'accept',
        ballot,
        after: 0,
        range: round.range,
        values: values.map((value) => (held.has(value.index) ? { ...value, payload: undefined } : value)),
      });
    }
  }

  /** A promise is partial if any of its instances is damaged, so only a round for the one instance proves a competition. */
  #stopBefore(round: Round, contested: number): void {
    if (round.range.from === round.range.through) this.contested.add(contested);
    else {
      round.range = sliceThrough(round.range, contested - 1) ?? this.#one(contested);
      this.#prepare(round);
    }
  }

  #findRound(ballot: number, { from, through }: InstanceRange): Round | undefined {
    for (const round of this.#rounds)
      if (round.ballot === ballot && round.range.from === from && round.range.through === through)
        return round;
    return undefined;
  }

  /**
   * Returns the values that the round must propose, without no-ops. Returns undefined if a value is no longer here, so that the
   * round must be repeated.
   */
  #valuesFor({ range, promises }: Round): readonly InstanceValue[] | undefined {
    const highest = new Map<number, AcceptedValue>();
    for (const { accepted } of promises.values())
      for (const value of accepted)
        if (value.ballot > (highest.get(value.index)?.ballot ?? NONE)) highest.set(value.index, value);
    const values: InstanceValue[] = [];
    for (const index of iterateIndexes(range)) {
      const found = highest.get(index);
      const isHere = found !== undefined && found.payload === undefined;
      const payload = isHere
        ? this.#host.getContent(index)
        : (found?.payload ?? this.#starts.get(index)?.payload ?? NO_OP);
      if (isHere && payload.length === 0) return undefined;
      if (payload.length > 0) values.push({ index, payload });
    }
    return values;
  }

  /** Records that a member has promised a later ballot for instances of the same owner, up to the end of the range. */
  refused(ballot: number, range: InstanceRange): void {
    const { id, order, promises } = this.#host;
    promises.noteBallot(ballot);
    if (order.getOwner(range.from) === id) this.takenThrough = Math.max(this.takenThrough, range.through);
    // The member with that ballot may be about to finish.
    for (const round of this.#rounds)
      if (round.ballot < ballot && this.#isOfSameOwner(round.range.from, range.from))
        round.retryAtMs = Math.min(round.retryAtMs, this.#retryAt(0, 0));
    const start = this.#starts.get(range.from);
    if (start === undefined || start.tries >= OWNERS_TRIES) return;
    start.tries = OWNERS_TRIES;
    start.retryAtMs = this.#retryAt(0, 0);
  }

  /**
   * Records that a member has accepted in this ballot. Returns whether one of this member's rounds has thereby won. It is not enough
   * that its instances are decided, because a later ballot may have given them other values.
   */
  noteAccepted(from: NodeId, ballot: number, range: InstanceRange): boolean {
    const round = this.#findRound(ballot, range);
    if (round === undefined) return false;
    round.acceptors.add(from);
    if (round.acceptors.size * 2 <= this.#host.order.size || this.#undecided(range) !== undefined)
      return false;
    this.#rounds.delete(round);
    return true;
  }
}
