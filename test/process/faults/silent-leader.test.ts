/**
 * A leader that is paused breaks no connection: the others must notice its silence, long before the election time-out, which is
 * far too long here to explain how soon writes continue.
 */
import { expect, test } from 'vitest';
import { type Fleet, portOf, withFleet } from '../../support/processes/fleet.js';
import { connectRealClient } from '../../support/processes/real-clients.js';

const ELECTION_TIMEOUT_MS = 5000;
/** Several attempts, because on a busy machine two nodes may campaign at once and then wait for the timeout. */
const KEYS = ['a', 'b', 'c'];

/** Pauses the node that leads a key's group; returns how long a write to the key takes then. */
async function waitForPausedLeader(fleet: Fleet, key: string): Promise<number> {
  const leader = await fleet.leaderOf(await fleet.findGroup(key), 'n1');
  const witness = fleet.nodes.find(({ id }) => id !== leader)!;
  const client = await connectRealClient('node-redis', portOf(witness.resp));
  expect(await client.call('SET', key, 'before')).toBe('OK');
  fleet.process(leader).signal('SIGSTOP');
  try {
    const pausedAtMs = performance.now();
    expect(await client.call('SET', key, 'meanwhile')).toBe('OK');
    return performance.now() - pausedAtMs;
  } finally {
    fleet.process(leader).signal('SIGCONT');
    client.close();
  }
}

test('writes wait for a paused leader much shorter than an election time-out', async () => {
  const cluster = { electionTimeout: `${ELECTION_TIMEOUT_MS}ms`, leaderSilence: '400ms' };
  await withFleet({ cluster }, async (fleet) => {
    const waitsMs: number[] = [];
    for (const key of KEYS) {
      waitsMs.push(await waitForPausedLeader(fleet, key));
      if (waitsMs.at(-1)! < ELECTION_TIMEOUT_MS / 2) break;
      await fleet.untilReady();
    }
    expect(Math.min(...waitsMs)).toBeLessThan(ELECTION_TIMEOUT_MS / 2);
    // Nodes that stop cleanly, all at once, wait for another leader.
    await fleet.kill(...fleet.nodes.map(({ id }) => id));
  });
});
