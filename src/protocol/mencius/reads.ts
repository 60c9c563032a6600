/**
 * Linearizable reads without an entry in the log, at any member.
 *
 * A write is acknowledged when its instance is decided, with all earlier ones. So when a read arrives, each acknowledged write
 * 1. has been accepted by a majority. Any majority has a member that knows its instance, so the highest instance that a majority
 *    knows is not lower;
 * 2. comes before the reader's next own instance: that instance is still open, unless others have revoked it.
 * Both give a point up to which the reader must have applied the log; the lower one is sufficient. The second also keeps the
 * reader's later proposals out of the read. Each response says whether the reader's next instance has been promised to others: if
 * one of the majority has done that, the second point does not count.
 *
 * Accepted instances that are never decided can delay a read, but not for long: they are revoked.
 *
 * The majority that responds consists of members that the reader knows. Others may have replaced them. Then the change was
 * accepted by a majority of the old ones, too, and the reader finds it while applying the log up to that point. It then repeats
 * the round with the new members.
 */
import type { NodeId, ReadReady } from '../log-core.js';
import type { ReadMessage } from './types.js';

export interface MenciusReadsHost {
  readonly id: NodeId;
  readonly members: () => readonly NodeId[];
  readonly send: (to: NodeId, message: ReadMessage) => void;
  /** The first instance of this member that it has neither used nor skipped. */
  readonly nextInstance: () => number;
  /** The highest instance with a value that this member knows, and whether the reader's next instance is taken. */
  readonly buildResponse: (
    reader: NodeId,
    nextInstance: number,
  ) => { readonly index: number; readonly isRevoked: boolean };
  /**
   * Returns the index of the latest decided membership change known here, or undefined while the new members are about to take
   * over.
   */
  readonly latestChange: () => number | undefined;
  readonly random: () => number;
  readonly retryMs: number;
  readonly giveUpMs: number;
}

interface Round {
  readonly ids: readonly number[];
  readonly nextInstance: number;
  readonly latestChange: number;
  readonly responses: Map<NodeId, { readonly index: number; readonly isRevoked: boolean }>;
  readonly startedAtMs: number;
  requestedAtMs: number;
}

/** Reads that arrive while this number of rounds is in flight share the next one. */
const MAX_ROUNDS = 4;

export class MenciusReads {
  readonly #host: MenciusReadsHost;
  readonly #rounds = new Map<number, Round>();
  #buffered: number[] = [];
  /** Reads for which the required index is known. */
  #informed: { readonly ids: readonly number[]; readonly index: number; readonly latestChange: number }[] =
    [];
  #ready: ReadReady[] = [];
  /** Starts at a random number, because a reply to a round from before a restart may name an index that is too low. */
  #nextRound: number;
  /** A read waits until the log is applied up to here. */
  highestIndex = 0;

  constructor(host: MenciusReadsHost) {
    this.#host = host;
    this.#nextRound = Math.floor(host.random() * 2 ** 32);
  }

  get hasReady(): boolean {
    return this.#ready.length > 0;
  }

  get isIdle(): boolean {
    return this.#rounds.size === 0 && this.#buffered.length === 0 && this.#informed.length === 0;
  }

  takeReady(): readonly ReadReady[] {
    const ready = this.#ready;
    this.#ready = [];
    return ready;
  }

  request(id: number, nowMs: number): void {
    this.#buffered.push(id);
    this.#begin(nowMs);
  }

  refuse(id: number): void {
    this.#ready.push({ id, index: -1 });
  }

  #begin(nowMs: number): void {
    const latestChange = this.#host.latestChange();
    if (this.#buffered.length === 0 || this.#rounds.size >= MAX_ROUNDS || latestChange === undefined) return;
    const { id, buildResponse } = this.#host;
    if (!this.#host.members().includes(id)) {
      for (const refused of this.#buffered.splice(0)) this.refuse(refused);
      return;
    }
    const nextInstance = this.#host.nextInstance();
    const number = this.#nextRound++;
    const round: Round = {
      ids: this.#buffered,
      nextInstance,
      latestChange,
      responses: new Map([[id, buildResponse(id, nextInstance)]]),
      startedAtMs: nowMs,
      requestedAtMs: nowMs,
    };
    this.#buffered = [];
    this.#rounds.set(number, round);
    this.#sendRequests(number, round);
    this.#finish(number, round, nowMs);
  }

  #sendRequests(number: number, { responses, nextInstance }: Round): void {
    for (const member of this.#host.members())
      if (!responses.has(member)) this.#host.send(member, { kind: 'read', id: number, nextInstance });
  }

  step(from: NodeId, message: ReadMessage, nowMs: number): void {
    if (message.kind === 'read') {
      const { id, nextInstance } = message;
      this.#host.send(from, { kind: 'read-answer', id, ...this.#host.buildResponse(from, nextInstance) });
      return;
    }
    const round = this.#rounds.get(message.id);
    if (round === undefined) return;
    round.responses.set(from, { index: message.index, isRevoked: message.isRevoked });
    this.#finish(message.id, round, nowMs);
  }

  #finish(number: number, { ids, nextInstance, latestChange, responses }: Round, nowMs: number): void {
    const members = this.#host.members();
    const known = members.flatMap((member) => responses.get(member) ?? []);
    if (known.length * 2 <= members.length) return;
    this.#rounds.delete(number);
    const highest = Math.max(...known.map(({ index }) => index));
    const index = known.some(({ isRevoked }) => isRevoked) ? highest : Math.min(highest, nextInstance - 1);
    this.highestIndex = Math.max(this.highestIndex, index);
    this.#informed.push({ ids, index, latestChange });
    this.#begin(nowMs);
  }

  /** Completes the reads that wait for an index up to `decided`, or repeats them if the members have changed meanwhile. */
  proceed(decided: number, nowMs: number): void {
    if (this.#informed.length === 0) return;
    const latestChange = this.#host.latestChange();
    const isInTime = ({ index }: { readonly index: number }): boolean => index <= decided;
    for (const read of this.#informed.filter(isInTime))
      if (read.latestChange !== latestChange) this.#buffered.push(...read.ids);
      else for (const id of read.ids) this.#ready.push({ id, index: read.index });
    this.#informed = this.#informed.filter((read) => !isInTime(read));
    this.#begin(nowMs);
  }

  tick(nowMs: number): void {
    const { retryMs, giveUpMs } = this.#host;
    for (const [number, round] of this.#rounds) {
      if (nowMs - round.startedAtMs >= giveUpMs) {
        this.#rounds.delete(number);
        for (const id of round.ids) this.refuse(id);
      } else if (nowMs - round.requestedAtMs >= retryMs) {
        round.requestedAtMs = nowMs;
        this.#sendRequests(number, round);
      }
    }
    this.#begin(nowMs);
  }
}
