/** Publish/subscribe at one node, compared with a real Redis 7 (Debian: redis-server) where it can show the same. */
import { describe, expect, it } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import { useLoopTime } from '../../support/fakes/loop-time.js';
import { RespError, RespSocket, textOf } from '../../support/resp-socket.js';
import { requireTools } from '../../support/tools.js';
import { useRedisServer } from '../../support/use-redis.js';
import { openServer, until } from './test-server.js';

requireTools('redis-server');

const redis = useRedisServer();

/** One subscription of each kind at a time, since Redis ends several in the order of their hashes. */
const REQUESTS = [
  'SUBSCRIBE',
  'SUBSCRIBE a b',
  'SUBSCRIBE a',
  'PSUBSCRIBE p* q*',
  'SSUBSCRIBE s',
  'SSUBSCRIBE s',
  'PING',
  'PING a b',
  'GET x',
  'CONFIG GET save',
  'NOSUCH',
  'GET',
  'MULTI\r\nDISCARD',
  'PUBLISH a hello',
  'PUBLISH p1 hello',
  'SPUBLISH s hello',
  'SPUBLISH a hello',
  'UNSUBSCRIBE a nosuch',
  'PUNSUBSCRIBE p*',
  'UNSUBSCRIBE',
  'SUNSUBSCRIBE',
  'PUNSUBSCRIBE',
  'UNSUBSCRIBE',
  'PUNSUBSCRIBE',
  'SUNSUBSCRIBE',
  'GET x',
  'PUBLISH a hello',
  'PUBLISH a',
  'PUBSUB',
  'PUBSUB NOSUCH',
  'PUBSUB CHANNELS',
  'PUBSUB CHANNELS a b',
  'PUBSUB NUMSUB',
  'PUBSUB NUMSUB a b',
  'PUBSUB NUMPAT',
  'PUBSUB NUMPAT x',
  'PUBSUB SHARDCHANNELS',
  'PUBSUB SHARDNUMSUB a',
  'COMMAND GETKEYS PUBLISH a b',
  'COMMAND GETKEYS SPUBLISH a b',
  'MULTI\r\nSUBSCRIBE a\r\nUNSUBSCRIBE a\r\nPUBLISH a hello\r\nPUBSUB NUMSUB a\r\nPING\r\nEXEC',
  'SUBSCRIBE a',
  'RESET',
  'GET x',
  'PUBSUB CHANNELS',
];

/** All bytes that a server sends for a request. */
async function answerTo(client: RespSocket, request: string, marker: string): Promise<string> {
  client.write(`${request}\r\nPING ${marker}\r\n`);
  await until(() => client.received.includes(`${marker}\r\n`), request);
  const { length } = client.received;
  return (await client.bytes(length)).toString('latin1');
}

/** Returns the messages that a client receives if it subscribes after another client has enabled keyspace events. */
async function eventsAt(address: string): Promise<unknown[]> {
  const [client, listening] = [await RespSocket.connect(address), await RespSocket.connect(address)];
  try {
    const settings = [
      await client.command('CONFIG', 'SET', 'notify-keyspace-events', 'gEK$'),
      await client.command('CONFIG', 'GET', 'notify-keyspace-events'),
    ];
    const subscribed = await listening.command('PSUBSCRIBE', '__key*__:*');
    for (const line of ['SET colour blue EX 100', 'DEL colour']) await client.command(...line.split(' '));
    return [...settings, subscribed, ...(await listening.replies(6))];
  } finally {
    await client.command('CONFIG', 'SET', 'notify-keyspace-events', '');
    client.close();
    listening.close();
  }
}

it('a subscriber gets the same keyspace events as from Redis', async () => {
  const server = await openServer();
  expect(await eventsAt(server.address)).toEqual(await eventsAt(`127.0.0.1:${redis.port}`));
});

describe('beside a real Redis', () => {
  it.each([2, 3])('subscribers get the same bytes in protocol %i', async (protocol) => {
    const { connect } = await openServer();
    const here = await connect();
    const there = await RespSocket.connect(`127.0.0.1:${redis.port}`);
    await here.command('HELLO', String(protocol));
    await there.command('HELLO', String(protocol));
    for (const [index, request] of REQUESTS.entries()) {
      const wanted = await answerTo(there, request, `marker-${index}`);
      expect([request, await answerTo(here, request, `marker-${index}`)]).toEqual([request, wanted]);
    }
    there.close();
  });
});

describe('a subscriber', () => {
  it('gets messages of its channels and patterns in the order in which they were published', async () => {
    const { connect } = await openServer();
    const [subscriber, publisher] = [await connect(), await connect()];
    await subscriber.command('SUBSCRIBE', 'news');
    await subscriber.command('PSUBSCRIBE', 'n*');
    for (let n = 0; n < 100; n++) publisher.send('PUBLISH', 'news', String(n));
    expect(await publisher.replies(100)).toEqual(Array.from({ length: 100 }, () => 2));
    const received = await subscriber.replies(200);
    expect(received).toEqual(
      Array.from({ length: 100 }, (_, n) => [
        ['message', 'news', String(n)],
        ['pmessage', 'n*', 'news', String(n)],
      ]).flat(),
    );
  });

  it('gets them between its replies in protocol 3', async () => {
    const { connect, node } = await openServer();
    const [subscriber, publisher] = [await connect(), await connect()];
    await subscriber.command('HELLO', '3');
    expect(await subscriber.command('SUBSCRIBE', 'news')).toEqual({ push: ['subscribe', 'news', 1] });
    expect(await subscriber.command('SET', 'a', '1')).toBe('OK');
    node.holding = true;
    subscriber.send('GET', 'a');
    await until(() => node.held.length === 1, 'the read');
    expect(await publisher.command('PUBLISH', 'news', 'x')).toBe(1);
    node.release();
    expect(await subscriber.replies(2)).toEqual(['1', { push: ['message', 'news', 'x'] }]);
  });

  it('reads what was written before a message in the same pipeline or transaction', async () => {
    const { connect, node } = await openServer();
    const [subscriber, publisher] = [await connect(), await connect()];
    await subscriber.command('SUBSCRIBE', 'news');
    node.holding = true;
    publisher.write('SET a 1\r\nPUBLISH news first\r\nPUBLISH news second\r\nPING\r\n');
    await until(() => node.held.length === 1, 'the write');
    expect(await subscriber.command('PING')).toEqual(['pong', '']);
    node.holding = false;
    node.release();
    expect(await publisher.replies(4)).toEqual(['OK', 1, 1, 'PONG']);
    expect(await subscriber.replies(2)).toEqual([
      ['message', 'news', 'first'],
      ['message', 'news', 'second'],
    ]);
    publisher.write('MULTI\r\nSET a 2\r\nPUBLISH news third\r\nGET a\r\nEXEC\r\n');
    expect((await publisher.replies(5)).at(-1)).toEqual(['OK', 1, '2']);
    expect(await subscriber.next()).toEqual(['message', 'news', 'third']);
  });

  it('is disconnected when it reads too slowly, and the others are not', async () => {
    const { connect } = await openServer();
    const [slow, quick, publisher] = [await connect(), await connect(), await connect()];
    await slow.command('SUBSCRIBE', 'news');
    await quick.command('SUBSCRIBE', 'news');
    slow.socket.pause();
    const payload = Buffer.alloc(4 * 1024 * 1024, 'x');
    const most = (2 * LIMITS.maxSubscriberBacklogBytes) / payload.length;
    let receivers = 2;
    for (let sent = 0; receivers === 2 && sent < most; sent++) {
      receivers = Number(await publisher.command('PUBLISH', 'news', payload));
      await quick.next();
    }
    expect(await publisher.command('PUBSUB', 'NUMSUB', 'news')).toEqual(['news', 1]);
    expect(textOf(await publisher.command('INFO', 'stats'))).toContain(
      'client_output_buffer_limit_disconnections:1\r\n',
    );
  });

  it('is not disconnected for being idle', async () => {
    useLoopTime();
    const { connect } = await openServer({ limits: { idleTimeoutMs: 1000 } });
    const [subscriber, other, publisher] = [await connect(), await connect(), await connect()];
    await subscriber.command('SUBSCRIBE', 'news');
    const keeping = setInterval(() => publisher.send('PING'), 100);
    await other.untilClosed();
    clearInterval(keeping);
    expect(subscriber.closed).toBe(false);
  });

  it('is shown, found and ended by its type', async () => {
    const { connect } = await openServer();
    const [subscriber, other] = [await connect(), await connect()];
    await subscriber.command('SUBSCRIBE', 'a', 'b');
    await subscriber.next();
    await subscriber.command('PSUBSCRIBE', 'c*');
    await subscriber.command('SSUBSCRIBE', 'd');
    const listed = textOf(await other.command('CLIENT', 'LIST', 'TYPE', 'pubsub'));
    expect(listed).toMatch(/^[^\n]* flags=P [^\n]*sub=2 psub=1 ssub=1 [^\n]*\n$/);
    expect(textOf(await other.command('INFO', 'stats'))).toMatch(
      /pubsub_channels:2\r\npubsub_patterns:1\r\npubsubshard_channels:1\r\n/,
    );
    expect(await other.command('CLIENT', 'KILL', 'TYPE', 'pubsub')).toBe(1);
    await subscriber.untilClosed();
    expect(await other.command('PUBSUB', 'CHANNELS')).toEqual([]);
  });
});

describe('a user', () => {
  it('may use only the channels in its rules, and is disconnected when it loses a subscribed one', async () => {
    const { connect } = await openServer();
    const [administrator, client, other] = [await connect(), await connect(), await connect()];
    const setUser = (...rules: string[]) => administrator.command('ACL', 'SETUSER', 'ada', ...rules);
    expect(await setUser('on', 'nopass', '~*', '+@all', 'resetchannels', '&news:*', '&p:*')).toBe('OK');
    await client.command('AUTH', 'ada', 'x');
    const refused = new RespError('NOPERM No permissions to access a channel');
    expect(await client.command('PUBLISH', 'other', 'x')).toEqual(refused);
    expect(await client.command('PUBLISH', 'news:1', 'x')).toBe(0);
    expect(await client.command('SUBSCRIBE', 'news:1', 'other')).toEqual(refused);
    expect(await client.command('PSUBSCRIBE', 'news:1*')).toEqual(refused);
    expect(await client.command('PSUBSCRIBE', 'news:*')).toEqual(['psubscribe', 'news:*', 1]);
    expect(await administrator.command('ACL', 'DRYRUN', 'ada', 'SPUBLISH', 'other', 'x')).toBe(
      "User ada has no permissions to access the 'other' channel",
    );
    await other.command('AUTH', 'ada', 'x');
    expect(await other.command('SUBSCRIBE', 'p:1')).toEqual(['subscribe', 'p:1', 1]);
    expect(await setUser('resetchannels', '&news:*')).toBe('OK');
    await other.untilClosed();
    expect(await client.command('PING')).toEqual(['pong', '']);
  });
});

it('a starting node takes a subscription, or closes the connection while it does not know its users', async () => {
  const { node, connect } = await openServer();
  node.phase = { phase: 'starting', reason: 'recovering' };
  node.firstUsers = 'unknown';
  const early = await connect();
  early.send('SUBSCRIBE', 'news');
  await early.untilClosed();
  expect(early.received).toHaveLength(0);

  node.firstUsers = undefined;
  const subscriber = await connect();
  expect(await subscriber.command('SUBSCRIBE', 'news')).toEqual(['subscribe', 'news', 1]);
  node.phase = { phase: 'serving', reason: 'serving' };
  await (await connect()).command('PUBLISH', 'news', 'hello');
  expect(await subscriber.next()).toEqual(['message', 'news', 'hello']);
});
