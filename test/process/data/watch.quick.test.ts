/** WATCH on real nodes: a transaction's watched keys stay valid across a change of leader. */
import { expect, test } from 'vitest';
import { leaderOfKey, type QuoinCluster } from '../../support/processes/local-cluster.js';
import { beforeAllWithCluster } from '../../support/processes/shared-cluster.js';
import { RespSocket } from '../../support/resp-socket.js';

let cluster: QuoinCluster;

beforeAllWithCluster((shared) => {
  cluster = shared;
});

test('WATCH on a key that was created and deleted aborts EXEC, also after the leader dies', async () => {
  const leader = await leaderOfKey(cluster, 'lock');
  const witness = cluster.nodes.find((node) => node !== leader)!;
  const [touched, untouched, other] = await Promise.all(
    [0, 1, 2].map(() => RespSocket.connect(witness.resp)),
  );
  try {
    await touched!.command('WATCH', 'lock');
    await other!.command('SET', 'lock', 'mine');
    await other!.command('DEL', 'lock');
    await untouched!.command('WATCH', 'lock');
    await cluster.kill(leader);
    await expect.poll(() => leaderOfKey(cluster, 'lock', witness.id)).not.toBe(leader);
    for (const [client, outcome] of [
      [touched!, null],
      [untouched!, ['OK']],
    ] as const) {
      await client.command('MULTI');
      await client.command('SET', 'lock', 'taken');
      expect(await client.command('EXEC')).toEqual(outcome);
    }
  } finally {
    for (const client of [touched, untouched, other]) client?.close();
  }
});
