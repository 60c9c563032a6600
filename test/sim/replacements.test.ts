/** Nodes that are replaced by a spare, and come back under their ids as the next one. */
import { describe, expect, it } from 'vitest';
import { SimulatedCluster } from '../../sim/cluster.js';
import { IDLE } from '../../sim/mutations/focus.js';
import { REPLACEMENT_MUTATIONS, REPLACEMENTS } from '../../sim/mutations/replacements.js';
import { runSimulation } from '../../sim/run.js';
import { variants } from '../support/effort.js';
import { markCall, markSequence, runPast, SLOT_IMPORT } from './marks.js';
import { describeCatching } from './planted-bugs.js';

const RETURN = markCall(SimulatedCluster.prototype, 'replace');

describe('a cluster whose nodes come back under their ids', () => {
  // Outside a campaign, the controls of the planted bugs below replace a node under each replication.
  it.each(variants(['raft', 'mencius'] as const, 0))(
    'keeps its promises with %s replication',
    async (replication) => {
      const focus = { ...REPLACEMENTS, replication };
      const result = await runSimulation({
        seed: '6',
        steps: 0,
        nodes: 5,
        focus,
        scenario: runPast(markSequence(RETURN, RETURN), 0),
      });
      expect(result.violation).toBeUndefined();
      expect(result.faults.returnedNodes).toBeGreaterThan(1);
    },
  );

  it('keeps its promises while slots migrate', async () => {
    const focus = { ...IDLE, replaceNodesEveryMs: 50, moveSlotsEveryMs: 200, counterClients: 2 };
    const scenario = runPast(markSequence(SLOT_IMPORT, RETURN, SLOT_IMPORT), 0);
    const { violation } = await runSimulation({ seed: '1', steps: 0, nodes: 4, focus, scenario });
    expect(violation).toBeUndefined();
  });
});

describeCatching(REPLACEMENT_MUTATIONS);
