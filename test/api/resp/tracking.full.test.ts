/** Client-side caching at one node, compared with a real Redis 7 (Debian: redis-server) where it can show the same. */
import { createClient } from 'redis';
import { describe, expect, it, onTestFinished } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { TrackedKeys } from '../../../src/api/resp/tracking/tracked-keys.js';
import { commandByName } from '../../../src/commands/registry.js';
import { touchedKeys } from '../../../src/node/routing/touched-keys.js';
import { type Decoded, RespSocket, textOf } from '../../support/resp-socket.js';
import { requireTools } from '../../support/tools.js';
import { useRedisServer } from '../../support/use-redis.js';
import { openServer, type TestServer, until } from './test-server.js';

requireTools('redis-server');

const TIMEOUT_MS = 120_000;

const redis = useRedisServer();

const REQUESTS = [
  'CLIENT GETREDIR',
  'CLIENT TRACKINGINFO',
  'CLIENT CACHING YES',
  'CLIENT TRACKING',
  'CLIENT TRACKING PERHAPS',
  'CLIENT TRACKING ON SOMEHOW',
  'CLIENT TRACKING ON PREFIX',
  'CLIENT TRACKING ON PREFIX a',
  'CLIENT TRACKING ON REDIRECT x',
  'CLIENT TRACKING ON REDIRECT 123456',
  'CLIENT TRACKING ON OPTIN OPTOUT',
  'CLIENT TRACKING ON BCAST OPTIN',
  'CLIENT TRACKING ON BCAST PREFIX a PREFIX ab',
  'CLIENT TRACKING ON OPTIN',
  'CLIENT TRACKINGINFO',
  'CLIENT GETREDIR',
  'CLIENT CACHING NO',
  'CLIENT CACHING PERHAPS',
  'CLIENT CACHING YES',
  'CLIENT TRACKINGINFO',
  'CLIENT TRACKING ON OPTOUT',
  'CLIENT TRACKING ON BCAST',
  'CLIENT TRACKING OFF',
  'CLIENT TRACKING ON OPTOUT NOLOOP',
  'CLIENT CACHING YES',
  'CLIENT CACHING NO',
  'CLIENT TRACKINGINFO',
  'CLIENT TRACKING OFF',
  'CLIENT TRACKING ON BCAST PREFIX a PREFIX b',
  'CLIENT TRACKING ON BCAST PREFIX ab',
  'CLIENT TRACKING ON BCAST PREFIX c',
  'CLIENT TRACKINGINFO',
  'RESET',
  'CLIENT TRACKINGINFO',
];

/** All bytes that a server sends for a request. */
async function answerTo(client: RespSocket, request: string, marker: string): Promise<string> {
  client.write(`${request}\r\nPING ${marker}\r\n`);
  await until(() => client.received.includes(`${marker}\r\n`), request);
  return (await client.bytes(client.received.length)).toString('latin1');
}

describe('beside a real Redis', () => {
  it.each([2, 3])('clients get the same replies in protocol %i', async (protocol) => {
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

const forget = (...keys: string[]): Decoded => ({ push: ['invalidate', keys] });
const FORGET_ALL: Decoded = { push: ['invalidate', null] };

/** Opens a client that caches what it reads, and another one that writes. */
async function openPair(server: TestServer, ...options: string[]): Promise<[RespSocket, RespSocket]> {
  const [client, writer] = [await server.connect(), await server.connect()];
  await client.command('HELLO', '3');
  expect(await client.command('CLIENT', 'TRACKING', 'ON', ...options)).toBe('OK');
  return [client, writer];
}

describe('a client that keeps keys', () => {
  it('is told once when a key changes that it has read', async () => {
    const [client, writer] = await openPair(await openServer());
    expect(await client.command('MGET', 'a', 'b')).toEqual([null, null]);
    await writer.command('SET', 'other', '1');
    await writer.command('SET', 'a', '1');
    expect(await client.next()).toEqual(forget('a'));
    await writer.command('SET', 'a', '2');
    await writer.command('DEL', 'a', 'b');
    await writer.command('SET', 'b', '1');
    expect(await client.next()).toEqual(forget('b'));
    expect(await client.command('GET', 'a')).toBeNull();
  });

  it('gets the invalidation after the reply if the key changed during its read', async () => {
    const server = await openServer();
    const [client, writer] = await openPair(server);
    server.node.holding = true;
    client.send('GET', 'a');
    await until(() => server.node.held.length === 1, 'the read');
    server.node.holding = false;
    await writer.command('SET', 'a', 'new');
    // The server has sent the invalidation by the time it serves a later request of another client.
    await waitFor('the change', TIMEOUT_MS, async () => {
      const info = textOf(await writer.command('INFO', 'stats'));
      return info.includes('tracking_total_keys:0') || undefined;
    });
    server.node.release();
    expect(await client.replies(2)).toEqual([null, forget('a')]);
  });

  it('forgets its own writes right behind their replies, in transactions too', async () => {
    const [client] = await openPair(await openServer());
    await client.command('GET', 'a');
    client.write('SET a 1\r\nGET b\r\nMULTI\r\nSET b 1\r\nEXEC\r\n');
    expect(await client.replies(7)).toEqual(['OK', forget('a'), null, 'OK', 'QUEUED', ['OK'], forget('b')]);
  });

  it('forgets everything when all keys are removed, or changes may have been missed', async () => {
    const server = await openServer();
    const [client, writer] = await openPair(server);
    await writer.command('SET', 'b', '1');
    const [listener] = await openPair(server, 'BCAST', 'PREFIX', 'user:');
    await client.command('GET', 'a');
    await writer.command('FLUSHDB');
    expect([await client.next(), await listener.next()]).toEqual([forget('a'), FORGET_ALL]);
    await client.command('GET', 'a');
    server.node.store.changes.lose();
    expect(await client.next()).toEqual(forget('a'));
  });

  it('gets the names of many keys in portions, and is still told of later changes', async () => {
    const server = await openServer();
    const [client, writer] = await openPair(server);
    const keys = Array.from({ length: 2500 }, (_, n) => `{t}${n}`);
    await client.command('MGET', ...keys);
    server.node.store.changes.lose();
    const portions = [0, 1000, 2000].map((first) => forget(...keys.slice(first, first + 1000)));
    expect(await client.replies(3)).toEqual(portions);
    await client.command('GET', 'a');
    await writer.command('SET', 'a', '1');
    expect(await client.next()).toEqual(forget('a'));
  });

  it('forgets everything while its node hears nothing from the others', async () => {
    const server = await openServer();
    const [client] = await openPair(server);
    await client.command('GET', 'a');
    server.node.store.changes.isCut = true;
    expect(await client.next()).toEqual(forget('a'));
  });

  it('selects the tracked keys with OPTIN, OPTOUT and CLIENT CACHING', async () => {
    const server = await openServer();
    const [client, writer] = await openPair(server, 'OPTIN');
    client.write(
      'GET a\r\nCLIENT CACHING YES\r\nGET b\r\nGET c\r\nCLIENT CACHING YES\r\nMULTI\r\nGET {t}d\r\nGET {t}e\r\nEXEC\r\n',
    );
    await client.replies(9);
    const [other] = await openPair(server, 'OPTOUT');
    other.write('CLIENT CACHING NO\r\nGET {t}d\r\nGET {t}e\r\n');
    await other.replies(3);
    for (const key of ['a', 'b', 'c', '{t}d', '{t}e']) await writer.command('SET', key, '1');
    expect(await client.replies(3)).toEqual([forget('b'), forget('{t}d'), forget('{t}e')]);
    expect(await other.next()).toEqual(forget('{t}e'));
  });

  it('hears of all keys with a prefix, whether it has read them or not', async () => {
    const [client, writer] = await openPair(await openServer(), 'BCAST', 'PREFIX', 'user:');
    await writer.command('MSET', '{user}', '1', 'user:1', '1');
    await writer.command('MSET', 'user:{a}', '1', 'user:{a}b', '1');
    expect(await client.replies(2)).toEqual([forget('user:1'), forget('user:{a}', 'user:{a}b')]);
  });

  it('with NOLOOP does not hear of what it has written itself', async () => {
    const [client, writer] = await openPair(await openServer(), 'BCAST', 'NOLOOP');
    await client.command('SET', 'a', '1');
    await client.command('SET', 'a', '2');
    await writer.command('SET', 'a', '1');
    expect(await client.next()).toEqual(forget('a'));
  });

  it("with NOLOOP does not take another client's write for an earlier one of its own", async () => {
    const [client, writer] = await openPair(await openServer(), 'NOLOOP');
    const expectNoOtherNews = async (): Promise<void> => {
      await client.command('GET', 'marker');
      await writer.command('SET', 'marker', 'x');
      expect(await client.next()).toEqual(forget('marker'));
    };
    await client.command('SET', 'a', 'own');
    await writer.command('SET', 'a', 'other');
    await expectNoOtherNews();
    expect(await client.command('GET', 'a')).toBe('other');
    await client.command('SET', 'a', 'unheard');
    await expectNoOtherNews();
    await writer.command('SET', 'a', 'own');
    expect(await client.next()).toEqual(forget('a'));
  });

  it('gets an invalidation at once after a stale or eventual read', async () => {
    const server = await openServer();
    server.node.store.create({ name: 'eventual', replication: 'quorum', engine: 'memory', ttlMs: 0 });
    const [client, writer] = await openPair(server);
    client.write('READONLY STALE\r\nGET a\r\nREADWRITE\r\nSELECT eventual\r\nGET b\r\n');
    expect(await client.replies(7)).toEqual(['OK', null, forget('a'), 'OK', 'OK', null, forget('b')]);
    await writer.command('SELECT', 'eventual');
    expect(await writer.command('CLIENT', 'TRACKING', 'ON')).toMatchObject({
      message: expect.stringContaining('it is eventual, so its changes have no order'),
    });
  });

  it('appears in CLIENT INFO and INFO until it disconnects', async () => {
    const server = await openServer();
    const [client, other] = await openPair(server);
    await client.command('GET', 'a');
    expect(textOf(await client.command('CLIENT', 'INFO'))).toMatch(/ flags=t .* redir=0 /);
    expect(textOf(await other.command('INFO', 'clients'))).toContain('tracking_clients:1\r\n');
    client.close();
    await waitFor('its end', TIMEOUT_MS, async () => {
      const info = textOf(await other.command('INFO'));
      return (info.includes('tracking_clients:0') && info.includes('tracking_total_keys:0')) || undefined;
    });
  });
});

it('BCAST requires access to its prefix, and closes the connection when that is revoked', async () => {
  const { connect } = await openServer();
  const [administrator, client] = [await connect(), await connect()];
  await administrator.command('ACL', 'SETUSER', 'ada', 'on', 'nopass', '~app:*', '+@all');
  await client.command('HELLO', '3', 'AUTH', 'ada', 'x');
  const refused = { message: expect.stringMatching(/^NOPERM /) };
  expect(await client.command('CLIENT', 'TRACKING', 'ON', 'BCAST')).toMatchObject(refused);
  expect(await client.command('CLIENT', 'TRACKING', 'ON', 'BCAST', 'PREFIX', 'app:')).toBe('OK');
  await administrator.command('ACL', 'SETUSER', 'ada', 'resetkeys', '~other:*');
  await administrator.command('SET', 'app:1', 'x');
  await client.untilClosed();
});

it("node-redis's client-side cache answers from memory, and learns of changes", async () => {
  const { address, node } = await openServer();
  const client = createClient({
    url: `redis://${address}`,
    RESP: 3,
    clientSideCache: { ttl: 0, maxEntries: 100, evictPolicy: 'LRU' },
  });
  const writer = createClient({ url: `redis://${address}` });
  onTestFinished(() => {
    client.destroy();
    writer.destroy();
  });
  await Promise.all([client.connect(), writer.connect()]);
  node.recording = true;
  await writer.set('colour', 'blue');
  expect(await client.get('colour')).toBe('blue');
  const untilKept = (): Promise<true> =>
    waitFor('an answer from memory', TIMEOUT_MS, async () => {
      const { length } = node.requests;
      await client.get('colour');
      return node.requests.length === length || undefined;
    });
  await untilKept();
  await writer.set('colour', 'green');
  await waitFor(
    'the new value',
    TIMEOUT_MS,
    async () => (await client.get('colour')) === 'green' || undefined,
  );
  await untilKept();
  await client.set('colour', 'red');
  expect(await client.get('colour')).toBe('red');
});

it('node-redis drops a reply that arrives together with the news that changes were missed', async () => {
  const { address, node, connect } = await openServer();
  const client = createClient({ url: `redis://${address}`, RESP: 3, clientSideCache: { ttl: 0 } });
  onTestFinished(() => client.destroy());
  await client.connect();
  const other = await connect();
  node.holding = true;
  const reading = client.get('colour');
  await until(() => node.held.length === 1, 'the read');
  node.holding = false;
  node.store.changes.lose();
  await waitFor('the invalidation', TIMEOUT_MS, async () => {
    const info = textOf(await other.command('INFO', 'stats'));
    return info.includes('tracking_total_keys:0') || undefined;
  });
  node.release();
  expect(await reading).toBeNull();
  await other.command('SET', 'colour', 'green');
  await waitFor('the new value', TIMEOUT_MS, async () => (await client.get('colour')) ?? undefined);
});

it('keys are found where the arguments say that they are', () => {
  const args = ['2', 'a', 'b', 'LIMIT', '1'].map((word) => Buffer.from(word));
  const touched = [...touchedKeys(commandByName('sintercard')!, args)];
  expect(touched.map(({ key, isWritten }) => [key, isWritten])).toEqual([
    ['a', false],
    ['b', false],
  ]);
});

it('the list of kept keys is bounded, and forgets the oldest first', () => {
  const keys = new TrackedKeys<string>();
  for (let n = 0; n < 100; n++) for (const client of ['a', 'b']) keys.add(`key:${n}`, client);
  const forgotten: string[] = [];
  for (let key = keys.surplus(10_000); key !== undefined; key = keys.surplus(10_000)) {
    expect([...keys.take(key)]).toEqual(['a', 'b']);
    forgotten.push(key);
  }
  expect([forgotten[0], forgotten.length + keys.size]).toEqual(['key:0', 100]);
  expect(forgotten.length).toBeGreaterThan(40);
  expect([keys.remove('key:99', 'a'), keys.remove('key:99', 'a')]).toEqual([true, false]);
});
