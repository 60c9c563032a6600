/** All changes of the master, on fast and slow disks. This varies `handovers.heavy.test.ts`. */
import { describe, expect, test } from 'vitest';
import { LAST_RELEASE } from '../../../bench/support/releases.js';
import { HandoverDrill } from '../../support/drills/handovers.js';
import { requireTools } from '../../support/tools.js';

requireTools('redis-packages', 'tar');

/** A master that fails leaves the writes of Redis clients in doubt. */
const IN_DOUBT = /^(repeated|lost): (?!quoin)|Command aborted/;

describe.each([1, 50])('with syncs of %i ms', (syncMs) => {
  test('a rolling restart, a move of default and the removal of the master harm no client', async () => {
    const drill = await HandoverDrill.open(syncMs);
    await drill.restart(...(await drill.listNodes()));
    await drill.expectNoHarm('the rolling restart');
    await drill.moveDefault();
    await drill.expectNoHarm('the move');
    await drill.removeMaster();
    await drill.expectNoHarm('the removal');
  });

  test.each(['begins', 'ends'])('an upgrade that %s with the master harms no client', async (order) => {
    const drill = await HandoverDrill.open(syncMs, LAST_RELEASE);
    const nodes = await drill.listNodes();
    await drill.restart(...(order === 'begins' ? nodes : nodes.toReversed()));
    await drill.expectNoHarm('the upgrade');
  });

  test('all clients leave a master that is killed or hangs, and its return harms none', async () => {
    const drill = await HandoverDrill.open(syncMs);
    for (const signal of ['SIGKILL', 'SIGSTOP'] as const) {
      const [away, back] = await drill.failMaster(signal);
      expect(
        away.harm.filter((line) => !IN_DOUBT.test(line)),
        signal,
      ).toEqual([]);
      expect(back.harm, `the return after ${signal}`).toEqual([]);
    }
  });
});
