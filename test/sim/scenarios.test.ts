/** Scripted runs of faults that seeds have found, in the nodes or in the checkers. */
import { expect, it, onTestFinished } from 'vitest';
import { IDLE } from '../../sim/mutations/focus.js';
import { findLeader, isolate, reach, restartAll, wait } from '../../sim/mutations/scenarios.js';
import { observeTime } from '../../sim/observe.js';
import { sendProbe } from '../../sim/probes.js';
import { runSimulation } from '../../sim/run.js';
import type { Scenario } from '../../sim/scenario.js';
import type { Focus } from '../../sim/swarm.js';
import { LostEntries } from '../../src/recovery/log-repair/lost-entries.js';
import { markCall } from './marks.js';

async function play(focus: Focus, scenario: Scenario) {
  return runSimulation({ seed: '1', steps: 0, nodes: 3, focus: { ...IDLE, ...focus }, scenario });
}

it('all nodes crash before any client has used the cluster', async () => {
  const { violation, faults } = await play({ eventualClients: 4 }, restartAll('lose', 0));
  expect(violation).toBeUndefined();
  expect(faults.starts).toBe(6);
});

it('two nodes go by the wrong clock of one of them while the third is away', async () => {
  let hasTakenLaterClock = false;
  onTestFinished(
    observeTime(() => {
      hasTakenLaterClock = true;
    }),
  );
  const focus = { eventualClients: 2, expiryClients: 1, thinkMeanMs: 200 };
  const { violation } = await play(focus, async (cluster, until) => {
    await restartAll('keep', 0)(cluster, until);
    cluster.nodes[0]!.machine.clock.aheadMs = 30_000;
    for (const node of cluster.nodes.slice(0, 2)) cluster.start(node);
    await reach(until, 'the later clock', () => hasTakenLaterClock);
    await wait(until, 2000);
  });
  expect(violation).toBeUndefined();
});

it('entries are damaged that only the primary has', async () => {
  const isReplaced = markCall(LostEntries.prototype, 'replace')();
  const { violation } = await play(
    { topology: 'static', checkpointIntervalMs: 10_000 },
    async (cluster, until) => {
      const primary = findLeader(cluster, 'key');
      const write = async (): Promise<void> => {
        sendProbe(cluster, { node: primary, bucket: 'default', key: 'key' }, 'set', () => {});
        await wait(until, 15);
      };
      await write();
      await wait(until, 300);
      isolate(cluster, primary);
      // One entry in three is damaged.
      for (let i = 0; i < 9; i++) await write();
      for (const node of cluster.nodes) cluster.kill(node, 'keep');
      cluster.rot(primary, undefined);
      cluster.fabric.healAll();
      // The replicas must not elect one of themselves, which would drop the replaced entries.
      const replicas = cluster.nodes.filter((node) => node !== primary);
      for (const from of replicas) for (const to of replicas) cluster.fabric.block(from.index, to.index);
      for (const node of cluster.nodes) cluster.start(node);
      await reach(until, 'a replaced entry', () => isReplaced(cluster) && primary.state === 'running');
    },
  );
  expect(violation).toBeUndefined();
});

it('one of two data nodes loses its disk while engines lose slots', async () => {
  const focus = {
    logNodes: 1,
    counterClients: 2,
    writeOnceClients: 2,
    thinkMeanMs: 100,
    checkpointIntervalMs: 100,
    loseSlotsEveryMs: 100,
    limits: { retainedLogEntries: 0 },
  };
  const { violation, faults } = await play(focus, async (cluster, until) => {
    const [wiped, other] = cluster.nodes;
    cluster.wipe(wiped!);
    await reach(until, 'a lost slot on the other node', () => cluster.faults.has(other!.id, ['damage'], 0));
    expect(wiped!.server?.status.ready()).toBe(true);
  });
  expect(violation).toBeUndefined();
  expect(faults.lostSlots).toBeGreaterThan(0);
});
