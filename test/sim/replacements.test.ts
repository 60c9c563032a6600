/** Nodes that are replaced by a spare, and come back under their ids as the next one. */
import { describe, expect, it } from 'vitest';
import { REPLACEMENT_MUTATIONS, REPLACEMENTS } from '../../sim/mutations/replacements.js';
import { runSimulation } from '../../sim/run.js';
import { variants } from '../support/effort.js';
import { describeCatching, TIMEOUT_MS } from './planted-bugs.js';

/** Mencius sends more messages, so it needs more steps until two nodes have returned. */
const STEPS = { raft: 30_000, mencius: 60_000 } as const;

describe('a cluster whose nodes come back under their ids', () => {
  it.each(variants(['raft', 'mencius'] as const))(
    'keeps its promises with %s replication',
    async (replication) => {
      const focus = { ...REPLACEMENTS, replication };
      const result = await runSimulation({ seed: '6', steps: STEPS[replication], nodes: 5, focus });
      expect(result.violation).toBeUndefined();
      expect(result.faults.returnedNodes).toBeGreaterThan(1);
    },
    TIMEOUT_MS,
  );
});

describeCatching(REPLACEMENT_MUTATIONS);
