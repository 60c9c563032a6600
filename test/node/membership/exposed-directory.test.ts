/** A member of a cluster below level 6 does not start if protected mode would lock its clients out. */
import { describe, expect, test } from 'vitest';
import { newUser } from '../../../src/access/user.js';
import { THIS_RELEASE } from '../../../src/base/levels.js';
import type { Node } from '../../../src/node/node.js';
import { NodeWorld, type StartOptions } from '../../support/nodes/nodes.js';
import { ADMINISTRATOR } from '../../support/users.js';

const EARLIER = { ...THIS_RELEASE, version: '0.9.0', highestLevel: 5 };

describe.each(['managed', 'chord'] as const)('an open cluster of the topology %s', (topology) => {
  async function startWorld(release = EARLIER) {
    const world = new NodeWorld(`exposed ${topology}`, 3);
    const [first] = await world.startAll({ topology, release });
    await world.pass(1000);
    /** Resolves with the error of the third node's start, or with undefined once it serves. */
    const restart = async (options: StartOptions = {}): Promise<Error | undefined> => {
      world.crash(2, 'keep');
      world.failures.delete(2);
      const node: Node = await world.start(2, { topology, servesClients: true, ...options });
      await world.until(
        'the start is decided',
        () => world.failures.has(2) || node.status.state().phase === 'serving',
      );
      return world.failures.get(2);
    };
    return { world, first: first!, restart };
  }

  test('refuses each start of an upgraded member, until its peers show that default is closed', async () => {
    const { world, first, restart } = await startWorld();
    const refusal = { code: 'CONFIG_INVALID', message: expect.stringContaining('protected mode') };
    expect(await restart()).toMatchObject(refusal);
    expect(await restart()).toMatchObject(refusal);
    await world.pass(5000);
    await world.settled(first.admin.users.set({ ...ADMINISTRATOR, revision: 0 }));
    await world.settled(first.admin.users.set(newUser('default')));
    await world.pass(1000);
    expect(await restart()).toBeUndefined();
  });

  test('lets an upgraded member start in a trusted network', async () => {
    const { restart } = await startWorld();
    expect(await restart({ trustedNetwork: true })).toBeUndefined();
  });

  test('lets a member start if this release has founded the cluster', async () => {
    const { restart } = await startWorld(THIS_RELEASE);
    expect(await restart()).toBeUndefined();
  });
});
