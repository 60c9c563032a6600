/** Elements of queues are delivered once to consumers that wait, whatever fails, and the planted bugs of queues are caught. */
import { expect, it } from 'vitest';
import { QUEUE_MUTATIONS, QUEUES } from '../../sim/mutations/queues.js';
import { runSimulation } from '../../sim/run.js';
import { effort, IS_CAMPAIGN } from '../support/effort.js';
import { describeCatching, TIMEOUT_MS } from './planted-bugs.js';

it.each(IS_CAMPAIGN ? (['raft', 'mencius', 'primary'] as const) : (['mencius'] as const))(
  'queues in a %s bucket deliver each element once',
  async (replication) => {
    for (let seed = 1; seed <= effort(1); seed++) {
      const focus = { ...QUEUES, replication };
      const result = await runSimulation({ seed: String(seed), steps: 9000, nodes: 4, focus });
      expect(result.violation, `seed ${seed}`).toBeUndefined();
    }
  },
  effort(TIMEOUT_MS),
);

describeCatching(QUEUE_MUTATIONS);
