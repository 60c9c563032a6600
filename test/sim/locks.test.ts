/** Locks keep former holders from writing, whatever fails; and planted bugs in them are caught. */
import { it } from 'vitest';
import { LOCK_MUTATIONS, LOCKED } from '../../sim/mutations/locks.js';
import { variants } from '../support/effort.js';
import { expectPromisesKept } from './feature-runs.js';
import { describeCatching } from './planted-bugs.js';

it.each(variants(['raft', 'mencius', 'primary'] as const))(
  'no former holder of a lock writes in a %s bucket',
  async (replication) => {
    await expectPromisesKept({ ...LOCKED, replication, moveSlotsEveryMs: 300 });
  },
);

describeCatching(LOCK_MUTATIONS);
