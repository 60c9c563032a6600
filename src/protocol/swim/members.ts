/**
 * The known state of each other member: state, incarnation, load. Source: SWIM, section 4.2.
 *
 * Updates are ordered: the higher incarnation wins, for equal ones dead over suspect over alive. A member's record only moves up in
 * this order, so that all members with the same updates agree, in whatever order they received them.
 *
 * Departure: in the paper a dead member is excluded for good and must join again. Here the cluster map determines the members,
 * and a dead member that shows a higher incarnation is alive again.
 */
import type { LoadDigest, MemberLoad, MemberState, MemberUpdate, NodeId } from './types.js';

const RANK: Readonly<Record<MemberState, number>> = { alive: 0, suspect: 1, dead: 2 };

export interface Member {
  readonly id: NodeId;
  state: MemberState;
  incarnation: number;
  /** While this member is suspect, the last member whose probe of it failed. */
  accuser: NodeId;
  sinceMs: number;
  load: LoadDigest | undefined;
  /** The version of `load`, or -1 if no digest is known. */
  loadVersion: number;
}

/** The highest incarnation, which leaves headroom for a refutation. */
export const MAX_INCARNATION = 2 ** 52;

/** Returns whether `update` is newer than the known state. */
export function supersedes(
  update: Pick<MemberUpdate, 'state' | 'incarnation'>,
  known: Pick<MemberUpdate, 'state' | 'incarnation'>,
): boolean {
  return (
    update.incarnation > known.incarnation ||
    (update.incarnation === known.incarnation && RANK[update.state] > RANK[known.state])
  );
}

export class MemberTable {
  readonly #members = new Map<NodeId, Member>();
  /** The dead members, the most recently mentioned one last. */
  readonly #dead = new Set<NodeId>();

  /** Number of members without this node. */
  get size(): number {
    return this.#members.size;
  }

  /** Number of members that are not dead. */
  get liveCount(): number {
    return this.#members.size - this.#dead.size;
  }

  get(id: NodeId): Member | undefined {
    return this.#members.get(id);
  }

  has(id: NodeId): boolean {
    return this.#members.has(id);
  }

  values(): IterableIterator<Member> {
    return this.#members.values();
  }

  /** A member that has not been heard of yet counts as alive: the map includes it, and probes will show its state. */
  add(id: NodeId, nowMs: number): void {
    this.#members.set(id, {
      id,
      state: 'alive',
      incarnation: 0,
      accuser: '',
      sinceMs: nowMs,
      load: undefined,
      loadVersion: -1,
    });
  }

  remove(id: NodeId): void {
    this.#members.delete(id);
    this.#dead.delete(id);
  }

  /** Applies an update that supersedes the known state. Returns whether the state has changed. */
  change(member: Member, { state, incarnation, accuser }: MemberUpdate, nowMs: number): boolean {
    member.incarnation = incarnation;
    member.accuser = accuser;
    if (member.state === state) return false;
    member.state = state;
    member.sinceMs = nowMs;
    if (state === 'dead') {
      // The load belonged to the process that has ended.
      member.load = undefined;
      member.loadVersion = -1;
      this.#dead.add(member.id);
    } else this.#dead.delete(member.id);
    return true;
  }

  /** Stores a member's load digest. Returns false if the known digest is at least as new, or the member is dead. */
  takeLoad(member: Member, load: MemberLoad): boolean {
    if (member.state === 'dead' || load.version <= member.loadVersion) return false;
    member.loadVersion = load.version;
    member.load = load.digest;
    return true;
  }

  /** Returns the dead members round-robin, one per call. */
  nextDead(): Member | undefined {
    for (const id of this.#dead) {
      this.#dead.delete(id);
      this.#dead.add(id);
      return this.#members.get(id);
    }
    return undefined;
  }
}
