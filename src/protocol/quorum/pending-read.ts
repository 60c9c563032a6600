/** A read in progress: the response of each replica, and the newest record so far. */
import type { KnownSet } from './peers.js';
import { bitOf, SELF, spareOf } from './replica-parts.js';
import type { QuorumRead, QuorumRecord, ReplicaPart } from './types.js';

/** State of one other member: the version that it holds (0: none), or one of these. */
export const UNASKED = -1;
/** The member was queried and has not responded yet. */
export const ASKED = -2;
/** The member did not answer, or its answer was of no use. */
export const FAILED = -3;
/** The member answered with a stale version, and the newest record was sent to it. */
export const MENDING = -4;

export class PendingRead {
  readonly read: QuorumRead;
  readonly known: KnownSet;
  readonly deadlineMs: number;
  /** The state of each of the set's other members, by index. */
  readonly members: number[];
  /** The version held here, or `UNASKED` if this node is not a replica. */
  localVersion: number;
  /** The newest record so far. */
  record: QuorumRecord | undefined;
  /** The member from which the record is being fetched after it reported only the version, or -1 if none. */
  fetchingFrom = -1;
  /** Whether the caller has its response, so that only repair remains. */
  replied = false;
  /** A stale replica was found. */
  repaired = false;
  /** A record below this version may have been replaced by one that a replica has removed since. */
  hiddenBelow = 0;
  /** A version is too far ahead of this node's clock, or of a replica's. */
  ahead = false;
  /** A replica cannot read its record. */
  damaged = false;
  /** The index in the list of pending reads, or -1 once the read has ended. */
  index = -1;

  // Counts as of the last `count`. While replicas change `answered` and `current` describe the part with the fewest to spare.
  /** Members that have answered, including this node. */
  answered = 0;
  /** Members that were asked and have not answered yet. */
  awaited = 0;
  mending = 0;
  /** The newest version known from any replica or from `record`. */
  newest = 0;
  /** Replicas known to hold the newest version. */
  current = 0;

  constructor(
    read: QuorumRead,
    known: KnownSet,
    deadlineMs: number,
    localVersion: number,
    record: QuorumRecord | undefined,
  ) {
    this.read = read;
    this.known = known;
    this.deadlineMs = deadlineMs;
    this.localVersion = localVersion;
    this.record = record;
    this.members = [];
    for (let member = 0; member < known.peers.length; member++) this.members.push(UNASKED);
  }

  get heldVersion(): number {
    return this.record === undefined ? 0 : this.record.version;
  }

  /** Whether the found record must count as removed. If so, no known record can be used to repair a replica. */
  get isHidden(): boolean {
    return this.newest > 0 && this.newest < this.hiddenBelow && this.current < this.read.r;
  }

  /** Whether enough members can still respond. */
  get canAnswer(): boolean {
    const { parts } = this.read.replicas;
    if (parts === undefined) return this.answered + this.awaited >= this.read.r;
    return this.#tally(parts, (state) => state >= 0 || state === MENDING || state === ASKED) >= this.read.r;
  }

  /** Whether enough members can still get the newest record. */
  get canBeCurrent(): boolean {
    const { parts } = this.read.replicas;
    if (parts === undefined) return this.current + this.mending + this.awaited >= this.read.r;
    const { newest } = this;
    return (
      this.#tally(parts, (state) => state >= newest || state === MENDING || state === ASKED) >= this.read.r
    );
  }

  /** Returns at least r if both parts have a quorum among the members whose state satisfies `counts`. */
  #tally(parts: readonly ReplicaPart[], counts: (state: number) => boolean): number {
    let members = this.localVersion >= 0 && counts(this.localVersion) ? SELF : 0;
    for (let member = 0; member < this.members.length; member++)
      if (counts(this.members[member]!)) members |= bitOf(member);
    return this.read.r + spareOf(parts, members, 'r', this.read.r);
  }

  /** Updates the counts. */
  count(): void {
    let newest = Math.max(this.heldVersion, this.localVersion, 0);
    let answered = this.localVersion >= 0 ? 1 : 0;
    let awaited = 0;
    let mending = 0;
    for (const state of this.members) {
      if (state >= 0) {
        answered++;
        if (state > newest) newest = state;
      } else if (state === ASKED) awaited++;
      else if (state === MENDING) {
        answered++;
        mending++;
      }
    }
    let current = this.localVersion >= newest ? 1 : 0;
    for (const state of this.members) if (state >= newest) current++;
    this.newest = newest;
    this.answered = answered;
    this.awaited = awaited;
    this.mending = mending;
    this.current = current;
    const { parts } = this.read.replicas;
    if (parts === undefined) return;
    this.answered = this.#tally(parts, (state) => state >= 0 || state === MENDING);
    this.current = this.#tally(parts, (state) => state >= newest);
  }
}
