/** All changes of the master, on fast and slow disks. This varies `handovers.heavy.test.ts`. */
import { describe, expect, test } from 'vitest';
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

  test('an upgrade from 0.8 that ends with the master harms no client', async () => {
    const drill = await HandoverDrill.open(syncMs, '0.8.0');
    await drill.restart(...(await drill.listNodes()).reverse());
    await drill.expectNoHarm('the upgrade');
  });

  test('after an upgrade from 0.8 that begins with the master, quoin/client and ioredis 6.2 still work', async () => {
    const drill = await HandoverDrill.open(syncMs, '0.8.0');
    await drill.restart(...(await drill.listNodes()));
    const { harm } = await drill.check();
    // The Sentinels of 0.8 announce at once, which can repeat writes and end older versions of ioredis.
    expect(harm.filter((line) => /^undone|^(repeated|failed): quoin|^ended: ioredis$/.test(line))).toEqual(
      [],
    );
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
