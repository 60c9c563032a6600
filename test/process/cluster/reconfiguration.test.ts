/** A cluster whose nodes start again with more replicas, one after the other, while clients write and nodes are killed. */
import { expect, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { TIMEOUT_MS, withFleet } from '../../support/processes/fleet.js';
import { RecordedLoad } from '../../support/recorded-load.js';

const MORE = { words: ['--set', 'cluster.replicas=3'] };

test('gets the replicas that all its nodes are configured with, and loses nothing', {
  timeout: 3 * TIMEOUT_MS,
}, async () => {
  await withFleet({ keys: 'spread', hasElections: true, cluster: { replicas: 1 } }, async (fleet) => {
    const load = await RecordedLoad.start(fleet, 'more replicas');
    const restart = async (id: string): Promise<void> => {
      await load.untilWritesFlow();
      load.nextRound();
      await fleet.kill(id);
      fleet.startNode(id, MORE);
      await fleet.untilReady();
    };
    const sizes = async (): Promise<number[]> =>
      (await fleet.groups('n1')).filter(({ id }) => id !== 0).map(({ members }) => members.length);
    await restart('n1');
    await restart('n2');
    expect(await sizes()).toEqual([1, 1, 1]);
    await restart('n3');
    await waitFor('the groups to grow', TIMEOUT_MS, async () =>
      (await sizes()).every((size) => size === 3) ? true : undefined,
    );
    // The restart may happen while the node's data is being copied.
    await restart('n2');
    await load.untilWritesFlow();
    await load.stop();
    await waitFor('every node to have every group', TIMEOUT_MS, async () => {
      const views = await Promise.all(fleet.nodes.map(({ id }) => fleet.groups(id)));
      return views.flat().every(({ local }) => local !== null) ? true : undefined;
    });
    await fleet.untilReady();
    await load.check();
  });
});
