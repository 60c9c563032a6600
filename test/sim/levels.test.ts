/** Clusters of two releases keep their promises while nodes are updated and taken back; and planted bugs in levels are caught. */
import { expect, it, onTestFinished } from 'vitest';
import { LEVEL_MUTATIONS, UPDATED } from '../../sim/mutations/levels.js';
import { runSimulation } from '../../sim/run.js';
import type { Focus } from '../../sim/swarm.js';
import { effort } from '../support/effort.js';
import { DEADLINE_MS, TIMEOUT_MS } from './planted-bugs.js';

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

const FOUND: Readonly<Record<string, RegExp>> = {
  'level-entry-too-early': /has decrby at level/,
  'level-snapshot-for-older-node': /has read a snapshot/,
  'level-ignores-silent-nodes': /has never run the newer release/,
};

it.each(LEVEL_MUTATIONS)(
  'the simulator catches $name',
  async (mutation) => {
    const { name, focus, firstSeed = 1 } = mutation;
    onTestFinished(mutation.apply());
    for (let seed = firstSeed; seed < firstSeed + 60; seed++) {
      const options = { seed: String(seed), steps: 8000, nodes: 4, focus, timeoutMs: DEADLINE_MS };
      const { violation } = await runSimulation(options);
      if (FOUND[name]!.test(violation?.message ?? '')) return;
    }
    expect.fail('not found within 60 seeds');
  },
  TIMEOUT_MS,
);
