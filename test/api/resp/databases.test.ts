/** Applications that select databases by number, in clusters that were not made with Redis's databases. */

import { expect, it } from 'vitest';
import { HIGHEST_LEVEL } from '../../../src/base/levels.js';
import { type Decoded, RespError } from '../../support/resp-socket.js';
import { ADMINISTRATOR, CLOSED_DEFAULT, userWith } from '../../support/users.js';
import { openServer } from './test-server.js';

const CROSS_SLOT = "CROSSSLOT Keys in request don't hash to the same slot";
const BUCKET = { replication: 'raft', engine: 'memory', ttlMs: 0 } as const;

function errorText(reply: Decoded): string {
  return reply instanceof RespError ? reply.message : expect.fail(`no error: ${JSON.stringify(reply)}`);
}

it('names the preset in the errors that a database of Redis would not give', async () => {
  const { node, connect } = await openServer();
  await node.admin.buckets.create({ ...BUCKET, name: 'raft' });
  await node.admin.buckets.create({ ...BUCKET, name: 'quorum', replication: 'quorum' });
  const client = await connect();
  const expectHint = async (start: string, ...words: string[]): Promise<void> => {
    const text = errorText(await client.command(...words));
    expect(text.slice(0, start.length)).toBe(start);
    expect(text).toContain('`quoin up --preset redis` or `cluster.databases: 16`');
  };
  await client.command('SELECT', '1');
  for (const words of [['MULTI'], ['SET', 'a', '1'], ['SET', 'b', '1']]) await client.command(...words);
  await expectHint(CROSS_SLOT, 'EXEC');
  await expectHint(CROSS_SLOT, 'EVAL', 'return 1', '2', 'a', 'b');
  await client.command('SELECT', '2');
  await expectHint('ERR', 'INCR', 'a');
  await expectHint('ERR', 'EVAL', 'return 1', '0');
  await expectHint('ERR DB index is out of range', 'SELECT', '7');
  expect(errorText(await client.command('SELECT', '16'))).toBe('ERR DB index is out of range');
  await client.command('SELECT', 'raft');
  expect(errorText(await client.command('EVAL', 'return 1', '2', 'a', 'b'))).toBe(CROSS_SLOT);
});

const COMMANDS_ON_KEYS = [
  ...['GET a', 'SET a 2', 'DEL a', 'BLPOP list 0', 'FLUSHDB', 'FLUSHALL', 'DBSIZE', 'SCAN 0', 'KEYS *'],
  ...['WATCH a', 'MEMORY USAGE a', 'CLUSTER GETKEYSINSLOT 15495 1', 'EVAL_RO return(1) 0'],
  "EVAL return(redis.call('del','a')) 0",
].map((line) => line.split(' '));

it('rejects every command on keys after a refused SELECT, and names the preset', async () => {
  const client = await (await openServer()).connect();
  await client.command('SET', 'a', '1');
  await client.command('SELECT', '3');
  for (const words of COMMANDS_ON_KEYS)
    expect(errorText(await client.command(...words))).toMatch(/SELECT '3' was refused: .*--preset redis/);
  await client.command('MULTI');
  expect(errorText(await client.command('DEL', 'a'))).toContain("SELECT '3' was refused");
  expect(errorText(await client.command('EXEC'))).toMatch(/^EXECABORT/);
  expect(await client.command('SELECT', '0')).toBe('OK');
  expect(await client.command('GET', 'a')).toBe('1');
});

it('runs no write that is pipelined behind a refused SELECT, until RESET', async () => {
  const client = await (await openServer()).connect();
  client.write('SET a 1\r\nSELECT nosuch\r\nSET a 2\r\nRESET\r\nGET a\r\n');
  const refused = expect.any(RespError);
  expect(await client.replies(5)).toEqual(['OK', refused, refused, 'RESET', '1']);
});

it('serves commands that need no selected bucket after a refused SELECT', async () => {
  const client = await (await openServer()).connect();
  await client.command('SELECT', '3');
  for (const line of ['PING', 'INFO', 'CLUSTER SLOTS', 'PUBLISH c m', 'SPUBLISH c m', 'QUOIN.READ default a'])
    expect(await client.command(...line.split(' ')), line).not.toBeInstanceOf(RespError);
});

it.each([
  ['a rule', ['AUTH bound pass', 'SELECT 1'], 'NOPERM'],
  ['a missing login', ['SELECT 1', 'AUTH bound pass'], 'NOAUTH'],
  ['a transaction', ['AUTH free pass', 'MULTI', 'SELECT 1', 'EXEC'], 'inside a transaction'],
])('rejects writes after a SELECT that was refused because of %s', async (_cause, lines, reason) => {
  const { node, connect } = await openServer();
  await node.admin.buckets.create({ ...BUCKET, name: 'db1' });
  const users = [userWith('bound', 'pass', '~* +@all -select'), userWith('free', 'pass', '~* +@all')];
  node.store.users = [ADMINISTRATOR, CLOSED_DEFAULT, ...users];
  const client = await connect();
  for (const line of lines) await client.command(...line.split(' '));
  expect(errorText(await client.command('SET', 'a', '1'))).toContain(reason);
});

it('serves a client whose refused SELECT names the database that it is in', async () => {
  const { node, connect } = await openServer();
  node.store.users = [ADMINISTRATOR, CLOSED_DEFAULT, userWith('bound', 'pass', '~* +@all -select')];
  const client = await connect();
  await client.command('AUTH', 'bound', 'pass');
  expect(errorText(await client.command('SELECT', '0'))).toMatch(/^NOPERM/);
  expect(await client.command('SET', 'a', '1')).toBe('OK');
});

it('leaves no client in the wrong database while the node starts', async () => {
  const { node, connect } = await openServer();
  await node.admin.buckets.create({ ...BUCKET, name: 'db1' });
  node.phase = { phase: 'starting', reason: 'the log is being read' };
  const client = await connect();
  expect(await client.command('SELECT', '1')).toBe('OK');
  expect(errorText(await client.command('SELECT', '7'))).toBe('LOADING the log is being read');
  await client.untilClosed();
});

it('explains why MOVE and SWAPDB are refused', async () => {
  const client = await (await openServer()).connect();
  expect(errorText(await client.command('move', 'a', '1'))).toMatch(/^ERR MOVE is not supported: .*DUMP/);
  expect(errorText(await client.command('SWAPDB', '0', '1'))).toMatch(/^ERR SWAPDB is not supported: /);
});

it('says that COPY stays within a database, and that `quoin backup` replaces SAVE', async () => {
  const { node, connect } = await openServer();
  await node.admin.buckets.create({ ...BUCKET, name: 'db1' });
  const client = await connect();
  expect(errorText(await client.command('COPY', 'a', 'a', 'DB', '1'))).toMatch(/^ERR COPY to another .*DUMP/);
  expect(errorText(await client.command('COPY', 'a', 'a', 'DB', '2'))).toBe('ERR DB index is out of range');
  for (const name of ['SAVE', 'BGSAVE'])
    expect(errorText(await client.command(name))).toContain('quoin backup');
});

it('lets transactions and scripts select the current database, and no other', async () => {
  const { node, connect } = await openServer();
  await node.admin.buckets.create({ ...BUCKET, name: 'db1' });
  const client = await connect();
  client.write('MULTI\r\nSELECT 0\r\nSET a 1\r\nEXEC\r\nSELECT 1\r\n');
  expect(await client.replies(5)).toEqual(['OK', 'QUEUED', 'QUEUED', ['OK', 'OK'], 'OK']);
  const select = (index: string) =>
    client.command('EVAL', "return redis.call('SELECT', ARGV[1])", '1', 'a', index);
  node.store.level = 2;
  expect(errorText(await select('1'))).toContain('not allowed');
  node.store.level = HIGHEST_LEVEL;
  expect(await select('1')).toBe('OK');
  expect(errorText(await select('0'))).toContain('only its own database');
  await client.command('MULTI');
  expect(errorText(await client.command('SELECT', '0'))).toContain('not allowed');
});

it('hides the cluster from tools that would leave their database for it', async () => {
  const { node, connect } = await openServer();
  const client = await connect();
  expect(await client.command('INFO', 'cluster')).toContain('cluster_enabled:1');
  await node.admin.buckets.create({ ...BUCKET, name: 'db1' });
  expect(await client.command('INFO', 'cluster')).toContain('cluster_enabled:0');
  expect(await client.command('INFO')).toContain('cluster_enabled:1');
  await client.command('SELECT', '1');
  expect(await client.command('INFO')).toMatch(/redis_mode:standalone.*cluster_enabled:0/s);
});
