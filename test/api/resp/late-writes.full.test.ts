/** A node that returns sends no write that its client may have repeated elsewhere, and keeps the clients that it can serve. */
import { once } from 'node:events';
import { connect as dial } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { SimulatedClock } from '../../../sim/env/clock.js';
import { listShards } from '../../../sim/shards.js';
import { LIMITS } from '../../../src/base/limits.js';
import { SILENT_LOGGER } from '../../../src/base/logger.js';
import { computeSlot } from '../../../src/base/slots.js';
import { defaultConfiguration } from '../../../src/config/types.js';
import type { IsolationMonitor } from '../../../src/node/isolation.js';
import type { Node } from '../../../src/node/node.js';
import { BusyNotices } from '../../../src/replication/busy-notices.js';
import { SilentSenders } from '../../../src/replication/log/routing/silent-senders.js';
import { SPREAD_BUCKET, type StartOptions } from '../../support/nodes/nodes.js';
import type { RespSocket } from '../../support/resp-socket.js';
import { openSimulatedCluster } from './simulated-cluster.js';

const {
  buckets,
  cluster: { electionTimeoutMs },
} = defaultConfiguration();
/** The others elect a leader in this time, but it is too short to count as an absence. */
const BRIEF_MS = 1200;
const LONG_MS = 2000;

async function open(options: StartOptions = {}, count = 3) {
  const logger = { ...SILENT_LOGGER, info: vi.fn() };
  const cluster = await openSimulatedCluster({ buckets, electionTimeoutMs, ...options }, count, () => ({
    logger,
  }));
  const { world, nodes, settle, findLeader } = cluster;
  const master = findLeader();
  const [follower, other] = nodes.filter((node) => node !== master) as [Node, Node];
  /** Returns just before the node resumes, so that it reads its clients' sockets before its next tick and its peers' frames. */
  const hang = (node: Node, forMs: number): Promise<void> => {
    world.machines[nodes.indexOf(node)]!.process!.pauseUntil(world.scheduler.nowMs + forMs + 20);
    return world.pass(forMs);
  };
  /** Resolves once the node has read a write. */
  const write = async (socket: RespSocket, command: string): Promise<void> => {
    socket.write(`PING\r\n${command}\r\n`);
    await Promise.allSettled([socket.next()]);
  };
  const expectDropped = async (socket: RespSocket, key = 'k'): Promise<void> => {
    await world.pass(700);
    expect(await world.run(other, ['exists', key])).toBe(0);
    await settle(socket.untilClosed());
  };
  return { ...cluster, master, follower, other, logger, hang, write, expectDropped };
}

function findKey({ data }: Node, leader: Node): string {
  const keys = Array.from({ length: 100 }, (_, number) => `k${number}`);
  const bucket = data.bucketByName('default');
  return keys.find((key) => data.locate(computeSlot(Buffer.from(key)), bucket).leader === leader.id)!;
}

test('a master that was replaced drops unread and retransmitted writes, and keeps its other clients', async () => {
  const { master, connect, run, settle, hang, write, expectDropped } = await open();
  const [unread, retransmitted, chunked] = [
    await connect(master),
    await connect(master),
    await connect(master),
  ];
  const idle = await connect(master, 'SET other 1');
  const reader = await connect(master, 'GET k');
  const subscriber = await connect(master, 'SUBSCRIBE news');
  const withSession = await connect(master, 'CLIENT ERRORS CODES', 'SET other 1');
  await hang(master, BRIEF_MS);
  await write(unread, 'GET k\r\nSET k old');
  await expectDropped(unread);
  await idle.untilClosed();

  await write(retransmitted, 'MULTI\r\nSET k old\r\nEXEC');
  chunked.send('SET', 'k', 'x'.repeat(LIMITS.maxWholeValueBytes + 1));
  await settle(chunked.untilClosed());
  await expectDropped(retransmitted);
  expect(await run(reader, 'GET k')).toBe(null);
  expect(await run(subscriber, 'PING')).toEqual(['pong', '']);
  expect(await run(withSession, 'SET other 2')).toBe('OK');
  expect(await run(await connect(master), 'SET k new')).toBe('OK');
});

test('a master forwards writes of other groups only once it knows that it is still the master', async () => {
  const { world, nodes, master, other, connect, run, hang, write, expectDropped } = await open({
    buckets: [SPREAD_BUCKET],
  });
  const key = findKey(master, other);
  const client = await connect(master);
  await Promise.all(nodes.map((node) => hang(node, 600)));
  expect(await run(client, `DEL ${key}`)).toBe(0);
  await world.pass(100);
  await hang(master, BRIEF_MS);
  await write(client, `SET ${key} old`);
  await expectDropped(client, key);
});

test.each(['raft', 'mencius', 'primary'] as const)(
  'a node that has hung drops the writes to a %s bucket in its sockets and its accept queue',
  async (replication) => {
    const { follower, logger, connect, settle, hang, write, expectDropped } = await open({
      buckets: [{ ...buckets[0]!, replication }],
    });
    const client = await connect(follower);
    await hang(follower, LONG_MS);
    const queued = Array.from({ length: 20 }, () =>
      dial(client.socket.remotePort!, '127.0.0.1').end('SET k old\r\n').resume(),
    );
    const closed = Promise.allSettled(queued.map((socket) => once(socket, 'close')));
    await write(client, 'SET k old');
    await settle(closed);
    await expectDropped(client);
    expect(logger.info.mock.calls).toEqual([
      [{ connections: queued.length }, expect.stringContaining('accept queue')],
    ]);
  },
);

test('a write that a follower forwarded into a partition takes effect only if its client still waits', async () => {
  const { world, follower, connect, settle, cutOff, write, expectDropped } = await open();
  const [client, waiting] = [await connect(follower), await connect(follower, 'CLIENT ERRORS CODES')];
  await world.pass(100);
  cutOff(follower);
  await write(client, 'SET k old');
  await write(waiting, 'INCR counter');
  await world.pass(2300);
  world.fabric.healAll();
  await expectDropped(client);
  expect(await settle(waiting.next())).toBe(1);
});

test('after long work only the writes of connections that have ended are dropped', async () => {
  const { world, follower, connect, settle, hang, write, expectDropped } = await open();
  const [gone, waiting] = [await connect(follower), await connect(follower, 'SET other 1')];
  await hang(follower, LONG_MS);
  // With a notice, the node knows why it has stalled, and the leader does not take that for a silence.
  const notice = vi.spyOn(BusyNotices.prototype, 'workedMs', 'get').mockReturnValue(LONG_MS);
  follower.status.lateWrites.checkClock();
  notice.mockRestore();
  const admission = vi.spyOn(SilentSenders.prototype, 'admitsWrite').mockReturnValue(true);
  onTestFinished(() => admission.mockRestore());
  gone.socket.end('SET k old\r\n');
  await write(waiting, 'SET other 2');
  expect(await settle(waiting.next())).toBe('OK');
  await expectDropped(gone);

  await world.pass(100);
  waiting.socket.end('SET other 3\r\n');
  expect(await settle(waiting.next())).toBe('OK');
});

test('among connected nodes that share a clock, an election closes no connection', async () => {
  Reflect.set(SimulatedClock.prototype, 'isSharedByCluster', true);
  onTestFinished(() => void Reflect.deleteProperty(SimulatedClock.prototype, 'isSharedByCluster'));
  const { world, master, other, connect, run, hang, findLeader } = await open();
  const client = await connect(master, 'SET k 1');
  await hang(master, BRIEF_MS);
  expect(findLeader(other).id).not.toBe(master.id);
  await world.pass(200);
  expect(await run(client, 'SET k 2')).toBe('OK');
});

test('a handover closes no connection', async () => {
  const { world, master, other, connect, run, hang, findLeader } = await open();
  await hang(master, BRIEF_MS);
  const successor = findLeader(other);
  const client = await connect(successor, 'SET k 1');
  expect(findLeader(successor)).toBe(successor);
  await world.until('the preferred node leads again', () => findLeader(successor) === master);
  expect(await run(client, 'SET k 2')).toBe('OK');
});

test('the only node of a cluster serves its clients after a stall', async () => {
  const { master, connect, run, hang } = await open({ replicas: 1 }, 1);
  const client = await connect(master, 'SET k 1');
  await hang(master, LONG_MS);
  expect(await run(client, 'SET k 2')).toBe('OK');
});

test.each([
  ['has no replica', { replicas: 1 }, false],
  ['has stalled together with its followers', {}, true],
])('a leader that %s keeps its writers after a stall', async (_name, options, stallsAll) => {
  const { nodes, master, connect, run, hang } = await open(options);
  const client = await connect(master, 'SET k 1');
  await Promise.all((stallsAll ? nodes : [master]).map((node) => hang(node, LONG_MS)));
  expect(await run(client, 'INCR k')).toBe(2);
  expect(await run(client, 'INCR k')).toBe(3);
});

test.each(['raft', 'primary'] as const)(
  'the leader of another %s group drops its writes once it learns that it was replaced',
  async (replication) => {
    const { follower, connect, settle, hang, write, expectDropped } = await open({
      buckets: [{ ...SPREAD_BUCKET, replication }],
    });
    const key = findKey(follower, follower);
    const [client, idle] = [await connect(follower), await connect(follower, `DEL ${key}`)];
    await hang(follower, LONG_MS);
    await write(client, `SET ${key} old`);
    await expectDropped(client, key);
    await settle(idle.untilClosed());
  },
);

test('a node that has hung drops the writes of an import that has left', async () => {
  const { follower, connect, hang, write, expectDropped } = await open();
  const client = await connect(follower, 'CLIENT ERRORS CODES');
  await hang(follower, LONG_MS);
  const admission = vi.spyOn(SilentSenders.prototype, 'admitsWrite').mockReturnValue(true);
  onTestFinished(() => admission.mockRestore());
  await write(client, 'SET k old');
  await once(client.socket.end(), 'finish');
  await write(await connect(follower), 'PING');
  await expectDropped(client);
});

test('a client that has connected to a cut-off node writes once the node is back', async () => {
  const { world, follower, connect, run, cutOff } = await open();
  cutOff(follower);
  await world.pass(2300);
  const client = await connect(follower, 'PING');
  await world.pass(300);
  world.fabric.healAll();
  await world.until('the node is ready', () => follower.status.ready());
  expect(await run(client, 'SET k 1')).toBe('OK');
});

test('a stall within a tick does not count as a silence of the peers', async () => {
  const { world, follower, hang } = await open();
  await world.pass(300);
  await hang(follower, LONG_MS);
  const { isolation, lateWrites } = follower.status;
  (isolation as IsolationMonitor).tick(0, lateWrites.checkClock());
  expect(isolation.hasLostLogs).toBe(false);
});

test('a shard keeps its clients while a larger one is down', async () => {
  const { world, nodes, connect, run, settle } = await open(
    { shards: listShards(5), buckets: [{ ...SPREAD_BUCKET, replication: 'primary', primary: { acks: 0 } }] },
    5,
  );
  const node = nodes[3]!;
  const [own, lost] = [findKey(node, node), findKey(node, nodes[0]!)];
  const client = await connect(node, `SET ${own} 1`, `SET ${lost} 1`);
  const subscriber = await connect(node, 'SUBSCRIBE news');
  const worker = await connect(node, `DEL ${lost}`, `GET ${own}`);
  worker.send('BLPOP', lost, '0');
  for (const number of [0, 1, 2]) world.crash(number);
  await world.pass(3500);
  await settle(worker.untilClosed());
  expect(await run(client, `SET ${own} 2`)).toBe('OK');
  expect(await run(client, 'CLUSTER SLOTS')).toBeInstanceOf(Array);
  expect(await run(subscriber, 'PING')).toEqual(['pong', '']);
});

test('a server that stops cancels the writes that still wait for a leader', async () => {
  const { world, nodes, servers, master, follower, connect, write, expectDropped } = await open();
  const client = await connect(follower);
  world.crash(nodes.indexOf(master));
  await world.pass(5);
  await write(client, 'SET k old');
  await servers[nodes.indexOf(follower)]!.close();
  await expectDropped(client);
});
