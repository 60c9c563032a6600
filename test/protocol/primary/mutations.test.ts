/** Planted bugs, which the network must catch. */
import { vi } from 'vitest';
import { patchMethod } from '../../../sim/patch.js';
import { PrimaryCore } from '../../../src/protocol/primary/core.js';
import { FetchingFollower } from '../../../src/protocol/primary/fetching-follower.js';
import { PrimaryState } from '../../../src/protocol/primary/state.js';
import { itCatches, type PlantedBug } from '../planted-bugs.js';
import { runSeed } from './swarm.js';

const mutations: readonly PlantedBug[] = [
  [
    'one replica is enough, in a group of five',
    191,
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
    248,
    () =>
      patchMethod(
        FetchingFollower.prototype,
        'handleAppend',
        (original) =>
          function (this: FetchingFollower, from, message) {
            const ownTerm = this.state.log.term(message.previousIndex);
            const previousTerm = ownTerm < 0 ? message.previousTerm : ownTerm;
            original.call(this, from, { ...message, previousTerm });
          },
      ),
  ],
  [
    'a member never replaces a state that its primary contradicts',
    5,
    () => {
      vi.spyOn(PrimaryCore.prototype, 'isContradicted', 'get').mockReturnValue(false);
    },
    'liveness',
  ],
];

itCatches(mutations, runSeed);
