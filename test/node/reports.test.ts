/** One node requests reports from all others. */
import { expect, test } from 'vitest';
import { LIMITS } from '../../src/base/limits.js';
import type { Node } from '../../src/node/node.js';
import { NodeWorld } from '../support/nodes/nodes.js';

/** Each node echoes the request and adds its name. */
async function startReporting(world: NodeWorld): Promise<readonly Node[]> {
  const nodes = await world.startAll();
  for (const { id, status } of nodes) status.reports.write = (about) => `${about} ${id}`;
  return nodes;
}

test('a node gets the reports of all others, of any size', async () => {
  const world = new NodeWorld('reports', 3);
  const [first] = await startReporting(world);
  for (const about of ['status', 'x'.repeat(LIMITS.maxFrameBytes + 1)]) {
    const reports = await world.settled(first!.status.reports.queryAll(about));
    expect([...reports].toSorted()).toEqual([
      ['n2', `${about} n2`],
      ['n3', `${about} n3`],
    ]);
  }
});

test('a node that is gone or hangs is not awaited for long', async () => {
  const world = new NodeWorld('late reports', 3);
  const [first] = await startReporting(world);
  world.machines[1]!.process!.busyUntilMs = world.scheduler.nowMs + 60_000;
  const asked = first!.status.reports.queryAll('status');
  world.crash(2);
  expect((await world.settled(asked)).size).toBe(0);
});
