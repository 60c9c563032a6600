/** Clusters of two releases keep their promises while nodes are updated and taken back; and planted bugs in levels are caught. */
import { expect, it } from 'vitest';
import { LEVEL_MUTATIONS, UPDATED } from '../../sim/mutations/levels.js';
import { runSimulation } from '../../sim/run.js';
import type { Focus } from '../../sim/swarm.js';
import { effort } from '../support/effort.js';
import { describeCatching, TIMEOUT_MS } from './planted-bugs.js';

it.each<[string, Focus]>([
  ['raft, with slots that move', { moveSlotsEveryMs: 300, eventualClients: 0, looseClients: 0 }],
  ['mencius', { replication: 'mencius' }],
  ['primaries', { replication: 'primary' }],
  ['a ring', { topology: 'chord' }],
])(
  'an update ends at the newer level and breaks no promise: %s',
  async (_name, focus) => {
    for (let seed = 1; seed <= effort(1); seed++) {
      const options = { seed: String(seed), steps: 9000, nodes: 4, focus: { ...UPDATED, ...focus } };
      const { violation, faults } = await runSimulation(options);
      expect(violation).toBeUndefined();
      expect(faults.updatedNodes).toBeGreaterThanOrEqual(4);
    }
  },
  TIMEOUT_MS,
);

describeCatching(LEVEL_MUTATIONS);
