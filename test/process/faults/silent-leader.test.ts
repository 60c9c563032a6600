/**
 * A leader that is paused breaks no connection, so the others must notice its silence. `test/node/membership/silent-leader.test.ts` proves in
 * virtual time that they do so long before the election timeout.
 */
import { expect, onTestFinished, test } from 'vitest';
import { portOf, withFleet } from '../../support/processes/fleet.js';
import { connectRealClient } from '../../support/processes/real-clients.js';

test('a write that was forwarded to a paused leader is acknowledged by the next one', async () => {
  await withFleet({ hasElections: true }, async (fleet) => {
    await fleet.untilPreferredLeaders();
    const leader = await fleet.leaderOf(await fleet.findGroup('key'), 'n1');
    const witness = fleet.nodes.find(({ id }) => id !== leader)!;
    const client = await connectRealClient('node-redis', portOf(witness.resp));
    onTestFinished(() => client.close());
    expect(await client.call('SET', 'key', 'before')).toBe('OK');
    await fleet.process(leader).pause();
    expect(await client.call('GETSET', 'key', 'meanwhile')).toBe('before');
  });
});
