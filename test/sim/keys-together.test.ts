/** The keys of the bucket that most workloads use live together, while their slot moves, is lost on nodes, and these crash. */
import { it } from 'vitest';
import type { Focus } from '../../sim/swarm.js';
import { variants } from '../support/effort.js';
import { expectPromisesKept } from './feature-runs.js';

const KEYS_TOGETHER: Focus = {
  keysTogether: true,
  registerClients: 4,
  counterClients: 2,
  writeOnceClients: 2,
  transferClients: 3,
  expiryClients: 1,
  eventualClients: 0,
  looseClients: 0,
  evictingClients: 0,
  moveSlotsEveryMs: 150,
  loseSlotsEveryMs: 300,
  crashEveryMs: 1000,
  thinkMeanMs: 10,
};

it.each(variants(['raft', 'mencius', 'primary'] as const))(
  'a %s bucket whose keys live together keeps its promises',
  async (replication) => {
    await expectPromisesKept({ ...KEYS_TOGETHER, replication });
  },
);
