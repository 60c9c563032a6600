/** The master changes as planned under ioredis, node-redis, BullMQ and `quoin/client`. `handovers.campaign.test.ts` has all events. */
import { test } from 'vitest';
import { HandoverDrill } from '../../support/drills/handovers.js';
import { requireTools } from '../../support/tools.js';

requireTools('redis-packages');

test('with syncs of 50 ms, a move of default and a restart of the master harm no client', async () => {
  const drill = await HandoverDrill.open(50);
  await drill.moveDefault();
  await drill.expectNoHarm('the move');
  const [master] = await drill.listNodes();
  await drill.restart(master);
  await drill.expectNoHarm('the restart');
});
