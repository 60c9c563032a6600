/** The runs aimed at planted bugs pass without those bugs. */
import { describe, expect, it } from 'vitest';
import { MUTATIONS } from '../../sim/mutations/index.js';
import { runSimulation } from '../../sim/run.js';
import { effort } from '../support/effort.js';
import { DEADLINE_MS, TIMEOUT_MS } from './planted-bugs.js';

const STEPS = effort(1500);

describe('runs aimed at planted bugs', () => {
  // Equal ones would be the same run. Each is named by the last bug that is sought with it.
  const focuses = new Map(MUTATIONS.map((mutation) => [JSON.stringify(mutation.focus), mutation]));
  it.each([...focuses.values()].map(({ name, focus }) => [name, focus] as const))(
    'hold when there is no bug, with the faults of %s',
    async (_name, focus) => {
      // A longer run writes more data, which a node that is refilled at a limited rate needs more time to get.
      const timeoutMs = focus.quorum?.repairBytesPerSecond === undefined ? DEADLINE_MS : effort(DEADLINE_MS);
      const result = await runSimulation({ seed: '1', steps: STEPS, nodes: 5, focus, timeoutMs });
      expect(result.violation).toBeUndefined();
    },
    TIMEOUT_MS,
  );
});
