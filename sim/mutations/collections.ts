/** Planted bugs in collections. */
import { SeededRandom } from '../../src/types/picks.js';
import { patchMethod } from '../patch.js';
import type { Focus } from '../swarm.js';
import { IDLE } from './focus.js';
import type { Mutation } from './mutation.js';
import { runFor } from './scenarios.js';

/** Set members are added and removed while slots migrate, nodes lose slots, and nodes crash. */
export const COLLECTIONS: Focus = {
  ticketClients: 8,
  counterClients: 0,
  registerClients: 2,
  transferClients: 0,
  expiryClients: 0,
  bucketClients: 0,
  eventualClients: 0,
  looseClients: 0,
  evictingClients: 0,
  moveSlotsEveryMs: 150,
  loseSlotsEveryMs: 300,
  crashEveryMs: 1000,
  thinkMeanMs: 10,
  // These limits make even short queues exceed the inline size.
  limits: { maxInlineBytes: 96, maxInlineHashBytes: 96 },
};

export const COLLECTION_MUTATIONS: readonly Mutation[] = [
  {
    name: 'replicas-choose-members-by-themselves',
    sentence: 'Each replica chooses at random what SPOP removes.',
    checker: 'replica digests',
    focus: { ...IDLE, ticketClients: 4 },
    nodes: 3,
    scenario: runFor(500),
    apply() {
      let draws = 0;
      return patchMethod(SeededRandom.prototype, 'below', () => (bound) => draws++ % bound);
    },
  },
];
