/** `quoin restart` and `quoin cluster status --without` on clusters of `quoin up`, while clients work. */
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { expectFailure, type Outcome, quoin } from '../../cli/memory-io.js';
import { campaignTest } from '../../support/campaign-test.js';
import { variants } from '../../support/effort.js';
import { connect } from '../../support/processes/applications.js';
import { TIMEOUT_MS } from '../../support/processes/fleet.js';
import { QuoinCluster } from '../../support/processes/local-cluster.js';
import { SteadyClients } from '../../support/processes/steady-clients.js';

/** A stalled replica must not fail a call. A request that is lost still does. */
const SLOW_REPLICAS = ['--set', 'quorum.timeout=10s'];

const restart = ({ nodes }: QuoinCluster, ...words: readonly string[]): Promise<Outcome> =>
  quoin(['restart', '--dir', dirname(nodes[0]!.dir), ...words]);

/** The exit code and the last line of the check. */
async function without({ nodes }: QuoinCluster, id: string): Promise<string> {
  const url = nodes.map(({ resp }) => `redis://${resp}`).join(',');
  const { code, out, err } = await quoin(['cluster', 'status', '--url', url, '--check', '--without', id]);
  return `${code} ${(out + err).trim().split('\n').at(-1)}`;
}

/** Each check asks all nodes, so the pauses leave the processors to them. */
const pollWithout = (cluster: QuoinCluster, id: string) =>
  expect.poll(() => without(cluster, id), { timeout: TIMEOUT_MS, interval: 500 });

async function startClients({ nodes }: QuoinCluster, buckets: readonly string[]): Promise<SteadyClients> {
  const clients = new SteadyClients({ nodes, buckets, connect });
  onTestFinished(() => clients.close());
  await clients.untilAllWork();
  return clients;
}

const pidsOf = (cluster: QuoinCluster): Promise<number[]> =>
  Promise.all(cluster.nodes.map((node) => cluster.fetchPid(node)));

describe('a cluster of three nodes', () => {
  let cluster: QuoinCluster;
  beforeAll(async () => {
    cluster = await QuoinCluster.start({ args: SLOW_REPLICAS });
  });
  afterAll(() => cluster?.stop());

  test('is restarted node by node, and no call fails', async () => {
    const clients = await startClients(cluster, ['default', 'mencius', 'primary', 'quorum']);
    clients.count('default');
    const restarting = restart(cluster, '--json');
    expect((await restart(cluster)).err).toContain('another quoin restart');
    const { out, err } = await restarting;
    expect(err).toBe('');
    await clients.check();
    const pids = await pidsOf(cluster);
    expect(JSON.parse(out)).toEqual({
      restarted: cluster.nodes.map(({ id }, index) => ({ id, pid: pids[index] })),
    });
    expect(cluster.nodes.filter(({ pid }) => pids.includes(pid))).toEqual([]);
  });

  test('status --without allows one node to go down, but not two', async () => {
    await pollWithout(cluster, 'n2').toBe('0 n2 may be taken down');
    expect(await without(cluster, 'n1,n2')).toMatch(/^1 n1 and n2 must not be taken down: .*no majority/);
    expect(await without(cluster, 'n9')).toMatch(/^1 quoin: NOT_FOUND: /);
    expectFailure(await restart(cluster, 'n9'), 2, 'USAGE');
  });

  test('stops its rolling restart when a node fails to start, and can restart that node later', async () => {
    const path = `${cluster.node('n2').dir}.yaml`;
    const configuration = readFileSync(path);
    const [first, , third] = await pidsOf(cluster);
    appendFileSync(path, 'colour: blue\n');
    const failed = await restart(cluster, 'n2', 'n3');
    expectFailure(failed, 1, 'CONFIG_INVALID');
    expect(failed.err).toMatch(/node n2 ended before it was ready: .*colour/);
    expect((await restart(cluster, 'n1')).err).toContain('n1 is not stopped while n2 is down');
    await pollWithout(cluster, 'n1').toMatch(/^1 n1 must not be taken down: n2 is down; .*no majority/);

    writeFileSync(path, configuration);
    expect(await restart(cluster, 'n2')).toMatchObject({ code: 0, out: 'n2 is ready again\n' });
    expect(await pidsOf(cluster)).toEqual([first, expect.any(Number), third]);
  });
});

// This varies the rolling restart above.
campaignTest('the primary of a shard with one replica hands over before it stops', async () => {
  const cluster = await QuoinCluster.start({ nodes: 2, args: ['--preset', 'simple'] });
  onTestFinished(() => cluster.stop());
  const [primary, replica] = cluster.nodes.map(({ id }) => id) as [string, string];
  await pollWithout(cluster, replica).toBe(`0 ${replica} may be taken down`);
  await pollWithout(cluster, primary).toContain(`\`quoin cluster failover shard0 --to ${replica}\``);
  const clients = await startClients(cluster, ['default']);
  expect((await restart(cluster, primary)).err).toBe('');
  await clients.check();
  await pollWithout(cluster, primary).toBe(`0 ${primary} may be taken down`);
  // This built-in bucket waits for a replica.
  await fetch(`http://${cluster.node(primary).http}/v1/kv/primary/key`, { method: 'PUT', body: 'value' });
  await pollWithout(cluster, primary).toMatch(/^1 .*: bucket primary would be read-only$/);
});

const OTHERS = [
  { preset: 'chord', nodes: 4 },
  { preset: 'simple', nodes: 4 },
  { preset: 'mencius', nodes: 3 },
];

for (const { preset, nodes } of variants(OTHERS, 0))
  test(`a cluster of the preset ${preset} is restarted, and no call fails`, async () => {
    const cluster = await QuoinCluster.start({ nodes, args: ['--preset', preset, ...SLOW_REPLICAS] });
    onTestFinished(() => cluster.stop());
    // Otherwise a read in a ring need not find the latest write.
    if (preset === 'chord') await cluster.changeBucket('default', { r: 2, w: 2, firstFound: false });
    const clients = await startClients(cluster, ['default']);
    expect((await restart(cluster)).err).toBe('');
    await clients.check();
  });
