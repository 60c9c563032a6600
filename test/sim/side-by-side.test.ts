/** Two log protocols on each node, with a bucket and clients for each, while slots move, members change and nodes crash. */

import { expect, it } from 'vitest';
import { withoutSlowFaults } from '../../sim/mutations/focus.js';
import { MIXED_UP_LOGS, SIDE_BY_SIDE } from '../../sim/mutations/side-by-side.js';
import { runSimulation } from '../../sim/run.js';
import { variants } from '../support/effort.js';
import { MEMBER_CHANGE, markSequence, runPast, SLOT_IMPORT } from './marks.js';
import { describeCatching } from './planted-bugs.js';

// Outside a campaign, the control of the planted bug below and `test/node/side-by-side.test.ts` prove this.
it.each(variants(['1'], 0))(
  'two log protocols side by side keep their promises under seed %s',
  async (seed) => {
    const scenario = runPast(markSequence(MEMBER_CHANGE, SLOT_IMPORT), 300);
    const focus = withoutSlowFaults({
      ...SIDE_BY_SIDE,
      thinkMeanMs: 50,
      partitionEveryMs: 0,
      crashEveryMs: 3000,
      moveSlotsEveryMs: 400,
    });
    const result = await runSimulation({ seed, steps: 0, nodes: 5, focus, scenario });
    expect(result.violation).toBeUndefined();
  },
);

describeCatching([MIXED_UP_LOGS]);
