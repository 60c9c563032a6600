/**
 * Confirms a read without a heartbeat round, where the follower that sends it and the leader are a majority: with two or three
 * voters. The follower sends its term with the read, or with its request for a read index. That term stands for its response to
 * the round of thesis 6.4, which proves no more than that the follower was still in the term after the read began.
 *
 * Why the read misses no write: both members were in term T after the read began. Any majority that elects a later leader contains
 * one of them, and a member enters a term before it votes in it. So no later leader existed when the read began, and this
 * leader's commit index covers every write that was acknowledged by then.
 *
 * - A follower that has voted in a later term is in that term, and follows this leader no longer. That includes the election of a
 *   leadership transfer. A vote that comes after the read was sent also comes after the read began.
 * - A restart forgets no term in which a vote was sent, because terms and votes are synced with every `storage.sync`.
 * - A node that has lost its disk is another member, which does not vote until it has been added again.
 * - A new leader does not know the commit index before an entry of its term is committed. Until then it uses rounds.
 * - Outside a joint configuration the next leader needs a majority of this leader's voters, even if the configuration that
 *   ended the joint one is not committed yet. A joint configuration uses rounds.
 * - No clock takes part, and a pair does not extend a lease.
 * - The read runs where it would run after a round, so expiry, moved slots and missing slots are judged as they are then.
 * - Every release sends its term with a request for a read index. A forwarded read has it from level 3 on.
 *
 * Invariant: a term confirms only the reads that it was sent with, since later ones may have begun after the follower's next vote.
 */
import type { NodeId, PairReads } from '../log-core.js';
import type { LeaderReads } from './reads.js';
import type { RaftState } from './state.js';

export class RaftPairReads implements PairReads {
  readonly #state: RaftState;
  readonly #reads: LeaderReads;

  constructor(state: RaftState, reads: LeaderReads) {
    this.#state = state;
    this.#reads = reads;
  }

  getFollowedTerm(leader: NodeId): number | undefined {
    const state = this.#state;
    return state.leader === leader && state.isMajorityWith(leader) ? state.term : undefined;
  }

  confirm(follower: NodeId, term: number): number | undefined {
    const state = this.#state;
    if (state.role !== 'leader' || term !== state.term || !state.isMajorityWith(follower)) return undefined;
    return this.#reads.admitConfirmed();
  }
}
