/** Scripts that run once keep the promises of all workloads, whatever fails, and the planted bugs in their replication are caught. */
import { it } from 'vitest';
import { SCRIPT_MUTATIONS, SCRIPTS, WATCHED_SCRIPTS } from '../../sim/mutations/scripts.js';
import type { Focus } from '../../sim/swarm.js';
import { effort } from '../support/effort.js';
import { expectPromisesKept } from './feature-runs.js';
import { CRASH } from './marks.js';
import { describeCatching, TIMEOUT_MS } from './planted-bugs.js';

it.each<[string, Focus]>([
  ['raft', { replication: 'raft', queueClients: 3 }],
  ['mencius', { ...WATCHED_SCRIPTS, replication: 'mencius' }],
  ['primaries', { replication: 'primary' }],
  ['an update from level 1', { replication: 'raft', updateEveryMs: 150 }],
])(
  'scripts break no promise: %s',
  async (_name, focus) => {
    await expectPromisesKept({ ...SCRIPTS, ...focus }, CRASH);
  },
  effort(TIMEOUT_MS),
);

describeCatching(SCRIPT_MUTATIONS);
