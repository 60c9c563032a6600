/**
 * A member of a ring without a master: Chord (Stoica et al., 2001), with the maintenance that makes it correct (`member-neighbours.ts`).
 * Messages and time are the input, messages the output.
 *
 * A position belongs to the first member at or after it. Each member knows its successors, its predecessor, and some distant
 * members (fingers). A member is one position of a node; `ChordNode` is a node with several.
 *
 * The caller's duties:
 * - it calls `begin` on each of the first members, with all of them, and `join` on every later one, with some members of the
 *   ring;
 * - it calls `tick` several times in `timing.timeoutMs`, and `receive` for each message to this member. Messages may be late,
 *   repeated or lost;
 * - after each call it sends the messages from `takeMessages`;
 * - `locate` always ends, with `undefined` when no member was found;
 * - after `leave` it sends the messages and drops the core. A member that starts again is a new core, which joins.
 */
import { distance, isBetween } from './circle.js';
import { Fingers } from './fingers.js';
import { Lookup } from './lookup.js';
import { MemberNeighbours } from './member-neighbours.js';
import type {
  ChordMessage,
  ChordTiming,
  Located,
  RingMember,
  RingNeighbours,
  RingResponse,
  SentMessage,
} from './types.js';

/** The number of closer members in a response. The searcher continues with the next one if the closest is dead. */
const CLOSER_MEMBERS = 3;

export interface ChordOptions {
  readonly self: RingMember;
  /** The number of positions on the ring. */
  readonly size: number;
  /** Number of different nodes in the list of successors: more than are likely to die before the ring notices. */
  readonly successors: number;
  readonly timing: ChordTiming;
  /** Returns a random number from 0 to 1, used to spread the messages of different members over time. */
  readonly random: () => number;
  readonly nowMs: number;
}

interface PendingRequest {
  readonly to: RingMember;
  readonly deadlineMs: number;
  readonly onResponse: (response: RingResponse) => void;
  readonly failed: () => void;
}

export class ChordCore {
  readonly self: RingMember;
  readonly #options: ChordOptions;
  readonly #neighbours: MemberNeighbours;
  readonly #fingers: Fingers;
  readonly #pendingRequests = new Map<number, PendingRequest>();
  #sent: SentMessage[] = [];
  #nextRequest = 1;
  #nowMs: number;
  #nextMaintenanceMs: number;
  #isStabilizing = false;
  #isRenewing = false;
  /** The members through which to join the ring. Empty once this member has joined. */
  #contacts: readonly RingMember[] = [];

  constructor(options: ChordOptions) {
    const { self, size, successors, timing, random, nowMs } = options;
    this.self = self;
    this.#options = options;
    this.#neighbours = new MemberNeighbours(self, successors);
    this.#fingers = new Fingers(self.position, size);
    this.#nowMs = nowMs;
    this.#nextMaintenanceMs = nowMs + timing.periodMs * random();
  }

  /** Starts as one of the first members of the ring. */
  begin(members: readonly RingMember[]): void {
    this.#neighbours.begin(members, this.#options.size);
  }

  /** Joins a ring through some of its members. Repeated until one of them answers. */
  join(contacts: readonly RingMember[]): void {
    this.#contacts = contacts;
    this.#nextMaintenanceMs = this.#nowMs;
  }

  get isMember(): boolean {
    return this.#contacts.length === 0;
  }

  get neighbours(): RingNeighbours {
    const { predecessor, successors } = this.#neighbours;
    return { predecessor, successors };
  }

  /** Distant members, the nearest first. */
  get fingers(): readonly RingMember[] {
    return this.#fingers.list();
  }

  /** Announces the departure, so that the neighbours need not detect it. */
  leave(): void {
    const { predecessor, successors } = this.#neighbours;
    for (const neighbour of [successors[0], predecessor])
      if (neighbour !== undefined) this.#send(neighbour, { kind: 'leave', predecessor });
  }

  /** Finds the member that is responsible for a position. `done` gets undefined when none was found. */
  locate(target: number, done: (located: Located | undefined) => void): void {
    const lookup = new Lookup(target, this.#options.size);
    lookup.begin(this.self, this.#buildResponse(target));
    this.#follow(lookup, done);
  }

  tick(nowMs: number): void {
    this.#nowMs = nowMs;
    for (const [request, pending] of this.#pendingRequests) {
      if (nowMs < pending.deadlineMs) continue;
      this.#pendingRequests.delete(request);
      this.#fingers.drop(pending.to.position);
      pending.failed();
    }
    if (nowMs < this.#nextMaintenanceMs) return;
    const { timing, random } = this.#options;
    this.#nextMaintenanceMs = nowMs + timing.periodMs * (0.75 + random() / 2);
    if (!this.isMember) this.#findJoinPosition();
    else {
      if (!this.#isStabilizing) this.#stabilize();
      if (!this.#isRenewing) this.#renewFinger();
    }
  }

  receive(from: RingMember, message: ChordMessage, nowMs: number): void {
    this.#nowMs = nowMs;
    if (message.kind === 'answer') {
      const pending = this.#pendingRequests.get(message.request);
      if (pending?.to.position !== from.position) return;
      this.#pendingRequests.delete(message.request);
      pending.onResponse(message.response);
      return;
    }
    // A member that has not joined the ring yet knows nothing useful.
    if (!this.isMember) return;
    if (message.kind === 'ask') {
      const response = this.#buildResponse(message.target);
      this.#send(from, { kind: 'answer', request: message.request, response });
    } else if (message.kind === 'notify') this.#rectify(from);
    else this.#lose(from, message.predecessor);
  }

  hasMessages(): boolean {
    return this.#sent.length > 0;
  }

  takeMessages(): readonly SentMessage[] {
    const sent = this.#sent;
    this.#sent = [];
    return sent;
  }

  #send(to: RingMember, message: ChordMessage): void {
    this.#sent.push({ to, message });
  }

  #sendRequest(
    to: RingMember,
    target: number,
    onResponse: (response: RingResponse) => void,
    failed: () => void = () => {},
  ): void {
    const request = this.#nextRequest++;
    const deadlineMs = this.#nowMs + this.#options.timing.timeoutMs;
    this.#pendingRequests.set(request, { to, deadlineMs, onResponse, failed });
    this.#send(to, { kind: 'ask', request, target });
  }

  #buildResponse(target: number): RingResponse {
    const { size } = this.#options;
    const { position } = this.self;
    const closer = this.#fingers
      .list()
      .filter((finger) => isBetween(position, finger.position, target))
      .sort((a, b) => distance(a.position, target, size) - distance(b.position, target, size))
      .slice(0, CLOSER_MEMBERS);
    return { ...this.neighbours, closer };
  }

  #follow(lookup: Lookup, done: (located: Located | undefined) => void): void {
    const step = lookup.step();
    if (step === undefined || 'found' in step) {
      done(step?.found);
      return;
    }
    const { next: member } = step;
    this.#sendRequest(
      member,
      lookup.target,
      (response) => {
        lookup.onResponse(member, response);
        this.#follow(lookup, done);
      },
      () => {
        lookup.failed(member);
        this.#follow(lookup, done);
      },
    );
  }

  #findJoinPosition(): void {
    const lookup = new Lookup(this.self.position, this.#options.size, this.#contacts);
    // Some members may still know this one from an earlier time.
    lookup.exclude(this.self);
    this.#follow(lookup, (located) => {
      if (located !== undefined) this.#enterAfter(located.predecessor ?? located.owner);
    });
  }

  #enterAfter(before: RingMember): void {
    const { position } = this.self;
    this.#sendRequest(before, position, ({ successors }) => {
      if (this.isMember) return;
      if (this.#neighbours.enter(before, successors)) {
        this.#contacts = [];
        this.#stabilize();
        return;
      }
      const nearer = successors.findLast((other) => isBetween(before.position, other.position, position));
      if (nearer !== undefined) this.#enterAfter(nearer);
    });
  }

  /** Takes over the successor's list of successors, and announces this member to it. */
  #stabilize(): void {
    const successor = this.#neighbours.successors[0];
    if (successor === undefined) {
      // There is no known successor: this member was alone, and any new member is also its successor; or more members have died
      // at once than the list is long.
      const next = this.#fingers.list()[0] ?? this.#neighbours.predecessor;
      if (next !== undefined) this.#followNearer(next);
      return;
    }
    this.#isStabilizing = true;
    this.#sendRequest(
      successor,
      this.self.position,
      ({ predecessor, successors }) => {
        this.#isStabilizing = false;
        if (!this.#isFirst(successor)) return;
        this.#neighbours.follow(successor, successors);
        if (this.#neighbours.isNearerSuccessor(predecessor)) this.#followNearer(predecessor);
        else this.#send(successor, { kind: 'notify' });
      },
      () => {
        this.#isStabilizing = false;
        this.#dropSuccessor(successor);
      },
    );
  }

  /**
   * Probes a member that belongs between this one and its successor. It may be dead, so it becomes the successor only once it has
   * responded.
   */
  #followNearer(member: RingMember): void {
    this.#isStabilizing = true;
    this.#sendRequest(
      member,
      this.self.position,
      ({ successors }) => {
        this.#isStabilizing = false;
        if (!this.#neighbours.isNearerSuccessor(member)) return;
        this.#neighbours.follow(member, successors);
        this.#send(member, { kind: 'notify' });
      },
      () => {
        this.#isStabilizing = false;
        const successor = this.#neighbours.successors[0];
        if (successor !== undefined) this.#send(successor, { kind: 'notify' });
        else if (this.#neighbours.predecessor?.position === member.position)
          this.#neighbours.predecessor = undefined;
      },
    );
  }

  #isFirst({ position }: RingMember): boolean {
    return this.#neighbours.successors[0]?.position === position;
  }

  #dropSuccessor(successor: RingMember): void {
    if (!this.#isFirst(successor)) return;
    this.#neighbours.dropFirst();
    this.#stabilize();
  }

  /** Handles a notification from a member that has this one as its successor. */
  #rectify(member: RingMember): void {
    const before = this.#neighbours.predecessor;
    if (this.#neighbours.precede(member) || before === undefined) return;
    this.#sendRequest(
      before,
      this.self.position,
      () => {},
      () => {
        if (this.#neighbours.predecessor === before) this.#neighbours.predecessor = member;
      },
    );
  }

  /** A member has left: treated as if it had been found dead. */
  #lose(member: RingMember, itsPredecessor: RingMember | undefined): void {
    const { position } = member;
    this.#fingers.drop(position);
    if (this.#neighbours.predecessor?.position === position)
      this.#neighbours.predecessor =
        itsPredecessor?.position === this.self.position ? undefined : itsPredecessor;
    if (!this.#isStabilizing) this.#dropSuccessor(member);
  }

  #renewFinger(): void {
    const wanted = this.#fingers.renew(this.#neighbours.successors);
    if (wanted === undefined) return;
    this.#isRenewing = true;
    this.locate(wanted.target, (located) => {
      this.#isRenewing = false;
      this.#fingers.set(wanted.finger, located?.owner);
    });
  }
}
