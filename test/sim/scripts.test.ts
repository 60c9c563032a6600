/** Scripts that run once keep the promises of all workloads, whatever fails, and the planted bugs in their replication are caught. */
import { expect, it } from 'vitest';
import { SCRIPT_MUTATIONS, SCRIPTS, WATCHED_SCRIPTS } from '../../sim/mutations/scripts.js';
import { runSimulation } from '../../sim/run.js';
import type { Focus } from '../../sim/swarm.js';
import { effort } from '../support/effort.js';
import { describeCatching, TIMEOUT_MS } from './planted-bugs.js';

it.each<[string, Focus]>([
  ['raft', { replication: 'raft', queueClients: 3 }],
  ['mencius', { ...WATCHED_SCRIPTS, replication: 'mencius' }],
  ['primaries', { replication: 'primary' }],
  ['an update from level 1', { replication: 'raft', updateEveryMs: 150 }],
])(
  'scripts break no promise: %s',
  async (_name, focus) => {
    for (let seed = 1; seed <= effort(1); seed++) {
      const result = await runSimulation({
        seed: String(seed),
        steps: 6000,
        nodes: 4,
        focus: { ...SCRIPTS, ...focus },
      });
      expect(result.violation, `seed ${seed}`).toBeUndefined();
    }
  },
  effort(TIMEOUT_MS),
);

describeCatching(SCRIPT_MUTATIONS);
