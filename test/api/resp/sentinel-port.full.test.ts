/** The Sentinel port. The commands of StackExchange.Redis and Lettuce are replayed in the order in which their sources send them. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { APPLICATION_RULES } from '../../../src/access/user.js';
import { LIMITS } from '../../../src/base/limits.js';
import { splitAddress } from '../../../src/base/network/address.js';
import { defaultConfiguration } from '../../../src/config/types.js';
import type { Node } from '../../../src/node/node.js';
import { FakeNode, setAddresses } from '../../support/fakes/fake-node.js';
import type { StartOptions } from '../../support/nodes/nodes.js';
import { type Decoded, RespError, RespSocket } from '../../support/resp-socket.js';
import { ADMINISTRATOR, CLOSED_DEFAULT, userWith } from '../../support/users.js';
import { openSimulatedCluster } from './simulated-cluster.js';
import { openServer } from './test-server.js';

const ANY_PORT = '127.0.0.1:0';
const FIND_MASTER = 'SENTINEL GET-MASTER-ADDR-BY-NAME mymaster';
const containing = (text: string): string => expect.stringContaining(text);
const errorWith = (text: string): RespError => new RespError(containing(text));

/** Sends the commands as one pipeline, and compares their replies. */
async function replay(socket: RespSocket, steps: readonly (readonly [string, unknown])[]): Promise<void> {
  for (const [command] of steps) socket.send(...command.split(' '));
  for (const [command, reply] of steps) expect(await socket.next(), command).toEqual(reply);
}

async function openProtected(allowAnonymous = false) {
  const node = new FakeNode();
  node.store.users = [
    ADMINISTRATOR,
    CLOSED_DEFAULT,
    userWith('app', 'secret', APPLICATION_RULES.join(' ')),
    userWith('reader', 'secret', '~* +@read'),
    userWith('barred', 'secret', '~* +@read -sentinel'),
  ];
  const sentinel = { masterName: 'mymaster', allowAnonymous };
  const server = await openServer({ sentinelAddress: ANY_PORT, sentinel }, node);
  setAddresses([node], [server.address]);
  const connectToSentinel = async (): Promise<RespSocket> => {
    const socket = await RespSocket.connect(server.running.sentinelAddress!);
    onTestFinished(() => socket.close());
    return socket;
  };
  return { ...server, connectToSentinel, endpoint: server.address.split(':') };
}

/** Node `n1` announces the Redis port 101 and the Sentinel port 201, and so on. */
async function openMapped(options: StartOptions = {}, hasPorts = true) {
  const { buckets } = defaultConfiguration();
  const cluster = await openSimulatedCluster({ buckets, ...options }, 3, (index) => ({
    sentinelAddress: hasPorts ? ANY_PORT : undefined,
    sentinel: {
      masterName: ['mymaster', 'jobs'],
      allowAnonymous: false,
      announce: `localhost:${101 + index}`,
      announcePort: 201 + index,
    },
  }));
  await cluster.world.pass(2000);
  const leader = cluster.findLeader();
  const toMapped = (node: Node): string[] => ['localhost', String(101 + cluster.nodes.indexOf(node))];
  return { ...cluster, leader, follower: cluster.nodes.find((one) => one !== leader)!, toMapped };
}

const pickField = (rows: Decoded, name: string): unknown[] =>
  (rows as string[][]).map((row) => row[row.indexOf(name) + 1]);

test('StackExchange.Redis finds a Sentinel, and behind it a master that is not a cluster', async () => {
  const { connect, connectToSentinel, endpoint } = await openProtected();
  const masters = [expect.arrayContaining(['mymaster', ...endpoint])];
  await replay(await connectToSentinel(), [
    ['AUTH app secret', 'OK'],
    ['SENTINEL MASTERS', masters],
    ['INFO replication', ''],
    ['INFO server', containing('redis_mode:sentinel\r\n')],
    ['PING', 'PONG'],
    [FIND_MASTER, endpoint],
    ['SENTINEL REPLICAS mymaster', []],
    ['SENTINEL SENTINELS mymaster', []],
  ]);
  await replay(await connectToSentinel(), [
    ['AUTH app secret', 'OK'],
    ['PING', 'PONG'],
    ['SUBSCRIBE __Booksleeve_MasterChanged', ['subscribe', '__Booksleeve_MasterChanged', 1]],
    ['SUBSCRIBE +switch-master', ['subscribe', '+switch-master', 2]],
    ['SUBSCRIBE +sentinel', ['subscribe', '+sentinel', 3]],
    ['PING', ['pong', '']],
  ]);
  await replay(await connect(), [
    ['AUTH app secret', 'OK'],
    ['CLIENT SETNAME web(SE.Redis)', 'OK'],
    ['CLIENT ID', expect.any(Number)],
    // The client ignores this error.
    ['CONFIG GET databases', errorWith('NOPERM')],
    ['SENTINEL MASTERS', masters],
    ['INFO replication', containing('role:master')],
    ['INFO server', containing('redis_mode:standalone')],
    ['GET __Booksleeve_TieBreak', null],
    ['ECHO tracer', 'tracer'],
    ['ROLE', expect.arrayContaining(['master'])],
  ]);
  await replay(await connect(), [
    ['AUTH app secret', 'OK'],
    ['INFO server', containing('redis_mode:cluster')],
  ]);
});

test('Lettuce hears of a switch under each name, with the announced addresses', async () => {
  const { world, nodes, leader, follower, toMapped, run, settle, connect, connectToSentinel, findLeader } =
    await openMapped();
  const client = await connectToSentinel(follower);
  expect(await run(client, 'HELLO 3')).toMatchObject({ map: expect.arrayContaining([['mode', 'sentinel']]) });
  expect(await run(client, 'CLIENT SETINFO lib-name Lettuce')).toBe('OK');
  expect(await run(client, 'SENTINEL MASTER jobs')).toMatchObject({
    map: expect.arrayContaining([['port', toMapped(leader)[1]]]),
  });
  expect(await run(client, 'SENTINEL REPLICAS jobs')).toEqual([]);
  const listener = await connectToSentinel(follower, 'PSUBSCRIBE *');
  expect(await run(await connect(follower), 'PUBLISH +switch-master forged')).toBe(0);

  world.crash(nodes.indexOf(leader));
  const switches: unknown[] = [];
  while (switches.length < 2) {
    const [, , channel, text] = (await settle(listener.next())) as string[];
    if (channel === '+switch-master') switches.push(text);
  }
  const change = [leader, findLeader(follower)].flatMap(toMapped).join(' ');
  expect(switches).toEqual([`mymaster ${change}`, `jobs ${change}`]);
});

test('each port names its own kind, and idle nodes exchange no addresses', async () => {
  const { world, nodes, leader, toMapped, run, connect, connectToSentinel } = await openMapped();
  const queries = vi.spyOn(nodes[0]!.status.reports, 'queryAll');
  await world.pass(6000);
  queries.mockClear();
  await world.pass(6000);
  expect(queries).not.toHaveBeenCalled();
  const [outside, inside] = [await connectToSentinel(nodes[0]!), await connect(nodes[0]!)];
  expect(pickField(await run(outside, 'SENTINEL SENTINELS jobs'), 'port')).toEqual(['202', '203']);
  expect(pickField(await run(outside, 'SENTINEL MASTERS'), 'name')).toEqual(['mymaster', 'jobs']);
  expect(await run(outside, 'ROLE')).toEqual(['sentinel', ['mymaster', 'jobs']]);
  expect(await run(outside, 'INFO')).toContain(`name=jobs,status=ok,address=${toMapped(leader).join(':')},`);
  expect(await run(inside, FIND_MASTER)).toEqual(leader.status.self().resp.split(':'));
  expect(await run(inside, 'SENTINEL SLAVES jobs')).toHaveLength(2);
  expect(pickField(await run(inside, 'SENTINEL SENTINELS jobs'), 'port')).toEqual(
    nodes.slice(1).map(({ status }) => String(splitAddress(status.self().resp).port)),
  );
});

test('without a Sentinel port, the Redis port names the announced addresses', async () => {
  const { leader, follower, toMapped, run, connect } = await openMapped({}, false);
  expect(await run(await connect(follower), FIND_MASTER)).toEqual(toMapped(leader));
});

test('a node without a leader names the last master, until it counts as cut off', async () => {
  const { world, leader, follower, toMapped, run, cutOff, connectToSentinel } = await openMapped({
    electionTimeoutMs: 10_000,
  });
  const client = await connectToSentinel(follower);
  const events = vi.spyOn(follower.data.channels.subscriptions, 'deliver');
  cutOff(follower);
  await world.until('the master counts as down', () => events.mock.calls.length > 0);
  // No virtual time passes during these commands.
  await replay(client, [
    ['SENTINEL MASTERS', []],
    [FIND_MASTER, toMapped(leader)],
  ]);
  expect(await client.command('HELLO', '2')).toContain('sentinel');
  await world.pass(20_000);
  expect(await run(client, FIND_MASTER)).toEqual(errorWith('IDONTKNOW'));
  // Lettuce tries the next Sentinel only if its handshake fails.
  await expect(connectToSentinel(follower, 'HELLO 3')).rejects.toThrow('closed');
});

test('the port needs the right to query the master, and serves no data', async () => {
  const { connectToSentinel } = await openProtected();
  const calls = [FIND_MASTER, 'INFO', 'ROLE', 'PSUBSCRIBE *'];
  await replay(await connectToSentinel(), [
    ...calls.map((call) => [call, errorWith('NOAUTH')] as const),
    ['AUTH barred secret', 'OK'],
    ...calls.map((call) => [call, errorWith('NOPERM')] as const),
    ['AUTH reader secret', 'OK'],
    ['GET k', errorWith('unknown command')],
    ['ROLE', ['sentinel', ['mymaster']]],
    ['PSUBSCRIBE *', ['psubscribe', '*', 1]],
  ]);
});

test('allowAnonymous opens all channels of the port, and nothing else', async () => {
  const client = await (await openProtected(true)).connectToSentinel();
  const calls = ['GET k', 'PUBLISH a b', 'CLIENT LIST', 'MULTI', 'MONITOR', 'SSUBSCRIBE a', 'SHUTDOWN'];
  await replay(client, [
    ['RESET', 'RESET'],
    ...calls.map((call) => [call, errorWith('unknown command')] as const),
  ]);
  // Newer versions of Lettuce name their channels.
  const channels = [
    ...[
      '+elected-leader',
      '+reset-master',
      '+switch-master',
      '+slave',
      '+sdown',
      '-sdown',
      'fix-slave-config',
    ],
    ...[
      '+convert-to-slave',
      '+role-change',
      'failover-end',
      'failover-end-for-timeout',
      '+sentinel',
      '-odown',
    ],
  ];
  client.send('SUBSCRIBE', ...channels);
  expect(await client.replies(channels.length)).toEqual(
    channels.map((name, index) => ['subscribe', name, index + 1]),
  );
});

test("a client without a login cannot fill the node's memory with subscriptions", async () => {
  const client = await (await openProtected(true)).connectToSentinel();
  const allowed = Array.from({ length: LIMITS.maxSentinelSubscriptions }, (_, index) => `c${index}`);
  await replay(client, [
    [`SUBSCRIBE ${'x'.repeat(LIMITS.maxSentinelChannelBytes + 1)}`, errorWith('at most')],
    ...allowed.map((name, index) => [`SUBSCRIBE ${name}`, ['subscribe', name, index + 1]] as const),
    ['PSUBSCRIBE *', errorWith('at most')],
    ['UNSUBSCRIBE c0', ['unsubscribe', 'c0', allowed.length - 1]],
    ['PSUBSCRIBE *', ['psubscribe', '*', allowed.length]],
  ]);
});
