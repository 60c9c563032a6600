/** When Sentinels announce a switch, and what becomes of the writes that wait meanwhile. The timers are the shipped ones. */
import { describe, expect, test, vi } from 'vitest';
import { SentinelClient } from '../../../sim/resp/sentinel-client.js';
import { closeSentinelClients, ServerSocket } from '../../../sim/resp/server-socket.js';
import { defaultConfiguration } from '../../../src/config/types.js';
import { NodeWorld } from '../../support/nodes/nodes.js';

const { electionTimeoutMs, heartbeatIntervalMs } = defaultConfiguration().cluster;
const SUBSCRIBE = 'SUBSCRIBE +switch-master';

async function startCluster(size = 3) {
  const world = new NodeWorld('handovers', size);
  const { scheduler, machines, nodes } = world;
  await world.startAll({ electionTimeoutMs, heartbeatIntervalMs });
  await world.pass(3000);
  for (const { disk } of machines) disk.faults = { ...disk.faults, syncMeanMs: 50 };
  const site = {
    size,
    get nowMs() {
      return scheduler.nowMs;
    },
    findServer: (machine: number) => nodes.get(machine),
    within: (machine: number, work: () => void) =>
      void scheduler.schedule(0, machines[machine]!.process, work),
    later: (delayMs: number, callback: () => void) => scheduler.schedule(delayMs, undefined, callback),
  };
  const slot = nodes.get(0)!.data.bucketByName('default')!.slot!;
  const findMaster = (via: number): number | undefined =>
    [...nodes].find(([, { id }]) => id === nodes.get(via)!.data.locate(slot).leader)?.[0];
  const first = findMaster(0)!;
  const other = (first + 1) % size;

  const open = (machine: number) => {
    const client = {
      received: '',
      send: (...lines: readonly string[]) =>
        site.within(machine, () => socket.emit('data', Buffer.from(`${lines.join('\r\n')}\r\n`))),
      end: () => site.within(machine, () => socket.emit('end')),
      isClosed: () => socket.destroyed,
      hears: (text: string, withinMs = 5000): Promise<void> =>
        world.until(text, () => client.received.includes(text), withinMs),
    };
    const receive = (bytes: Buffer): void => {
      client.received += String(bytes);
    };
    const socket: ServerSocket = new ServerSocket(receive, (work) => site.within(machine, work));
    socket.connectTo(nodes.get(machine)!);
    return client;
  };
  /** Opens a connection and greets the node. The replies to `setUp` are dropped. */
  const connect = async (machine: number, ...setUp: readonly string[]) => {
    const client = open(machine);
    client.send('PING', ...setUp);
    await client.hears('PONG');
    await world.pass(20);
    client.received = '';
    return client;
  };
  // A simulated node gets its Redis server with its first connection.
  for (const machine of nodes.keys()) await connect(machine);
  await world.pass(300);

  const move = async (): Promise<void> => {
    const { admin, data } = nodes.get(other)!;
    await world.settled(
      admin.slots.plan([{ first: slot, last: slot, group: (data.locate(slot).group % size) + 1 }]),
    );
  };
  const untilSwitched = () => world.until('another master', () => (findMaster(other) ?? first) !== first);
  /** Resolves at the event. The writes are held until the subscriber leaves, which it does after `leavesAfterMs`. */
  const moveUntilEvent = async (leavesAfterMs = 800): Promise<void> => {
    const listener = await connect(other, SUBSCRIBE);
    await move();
    await listener.hears('mymaster');
    site.later(leavesAfterMs, listener.end);
  };
  const hang = (machine: number, forMs = 60_000): void =>
    machines[machine]!.process!.pauseUntil(site.nowMs + forMs);
  const run = (command: string) => world.run(nodes.get(other)!, command.split(' '));

  /** Starts a Sentinel client that increments a counter. The result ends it, and checks that it has moved without harm. */
  const count = async () => {
    const client = new SentinelClient(site);
    client.onEnd = vi.fn();
    let [calls, isCalling] = [0, true];
    const call = (): void => {
      if (!isCalling) return;
      calls++;
      client.send('INCR counter', () => {});
      site.later(40, call);
    };
    call();
    await world.pass(500);
    return async (): Promise<void> => {
      await untilSwitched();
      await world.pass(3000);
      isCalling = false;
      await world.until('all replies', () => client.unanswered === 0);
      expect(client.onEnd).not.toHaveBeenCalled();
      expect(client.masters.at(-1)).toBe(findMaster(other));
      expect(Number(await run('GET counter'))).toBe(calls);
    };
  };
  return { world, site, first, other, open, connect, move, moveUntilEvent, untilSwitched, hang, run, count };
}

test('a client follows a move among five nodes, and each write runs once', async () => {
  const { move, count } = await startCluster(5);
  const check = await count();
  await move();
  await check();
});

test('a Sentinel that learns of a move late repeats no write at the new master', async () => {
  const { first, move, hang, count } = await startCluster(5);
  const check = await count();
  await move();
  hang((first + 4) % 5, 2500);
  await check();
});

test('a master that hangs after it has closed its connections ends no client', async () => {
  const { world, site, first, hang, count } = await startCluster();
  const check = await count();
  closeSentinelClients(world.nodes.get(first)!, site.later, () => site.later(5, () => hang(first)));
  await check();
});

test('a hold delays whole pipelines of a client that stays, but no single read and no new connection', async () => {
  const { world, first, connect, moveUntilEvent } = await startCluster();
  const [writer, reader] = [await connect(first), await connect(first)];
  await moveUntilEvent();
  writer.send('GET k', 'INCR k');
  reader.send('EXISTS k');
  await world.pass(20);
  const late = await connect(first);
  late.send('INCR late');
  await reader.hears(':0');
  await late.hears(':1');
  expect(writer.received).toBe('');
  await writer.hears('$-1\r\n:1', 1500);
});

test('when a subscriber is slow to leave, the former master closes its held connections and runs none of their commands', async () => {
  const { world, first, other, connect, moveUntilEvent, run } = await startCluster();
  const [writer, idle] = [await connect(first, 'GET k'), await connect(first, 'GET k')];
  const [subscriber, elsewhere] = [await connect(first, 'SUBSCRIBE news'), await connect(other, 'GET k')];
  await moveUntilEvent(5000);
  writer.send('INCR k');
  await world.until('the close', () => writer.isClosed() && idle.isClosed(), 1200);
  await world.pass(500);
  expect([writer.received, await run('GET k')]).toEqual(['', null]);
  expect([subscriber.isClosed(), elsewhere.isClosed()]).toEqual([false, false]);
  const returned = await connect(first);
  returned.send('INCR k');
  await returned.hears(':1', 500);
});

test.each([
  ['the event', SUBSCRIBE, 'mymaster'],
  ['the reply to a look-up', 'SENTINEL MASTER mymaster', 'quorum'],
])(
  '%s waits for a write of the former master that takes longer than the timeout',
  async (_what, request, text) => {
    const { world, site, first, other, connect, move, untilSwitched } = await startCluster();
    const [writer, sentinel] = [await connect(first, 'GET k'), await connect(other)];
    const { data } = world.nodes.get(first)!;
    const submit = data.submit.bind(data);
    vi.spyOn(data, 'submit').mockImplementationOnce((write) => {
      site.later(9000, () => site.within(first, () => submit(write)));
    });
    writer.send('INCR k');
    if (request === SUBSCRIBE) sentinel.send(request);
    await move();
    await untilSwitched();
    if (request !== SUBSCRIBE) sentinel.send(request);
    await sentinel.hears(text, 10_000);
    expect(writer.received).toBe(':1\r\n');
  },
);

test('a look-up that has timed out waits at the next Sentinel too, and holds no write once the drain has ended', async () => {
  const { world, site, first, other, connect, move, untilSwitched } = await startCluster();
  const [writer, third] = [await connect(first, 'GET k'), (first + 2) % 3];
  const { data } = world.nodes.get(first)!;
  const submit = data.submit.bind(data);
  vi.spyOn(data, 'submit').mockImplementationOnce((write) => {
    site.later(9000, () => site.within(first, () => submit(write)));
  });
  const lookUp = async (machine: number) => {
    const sentinel = await connect(machine);
    sentinel.send('SENTINEL MASTER mymaster');
    return sentinel;
  };
  writer.send('INCR k');
  await move();
  await untilSwitched();
  await lookUp(other);
  await world.pass(4000);
  await (await lookUp(third)).hears('quorum', 10_000);
  expect(writer.received).toBe(':1\r\n');

  await world.pass(2000);
  await (await lookUp(third)).hears('quorum', 200);
  writer.send('INCR k');
  await writer.hears(':2', 500);
});

test('short connections that keep a write in flight do not prolong the drain forever', async () => {
  const { site, first, other, open, connect, move, untilSwitched } = await startCluster();
  const listener = await connect(other, SUBSCRIBE);
  await move();
  for (let atMs = 0; atMs < 8000; atMs += 20) site.later(atMs, () => open(first).send('INCR k'));
  await untilSwitched();
  await listener.hears('mymaster', 4000);
});

describe('among 14 nodes, where most Sentinels keep no link to the master', () => {
  test('a client follows a move, and each write runs once', async () => {
    const { move, count } = await startCluster(14);
    const check = await count();
    await move();
    await check();
  });

  test('ioredis gets the time to reconnect after a quick restart of the master', async () => {
    const { world, first, connect, untilSwitched } = await startCluster(14);
    const subscribers = [];
    for (const [machine, { status }] of world.nodes) {
      if (machine === first) continue;
      subscribers.push(await connect(machine, 'CLIENT SETINFO LIB-NAME ioredis', SUBSCRIBE));
      vi.spyOn(status, 'peerConnected').mockReturnValue(true);
    }
    world.crash(first);
    await world.start(first, { electionTimeoutMs, heartbeatIntervalMs });
    await connect(first);
    await untilSwitched();
    await world.pass(5000);
    expect(subscribers.map(({ received }) => received).join('')).toBe('');
  });
});

test('the held write of a half-closed connection never runs, and fails unless the client is ioredis', async () => {
  const { world, first, connect, moveUntilEvent, run } = await startCluster();
  const [netcat, ioredis] = [await connect(first), await connect(first, 'CLIENT SETINFO LIB-NAME ioredis')];
  await moveUntilEvent();
  for (const client of [netcat, ioredis]) {
    client.send('INCR k', 'INCR k');
    client.end();
  }
  await world.until('the close', ioredis.isClosed, 20);
  await world.until('the close', netcat.isClosed, 3000);
  expect(netcat.received).toMatch(/^(-TRYAGAIN .*not run\r\n){2}$/);
  expect([ioredis.received, await run('GET k')]).toEqual(['', null]);
});

test('BLPOP takes nothing for a client that leaves, and goes on for one that stays', async () => {
  const { world, first, connect, moveUntilEvent, run } = await startCluster();
  const [leaving, staying] = [await connect(first, 'BLPOP jobs 0'), await connect(first, 'BLPOP jobs 0')];
  await moveUntilEvent();
  await run('RPUSH jobs one');
  await world.pass(100);
  leaving.end();
  await staying.hears('one');
  expect([leaving.received, leaving.isClosed()]).toEqual(['', true]);
});

test('SENTINEL MASTER names the next master only when the former holds its writes', async () => {
  const { world, first, other, connect, move, untilSwitched } = await startCluster();
  const [writer, lookup] = [await connect(first), await connect(other)];
  await move();
  await untilSwitched();
  lookup.send('SENTINEL MASTER mymaster');
  await lookup.hears('quorum');
  // node-redis closes this connection before it leaves the master.
  lookup.end();
  writer.send('INCR k');
  await world.pass(450);
  expect(writer.received).toBe('');
  await writer.hears(':1');
});

test('the successor of a master that hangs is announced in the next tick', async () => {
  const { first, other, connect, hang, untilSwitched } = await startCluster();
  const listener = await connect(other, SUBSCRIBE);
  hang(first);
  await untilSwitched();
  await listener.hears('mymaster', 25);
});

test('a master that hangs during its handover delays the event by less than a second', async () => {
  const { first, other, connect, move, hang, untilSwitched } = await startCluster();
  const listener = await connect(other, SUBSCRIBE);
  await move();
  await untilSwitched();
  hang(first);
  await listener.hears('mymaster', 900);
});

test('after a kill, ioredis hears of the switch once it could reconnect, and other libraries at once', async () => {
  const { world, first, other, connect, untilSwitched } = await startCluster();
  const [ioredis, jedis] = [
    await connect(other, SUBSCRIBE),
    await connect(other, 'CLIENT SETINFO LIB-NAME jedis', SUBSCRIBE),
  ];
  world.crash(first);
  await untilSwitched();
  await jedis.hears('mymaster', 25);
  const reconnected = await connect(other, SUBSCRIBE);
  await world.pass(1500);
  expect(ioredis.received).toBe('');
  await ioredis.hears('mymaster');
  expect(reconnected.received).toBe('');
});

test('after a kill, an ioredis that is slow to reconnect gets no event for ten seconds', async () => {
  const { world, first, other, connect } = await startCluster();
  const ioredis = await connect(other, 'CLIENT SETINFO LIB-NAME ioredis', SUBSCRIBE);
  world.crash(first);
  await world.pass(10_000);
  expect(ioredis.received).toBe('');
  await ioredis.hears('mymaster', 10_000);
});

test('ioredis gets the time to reconnect although no tick of a Sentinel has found the restarted master down', async () => {
  const { world, first, connect, untilSwitched } = await startCluster(5);
  // This node is no member of the master's group, so it expects no heartbeats.
  const sentinel = (first + 3) % 5;
  const ioredis = await connect(sentinel, 'CLIENT SETINFO LIB-NAME ioredis', SUBSCRIBE);
  vi.spyOn(world.nodes.get(sentinel)!.status, 'peerConnected').mockReturnValue(true);
  world.crash(first);
  await world.start(first, { electionTimeoutMs, heartbeatIntervalMs });
  await untilSwitched();
  await world.pass(5000);
  expect(ioredis.received).toBe('');
});

test('a stopping master that hangs before its connections have closed delays the event by two seconds', async () => {
  const { world, site, first, other, connect, hang } = await startCluster();
  const ioredis = await connect(other, 'CLIENT SETINFO LIB-NAME ioredis', SUBSCRIBE);
  const writer = await connect(first, 'CLIENT SETINFO LIB-NAME ioredis');
  writer.send('INCR k');
  await world.pass(1);
  closeSentinelClients(world.nodes.get(first)!, site.later, () => {});
  site.later(3, () => hang(first));
  await world.pass(1000);
  expect(writer.isClosed()).toBe(false);
  await ioredis.hears('mymaster', 2500);
});

test('ioredis leaves a master that was unplugged while the others had no majority, two seconds after the election', async () => {
  const { world, first, other, connect, untilSwitched } = await startCluster();
  const third = (first + 2) % 3;
  const ioredis = await connect(other, 'CLIENT SETINFO LIB-NAME ioredis', SUBSCRIBE);
  const lettuce = await connect(other, 'CLIENT SETINFO LIB-NAME Lettuce', 'PSUBSCRIBE *');
  world.separate([first, third], [other]);
  world.separate([first], [third]);
  // The links time out meanwhile.
  await world.pass(9000);
  expect([ioredis.isClosed(), lettuce.isClosed()]).toEqual([false, true]);
  world.fabric.healAll();
  world.separate([first], [other, third]);
  await untilSwitched();
  await ioredis.hears('mymaster', 2500);
});

test('after a partition that has made the master close its connections, ioredis gets the time to reconnect', async () => {
  const { world, first, other, connect, move, untilSwitched } = await startCluster();
  const third = (first + 2) % 3;
  const ioredis = await connect(other, 'CLIENT SETINFO LIB-NAME ioredis', SUBSCRIBE);
  const writer = await connect(first, 'INCR k');
  world.separate([first, third], [other]);
  world.separate([first], [third]);
  await world.until('the close', writer.isClosed);
  await world.pass(500);
  world.fabric.healAll();
  // The former master may win the election.
  await move();
  await untilSwitched();
  await world.pass(3000);
  expect(ioredis.received).toBe('');
});

test('an event that waits for ioredis to reconnect is not sent when a lost majority returns', async () => {
  const { world, first, other, connect, untilSwitched } = await startCluster();
  const ioredis = await connect(other, SUBSCRIBE);
  world.crash(first);
  await untilSwitched();
  await world.pass(100);
  world.separate([other], [(first + 2) % 3]);
  await world.pass(4000);
  world.fabric.healAll();
  await untilSwitched();
  await world.pass(1000);
  expect(ioredis.received).toBe('');
});

test('a Sentinel that stalls again and again does not keep the writes of the former master held', async () => {
  const { world, site, first, connect, move, hang, untilSwitched } = await startCluster(5);
  const starved = (first + 4) % 5;
  const [writer, listener] = [await connect(first), await connect(starved, SUBSCRIBE)];
  await connect(first, 'GET k', 'WAIT 9 0');
  await move();
  await untilSwitched();
  await world.pass(500);
  for (let stall = 0; stall < 40; stall++) site.later(905 * stall, () => hang(starved, 900));
  writer.send('INCR k');
  await world.until('the end of the hold', writer.isClosed, 10_000);
  await listener.hears('mymaster');
});

test('a command that waits without writing does not prolong the hold to its timeout', async () => {
  const { world, first, other, connect, move, untilSwitched } = await startCluster();
  const listener = await connect(other, SUBSCRIBE);
  await connect(first, 'SET k v', 'WAIT 9 0');
  await world.pass(500);
  await move();
  await untilSwitched();
  await listener.hears('mymaster', 1500);
});

test('a client that wants no replies, or begins with a write, loses nothing by closing during a hold', async () => {
  const { world, first, open, connect, moveUntilEvent, run } = await startCluster();
  const writers = [await connect(first, 'CLIENT REPLY OFF'), open(first)];
  await moveUntilEvent();
  for (const writer of writers) {
    writer.send('INCR k', 'INCR k');
    writer.end();
  }
  await world.until('the close', () => writers.every(({ isClosed }) => isClosed()));
  expect(Number(await run('GET k'))).toBe(4);
});
