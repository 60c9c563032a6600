/** Elements of queues are delivered once to consumers that wait, whatever fails, and the planted bugs of queues are caught. */
import { it } from 'vitest';
import { QUEUE_MUTATIONS, QUEUES } from '../../sim/mutations/queues.js';
import { variants } from '../support/effort.js';
import { expectPromisesKept } from './feature-runs.js';
import { describeCatching } from './planted-bugs.js';

// Outside a campaign, the controls of the planted bugs below check the queues.
it.each(variants(['mencius', 'raft', 'primary'] as const, 0))(
  'queues in a %s bucket deliver each element once',
  async (replication) => {
    await expectPromisesKept({ ...QUEUES, replication });
  },
);

describeCatching(QUEUE_MUTATIONS);
