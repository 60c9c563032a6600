/** A whole cluster sleeps beside TTLs, and its nodes then crash one by one or all at once. */
import { expect, test } from 'vitest';
import { IDLE } from '../../../sim/mutations/focus.js';
import { wait } from '../../../sim/mutations/scenarios.js';
import { runSimulation } from '../../../sim/run.js';

test('keys live as long as they were given', async () => {
  const { violation, faults } = await runSimulation({
    seed: '1',
    nodes: 3,
    focus: { ...IDLE, expiryClients: 2, sleepEveryMs: 4000, crashEveryMs: 3000, massCrashRate: 0.7 },
    steps: 0,
    scenario: (_cluster, until) => wait(until, 12_000),
  });
  expect(violation).toBeUndefined();
  expect(faults.sleeps).toBeGreaterThan(0);
  expect(faults.crashes).toBeGreaterThan(0);
});
