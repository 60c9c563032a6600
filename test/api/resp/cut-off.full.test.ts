/** What Redis clients see of a node that has lost its peers, and of the nodes that remain. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import { splitAddress } from '../../../src/base/network/address.js';
import { defaultConfiguration } from '../../../src/config/types.js';
import type { Node } from '../../../src/node/node.js';
import { variants } from '../../support/effort.js';
import { SPREAD_BUCKET } from '../../support/nodes/nodes.js';
import { RespError, textOf } from '../../support/resp-socket.js';
import { openSimulatedCluster } from './simulated-cluster.js';

const { buckets } = defaultConfiguration();
const CUT_OFF = new RespError(
  'CLUSTERDOWN this node reaches no majority of the cluster; connect to another node',
);
/** Virtual time within which a node notices that it is cut off. */
const NOTICED_MS = 6000;
const FIND_MASTER = 'SENTINEL get-master-addr-by-name mymaster';

function toEndpoint(node: Node): string[] {
  const { host, port } = splitAddress(node.status.self().resp);
  return [host, String(port)];
}

test.each(['leader', 'follower'])('a %s that is cut off closes only what needs a majority', async (role) => {
  const { world, nodes, run, connect, cutOff, findLeader } = await openSimulatedCluster({ buckets });
  const node = nodes.find((one) => (one === findLeader()) === (role === 'leader'))!;
  const elsewhere = await connect(nodes.find((one) => one !== node)!, 'SET k before');
  const writer = await connect(node, 'GET k');
  const worker = await connect(node);
  worker.send('BLPOP', 'jobs', '0');
  const subscriber = await connect(node, 'SUBSCRIBE news');
  const stale = await connect(node, 'READONLY STALE', 'GET k');
  const eventual = await connect(node, 'SELECT quorum', 'CLIENT QUORUM R 1 W 1', 'SET k 1');
  const operator = await connect(node, 'INFO server');
  await world.pass(1000);

  cutOff(node);
  await world.pass(NOTICED_MS);
  for (const socket of [writer, worker, subscriber]) await socket.untilClosed();
  expect(await run(stale, 'GET k')).toBe('before');
  expect(await run(eventual, 'SET k 2')).toBe('OK');
  expect(await run(elsewhere, 'SET k after')).toBe('OK');
  expect(await run(operator, 'CLUSTER SLOTS')).toEqual(CUT_OFF);
  expect(await run(operator, FIND_MASTER)).toBe(null);
  expect(await run(operator, 'SENTINEL MASTERS')).toEqual([]);
  expect(await run(operator, 'CLUSTER INFO')).toContain('cluster_state:fail');

  // The first clients that come back get no error to pass on to their applications.
  const early = await connect(node);
  early.write('PING\r\nSET k early\r\n');
  await early.untilClosed();
  expect(String(early.received)).toBe('+PONG\r\n');
  await world.pass(LIMITS.requestTimeoutMs);
  expect(await run(stale, 'SET k late')).toEqual(CUT_OFF);
  await stale.untilClosed();

  world.fabric.healAll();
  await world.until('the node is ready', () => node.status.ready());
  expect(await run(operator, 'GET k')).toBe('after');
});

test.each(variants(['raft', 'mencius', 'primary'] as const))(
  'the minority of five nodes closes the connections to a spread %s bucket',
  async (replication) => {
    const { world, nodes, run, connect, cutOff } = await openSimulatedCluster(
      { buckets: [{ ...SPREAD_BUCKET, replication }] },
      5,
    );
    const [minority, majority] = [await connect(nodes[0]!, 'SET k 1'), await connect(nodes[3]!, 'SET k 2')];
    cutOff(nodes[0]!, nodes[1]!);
    await world.pass(NOTICED_MS);
    await minority.untilClosed();
    expect(await run(majority, 'PING')).toBe('PONG');
  },
);

test('a write that waited on a closed connection is not sent when the partition ends', async () => {
  const { world, nodes, run, connect, cutOff, findLeader } = await openSimulatedCluster({ buckets });
  const node = findLeader();
  const [writer, operator] = [await connect(node), await connect(node)];
  const elsewhere = await connect(nodes.find((one) => one !== node)!);
  cutOff(node);
  await world.until('the leader steps down', () => findLeader(node) === undefined);
  writer.write('PING\r\nSET k old\r\n');
  await writer.next();
  await world.pass(NOTICED_MS);
  await writer.untilClosed();
  await run(elsewhere, 'SET k new');
  await world.pass(500);
  world.fabric.healAll();
  await world.until('the node is ready', () => node.status.ready());
  await world.pass(500);
  expect(await run(operator, 'GET k')).toBe('new');
});

test('an election closes nothing, and Sentinel clients hear of its winner', async () => {
  const { world, nodes, settle, run, connect, findLeader } = await openSimulatedCluster({ buckets });
  const before = findLeader();
  const node = nodes.find((one) => one !== before)!;
  const client = await connect(node, 'SET k 1');
  const listener = await connect(node, 'SUBSCRIBE +switch-master');
  const application = await connect(node, 'PSUBSCRIBE *');
  expect(await run(client, FIND_MASTER)).toEqual(toEndpoint(before));
  await world.pass(1000);

  world.crash(nodes.indexOf(before));
  const event = await settle(listener.next());
  const winner = toEndpoint(findLeader(node));
  expect(event).toEqual([
    'message',
    '+switch-master',
    ['mymaster', ...toEndpoint(before), ...winner].join(' '),
  ]);
  await world.pass(NOTICED_MS);
  expect(await run(client, FIND_MASTER)).toEqual(toEndpoint(findLeader(node)));
  expect(await run(application, 'PING')).toEqual(['pong', '']);
});

test('the wait of a Sentinel for an election ends by the clock of its node', async () => {
  const { world, nodes, connect, cutOff } = await openSimulatedCluster({ buckets });
  const listener = await connect(nodes[0]!, 'SUBSCRIBE +sdown');
  await world.pass(1000);
  const realClock = vi.spyOn(performance, 'now').mockReturnValue(performance.now());
  onTestFinished(() => realClock.mockRestore());
  cutOff(nodes[0]!);
  await world.pass(NOTICED_MS);
  realClock.mockRestore();
  expect(await listener.next()).toEqual(['message', '+sdown', expect.stringContaining('mymaster')]);
});

test('a silence within a long election timeout closes nothing', async () => {
  const { world, nodes, run, connect, cutOff } = await openSimulatedCluster({
    buckets,
    electionTimeoutMs: 10_000,
  });
  const clients = [];
  for (const node of nodes) clients.push(await connect(node, 'SET k 1'));
  cutOff(nodes[0]!);
  await world.pass(15_000);
  for (const client of clients) expect(await run(client, 'PING')).toBe('PONG');
});

test('CLIENT LIST has the named connections of other nodes, without ids that could be mistaken', async () => {
  const { nodes, run, connect } = await openSimulatedCluster({ buckets });
  await connect(nodes[1]!, 'CLIENT SETNAME bull:worker');
  const client = await connect(nodes[0]!);
  expect(textOf(await run(client, 'CLIENT LIST'))).toMatch(
    /^id=1 .*\nid=0 .* name=bull:worker .* node=n2\n$/,
  );
  expect(await run(client, 'CLIENT LIST TYPE pubsub')).toBe('');
  await run(client, 'CLIENT SETNAME cluster');
  expect(await run(client, 'CLIENT LIST')).not.toContain('bull:worker');
});
