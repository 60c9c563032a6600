/** Imports and exports with servers that are limited or in trouble, and with files and pipes of all kinds. */

import { execFileSync } from 'node:child_process';
import { lstatSync, readdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { splitAddress } from '../../../src/base/network/address.js';
import { TestAuthority } from '../../support/certificates.js';
import { freePort } from '../../support/processes/redis-server.js';
import { startSingleNode } from '../../support/processes/single-node.js';
import { RespClient } from '../../support/resp-client.js';
import { requireTools } from '../../support/tools.js';
import { quoin } from '../memory-io.js';
import { call, callAll, readContents } from '../redis-contents.js';
import {
  cleanUps,
  client,
  command,
  DEADLINE_MS,
  environment,
  expectError,
  expectSameContents,
  Following,
  type RestartableRedis,
  redis,
  saveSnapshot,
  source,
  startRedis,
  succeed,
  until,
  useServers,
  waitForInfo,
} from './servers.js';

requireTools('redis-server', 'tar');
useServers();

async function startReplica(): Promise<RestartableRedis> {
  const replica = await startRedis('--replicaof', '127.0.0.1', String(redis.port));
  await waitForInfo(replica, 'master_link_status:up');
  return replica;
}

describe('--replace', () => {
  test.each([
    ['--no-field-ttls', 'PING', 'HEXPIRE hash 100000 FIELDS 1 field'],
    ['NOT_PERMITTED', 'ACL SETUSER default -restore', 'PING'],
    ['cannot write "other"', 'ACL SETUSER default resetkeys ~old ~hash', 'SET other 1'],
    ['maxmemory', 'CONFIG SET maxmemory 2mb', 'SETRANGE long 2000000 x'],
    ['proto-max-bulk-len', 'CONFIG SET proto-max-bulk-len 1mb', 'SETRANGE long 1100000 x'],
  ])('leaves Redis as it is when the export cannot succeed: %s', async (text, setting, write) => {
    await callAll(redis.client, 'SET old 1', setting);
    await callAll(client, 'HSET hash field 1', write);
    expect(await command('export', source, '--replace')).toMatchObject({
      code: 1,
      err: expect.stringContaining(text),
    });
    expect(await call(redis.client, 'KEYS *')).toEqual(['old']);
  });

  test('empties only the bucket that it names, and only if the user may fill it again', async () => {
    await callAll(
      client,
      'ACL SETUSER clerk on >secret ~* +@all bucket:db7',
      'SELECT 7',
      'SET order 1',
      'SELECT 0',
    );
    await call(redis.client, 'RPUSH list a');
    const words = [
      'import',
      source,
      '--replace',
      '--url',
      environment.QUOIN_URL!.replace('//', '//clerk:secret@'),
    ];
    expectError(await command(...words), 'NOT_PERMITTED', '--bucket 0=NAME');
    await call(client, 'ACL SETUSER clerk -restore');
    expectError(await command(...words, '--bucket', 'db7'), 'NOT_PERMITTED', 'nothing was written');
    expect(Object.keys(await readContents(client, [0, 7]))).toEqual(['7:order']);
    await call(client, 'ACL SETUSER clerk +restore');
    expect((await succeed(...words, '--bucket', 'db7')).out).toBe('imported 1 key into db7\n');
    expect(Object.keys(await readContents(client, [0, 7]))).toEqual(['7:list']);
  });

  test('empties a database that has become empty, in both directions', async () => {
    await call(redis.client, 'SET a 1');
    const finished = ['SELECT 7', 'RPUSH jobs finished', 'SELECT 0'];
    for (const words of [[source], [source, '--scan'], [await saveSnapshot()]]) {
      await callAll(client, ...finished);
      await succeed('import', ...words, '--replace');
      await expectSameContents();
    }
    await callAll(redis.client, ...finished);
    await succeed('export', source, '--replace');
    await expectSameContents();
  });
});

describe('success', () => {
  test('is not reported for a replica whose link is down', async () => {
    const replica = await startReplica();
    const following = await new Following(replica.url).copied();
    await redis.stop();
    await waitForInfo(replica, 'master_link_status:down');
    await following.requestStop();
    await following.expectFailure('UNREACHABLE', 'link to its master is down');
    for (const flags of [[], ['--scan'], ['--check']])
      expectError(await command('import', replica.url, ...flags), 'UNREACHABLE', 'REPLICAOF NO ONE');
  });

  test.each([
    ['expiring', '--ttl 1h', '--ttl 0'],
    ['idle', '--max-idle 1h', '--max-idle 0'],
    ['evicting', '--max-memory 1mb --eviction lru', '--eviction noeviction'],
  ])('is not reported for the %s bucket until the remedy is applied', async (name, options, remedy) => {
    await succeed('bucket', 'create', name, '--engine', 'memory', ...options.split(' '));
    await call(redis.client, 'SET a 1');
    for (const words of [[source], [source, '--scan'], [await saveSnapshot()]])
      expectError(
        await command('import', ...words, '--bucket', name),
        'NOT_SUPPORTED',
        `quoin bucket update ${name} ${remedy}`,
      );
    await succeed('bucket', 'update', name, ...remedy.split(' '));
    await (await new Following(source, '--bucket', name, '--check').copied()).stop();
  });

  test('is not reported by an export whose target evicts', async () => {
    await callAll(
      redis.client,
      'SETRANGE old 6000000 x',
      'CONFIG SET maxmemory 8mb maxmemory-policy allkeys-lru',
    );
    await callAll(client, ...['a', 'b', 'c', 'd'].map((key) => `SETRANGE ${key} 600000 x`));
    expectError(await command('export', source), 'OUT_OF_MEMORY', 'has evicted');
  });

  test('is reported by a check of keys that change on both sides, unless another key differs', async () => {
    await call(redis.client, 'SET busy 1000000');
    const ended = new AbortController();
    const load = (async () => {
      while (!ended.signal.aborted) {
        await Promise.all([call(redis.client, 'INCR busy'), call(client, 'INCR busy')]);
        await new Promise((resolve) => setTimeout(resolve, 50));
      }
    })();
    cleanUps.push(
      () => load,
      () => ended.abort(),
    );
    expect((await succeed('import', source, '--check')).out).toContain('no differences; 1 key kept changing');
    await call(redis.client, 'SET missing 1');
    expect(JSON.parse((await command('import', source, '--check', '--json')).out)).toMatchObject({
      equal: false,
      differences: 1,
      busy: 1,
    });
  });

  test('includes the lag of consumer groups', async () => {
    const read = 'XREADGROUP GROUP group ada COUNT 2 STREAMS events >';
    await callAll(
      redis.client,
      ...Array.from({ length: 9 }, () => 'XADD events * a 1'),
      'XGROUP CREATE events group 0',
      read,
    );
    const following = await new Following(source).copied();
    await callAll(redis.client, read, read, 'RENAME events renamed');
    await following.stop();
    expect(await call(client, 'XINFO GROUPS renamed')).toEqual(
      await call(redis.client, 'XINFO GROUPS renamed'),
    );
  });

  test('is reported from keys together in one Quoin cluster to keys spread in another', async () => {
    const old = await startSingleNode();
    const oldClient = await RespClient.open(splitAddress(old.addresses.resp).port);
    cleanUps.push(
      () => old.stop(),
      () => oldClient.close(),
    );
    await succeed('bucket', 'create', 'orders', '--keys', 'spread');
    await callAll(oldClient, 'MSET a 1 b 1', 'HSET hash brief 1 kept 1', 'HPEXPIRE hash 1000 FIELDS 1 brief');
    const following = await new Following(
      `redis://${old.addresses.resp}/0`,
      '--bucket',
      'orders',
      '--check',
    ).copied();
    await until('the field to expire', async () => (await call(oldClient, 'HLEN hash')) === 1);
    await callAll(oldClient, 'DEL a', 'INCR b', 'HSET hash new 1');
    await following.stop();
    expect(following.out).toContain('compared 2 keys: both sides are equal');
  });
});

describe('the source', () => {
  test('fails over to its replica and not to the import, which follows further', async () => {
    const following = await new Following(source).copied();
    const replica = await startReplica();
    await callAll(redis.client, 'SET a 1', `WAIT 2 ${DEADLINE_MS}`);
    // The replica falls behind, so that the import is the first to catch up.
    const sleep = call(replica.client, 'DEBUG SLEEP 1');
    await callAll(redis.client, 'INCR a', 'FAILOVER');
    await sleep;
    await waitForInfo(redis, 'role:slave');
    expect(await call(redis.client, 'INFO replication')).toContain(`master_port:${replica.port}`);
    await waitForInfo(redis, 'master_link_status:up');
    await callAll(replica.client, 'INCR a', `WAIT 1 ${DEADLINE_MS}`);
    await following.stop();
    expect(await call(client, 'GET a')).toBe('3');
  });

  test('is not kept waiting by a FAILOVER without a replica, or by its shutdown', async () => {
    const following = await new Following(source).copied();
    await callAll(redis.client, 'CONFIG SET shutdown-timeout 100000', 'SET a 1', 'FAILOVER');
    await waitForInfo(redis, 'master_failover_state:no-failover');
    expect(await call(redis.client, 'INCR a')).toBe(2);
    await expect(redis.client.call('SHUTDOWN')).rejects.toThrow();
    expect(await call(client, 'GET a')).toBe('2');
    expect(following.err).toContain('the import has aborted it');
  });

  test.each(['yes', 'no'])(
    'is read while it answers MISCONF, with repl-diskless-sync %s',
    async (diskless) => {
      rmSync(redis.folder, { recursive: true });
      await call(redis.client, 'CONFIG SET save', '3600 1', 'repl-diskless-sync', diskless);
      await callAll(redis.client, 'SET a 1', 'BGSAVE');
      await waitForInfo(redis, 'rdb_last_bgsave_status:err');
      await (await new Following(source, '--check').copied()).stop();
      await expectSameContents();
    },
  );

  test('is followed at its maxmemory', async () => {
    await callAll(redis.client, 'MSET a 1 b 2', 'CONFIG SET maxmemory 1');
    const following = await new Following(source).copied();
    await call(redis.client, 'MOVE a 7');
    await following.stop();
    await expectSameContents();
  });

  test('may be a TLS cluster whose certificate has only its name', async () => {
    const authority = new TestAuthority();
    cleanUps.push(() => authority.remove());
    const { cert, key, ca } = authority.files('redis', { names: ['localhost'] });
    const port = await freePort();
    const master = await startRedis(
      ...`--cluster-enabled yes --cluster-port ${await freePort()} --cluster-announce-ip 127.0.0.1 --tls-cluster yes --tls-port ${port}`.split(
        ' ',
      ),
      ...['--tls-cert-file', cert, '--tls-key-file', key, '--tls-ca-cert-file', ca],
    );
    await call(master.client, 'CLUSTER ADDSLOTSRANGE 0 16383');
    await until('the cluster', async () =>
      String(await call(master.client, 'CLUSTER INFO')).includes('state:ok'),
    );
    await call(master.client, 'SET a 1');
    const [url, files] = [`rediss://localhost:${port}`, ['--redis-ca', ca, '--redis-cert', cert]];
    await succeed('import', url, ...files, '--redis-key', key);
    await expectSameContents([0], master.client);
    expectError(
      await command('import', `rediss://127.0.0.1:${port}`, ...files, '--redis-key', key),
      'UNREACHABLE',
      'altnames',
    );
    expectError(await command('import', url, ...files), 'USAGE', '--redis-key');
    expectError(
      await command('import', url, ...files, '--redis-key', authority.files('other').key),
      'USAGE',
      'its unencrypted key',
    );
  });
});

describe('files', () => {
  test('that are sound but not an RDB file are named', async () => {
    const { folder, client: logging } = await startRedis('--appendonly', 'yes');
    await callAll(logging, 'SET a 1', 'SAVE');
    const aof = join(folder, 'appendonlydir');
    for (const name of ['', ...readdirSync(aof)])
      expectError(await command('import', join(aof, name)), 'NOT_SUPPORTED', 'append-only file');
    const snapshot = readFileSync(join(folder, 'dump.rdb'));
    for (const words of [
      ['import', '-'],
      ['backup', '--check', '-'],
    ])
      expect((await quoin(words, environment, gzipSync(snapshot))).err).toContain('zcat FILE');
    const withPreamble = Buffer.concat([snapshot, Buffer.from('*1\r\n$5\r\nMULTI\r\n')]);
    expectError(await quoin(['import', '-'], environment, withPreamble), 'NOT_SUPPORTED', 'append-only file');
  });

  test.each([
    ['export', 'import'],
    ['backup', 'backup'],
  ])('of %s are private, and are written through links and pipes', async (writer, reader) => {
    await call(client, 'SET a 1');
    const [file, link, pipe] = [
      join(redis.folder, 'file'),
      join(redis.folder, 'link'),
      join(redis.folder, 'pipe'),
    ];
    symlinkSync('file', link);
    // The link dangles at first.
    for (let run = 0; run < 2; run++) {
      writeFileSync(`${file}.part`, 'leftover', { mode: 0o644 });
      await succeed(writer, link);
      expect(lstatSync(link).isSymbolicLink()).toBe(true);
      expect(statSync(file).mode & 0o777).toBe(0o600);
    }
    await succeed(reader, '--check', file);
    execFileSync('mkfifo', [pipe]);
    await Promise.all([succeed(writer, pipe), succeed(reader, '--check', pipe)]);
    expect(statSync(pipe).isFIFO()).toBe(true);
  });
});

test('streams are exported in the format of Redis 6.2, to a file and to a server without the commands of 7.0', async () => {
  await callAll(
    client,
    'SET text 1 EX 100000',
    'XADD s 1-1 a 1',
    'XADD s 2-1 a 2',
    'XDEL s 1-1',
    'XGROUP CREATE s g 0',
    'XREADGROUP GROUP g c STREAMS s >',
  );
  const file = join(redis.folder, 'dump.rdb');
  await succeed('export', file, '--no-stream-counters');
  expect(readFileSync(file, 'latin1').slice(0, 9)).toBe('REDIS0009');
  await succeed('import', file, '--check');
  await redis.restart();
  const older = await startRedis('--rename-command', 'PEXPIRETIME', '');
  await succeed('export', older.url);
  for (const server of [redis, older]) {
    for (const read of ['GET text', 'XRANGE s - +', 'XPENDING s g'])
      expect(await call(server.client, read)).toEqual(await call(client, read));
    expect(String(await call(server.client, 'XINFO STREAM s'))).toContain('entries-added,1');
  }
});
