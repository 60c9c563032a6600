/** A client whose only address is a forwarded Redis port. `test/process/cluster/one-port.test.ts` has real nodes. */
import { once } from 'node:events';
import { type AddressInfo, createServer, connect as dial, type Socket } from 'node:net';
import { pipeline } from 'node:stream';
import { expect, onTestFinished, test, vi } from 'vitest';
import { startHttpServer } from '../../../src/api/http/index.js';
import { startRespServer } from '../../../src/api/resp/server.js';
import { splitAddress } from '../../../src/base/network/address.js';
import { compactNode } from '../../../src/cli/compact/serving-node.js';
import { withCluster } from '../../../src/cli/connection.js';
import { connect } from '../../../src/client/index.js';
import { MemoryIo, quoin } from '../../cli/memory-io.js';
import { createFakeCluster, FakeNode, setAddresses } from '../../support/fakes/fake-node.js';
import { useLoopTime } from '../../support/fakes/loop-time.js';

const POLL = { timeout: 20_000 };

async function serve(node: FakeNode, isShared = true) {
  const address = '127.0.0.1:0';
  const http = await startHttpServer({ node, address });
  const serveHttp = (socket: Socket): void => http.admit(socket, { isLocal: false });
  const resp = await startRespServer({ node, address, serveHttp: isShared ? serveHttp : undefined });
  onTestFinished(async () => void (await Promise.all([resp.close(), http.close()])));
  return { resp: resp.address, http: http.address, admit: (socket: Socket) => resp.admit(socket) };
}

/** Forwards each connection to the next of its targets. Without a target it accepts connections and stays silent. */
async function forward(...targets: string[]) {
  const sockets: Socket[] = [];
  const server = createServer((socket) => {
    const target = targets[sockets.length % targets.length];
    sockets.push(socket.on('error', () => undefined).resume());
    if (target !== undefined) pipeline(socket, dial(splitAddress(target)), socket, () => undefined);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const drop = (): void => {
    for (const socket of sockets) socket.destroy();
  };
  const close = (): void => {
    server.close();
    drop();
  };
  onTestFinished(close);
  return { address: `127.0.0.1:${(server.address() as AddressInfo).port}`, targets, sockets, drop, close };
}

function open(address: string, timeoutMs = 30_000) {
  const client = connect({ nodes: [`redis://${address}`], timeoutMs, attemptTimeoutMs: timeoutMs });
  onTestFinished(() => client.close());
  return client;
}

async function startHidden(isShared = true) {
  const node = new FakeNode();
  const servers = await serve(node, isShared);
  const silent = await forward();
  setAddresses([node], [silent.address], [silent.address]);
  return { node, servers, silent, tunnel: await forward(servers.resp) };
}

test('unresponsive advertised addresses block no call, reconnect or close', async () => {
  const { node, tunnel, silent } = await startHidden();
  const client = open(tunnel.address);
  await client.bucket().set('k', 'v');
  await client.subscribe('news').ready();
  tunnel.drop();
  await expect.poll(() => client.publish('news', 'hello'), POLL).toBe(1);
  const isPipelined = async (): Promise<boolean> => {
    await client.bucket().get('k');
    return node.status.traffic.resp.reads.count > 0;
  };
  await expect.poll(isPipelined, POLL).toBe(true);
  client.close();
  await expect.poll(() => silent.sockets.every(({ closed }) => closed), POLL).toBe(true);
});

test.each([true, false])(
  'a node of another cluster that takes over the port gets no call (with HTTP: %s)',
  async (isShared) => {
    useLoopTime();
    const { tunnel } = await startHidden();
    const local = new FakeNode();
    local.clusterId = 'local';
    local.recording = true;
    const { resp, http } = await serve(local, isShared);
    setAddresses([local], [resp], [http]);
    const client = open(tunnel.address, 1000);
    await client.bucket().set('k', 'v');
    tunnel.targets[0] = resp;
    tunnel.drop();
    await expect.poll(() => tunnel.sockets.every(({ closed }) => closed), POLL).toBe(true);
    await expect(client.bucket().delete('k')).rejects.toThrow('now belongs to another cluster');
    await expect(client.publish('news', 'hello')).rejects.toThrow('another cluster');
    expect(local.requests).toEqual([]);
  },
);

test('a node that is reached directly may be created again, with a warning', async () => {
  useLoopTime();
  const warning = vi.spyOn(process, 'emitWarning').mockImplementation(() => undefined);
  onTestFinished(() => warning.mockRestore());
  const node = new FakeNode();
  const { resp, http } = await serve(node);
  setAddresses([node], [resp], [http]);
  const client = open(resp, 1000);
  await client.bucket().set('k', 'v');
  node.clusterId = 'new';
  await client.bucket().set('large', Buffer.alloc(100_000));
  await expect(client.publish('news', 'hello')).rejects.toThrow('another cluster');
  expect(JSON.stringify(warning.mock.calls)).toContain('now belongs to another cluster');
});

test('without a password, a bucket is created through the tunnel, but dropped only at the HTTP port', async () => {
  const { node, servers, silent, tunnel } = await startHidden();
  silent.close();
  await open(tunnel.address).createBucket({ name: 'b' });
  const drop = () => quoin(['bucket', 'drop', 'b', '--yes', '--url', tunnel.address]);
  expect((await drop()).err).toContain('needs a user with a password');
  setAddresses([node], [servers.resp], [servers.http]);
  await drop();
  expect(node.data.bucketByName('b')).toBeUndefined();
});

test.each(['silent', 'closed'])('the error names the HTTP port when it is needed and %s', async (state) => {
  useLoopTime();
  const { silent, tunnel } = await startHidden(false);
  if (state === 'closed') silent.close();
  await expect(open(tunnel.address, 500).bucket().set('k', 'v')).rejects.toThrow(
    `its HTTP port (${silent.address})`,
  );
});

test('clients of a load balancer use an HTTP port if the next node serves no HTTP on its Redis port', async () => {
  const nodes = createFakeCluster(2);
  const [shared, separate] = [await serve(nodes[0]!), await serve(nodes[1]!, false)];
  setAddresses(nodes, [shared.resp, separate.resp], [shared.http, separate.http]);
  const targets = [shared];
  // Like a Service of Kubernetes, this hands a node the client's own connection.
  const service = createServer({ pauseOnConnect: true }, (socket) =>
    (targets.pop() ?? separate).admit(socket),
  );
  await once(service.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void service.close());
  const balancer = await forward(shared.resp, separate.resp);
  for (const url of [balancer.address, `127.0.0.1:${(service.address() as AddressInfo).port}`])
    expect(await withCluster({ url, timeout: 15_000 }, new MemoryIo(), async ({ address }) => address)).toBe(
      shared.http,
    );
});

test('without a password, compaction needs the forwarded HTTP port of the node', async () => {
  const { node, servers, silent, tunnel } = await startHidden();
  silent.close();
  const { compactor } = node.admin;
  compactor.start = () => void Object.assign(compactor, { status: { state: 'done', afterBytes: 7 } });
  const compact = () =>
    withCluster({ url: tunnel.address, timeout: 15_000 }, new MemoryIo(), (cluster) =>
      compactNode(cluster, { id: node.id, http: node.status.self().http }, 15_000),
    );
  await expect(compact()).rejects.toThrow('needs a user with a password');
  // As with `docker -p`, the advertised port is open only on the typed host.
  setAddresses([node], [silent.address], [`127.0.0.2:${splitAddress(servers.http).port}`]);
  expect(await compact()).toMatchObject({ afterBytes: 7 });
});

test('`cluster discard-copy` reaches the named node, and needs --accept-loss', async () => {
  const { node, servers } = await startHidden();
  const discard = (...args: string[]) =>
    quoin(['cluster', 'discard-copy', ...args, '--url', `http://${servers.http}`]);
  expect((await discard(node.id)).err).toContain('CONDITION_FAILED');
  expect((await discard('n9', '--accept-loss')).err).toContain('has no node n9');
  expect((await discard(node.id, '--accept-loss')).out).toBe('n1 gives up its older keys of group 1\n');
});

test('a CLI command fails over to an advertised address when its load balancer stops', async () => {
  const { node, servers, tunnel } = await startHidden();
  setAddresses([node], [servers.resp], [servers.http]);
  await withCluster({ url: tunnel.address, timeout: 15_000 }, new MemoryIo(), async (cluster) => {
    await cluster.bucket('default').set('k', 'v');
    tunnel.close();
    expect(await cluster.bucket('default').getText('k')).toBe('v');
  });
});

test('a CLI command fails over to a second Redis address that the cluster advertises', async () => {
  const nodes = createFakeCluster(2);
  const tunnels = await Promise.all(nodes.map(async (node) => forward((await serve(node)).resp)));
  const addresses = tunnels.map(({ address }) => address);
  setAddresses(nodes, addresses, [(await forward()).address, (await forward()).address]);
  await withCluster({ url: addresses.join(), timeout: 15_000 }, new MemoryIo(), async (cluster) => {
    tunnels.find(({ address }) => address === cluster.address)!.close();
    expect(await cluster.bucket('default').get('k')).toBeUndefined();
  });
});
