/** Planted bugs in locks. */
import { Locks } from '../../src/commands/internal/locks.js';
import { patchMethod } from '../patch.js';
import type { Focus } from '../swarm.js';
import { withoutSlowFaults } from './focus.js';
import type { Mutation } from './mutation.js';

export const LOCKED: Focus = {
  keysTogether: true,
  lockClients: 6,
  registerClients: 2,
  counterClients: 0,
  transferClients: 0,
  expiryClients: 0,
  bucketClients: 0,
  eventualClients: 0,
  looseClients: 0,
  evictingClients: 0,
  blackoutEveryMs: 0,
  crashEveryMs: 1000,
  downMeanMs: 200,
  partitionEveryMs: 1500,
  partitionMeanMs: 300,
  thinkMeanMs: 10,
};

export const LOCK_MUTATIONS: readonly Mutation[] = [
  {
    name: 'lock-ignores-tokens',
    sentence: 'A write under the token of a former holder is carried out.',
    checker: 'locks',
    focus: withoutSlowFaults(LOCKED),
    apply: () => patchMethod(Locks.prototype, 'isHeldBy', () => () => true),
  },
];
