/** Elements of queues are delivered once to consumers that wait, whatever fails, and the planted bugs of queues are caught. */
import { it } from 'vitest';
import { QUEUE_MUTATIONS, QUEUES } from '../../sim/mutations/queues.js';
import { variants } from '../support/effort.js';
import { expectPromisesKept } from './feature-runs.js';
import { describeCatching } from './planted-bugs.js';

it.each(variants(['mencius', 'raft', 'primary'] as const))(
  'queues in a %s bucket deliver each element once',
  async (replication) => {
    await expectPromisesKept({ ...QUEUES, replication });
  },
);

describeCatching(QUEUE_MUTATIONS);
