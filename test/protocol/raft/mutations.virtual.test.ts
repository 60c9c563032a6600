/**
 * Planted bugs: each must be caught by the faulty network within a bounded number of seeds, by one of its checks or by
 * an invariant of the core itself. A check that never caught anything proves nothing. (Bugs that need a rare chain of
 * events, as figure 8 of the paper, are left to `raft-paper.test.ts`, which plays the chain.)
 */
import { describe, vi } from 'vitest';
import { ConfigurationHistory } from '../../../src/protocol/raft/configuration.js';
import { Election } from '../../../src/protocol/raft/election.js';
import { RaftFollower } from '../../../src/protocol/raft/follower.js';
import { RaftLogView } from '../../../src/protocol/raft/log-view.js';
import { MembershipChanger } from '../../../src/protocol/raft/members.js';
import { RaftOutbox } from '../../../src/protocol/raft/outbox.js';
import { Progress } from '../../../src/protocol/raft/progress.js';
import { VoterSet } from '../../../src/protocol/raft/quorum.js';
import { LeaderReads } from '../../../src/protocol/raft/reads.js';
import { RaftState } from '../../../src/protocol/raft/state.js';
import { itCatches, type PlantedBug } from '../planted-bugs.js';
import { runSeed, runSeedWithChanges } from './swarm.js';

const mutations: readonly PlantedBug[] = [
  [
    'half of the voters pass for a majority',
    1,
    () => {
      vi.spyOn(VoterSet.prototype, 'hasMajority').mockImplementation(function (this: VoterSet, predicate) {
        return this.members.filter(predicate).length * 2 >= this.members.length - 1;
      });
    },
  ],
  [
    'an entry is committed when any member has it',
    4,
    () => {
      vi.spyOn(VoterSet.prototype, 'committedIndex').mockImplementation(function (this: VoterSet, reached) {
        return Math.max(...this.members.map(reached));
      });
    },
  ],
  [
    'votes are given without a look at log or vote',
    12,
    () => {
      vi.spyOn(Election.prototype, 'mayVote').mockReturnValue(true);
    },
  ],
  [
    'promises leave before they are durable',
    97,
    () => {
      vi.spyOn(RaftOutbox.prototype, 'sendAfterPersist').mockImplementation(function (
        this: RaftOutbox,
        to,
        message,
      ) {
        this.send(to, message);
      });
    },
  ],
  [
    'reads are answered without proof of leadership',
    187,
    () => {
      vi.spyOn(LeaderReads.prototype, 'isConfirmed').mockReturnValue(true);
    },
  ],
  [
    'a follower commits up to a read index whatever its log has there',
    19,
    () => {
      vi.spyOn(RaftFollower.prototype, 'handleReadIndex').mockImplementation(function (
        this: RaftFollower,
        _from,
        { index },
      ) {
        const held = Math.min(index, this.state.log.lastIndex);
        if (held > this.state.commitIndex) this.state.commitTo(held);
      });
    },
  ],
  [
    'the lease lasts as long as the leader leads',
    103,
    () => {
      vi.spyOn(LeaderReads.prototype, 'leaseHolds').mockReturnValue(true);
    },
  ],
  [
    'a stale refusal sends the leader where the logs do not agree',
    3,
    () => {
      vi.spyOn(Progress.prototype, 'acknowledge').mockImplementation(function (this: Progress, index) {
        this.matchIndex = Math.max(this.matchIndex, index, this.nextIndex - 1);
        this.becomeReplicate();
        return true;
      });
    },
  ],
  [
    'a follower takes appends wherever its log is long enough',
    1,
    () => {
      const original = Object.getOwnPropertyDescriptor(RaftLogView.prototype, 'term')?.value as (
        this: RaftLogView,
        index: number,
      ) => number;
      vi.spyOn(RaftLogView.prototype, 'term').mockImplementation(function (this: RaftLogView, index) {
        return index > this.lastIndex ? this.lastTerm : original.call(this, index);
      });
    },
  ],
];

/** Bugs that show only during membership changes. */
const mutationsOfChanges: typeof mutations = [
  [
    'members change without a joint phase',
    16,
    () => {
      vi.spyOn(MembershipChanger.prototype, 'computeOutgoing').mockReturnValue([]);
    },
  ],
  [
    'the joint phase ends before it is committed',
    27,
    () => {
      vi.spyOn(MembershipChanger.prototype, 'isCommitted').mockReturnValue(true);
    },
  ],
  [
    'a cut of the log leaves its configuration in force',
    134,
    () => {
      vi.spyOn(ConfigurationHistory.prototype, 'cutFrom').mockReturnValue(false);
    },
  ],
  [
    'the configuration that a snapshot carries is forgotten',
    21,
    () => {
      vi.spyOn(RaftState.prototype, 'restoreConfiguration').mockReturnValue(undefined);
    },
  ],
];

describe('planted bugs', () => {
  itCatches(mutations, runSeed);
  itCatches(mutationsOfChanges, runSeedWithChanges);
});
