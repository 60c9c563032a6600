/** A cluster shrinks and grows while all workloads run. */
import { expect, test } from 'vitest';
import { Drill } from '../../support/drills/drill.js';
import { IS_CAMPAIGN, variants } from '../../support/effort.js';
import { TIMEOUT_MS } from '../../support/processes/fleet.js';

const POLLING = { timeout: TIMEOUT_MS, interval: 1000 };
// A node of little weight has few slots to migrate.
const settings = ['node.weight=0.02'];
const drill = new Drill({
  buckets: variants(['default', 'raft', 'mencius', 'quorum'], 2),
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
    if (IS_CAMPAIGN) await drill.kill('n2');
  }));
