/** Runs the clients of one feature under the faults of their focus. */
import { expect } from 'vitest';
import { withoutSlowFaults } from '../../sim/mutations/focus.js';
import { type RunResult, runSimulation } from '../../sim/run.js';
import type { Focus } from '../../sim/swarm.js';
import { effort, IS_CAMPAIGN } from '../support/effort.js';
import { CRASH, type Mark, markAll, runPast, SLOT_IMPORT } from './marks.js';

const CAMPAIGN_STEPS = 12_000;
const FURTHER_MS = 200;

/**
 * The full tier makes one run with slower clients, whose faults end soon after the mark. A campaign runs several seeds, each of
 * which draws further faults.
 */
export async function expectPromisesKept(
  focus: Focus,
  mark: Mark = markAll(CRASH, SLOT_IMPORT),
  nodes = 4,
): Promise<RunResult[]> {
  const run = IS_CAMPAIGN
    ? { steps: CAMPAIGN_STEPS, focus }
    : {
        steps: 0,
        focus: withoutSlowFaults({ partitionEveryMs: 0, crashEveryMs: 1000, ...focus, thinkMeanMs: 50 }),
        scenario: runPast(mark, FURTHER_MS),
      };
  const results: RunResult[] = [];
  for (let seed = 1; seed <= effort(1); seed++) {
    const result = await runSimulation({ seed: String(seed), nodes, ...run });
    expect(result.violation, `seed ${seed}`).toBeUndefined();
    results.push(result);
  }
  return results;
}
