/** `quoin import` and `quoin export` between a real redis-server and a node in this process. */

import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { waitFor } from '../../bench/support/wait.js';
import { TestAuthority } from '../support/certificates.js';
import { freePort } from '../support/processes/redis-server.js';
import { requireTools } from '../support/tools.js';
import {
  cleanUps,
  client,
  command,
  DEADLINE_MS,
  directory,
  environment,
  expectError,
  expectSameContents,
  Following,
  redis,
  saveSnapshot,
  source,
  startRedis,
  startRedisCluster,
  succeed,
  useServers,
  waitForReplica,
} from './import/servers.js';
import { expectFailure, quoin } from './memory-io.js';
import { call, callAll, fillRedis, readContents, YEAR_2100_MS } from './redis-contents.js';

requireTools('redis-server');

const FILES = 'test/cli/rdb-files';

useServers();

describe('an import', () => {
  test('copies all types and databases from a file, and an export returns them', async () => {
    await fillRedis(redis.client);
    const file = await saveSnapshot();
    expect((await succeed('import', file)).out).toBe('imported 18 keys into default, db7\n');
    await expectSameContents();
    expect((await succeed('import', file, '--check')).out).toBe('compared 18 keys: both sides are equal\n');

    const exported = join(directory, 'exported.rdb');
    await succeed('export', exported);
    expect(execFileSync('redis-check-rdb', [exported], { encoding: 'utf8' })).toContain('Checksum OK');
    const loaded = await startRedis('--dir', directory, '--dbfilename', 'exported.rdb');
    await expect.poll(() => loaded.client.call('DBSIZE')).toBe(17);
    const expected = await readContents(redis.client, [0, 7]);
    expect(await readContents(loaded.client, [0, 7])).toEqual(expected);

    await callAll(redis.client, 'FLUSHALL', 'SET stale 1');
    expect((await succeed('export', source, '--replace')).out).toContain('exported 18 keys of default, db7');
    expect(await readContents(redis.client, [0, 7])).toEqual(expected);
  });

  test.each(['yes', 'no'])(
    'copies a running server with repl-diskless-sync %s, and can be run again',
    async (diskless) => {
      await callAll(
        redis.client,
        `CONFIG SET repl-diskless-sync ${diskless}`,
        'RPUSH list a b',
        'SELECT 7',
        'INCR n',
        'SELECT 0',
      );
      await succeed('import', source);
      await call(client, 'SET own 1');
      expect((await succeed('import', source)).err).toContain('the bucket default already has 2 keys');
      expect(await call(client, 'GET own')).toBe('1');
      await succeed('import', source, '--replace');
      await expectSameContents();
    },
  );

  test('copies by SCAN where PSYNC is refused, and says what that cannot promise', async () => {
    await fillRedis(redis.client);
    await call(redis.client, 'ACL SETUSER default -psync');
    expect((await succeed('import', source)).err).toMatch(/refuses PSYNC.*stop the writers first/);
    await expectSameContents();
  });

  test.each(['redis-8.8.rdb', 'valkey-9.1.rdb'])('reads %s from standard input', async (name) => {
    const outcome = await quoin(
      ['import', '-', '--skip-unsupported'],
      environment,
      readFileSync(join(FILES, name)),
    );
    expect(outcome.err).toContain('leaving out the function library library');
    expect(outcome.out).toContain('imported 7 keys into default');
    expect(await call(client, 'PEXPIRETIME text')).toBe(YEAR_2100_MS);
    expect(await call(client, 'HPEXPIRETIME small FIELDS 2 kept timed')).toEqual([-1, YEAR_2100_MS + 1]);
    expect(await call(client, 'HPEXPIRETIME large FIELDS 2 kept timed')).toEqual([-1, YEAR_2100_MS + 2]);
    expect(await call(client, 'XPENDING stream group')).toEqual([2, '1-1', '2-1', [['reader', '2']]]);

    const exported = join(directory, name);
    expect((await succeed('export', exported)).err).toContain('needs Redis 7.4');
    await succeed('import', exported, '--check');
    expectError(await command('export', source), 'NOT_SUPPORTED', '--no-field-ttls');
    await succeed('export', source, '--no-field-ttls');
    expect(await call(redis.client, 'HGET small timed')).toBe('2');
  });

  test('reads the format of Redis 2, with expiries in seconds and without a checksum', async () => {
    const ziplist = '\x11\x00\x00\x00\x0d\x00\x00\x00\x02\x00\x00\x01a\x03\x01b\xff';
    const records = [
      '\xfe\x00',
      '\xfd\xff\xff\xff\x7f\x00\x01t\x01v',
      '\xfd\x01\x00\x00\x00\x00\x03old\x01v',
      `\x0a\x01l\x11${ziplist}`,
      '\x03\x01z\x01\x01m\x031.5',
    ];
    const outcome = await quoin(
      ['import', '-'],
      environment,
      Buffer.from(`REDIS0004${records.join('')}\xff`, 'latin1'),
    );
    expect(outcome.out).toBe('imported 3 keys into default; 1 key had expired\n');
    expect(await readContents(client)).toEqual({
      '0:t': '[2147483647000,"v"]',
      '0:l': '[-1,["a","b"]]',
      '0:z': '[-1,[["m","1.5"]]]',
    });
  });

  test('says what it cannot take before it writes', async () => {
    const modules = await command('import', join(FILES, 'redis-8.8.rdb'));
    expectError(modules, 'NOT_SUPPORTED', '1 key with the module type vectorset ("vectors")');
    expect(modules.err).toContain('1 key with the type array ("array")');
    await callAll(redis.client, 'SET first 1', 'SELECT 17', 'SET second 2', 'SELECT 0');
    for (const way of [[], ['--scan']])
      expectError(
        await command('import', source, ...way),
        'NOT_SUPPORTED',
        '1 key of database 17, for which there is no bucket',
      );
    expect(await call(client, 'DBSIZE')).toBe(0);
    expectError(
      await command('import', source, '--bucket', '17=default'),
      'USAGE',
      'would both go into the bucket default',
    );
    expect((await succeed('import', `${source}/17`, '--bucket', 'db3')).out).toBe(
      'imported 1 key into db3\n',
    );
    expect(await readContents(client, [0, 3])).toEqual({ '3:second': '[-1,"2"]' });
  });

  test('writes nothing from a file that is cut or damaged anywhere', async () => {
    const whole = readFileSync(join(FILES, 'valkey-9.1.rdb'));
    const damaged: Buffer[] = [Buffer.concat([whole, Buffer.from('more')])];
    for (let at = 0; at < whole.length; at += 37) {
      const flipped = Buffer.from(whole);
      flipped[at]! ^= 0x11;
      damaged.push(whole.subarray(0, at), flipped);
    }
    for (const bytes of damaged) {
      const { code, err } = await quoin(['import', '-', '--json'], environment, bytes);
      expect([code, err]).toEqual([1, expect.stringMatching(/^\{"error":"BACKUP_DAMAGED"/m)]);
    }
    expect(await call(client, 'DBSIZE')).toBe(0);
  });

  test('is named by a restore of an RDB file', async () => {
    const outcome = await command('restore', join(FILES, 'redis-8.8.rdb'));
    expectFailure(outcome, 1, 'BACKUP_DAMAGED');
    expect(outcome.err).toMatch(/this is an RDB file.*quoin import/);
  });

  test('logs in over TLS, and prints no password', async () => {
    const authority = new TestAuthority();
    cleanUps.push(() => authority.remove());
    const { cert, key, ca } = authority.files('redis');
    const port = await freePort();
    const secure = await startRedis(
      '--tls-port',
      String(port),
      '--tls-cert-file',
      cert,
      '--tls-key-file',
      key,
      '--tls-ca-cert-file',
      ca,
    );
    await callAll(
      secure.client,
      'SET a 1',
      'ACL SETUSER mover on >s3cr/t ~* +@read +@connection +@transaction +info +cluster|slots +psync +replconf',
    );
    const files = ['--redis-ca', ca, '--redis-cert', cert, '--redis-key', key];
    const following = await new Following(`rediss://mover:s3cr%2Ft@127.0.0.1:${port}`, ...files).copied();
    await call(secure.client, 'PFADD visitors a');
    await following.stop();
    await expectSameContents([0], secure.client);
    const failures = [
      ['NOT_AUTHENTICATED', `rediss://mover:s3cr-wrong@127.0.0.1:${port}`, ...files],
      ['UNREACHABLE', `rediss://mover:s3cr%2Ft@127.0.0.1:${port}`],
      ['UNREACHABLE', `redis://mover:s3cr%2Ft@127.0.0.1:${port}`],
      ['USAGE', `redis://mover:s3cr/t@127.0.0.1:${port}`],
      ['USAGE', `redis://127.0.0.1:${port}?password=s3cr`],
      ['NOT_FOUND', `mover:s3cr@127.0.0.1:${port}`],
    ];
    for (const [code = '', ...words] of failures) {
      const outcome = await command('import', ...words);
      expectError(outcome, code, '');
      expect(outcome.err + following.err + following.out).not.toContain('s3cr');
    }
  });

  test('takes the password of Redis from its own variable, and not from that of redis-cli', async () => {
    expect((await quoin(['import', source], { ...environment, REDISCLI_AUTH: 'of-quoin' })).code).toBe(0);
    await call(redis.client, 'CONFIG SET requirepass of-redis');
    expect((await quoin(['import', source], { ...environment, QUOIN_REDIS_PASSWORD: 'of-redis' })).code).toBe(
      0,
    );
  });

  test('refuses to read from the cluster that it writes to', async () => {
    expectError(await command('import', environment.QUOIN_URL!, '--replace'), 'USAGE', 'is on both sides');
  });
});

describe('a check', () => {
  test('names each kind of difference, for a server and for a file', async () => {
    const same = [
      'SET same 1',
      'HSET hash a 1 b 2',
      'RPUSH order a b',
      'SET ttl 1',
      'XADD stream 1-1 a 1',
      'XGROUP CREATE stream g 0',
    ];
    await callAll(redis.client, ...same, 'SET missing 1', 'SET type 1');
    await callAll(
      client,
      ...same,
      'SET extra 1',
      'SADD type 1',
      'EXPIRE ttl 100000',
      'RPOPLPUSH order order',
      'XREADGROUP GROUP g c STREAMS stream >',
      'SELECT 7',
      'SET extra 7',
      'SELECT 0',
    );
    for (const from of [source, await saveSnapshot()]) {
      const outcome = await command('import', from, '--check');
      expect(outcome.code).toBe(1);
      expect(outcome.out.trimEnd().split('\n').sort()).toEqual([
        'compared 7 keys: 7 keys differ',
        'database 0: "extra" is only in Quoin',
        'database 0: "missing" is missing in Quoin',
        'database 0: "order" has another value',
        'database 0: "stream" has another value',
        'database 0: "ttl" has another TTL',
        'database 0: "type" has another type',
        'database 7: "extra" is only in Quoin',
      ]);
    }
  });
});

describe('an import that follows', () => {
  /** Makes writes whose result is wrong if any of them is lost, repeated or reordered. */
  async function write(round: number): Promise<void> {
    await callAll(
      redis.client,
      'INCR counter',
      `RPUSH queue ${round} x`,
      'MULTI',
      'LMOVE queue active LEFT RIGHT',
      `HINCRBY hash ${round % 7} 1`,
      'EXEC',
      `SET key:${round} ${round} EX 100000`,
      `APPEND key:${round - 1} tail`,
      `DEL key:${round - 5}`,
      `XADD events MAXLEN ~ 50 LIMIT 1000 * round ${round}`,
      `SADD members ${round} m${round}`,
      'SPOP members',
      'SELECT 7',
      'INCRBYFLOAT float 0.1',
      'SELECT 0',
    );
  }

  /** Writes until `during` has ended. */
  async function underLoad(during: () => Promise<unknown>): Promise<void> {
    const ended = new AbortController();
    const load = (async () => {
      for (let round = 0; !ended.signal.aborted; round++) {
        if (round < 500) await write(round);
        await new Promise((resolve) => setTimeout(resolve, 2));
      }
    })();
    await during().finally(() => ended.abort());
    await load;
  }

  async function waitForProgress(): Promise<void> {
    const before = Number(await call(redis.client, 'INCR progress'));
    await waitFor(
      'the write to arrive',
      DEADLINE_MS,
      async () => Number(await call(client, 'GET progress')) >= before || undefined,
    );
  }

  test('loses and repeats nothing while connections to both sides break', async () => {
    await call(redis.client, 'CONFIG SET repl-backlog-size 100mb');
    const following = new Following(source, '--check');
    await underLoad(async () => {
      await following.copied();
      for (let i = 0; i < 3; i++) {
        await waitForProgress();
        await call(client, 'CLIENT KILL TYPE normal');
        await waitForProgress();
        await call(redis.client, 'CLIENT KILL TYPE replica');
      }
    });
    await following.stop();
    await expectSameContents();
    expect(following.out.match(/imported/g)).toHaveLength(1);
    expect(following.out).toContain('both sides are equal');
  });

  test('replays commands across keys and databases', async () => {
    await callAll(redis.client, 'SET flushed 1', 'SELECT 3', 'SET three 3', 'SELECT 0');
    const following = await new Following(source).copied();
    await callAll(
      redis.client,
      'FLUSHALL',
      'MSET a 1 b 2 c 3',
      'MOVE a 7',
      'COPY b copy DB 5',
      'RENAME c d',
      'SADD s 3 1 2',
      'SORT s STORE sorted',
    );
    await callAll(
      redis.client,
      'SUNIONSTORE union s none',
      'XADD x 1-1 a 1',
      'XGROUP CREATE x g 0',
      'XREADGROUP GROUP g c STREAMS x >',
    );
    await call(redis.client, 'EVAL', "redis.call('INCR', 'b') redis.call('SET', 'undeclared', 1)", '0');
    await callAll(redis.client, 'SELECT 5', 'FLUSHDB', 'SET five 5', 'SELECT 0');
    await waitForReplica();
    await expectSameContents([0, 3, 5, 7]);
    await call(redis.client, 'SWAPDB 0 3');
    await following.copied(2);
    await following.stop();
    await expectSameContents([0, 3, 5, 7]);
  });

  test('keeps keys whose TTL was extended or removed before it ran out, however late that arrives', async () => {
    const following = await new Following(source).copied();
    const create = ['RPUSH list a', 'HSET hash a 1', 'SET counter 5', 'SADD set a'];
    const expire = ['list', 'hash', 'counter', 'set'].map((key) => `PEXPIRE ${key} 100`);
    const rescue = [
      'PERSIST list',
      'HSET hash b 2',
      `PEXPIREAT hash ${YEAR_2100_MS}`,
      'INCR counter',
      'PERSIST counter',
      'SUNIONSTORE union set',
      'DEL set',
    ];
    await call(client, 'CLIENT PAUSE 300 WRITE');
    await callAll(redis.client, 'MULTI', ...create, ...expire, ...rescue, 'EXEC');
    await following.stop();
    await expectSameContents();
  });

  test('removes deleted keys in a new full copy, and when it is run again after a break', async () => {
    await callAll(redis.client, 'MSET first 1 second 2 counter 0', 'SELECT 7', 'SET seven 7', 'SELECT 0');
    const following = await new Following(source).copied();
    await callAll(
      redis.client,
      'DEBUG CHANGE-REPL-ID',
      'CLIENT KILL TYPE replica',
      'DEL first',
      'INCR counter',
    );
    await following.copied(2);
    await expectSameContents();
    expect(await following.kill()).toBe(1);
    await callAll(redis.client, 'DEL second', 'INCR counter', 'SELECT 7', 'FLUSHDB', 'SELECT 0');
    await (await new Following(source).copied()).stop();
    await expectSameContents();
  });

  test('does not remove keys that an application has written to Quoin', async () => {
    await call(redis.client, 'SET a 1');
    await (await new Following(source).copied()).stop();
    await call(client, 'SET own 1');
    expectError(await command('import', source, '--follow'), 'BUCKET_NOT_EMPTY', 'such as "own"');
    expect(await call(client, 'DBSIZE')).toBe(2);
    await (await new Following(source, '--replace').copied()).stop();
    await expectSameContents();
  });

  test('keeps its copy when the source comes back without data', async () => {
    await call(redis.client, 'SET a 1');
    const following = await new Following(source).copied();
    await callAll(redis.client, 'DEBUG CHANGE-REPL-ID', 'CLIENT KILL TYPE replica', 'FLUSHALL');
    expectError(
      { code: await following.ended, err: following.err },
      'BUCKET_NOT_EMPTY',
      'restarted without its data',
    );
    expectError(await command('import', source, '--follow'), 'BUCKET_NOT_EMPTY', 'the source is empty');
    expect(await call(client, 'GET a')).toBe('1');
  });

  test('compares in passes where PSYNC is refused', async () => {
    await callAll(redis.client, 'ACL SETUSER default -psync', 'MSET deleted 1 counter 1');
    const following = await new Following(source).copied();
    await callAll(redis.client, 'DEL deleted', 'INCR counter', 'SELECT 7', 'RPUSH new a', 'SELECT 0');
    await following.stop();
    await expectSameContents();
  });
});

test('a Redis Cluster is followed master by master, also when a slot moves, and takes an export', async () => {
  const [first, second] = await startRedisCluster();
  // The key b is in slot 3300, and a in slot 15495.
  await callAll(first.client, 'INCR b', 'SET {b}gone 1');
  await call(second.client, 'INCR a');
  const url = `redis://127.0.0.1:${first.port}`;
  const following = await new Following(url).copied();
  await callAll(first.client, 'INCR b', 'DEL {b}gone');
  await callAll(second.client, 'INCR a', 'PFADD {a}visitors x');
  const [firstId, secondId] = [
    await call(first.client, 'CLUSTER MYID'),
    await call(second.client, 'CLUSTER MYID'),
  ].map(String);
  await call(second.client, `CLUSTER SETSLOT 3300 IMPORTING ${firstId}`);
  await callAll(
    first.client,
    `CLUSTER SETSLOT 3300 MIGRATING ${secondId}`,
    `MIGRATE 127.0.0.1 ${second.port} b 0 ${DEADLINE_MS}`,
  );
  for (const { client: master } of [second, first])
    await call(master, `CLUSTER SETSLOT 3300 NODE ${secondId}`);
  await following.stop();
  const expected = await readContents(second.client);
  expect(Object.keys(expected)).toHaveLength(3);
  expect(await readContents(client)).toEqual(expected);
  await succeed('import', url, '--check');

  await call(client, 'SET c 1');
  await succeed('export', url, '--replace');
  expect(await readContents(second.client)).toEqual(expected);
  expect(await call(first.client, 'GET c')).toBe('1');
});

test('an export that fails leaves the file as it was', async () => {
  const file = join(directory, 'kept.rdb');
  writeFileSync(file, 'before');
  expectError(await command('export', file, '--bucket', 'nothing'), 'UNKNOWN_BUCKET', 'nothing');
  expectError(await command('export', join(directory, 'none', 'a.rdb')), 'DISK_FAILED', 'a.rdb');
  expect([readFileSync(file, 'utf8'), existsSync(`${file}.part`)]).toEqual(['before', false]);
});
