/**
 * Two data nodes and a log replica in real processes, of which any one dies under load: no acknowledged write is missing.
 * It varies `test/sim/log-replicas.test.ts` and `test/recovery/log-repair.virtual.test.ts`.
 */
import { rmSync } from 'node:fs';
import { test } from 'vitest';
import { withFleet } from '../../support/processes/fleet.js';
import { RecordedLoad } from '../../support/recorded-load.js';

/** It coordinates too, so that clients of all three go on. */
const ROLES = { n3: ['log', 'coordinator'] };

test('two data nodes and a log replica survive the death of any one, and the loss of a disk', async () => {
  await withFleet({ hasElections: true, keys: 'spread', roles: ROLES }, async (fleet) => {
    const load = await RecordedLoad.start(fleet, '1');
    try {
      for (const id of ['n3', 'n1', 'n2']) {
        await load.untilWritesFlow();
        await fleet.kill(id);
        await load.untilWritesFlow();
        if (id === 'n2') break;
        fleet.startNode(id);
        await fleet.untilReady();
      }
      // What was written without n2 is now on n1, which loses its disk, and in the log of n3.
      await fleet.kill('n1');
      rmSync(fleet.node('n1').dataDirectory, { recursive: true });
      fleet.startNode('n2');
      await load.untilWritesFlow();
      fleet.startNode('n1');
      await fleet.untilReady();
      await load.untilWritesFlow();
    } finally {
      await load.stop();
    }
    await load.check();
    // A log replica may win an election, and then hands over.
    for (const group of (await fleet.findTags('led')).keys())
      await fleet.leaderOf(group, 'n1', (leader) => leader !== 'n3');
  });
});
