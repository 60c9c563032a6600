/** The simulator loses a slot while another node has a copy of it, however old. */
import { expect, it } from 'vitest';
import { runSimulation } from '../../../sim/run.js';
import { loseSlotWhileReplicaIsAway, SHARD_WITHOUT_LOG } from '../../../sim/scenarios/last-copy.js';

it('a primary loses a slot while its replica is far behind, and the run ends when that sets its copy aside', async () => {
  const { violation, faults } = await runSimulation({
    seed: '1',
    steps: 0,
    nodes: 2,
    focus: SHARD_WITHOUT_LOG,
    scenario: loseSlotWhileReplicaIsAway,
  });
  expect(violation).toBeUndefined();
  expect(faults.lostCurrentCopies).toBe(1);
});
