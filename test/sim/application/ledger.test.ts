/** Every planted bug in snapshots and counts of tables is caught, and no fault of a node gives a wrong sum. */
import { expect, it } from 'vitest';
import { LEDGER_MUTATIONS } from '../../../sim/mutations/application/ledger.js';
import { IDLE } from '../../../sim/mutations/focus.js';
import { runFor } from '../../../sim/mutations/scenarios.js';
import { runSimulation } from '../../../sim/run.js';
import { describeCatching } from '../planted-bugs.js';

describeCatching(LEDGER_MUTATIONS);

it('sums and counts stay right on three nodes that crash', async () => {
  const { violation, faults } = await runSimulation({
    seed: '1',
    nodes: 3,
    steps: 0,
    scenario: runFor(4000),
    focus: {
      ...IDLE,
      keysTogether: true,
      ledgerCallers: 4,
      thinkMeanMs: 30,
      crashEveryMs: 1500,
      instanceFaultEveryMs: 1500,
      limits: { maxSnapshotPageRows: 2, minRankedKeys: 2 },
    },
  });
  expect(violation).toBeUndefined();
  expect(faults.checkedSums).toBeGreaterThan(3);
});
