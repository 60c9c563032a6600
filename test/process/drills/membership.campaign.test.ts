/** A cluster shrinks and grows while all workloads run. This varies `cluster/rejoin.test.ts` and `programs/documented-examples.test.ts`. */
import { expect, test } from 'vitest';
import { Drill } from '../../support/drills/drill.js';
import { TIMEOUT_MS } from '../../support/processes/fleet.js';

const POLLING = { timeout: TIMEOUT_MS, interval: 1000 };
// A node of little weight has few slots to migrate.
const settings = ['node.weight=0.02'];
const drill = new Drill({
  buckets: ['default', 'raft', 'mencius', 'quorum'],
  settings: ({ id }) => (id === 'n2' ? settings : []),
});

async function countReplicas(): Promise<number[]> {
  const groups = await drill.fleet.groups('n1');
  return groups.filter(({ slots }) => slots.length > 0).map(({ members }) => members.length);
}

test('the other nodes serve while a node is removed and rejoins under its id', () =>
  drill.run({ nodes: ['n2'] }, async () => {
    await drill.hurry();
    await drill.quoin('cluster', 'remove', 'n2', '--yes');
    expect(await drill.fleet.process('n2').end()).toEqual({ code: 0, signal: null });
    drill.wipe('n2');
    settings.push(`cluster.join=${drill.fleet.node('n1').grpc}`);
    await drill.start('n2');
    await drill.untilAllWork();
    await expect.poll(countReplicas, POLLING).toEqual([3, 3, 3]);
    await expect.poll(() => drill.fleet.fetchJson('/v1/cluster/slots'), POLLING).toMatchObject({ moves: [] });
    await expect
      .poll(() => drill.quoin('cluster', 'status', '--check', '--without', 'n2'), POLLING)
      .toContain('may be taken down');
    await drill.kill('n2');
  }));
