/** Applications that select databases by number, in clusters that were not made with Redis's databases. */

import { expect, it } from 'vitest';
import { HIGHEST_LEVEL } from '../../../src/base/levels.js';
import { SILENT_LOGGER } from '../../../src/base/logger.js';
import { type Decoded, RespError } from '../../support/resp-socket.js';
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

it('warns once of a connection that writes after a refused SELECT', async () => {
  const logged: object[] = [];
  const logger = { ...SILENT_LOGGER, warn: (fields: object) => void logged.push(fields) };
  const { connect } = await openServer({ logger });
  const corrected = await connect();
  for (const words of [['SELECT', '7'], ['GET', 'a'], ['SELECT', '0'], ['FLUSHDB']])
    await corrected.command(...words);
  expect(logged).toEqual([]);
  const client = await connect();
  for (const words of [['SELECT', '7'], ['FLUSHDB'], ['SET', 'a', '1']]) await client.command(...words);
  expect(logged).toMatchObject([{ requested: '7', bucket: 'default', command: 'flushdb' }]);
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
