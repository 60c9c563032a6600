/** Locks keep former holders from writing, whatever fails; and planted bugs in them are caught. */
import { expect, it } from 'vitest';
import { LOCK_MUTATIONS, LOCKED } from '../../sim/mutations/locks.js';
import { runSimulation } from '../../sim/run.js';
import { effort, variants } from '../support/effort.js';
import { describeCatching, TIMEOUT_MS } from './planted-bugs.js';

it.each(variants(['raft', 'mencius', 'primary'] as const))(
  'no former holder of a lock writes in a %s bucket',
  async (replication) => {
    for (let seed = 1; seed <= effort(1); seed++) {
      const focus = { ...LOCKED, replication, moveSlotsEveryMs: 300 };
      const result = await runSimulation({ seed: String(seed), steps: 9000, nodes: 4, focus });
      expect(result.violation).toBeUndefined();
    }
  },
  TIMEOUT_MS,
);

describeCatching(LOCK_MUTATIONS);
