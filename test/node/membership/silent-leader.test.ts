/** How soon writes continue when leaders fall silent and no connection breaks. */
import { expect, test } from 'vitest';
import { NodeWorld } from '../../support/nodes/nodes.js';

/** This is far too long to explain how soon writes continue. */
const ELECTION_TIMEOUT_MS = 5000;

test.each([
  {
    fault: 'is paused',
    nodes: 3,
    inject: (world: NodeWorld) => world.machines[0]!.process!.pauseUntil(world.scheduler.nowMs + 60_000),
  },
  {
    fault: 'is cut off with a follower',
    nodes: 5,
    inject: (world: NodeWorld) => world.separate([0, 1], [2, 3, 4]),
  },
])('writes wait much less than an election timeout for a leader that $fault', async ({ nodes, inject }) => {
  const world = new NodeWorld('silent leader', nodes, { keys: 'spread' });
  const witness = (await world.startAll({ replicas: nodes, electionTimeoutMs: ELECTION_TIMEOUT_MS }))[2]!;
  const writeToAllGroups = async (): Promise<void> => {
    for (let key = 0; key < 30; key++) expect(await world.run(witness, ['SET', key, 'x'])).toBe('+OK');
  };
  await writeToAllGroups();
  const startedAtMs = world.scheduler.nowMs;
  inject(world);
  await writeToAllGroups();
  const waitedMs = world.scheduler.nowMs - startedAtMs;
  // A shorter wait would mean that the silent node led none of the keys.
  expect(waitedMs).toBeGreaterThan(300);
  expect(waitedMs).toBeLessThan(ELECTION_TIMEOUT_MS / 4);
});
