/**
 * The follower's side: it asks its primary for the entries after its log.
 *
 * Invariant: entries that agree with the current primary's log are committed, because the primary only sends entries that it has
 * on disk.
 */
import type { LastEntry, NodeId } from '../log-core.js';
import { RaftFollower } from '../raft/follower.js';
import type { RaftMessage } from '../raft/types.js';
import type { PrimaryState } from './state.js';

type Append = Extract<RaftMessage, { kind: 'append-request' }>;

export class FetchingFollower extends RaftFollower {
  declare protected readonly state: PrimaryState;

  override handleAppend(from: NodeId, message: Append): void {
    const { state } = this;
    const baseIndex = state.log.firstIndex() - 1;
    if (this.#endsBefore(baseIndex, message)) {
      this.heardFromLeader(from);
      if (!state.isContradicted) this.#fetch(from, baseIndex);
      return;
    }
    const wasContradicted = state.isContradicted;
    super.handleAppend(from, message);
    if (state.isContradicted && !wasContradicted)
      state.contradictedIndex = this.#findConflict(baseIndex, message);
    // The primary lacks entries that are committed here: they were acknowledged to no client, or only in buckets that ask for no replica.
    if (state.isContradicted && message.previousIndex <= baseIndex) state.isLogVoid = true;
  }

  #findConflict(baseIndex: number, { previousIndex, previousTerm, entries }: Append): number {
    const { log } = this.state;
    const differs = ({ index, term }: LastEntry): boolean =>
      index < baseIndex ? term > log.term(baseIndex) : term !== log.term(index);
    return [{ index: previousIndex, term: previousTerm }, ...entries].find(differs)?.index ?? previousIndex;
  }

  /**
   * Returns whether all entries of the append have already been dropped from this log. Such an append may be late, and does not
   * show whether the logs agree.
   */
  #endsBefore(baseIndex: number, { previousIndex, previousTerm, entries }: Append): boolean {
    const lastTerm = entries.at(-1)?.term ?? previousTerm;
    return previousIndex + entries.length < baseIndex && lastTerm <= this.state.log.term(baseIndex);
  }

  /** The next request is sent while the received entries are still being written. */
  protected override matched(primary: NodeId): void {
    this.#fetch(primary, this.state.verifiedIndex);
  }

  protected override reject(from: NodeId, { previousIndex, previousTerm }: Append): void {
    // Fetch from before the rejected index, so that it is never requested again.
    this.#fetch(from, this.state.log.findByTerm(previousIndex - 1, previousTerm));
  }

  #fetch(primary: NodeId, previousIndex: number): void {
    const { outbox, term, log } = this.state;
    const previousTerm = Math.max(0, log.term(previousIndex));
    outbox.send(primary, { kind: 'fetch', term, nextIndex: previousIndex + 1, previousTerm });
  }

  protected override followTo(settledIndex: number): void {
    const { state } = this;
    // After a restart no append may come for a long time. An entry of the primary's own epoch also shows that the logs agree.
    if (
      settledIndex > state.verifiedIndex &&
      !state.isContradicted &&
      state.log.term(settledIndex) === state.term
    )
      state.verifiedIndex = settledIndex;
    state.settle(Math.min(settledIndex, state.verifiedIndex));
    if (state.verifiedIndex > state.commitIndex) state.commitTo(state.verifiedIndex);
  }
}
