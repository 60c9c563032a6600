/** Planted bugs, which the network must catch. */
import { vi } from 'vitest';
import { PrimaryCore } from '../../../src/protocol/primary/core.js';
import { FetchingFollower } from '../../../src/protocol/primary/fetching-follower.js';
import { PrimaryState } from '../../../src/protocol/primary/state.js';
import { RaftFollower } from '../../../src/protocol/raft/follower.js';
import { itCatches, type PlantedBug } from '../planted-bugs.js';
import { runSeed } from './swarm.js';

const mutations: readonly PlantedBug[] = [
  [
    'one replica is enough, in a group of five',
    17,
    () => {
      vi.spyOn(PrimaryState.prototype, 'leastReplicas').mockReturnValue(1);
    },
  ],
  [
    'a write counts as stored when the primary has it',
    10,
    () => {
      vi.spyOn(PrimaryCore.prototype, 'storedIndex').mockImplementation(function (this: PrimaryCore) {
        return this.status().commitIndex;
      });
    },
  ],
  [
    'a follower takes entries without a look at the one before them',
    5,
    () => {
      vi.spyOn(FetchingFollower.prototype, 'handleAppend').mockImplementation(function (
        this: FetchingFollower,
        from,
        message,
      ) {
        RaftFollower.prototype.handleAppend.call(this, from, { ...message, previousTerm: 0 });
      });
    },
  ],
  [
    'a member goes on with a state that its primary contradicts',
    5,
    () => {
      vi.spyOn(PrimaryCore.prototype, 'isContradicted', 'get').mockReturnValue(false);
    },
  ],
];

itCatches(mutations, runSeed);
