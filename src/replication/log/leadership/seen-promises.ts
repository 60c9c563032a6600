/**
 * Records which data other members of a Raft group have shown to be durable: the terms in which they have voted, led or
 * acknowledged entries, and the last acknowledged entry. The record is in memory. It is needed when one of these members restarts
 * and must know whether it has lost any of this.
 *
 * Only messages that are sent after the data on which they depend was synced count: granted votes, requests for votes (which a
 * leader has sent), and acknowledgements. In one term a node accepts entries from only one leader, which never revokes any. So a
 * node whose state is of a later term has lost nothing, and one of the same term must still have what it acknowledged.
 */
import type { SeenPromise } from '../../../peers/hello.js';
import type { RaftMessage } from '../../../protocol/raft/types.js';
import type { SeenPromises } from '../log-protocol.js';
import type { MemberId } from './member-ids.js';

interface MutablePromise {
  term: number;
  index: number;
  committedIndex: number;
}

export class SeenRaftPromises implements SeenPromises {
  readonly #byMember = new Map<MemberId, MutablePromise>();

  of(member: MemberId): SeenPromise | undefined {
    return this.#byMember.get(member);
  }

  /** Records the votes and acknowledgements (promises) in a member's message. This runs for each message, so it allocates nothing. */
  note(from: MemberId, message: RaftMessage): void {
    switch (message.kind) {
      case 'append-response':
        if (message.success) this.#raise(from, message.term, message.index, 0);
        return;
      case 'vote-response':
        if (message.granted) this.#raise(from, message.term, 0, 0);
        return;
      case 'vote-request':
        this.#raise(from, message.term, 0, 0);
        return;
      case 'append-request':
      case 'heartbeat':
        this.#raise(from, message.term, 0, message.commitIndex);
        return;
      default:
        return;
    }
  }

  #raise(from: MemberId, term: number, index: number, committedIndex: number): void {
    const seen = this.#byMember.get(from);
    if (seen === undefined) {
      this.#byMember.set(from, { term, index, committedIndex });
      return;
    }
    if (term < seen.term) return;
    if (term > seen.term) {
      seen.term = term;
      seen.index = index;
      seen.committedIndex = committedIndex;
      return;
    }
    if (index > seen.index) seen.index = index;
    if (committedIndex > seen.committedIndex) seen.committedIndex = committedIndex;
  }
}
