/** A clean stop leaves nothing unsynced, so the power may be switched off after it. */
import { expect, test, vi } from 'vitest';
import { IDLE } from '../../../sim/mutations/focus.js';
import { reach, wait } from '../../../sim/mutations/scenarios.js';
import { runSimulation } from '../../../sim/run.js';

test.each([1, 3])('%i nodes with `sync: never` stop, lose power, and keep every write', async (nodes) => {
  const { violation, operations } = await runSimulation({
    seed: '1',
    steps: 0,
    nodes,
    focus: { ...IDLE, sync: 'never', writeOnceClients: 2, counterClients: 1, eventualClients: 1 },
    scenario: async (cluster, until) => {
      await wait(until, 500);
      const kills = cluster.nodes.map(({ machine }) => vi.spyOn(machine, 'kill'));
      for (const node of cluster.nodes) cluster.stops.restart(node, 'lose', 100);
      await reach(until, 'the end of all stops', () => cluster.stops.completed === nodes);
      for (const kill of kills) expect(kill.mock.calls).toEqual([['lose']]);
      expect(cluster.lostPower).toEqual([]);
    },
  });
  expect(violation).toBeUndefined();
  expect(operations).toBeGreaterThan(0);
});
