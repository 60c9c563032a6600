/** A cluster is reached through a tunnel, while another one listens at the addresses that it advertises. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { fetchRoutedTargets } from '../../../bench/load/routes.js';
import { freeBasePort } from '../../../bench/support/ports.js';
import { startHttpServer } from '../../../src/api/http/index.js';
import { startRespServer } from '../../../src/api/resp/server.js';
import { splitAddress } from '../../../src/base/network/address.js';
import { withCluster, withCommands } from '../../../src/cli/connection.js';
import { withConnections } from '../../../src/cli/redis/connection.js';
import { findQuoin } from '../../../src/cli/redis/servers.js';
import { connect } from '../../../src/client/index.js';
import { startProxy } from '../../../src/proxy/server.js';
import { FakeNodes, StepClock } from '../../proxy/fake-network.js';
import { createFakeCluster, type FakeNode, setAddresses } from '../../support/fakes/fake-node.js';
import { useLoopTime } from '../../support/fakes/loop-time.js';
import { expectFailure, MemoryIo, quoin } from '../memory-io.js';

const KEYS = [...'abcdef'];

async function listen(node: FakeNode) {
  const port = await freeBasePort([0, 1000]);
  const resp = await startRespServer({ node, address: `127.0.0.1:${port}` });
  const http = await startHttpServer({ node, address: `127.0.0.1:${port + 1000}` });
  let closing: Promise<unknown> | undefined;
  const close = async (): Promise<void> => {
    closing ??= Promise.all([resp.close(), http.close()]);
    await closing;
  };
  onTestFinished(close);
  return { resp: resp.address, http: http.address, close };
}

function advertise(nodes: readonly FakeNode[], servers: readonly { resp: string; http: string }[]): void {
  setAddresses(
    nodes,
    servers.map(({ resp }) => resp),
    servers.map(({ http }) => http),
  );
}

async function startFakeCluster(clusterId: string) {
  const nodes = createFakeCluster(3);
  const servers = [];
  for (const node of nodes) {
    node.clusterId = clusterId;
    node.recording = true;
    servers.push(await listen(node));
  }
  advertise(nodes, servers);
  return { nodes, servers, countRequests: () => nodes.map(({ requests }) => requests.length) };
}

describe.each([
  ['another cluster', 'local', true],
  ['another cluster whose first node is down', 'local', false],
  ['a copy of the cluster', 'remote', true],
])('beside %s', (_name, localId, isFirstUp) => {
  async function startBoth() {
    useLoopTime();
    const remote = await startFakeCluster('remote');
    const local = await startFakeCluster(localId);
    advertise(remote.nodes, local.servers);
    if (!isFirstUp) await local.servers[0]!.close();
    const tunnel = remote.servers[0]!;
    return { remote, local, tunnel, url: `redis://${tunnel.resp}` };
  }

  test('commands and clients change keys only behind the tunnel', async () => {
    const { local, tunnel } = await startBoth();
    for (const url of [`redis://${tunnel.resp}`, `http://${tunnel.http}`]) {
      const client = connect({ nodes: [url] });
      onTestFinished(() => client.close());
      for (const key of KEYS) await client.bucket().set(key, 'value');
      expect(await quoin(['del', ...KEYS, '--url', url])).toMatchObject({ code: 0, out: '6\n' });
    }
    expect(local.countRequests()).toEqual([0, 0, 0]);
  });

  test('the status has nothing of the local nodes, and they are neither compacted nor loaded', async () => {
    const { local, tunnel, url } = await startBoth();
    for (const node of local.nodes) node.phase = { phase: 'stopping', reason: 'a local node' };
    const status = await quoin(['cluster', 'status', '--json', '--url', url]);
    expect(status).toMatchObject({ code: 0, out: expect.not.stringContaining('a local node') });
    expectFailure(await quoin(['compact', 'n2', '--url', url]), 1, 'UNREACHABLE');
    await expect(fetchRoutedTargets(splitAddress(tunnel.resp), 'members')).rejects.toMatchObject({
      code: 'UNREACHABLE',
    });
  });

  test('requests over HTTP, over the Redis protocol and of an import fail when the tunnel drops', async () => {
    const { local, tunnel, url } = await startBoth();
    const [options, io] = [{ url, timeout: 500 }, new MemoryIo()];
    const outcomes = await withCluster(options, io, (cluster) =>
      withCommands(options, io, (commands) =>
        withConnections(options.timeout, async (connections) => {
          const importing = connections.open(await findQuoin(options, io, connections));
          await tunnel.close();
          return await Promise.allSettled([
            cluster.bucket('default').get('a'),
            commands.read('GET', 'a'),
            importing.call('0', 'SET', 'a', 'b'),
          ]);
        }),
      ),
    );
    expect(outcomes.map(({ status }) => status)).toEqual(['rejected', 'rejected', 'rejected']);
    expect(local.countRequests()).toEqual([0, 0, 0]);
  });

  test('a command goes on through a second tunnel', async () => {
    const { remote, local, tunnel, url } = await startBoth();
    const options = { url: `${url},redis://${remote.servers[2]!.resp}`, timeout: 15_000 };
    await withCluster(options, new MemoryIo(), async (cluster) => {
      await tunnel.close();
      await cluster.bucket('default').set('a', 'b');
    });
    expect([remote.countRequests(), local.countRequests()]).toEqual([
      [0, 0, 1],
      [0, 0, 0],
    ]);
  });
});

test('a command stays at a local proxy while that answers, and then fails over', async () => {
  useLoopTime();
  const { nodes, countRequests } = await startFakeCluster('only');
  const proxy = await listen(nodes[0]!);
  await withCluster({ url: `http://${proxy.http}`, timeout: 15_000 }, new MemoryIo(), async (cluster) => {
    for (const key of KEYS) await cluster.bucket('default').set(key, 'value');
    await proxy.close();
    for (const key of KEYS) await cluster.bucket('default').get(key);
  });
  expect(countRequests()).toEqual([6, 6, 0]);
});

test('the redirect of a proxy is not followed into another cluster', async () => {
  useLoopTime();
  const { nodes, servers, countRequests } = await startFakeCluster('remote');
  const clock = new StepClock();
  const network = new FakeNodes(clock);
  const { resp, http } = servers[0]!;
  network.health.set(http, 'ready');
  network.views.set(http, {
    clusterId: 'remote',
    epoch: 1,
    coordinators: [{ id: 'n1', resp, http, grpc: '' }],
  });
  const proxy = await startProxy({
    listen: { host: '127.0.0.1', port: 0 },
    seeds: [http],
    network,
    scheme: 'http',
    clock,
  });
  onTestFinished(() => proxy.close());
  await clock.advance(1);
  const url = `http://127.0.0.1:${proxy.port}`;
  expect(await quoin(['del', 'a', '--url', url])).toMatchObject({ code: 0 });
  nodes[0]!.clusterId = 'local';
  expectFailure(await quoin(['del', 'a', '--url', url]), 1, 'UNREACHABLE');
  const client = connect({ nodes: [url], timeoutMs: 500 });
  onTestFinished(() => client.close());
  await expect(client.bucket().get('a')).rejects.toThrow('another cluster');
  expect(countRequests()).toEqual([1, 0, 0]);
});
