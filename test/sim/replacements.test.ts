/** Nodes that are replaced by a spare, and come back under their ids as the next one. */
import { describe, expect, it } from 'vitest';
import { SimulatedCluster } from '../../sim/cluster.js';
import { REPLACEMENT_MUTATIONS, REPLACEMENTS } from '../../sim/mutations/replacements.js';
import { runSimulation } from '../../sim/run.js';
import { variants } from '../support/effort.js';
import { markCall, markSequence, runPast } from './marks.js';
import { describeCatching, TIMEOUT_MS } from './planted-bugs.js';

const RETURN = markCall(SimulatedCluster.prototype, 'replace');

describe('a cluster whose nodes come back under their ids', () => {
  it.each(variants(['raft', 'mencius'] as const))(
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
    TIMEOUT_MS,
  );
});

describeCatching(variants(REPLACEMENT_MUTATIONS));
