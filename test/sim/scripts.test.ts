/** Scripts that run once keep the promises of all workloads, whatever fails, and the planted bugs in their replication are caught. */
import { it } from 'vitest';
import { SCRIPT_MUTATIONS, SCRIPTS, WATCHED_SCRIPTS } from '../../sim/mutations/scripts.js';
import type { Focus } from '../../sim/swarm.js';
import { IS_CAMPAIGN } from '../support/effort.js';
import { expectPromisesKept } from './feature-runs.js';
import { CRASH } from './marks.js';
import { describeCatching } from './planted-bugs.js';

it.each<[string, Focus]>([
  ['raft', { ...WATCHED_SCRIPTS, replication: 'raft' }],
  ['mencius', { replication: 'mencius', queueClients: 3 }],
  ['primaries', { replication: 'primary' }],
  ['an update from level 1', { replication: 'raft', updateEveryMs: 150 }],
])('scripts break no promise: %s', async (_name, focus) => {
  // Migrations take most of a run's time, so only a campaign has them.
  if (IS_CAMPAIGN) await expectPromisesKept({ ...SCRIPTS, ...focus });
  else await expectPromisesKept({ ...SCRIPTS, ...focus, moveSlotsEveryMs: 0 }, CRASH, 3);
});

describeCatching(SCRIPT_MUTATIONS);
