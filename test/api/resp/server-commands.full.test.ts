/** Server features that Redis tools use: MONITOR, INFO, redirected tracking, and rules that name Redis's commands. */

import { describe, expect, it, onTestFinished } from 'vitest';
import { changeLimits } from '../../../sim/limits.js';
import { computeScriptHash } from '../../../src/commands/internal/scripts/sources.js';
import { startRedisServer } from '../../support/processes/redis-server.js';
import { type Decoded, encodeCommand, RespError, RespSocket, textOf } from '../../support/resp-socket.js';
import { requireTools } from '../../support/tools.js';
import { openServer, openSpreadServer } from './test-server.js';

requireTools('redis-server');

type Connect = () => Promise<RespSocket>;

async function openRedis(): Promise<Connect> {
  const redis = await startRedisServer();
  const sockets: RespSocket[] = [];
  onTestFinished(async () => {
    for (const socket of sockets) socket.close();
    await redis.stop();
  });
  return async () => {
    const socket = await RespSocket.connect(`127.0.0.1:${redis.port}`);
    sockets.push(socket);
    return socket;
  };
}

/** Runs a scenario on Quoin and on a real Redis, and expects the same result. */
async function compare(scenario: (connect: Connect) => Promise<unknown>): Promise<void> {
  const { connect } = await openServer();
  expect(await scenario(connect)).toEqual(await scenario(await openRedis()));
}

async function run(client: RespSocket, ...lines: string[]): Promise<Decoded[]> {
  const replies: Decoded[] = [];
  for (const line of lines) replies.push(await client.command(...line.split(' ')));
  return replies;
}

/** Returns a monitor's lines without times and addresses, up to that of `ECHO end`. */
async function readLines(monitor: RespSocket): Promise<string[]> {
  const lines: string[] = [];
  while (lines.at(-1) !== '0 "ECHO" "end"')
    lines.push(textOf(await monitor.next()).replace(/^\d{10}\.\d{6} \[(\d+) 127\.0\.0\.1:\d+\]/, '$1'));
  return lines;
}

describe('MONITOR', () => {
  it('shows and hides what Redis does', () =>
    compare(async (connect) => {
      const [monitor, client] = [await connect(), await connect()];
      const replies = await run(monitor, 'MONITOR', 'GET a');
      await client.command('set', 'a', Buffer.from('x\n\r\t\x07\b"\\\xff\0 ', 'latin1'));
      await run(client, 'AUTH user secret', 'HELLO 2 AUTH user secret SETNAME n', 'ACL SETUSR u >secret');
      await run(client, 'CONFIG SET requirepass', 'CLIENT LIST', 'ACL WHOAMI', 'LASTSAVE', 'NOSUCH', 'GET');
      await run(client, 'MULTI', 'INCR n', 'PING', 'EXEC', 'multi', 'incr n', 'discard', 'PUBLISH c m');
      await run(client, 'ECHO end');
      const lines = await readLines(monitor);
      expect(await run(monitor, 'RESET', 'GET b', 'MODULE LIST')).toEqual(['RESET', null, []]);
      return [replies, lines];
    }));

  it('requires access to all keys and buckets, and stops when its right is revoked', async () => {
    const { connect } = await openServer();
    const [admin, monitor] = [await connect(), await connect()];
    await run(admin, 'ACL SETUSER u on nopass +@all ~app:*');
    expect((await run(monitor, 'AUTH u x', 'MONITOR'))[1]).toEqual(
      new RespError('NOPERM User u has no permissions to access all keys'),
    );
    await run(admin, 'ACL SETUSER u ~* bucket:default');
    expect(await monitor.command('MONITOR')).toEqual(
      new RespError('NOPERM User u has no permissions to access all buckets'),
    );
    await run(admin, 'ACL SETUSER u allbuckets');
    expect(await monitor.command('MONITOR')).toBe('OK');
    await run(admin, 'PUBLISH private m', 'ECHO end');
    expect(await readLines(monitor)).toHaveLength(1);
    await run(admin, 'ACL SETUSER u -monitor');
    await monitor.untilClosed();
  });

  it('cuts long commands, and disconnects a monitor whose backlog is full', async () => {
    const { connect } = await openServer();
    const [monitor, client] = [await connect(), await connect()];
    await monitor.command('MONITOR');
    await client.command('MSET', 'a', 'x'.repeat(300_000), 'b', '1');
    expect(textOf(await monitor.next()).slice(-52)).toMatch(
      /x\.\.\. \(\d+ more bytes\)" "\.\.\. \(2 more arguments\)"$/,
    );
    onTestFinished(changeLimits({ maxSubscriberBacklogBytes: 1000 }));
    // EXEC yields all these lines before any can be sent.
    await run(client, 'MULTI', ...Array.from({ length: 20 }, () => 'PING'), 'EXEC');
    await monitor.untilClosed();
    expect(textOf(await client.command('INFO', 'stats'))).toContain('limit_disconnections:1\r\n');
  });
});

describe('CLIENT TRACKING with REDIRECT', () => {
  it.each(['2', '3'])('tells a connection of protocol %s as Redis does', (protocol) =>
    compare(async (connect) => {
      const [target, client, writer] = [await connect(), await connect(), await connect()];
      const id = Number(await target.command('CLIENT', 'ID'));
      await run(target, `HELLO ${protocol}`, 'SUBSCRIBE __redis__:invalidate');
      await run(client, 'HELLO 3');
      const on = `CLIENT TRACKING ON REDIRECT ${id}`;
      const seen = await run(client, `${on} REDIRECT ${id}`, on, 'GET a', 'GET b');
      expect(await client.command('CLIENT', 'GETREDIR')).toBe(id);
      await run(writer, 'SET a 1');
      seen.push(await target.next());
      await run(client, 'SET b 1');
      seen.push(await target.next());
      await run(client, 'GET c');
      await run(writer, `CLIENT KILL ID ${id}`);
      await expect
        .poll(() => writer.command('CLIENT', 'LIST'), { timeout: 60_000 })
        .not.toContain(`id=${id} `);
      await run(writer, 'SET c 1');
      expect(await client.next()).toEqual({ push: ['tracking-redir-broken', id] });
      expect(JSON.stringify(await client.command('CLIENT', 'TRACKINGINFO'))).toContain('broken_redirect');
      return seen;
    }),
  );

  it('sends no key names to another user', async () => {
    const { connect } = await openServer();
    const [client, target] = [await connect(), await connect()];
    await run(client, 'ACL SETUSER u on nopass +@all');
    const [, id] = await run(target, 'AUTH u x', 'CLIENT ID');
    expect(await run(client, `CLIENT TRACKING ON REDIRECT ${Number(id)}`)).toEqual([
      new RespError('ERR The client you want to redirect to belongs to another user'),
    ]);
  });
});

it('INFO counts keys, hits, misses and errors as Redis does', () =>
  compare(async (connect) => {
    const client = await connect();
    await run(
      client,
      'SET a 1',
      'SET b 1 EX 100000',
      'GET a',
      'GET x',
      'MGET a b x',
      'EXISTS a x y',
      'TTL x',
    );
    await run(client, 'TYPE x', 'STRLEN a', 'GETDEL x', 'NOSUCH', 'MULTI', 'GET a', 'GET {a}x', 'EXEC');
    await run(client, 'MULTI', 'GET', 'EXEC');
    const figures = /^(keyspace_\w+:\d+|errorstat_.*|total_error_replies:\d+|db0:keys=\d+,expires=\d+)/gm;
    const read = async (): Promise<unknown> => textOf(await client.command('INFO', 'all')).match(figures);
    await expect.poll(read, { timeout: 60_000 }).toContain('db0:keys=2,expires=1');
    const before = await read();
    await run(client, 'CONFIG RESETSTAT');
    return [before, await read()];
  }));

it('INFO answers without a bucket that does not, and shows users their own buckets', async () => {
  const { node, connect } = await openServer();
  await node.admin.buckets.create({ name: 'db1', replication: 'raft', engine: 'memory', ttlMs: 0 });
  const client = await connect();
  await run(client, 'SET a 1', 'SELECT 1', 'SET a 1', 'ACL SETUSER u on nopass +info bucket:db1', 'AUTH u x');
  const read = async (): Promise<unknown> =>
    textOf(await client.command('INFO', 'keyspace')).match(/^db.*/gm);
  await expect.poll(read, { timeout: 60_000 }).toEqual(['db1:keys=1,expires=0,avg_ttl=0']);
  node.data.submit = () => undefined;
  expect(await read()).toEqual(['db1:keys=1,expires=0,avg_ttl=0']);
});

it('rules may name every command and category of Redis', async () => {
  const [ours, theirs] = [await (await openServer()).connect(), await (await openRedis())()];
  const rules = ['-@json', '-ft.search', '-vadd', '+debug|object', '-hotkeys|get'];
  for (const category of (await theirs.command('ACL', 'CAT')) as string[])
    rules.push(
      `-@${category}`,
      ...((await theirs.command('ACL', 'CAT', category)) as string[]).map((name) => `-${name}`),
    );
  expect(await ours.command('ACL', 'SETUSER', 'u', ...new Set(rules))).toBe('OK');
  expect(await run(ours, 'ACL SETUSER u reset ~* +@all -bgsave', 'ACL DRYRUN u GET a')).toEqual(['OK', 'OK']);
});

it('WAITAOF reports only what is synced', async () => {
  const synced = await (await openServer()).connect();
  expect(
    await run(synced, 'SET a 1', 'WAITAOF 1 0 0', 'WAITAOF 2 0 0', 'WAITAOF 0 -1 0', 'WAITAOF 0 0 -1'),
  ).toEqual([
    'OK',
    [1, expect.any(Number)],
    new RespError('ERR value is out of range, value must between 0 and 1'),
    new RespError('ERR value is out of range, must be positive'),
    new RespError('ERR timeout is negative'),
  ]);
  const before = Math.floor(Date.now() / 1000);
  expect(await synced.command('LASTSAVE')).toBeGreaterThanOrEqual(before);
  const unsynced = await (await openServer({ sync: 'never' })).connect();
  expect(await run(unsynced, 'WAITAOF 0 0 0', 'WAITAOF 1 0 0')).toEqual([
    [0, 0],
    new RespError('ERR WAITAOF cannot be used when storage.sync is never'),
  ]);
});

it('a transaction loads a script and runs it, and so does the command behind it', async () => {
  const client = await (await openServer()).connect();
  const source = "return redis.call('incr', KEYS[1])";
  const hash = computeScriptHash(Buffer.from(source));
  const call = ['EVALSHA', hash, '1', 'n'];
  const commands = [['MULTI'], ['SCRIPT', 'LOAD', source], call, ['EXEC'], call];
  client.write(Buffer.concat(commands.map((words) => encodeCommand(...words))));
  expect(await client.replies(commands.length)).toEqual(['OK', 'QUEUED', 'QUEUED', [hash, 1], 2]);
});

it('a transaction flushes a bucket whose keys live together, and no other', async () => {
  const { node, connect } = await openSpreadServer();
  const client = await connect();
  expect((await run(client, 'MULTI', 'FLUSHDB', 'DISCARD'))[1]).toBeInstanceOf(RespError);
  const together = { ...node.data.bucketById(0)!, slot: 0 };
  node.store.drop('default');
  node.store.add(together);
  await run(client, 'SET a 1', 'MULTI', 'SET b 1', 'FLUSHDB', 'SET c 1');
  expect(await run(client, 'EXEC', 'KEYS *')).toEqual([['OK', 'OK', 'OK'], ['c']]);
});

it('a command of a later level is rejected at once, and aborts its transaction', async () => {
  const { node, connect } = await openServer();
  const client = await connect();
  node.store.level = 1;
  expect(await run(client, 'MULTI', 'HGETDEL h FIELDS 1 a', 'EXEC')).toMatchObject([
    'OK',
    { message: expect.stringContaining('needs level 2') },
    { message: expect.stringContaining('EXECABORT') },
  ]);
});
