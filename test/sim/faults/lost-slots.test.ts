/** The simulator loses only slots that a cluster promises to repair. */
import { expect, it, onTestFinished } from 'vitest';
import { SeededRandom } from '../../../sim/env/random.js';
import { LostSlots } from '../../../sim/faults/lost-slots.js';
import { IDLE } from '../../../sim/mutations/focus.js';
import { findLeader, isolate, wait } from '../../../sim/mutations/scenarios.js';
import { sendProbe } from '../../../sim/probes.js';
import { runSimulation } from '../../../sim/run.js';
import type { Scenario } from '../../../sim/scenario.js';
import type { Focus } from '../../../sim/swarm.js';

it('a primary loses no slot while all replicas are further behind than its log has to reach', async () => {
  const focus: Focus = {
    ...IDLE,
    topology: 'static',
    checkpointIntervalMs: 50,
    limits: { retainedLogEntries: 0 },
  };
  const scenario: Scenario = async (cluster, until) => {
    const primary = findLeader(cluster, 'key');
    const keys = Array.from({ length: 20 }, (_, i) => `key-${i}`);
    const injector = new LostSlots(cluster, new SeededRandom('slots'), 2, () => keys);
    onTestFinished(injector.observe());
    isolate(cluster, primary);
    sendProbe(cluster, { node: primary, bucket: 'default', key: 'key' }, 'set', () => {});
    await wait(until, 200);
    injector.start();
    await wait(until, 40);
    injector.stop();
    expect(injector.lost).toBeGreaterThan(0);
    expect(cluster.faults.has(primary.id, ['damage'], 0)).toBe(false);
  };
  const { violation } = await runSimulation({ seed: '1', steps: 0, nodes: 3, focus, scenario });
  expect(violation).toBeUndefined();
});
