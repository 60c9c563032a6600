/** A whole cluster sleeps beside TTLs, and its nodes then crash one by one or all at once. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { STORED_WITHIN_MS } from '../../../sim/checkers/sleep-ledger.js';
import type { SimulatedCluster } from '../../../sim/cluster.js';
import { sleepCluster } from '../../../sim/faults/sleeps.js';
import { IDLE } from '../../../sim/mutations/focus.js';
import { mutationByName } from '../../../sim/mutations/index.js';
import { reach, restartAll, wait } from '../../../sim/mutations/scenarios.js';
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

const DISTURBANCES: Record<string, (cluster: SimulatedCluster) => void> = {
  'a pause': ({ nodes, nowMs }) => nodes[0]!.machine.process!.pauseUntil(nowMs + 300),
  'a clean stop of all nodes': ({ nodes, stops }) => {
    for (const node of nodes) stops.restart(node, 'lose', 50);
  },
  'an emptied disk': (cluster) => cluster.wipe(cluster.nodes[0]!),
  'damage to a store': ({ nodes, damage }) => damage.record(nodes[0]!, [0]),
};

describe.each(Object.entries(DISTURBANCES))('after a sleep and %s', (_name, disturb) => {
  const play = (beforeStart = (): void => {}) =>
    runSimulation({
      seed: '1',
      nodes: 3,
      focus: { ...IDLE, expiryClients: 2, thinkMeanMs: 150, hasEventualBuckets: false },
      steps: 0,
      scenario: async (cluster, until) => {
        sleepCluster(cluster, 8 * 3_600_000);
        disturb(cluster);
        await reach(until, 'all disks are whole', () => !cluster.damage.has(cluster.nodes[0]!, 'disk'));
        await restartAll('lose', STORED_WITHIN_MS + 1000)(cluster, until);
        beforeStart();
      },
    });

  test('a restart shortens no lifetime', async () => {
    expect((await play()).violation).toBeUndefined();
  });

  test('the checker catches a start that jumps over the sleep', async () => {
    const plant = (): void => onTestFinished(mutationByName('start-jumps-over-a-sleep')!.apply());
    expect((await play(plant)).violation?.checker).toBe('expiry');
  });
});
