/**
 * The limits that need a cluster which takes too long to form: one of very many nodes. The probed node
 * gets the first map of such a cluster, as if it had crashed right after the formation. It is the only storage node.
 */
import { expect, onTestFinished } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { THIS_RELEASE } from '../../../src/base/levels.js';
import { firstMap } from '../../../src/cluster/formation.js';
import { KnownMap } from '../../../src/cluster/known-map.js';
import type { NodeDescription } from '../../../src/cluster/map.js';
import { defaultConfiguration } from '../../../src/config/index.js';
import { realEnv } from '../../../src/env/real/index.js';
import { openIdentity } from '../../../src/node/directory/identity.js';
import { SPREAD_BUCKET } from '../../support/nodes/nodes.js';
import { TIMEOUT_MS } from '../../support/processes/fleet.js';
import { ProbedNode } from './probed-node.js';
import { type ByLimit, times } from './probes.js';

const HEAP_MB = 256;
const SETTINGS = ['cluster.raiseLevelAfter=never', 'storage.checkpointInterval=1s'];

/** The absent nodes have the ports of the fleet's last node, which does not run. */
async function startInCluster(absentNodes: number): Promise<ProbedNode> {
  const roles = { n2: ['coordinator'], n3: ['coordinator'] };
  const node = await ProbedNode.prepare(HEAP_MB, {
    nodes: 4,
    hasElections: true,
    cluster: { join: [] },
    roles,
  });
  onTestFinished(() => node.fleet.stop());
  // The node prepares its directory, and waits for a second founder.
  const founder = node.fleet.startNode('n1', {
    words: ['--set', `cluster.join=${node.description.grpc},${node.fleet.node('n4').grpc}`],
  });
  await waitFor('the first start', TIMEOUT_MS, () => founder.stdout.includes('ready') || undefined);
  await node.fleet.kill('n1');
  const env = realEnv();
  const { dataDirectory } = node.description;
  const clusterName = defaultConfiguration().cluster.name;
  const { incarnation } = openIdentity(env, dataDirectory, 'n1', clusterName);
  const describe = (id: string, { resp, http, grpc } = node.description): NodeDescription => ({
    ...{ id, resp, http, grpc, incarnation, zone: '', weight: 1 },
    roles: id === 'n1' ? ['storage', 'coordinator'] : ['coordinator'],
    release: THIS_RELEASE,
  });
  const nodes = [
    describe('n1'),
    ...times(absentNodes, (index) => describe(`absent-${index}`, node.fleet.node('n4'))),
  ];
  const map = firstMap({
    clusterName,
    nodes,
    replicas: 1,
    placement: 'balanced',
    buckets: [{ ...SPREAD_BUCKET, engine: 'lmdb' }],
  });
  new KnownMap(env.disk, dataDirectory).storeFirst(map);
  await node.start(...SETTINGS);
  return node;
}

async function restart(node: ProbedNode): Promise<void> {
  await node.crashAfterCheckpoint();
  await node.start(...SETTINGS);
}

export const CLUSTER_PROBES: ByLimit<(limit: number) => Promise<void>> = {
  async maxNodes(limit) {
    const node = await startInCluster(limit - 2);
    const { fleet } = node;
    const words = ['--join', node.description.grpc];
    const countNodes = async () => ((await node.http('/v1/nodes')) as { nodes: unknown[] }).nodes.length;
    fleet.startNode('n2', { words });
    await waitFor('the last node', TIMEOUT_MS, async () => (await countNodes()) === limit || undefined, 200);
    await node.send(['SET', 'key', 'v']);
    await fleet.kill('n2');
    await restart(node);
    const rejected = fleet.startNode('n3', { words });
    await rejected.end();
    expect(rejected.stdout + rejected.stderr).toContain(`at most ${limit} nodes`);
    expect([await countNodes(), String(await node.send(['GET', 'key']))]).toEqual([limit, 'v']);
  },
};
