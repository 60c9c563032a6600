/** An import finds all databases whatever INFO says, and readers never see a part of a key. */
import { afterEach, expect, test, vi } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import { computeSlot } from '../../../src/base/slots.js';
import { Connection, withConnections } from '../../../src/cli/redis/connection.js';
import { KeyWriter } from '../../../src/cli/redis/key-writer.js';
import { isStagingKey, toStagingKey } from '../../../src/cli/redis/staging-keys.js';
import { requireTools } from '../../support/tools.js';
import { call, callAll, YEAR_2100_MS } from '../redis-contents.js';
import {
  client,
  command,
  DEADLINE_MS,
  environment,
  expectError,
  expectSameContents,
  Following,
  redis,
  source,
  succeed,
  useServers,
} from './servers.js';

requireTools('redis-server');
useServers();
afterEach(() => vi.restoreAllMocks());

const COUNT = 1200;
const NAMES = Array.from({ length: COUNT }, (_, at) => `element-${at}`);

/** Replaces each pipeline that the import sends with retries. */
function intercept(
  handle: (names: string[], send: () => ReturnType<Connection['retry']>) => ReturnType<Connection['retry']>,
): void {
  vi.spyOn(Connection.prototype, 'retry').mockImplementation(function (this: Connection, database, commands) {
    return handle(
      commands.map(([name]) => String(name)),
      () => this.send(database, commands),
    );
  });
}

function replaceKeyspaceSection(text: string): void {
  intercept(async (names, send) => (names.join() === 'INFO' ? [Buffer.from(text)] : await send()));
}

test.each(['', '# Keyspace\r\n', '# Keyspace\r\ndb7:keys=1\r\n', '# Keyspace\r\ndb0:keys=1\r\n'])(
  'all databases are found if INFO says %j',
  async (text) => {
    await callAll(redis.client, 'SELECT 7', 'SET b 2', 'SELECT 0', 'SET a 1');
    replaceKeyspaceSection(text);
    expect((await command('import', source, '--check')).code).toBe(1);
    await succeed('import', source, '--scan');
    await expectSameContents();
    await succeed('import', source, '--check');
  },
);

test('an import fails if neither INFO nor SELECT shows the other databases', async () => {
  await callAll(redis.client, 'SET a 1', 'ACL SETUSER default -select');
  replaceKeyspaceSection('');
  expectError(await command('import', source, '--scan'), 'NOT_PERMITTED', 'Name one database');
  await succeed('import', `${source}/0`, '--scan');
});

test('a user without SELECT imports database 0 if INFO lists only that', async () => {
  await callAll(redis.client, 'SET a 1', 'ACL SETUSER default -select');
  expect((await succeed('import', source, '--scan')).err).not.toContain('cannot confirm');
});

test.each(['', 'db0:keys=1\r\n'])(
  'a source that ignores SELECT is copied once if INFO says %j',
  async (text) => {
    await call(redis.client, 'SET a 1');
    const original = Object.getOwnPropertyDescriptor(Connection.prototype, 'send')
      ?.value as Connection['send'];
    vi.spyOn(Connection.prototype, 'send').mockImplementation(function (
      this: Connection,
      database,
      commands,
    ) {
      return original.call(this, source.endsWith(this.address) ? '0' : database, commands);
    });
    replaceKeyspaceSection(text);
    await succeed('import', source, '--scan');
    await expectSameContents();
  },
);

test('a staging key is in the slot of its key', () => {
  for (const text of ['', 'a', '{a}b', 'a{', '{}a}', 'k'.repeat(LIMITS.maxKeyBytes)]) {
    const key = Buffer.from(text);
    const staging = toStagingKey(key);
    expect([computeSlot(staging), isStagingKey(staging), isStagingKey(key)]).toEqual([
      computeSlot(key),
      true,
      false,
    ]);
    expect(staging.length).toBeLessThanOrEqual(LIMITS.maxKeyBytes);
  }
});

test('a key that is copied again stays whole, also when pipelines are repeated', async () => {
  const value = 'v'.repeat(150);
  await call(redis.client, 'CONFIG SET rdbcompression no');
  await Promise.all(NAMES.map((name) => call(redis.client, `XADD orders * ${name} ${value}`)));
  await callAll(redis.client, 'EXPIRE orders 9000', 'COPY orders orders DB 7');
  const following = await new Following(source).copied();
  const lengths = new Set<unknown>();
  intercept(async (names, send) => {
    if (names.includes('EXEC')) await send();
    const replies = await send();
    lengths.add(await call(client, 'XLEN orders'));
    return replies;
  });
  await callAll(
    redis.client,
    'SELECT 7',
    'XADD orders * last 1',
    'COPY orders orders DB 0 REPLACE',
    'SELECT 0',
  );
  await following.stop();
  expect([...lengths]).toEqual([COUNT, COUNT + 1]);
  await expectSameContents();
});

test('the next run removes the staging key of an interrupted one', async () => {
  await call(redis.client, `SADD large ${NAMES.join(' ')}`);
  intercept((names, send) =>
    names.includes('MULTI') && names.includes('RENAME') ? Promise.reject(new Error('killed')) : send(),
  );
  expect((await command('import', source)).code).not.toBe(0);
  expect([await call(client, 'DBSIZE'), await call(client, 'EXISTS large')]).toEqual([1, 0]);
  vi.restoreAllMocks();
  await call(redis.client, 'SET large small');
  await succeed('import', source);
  await expectSameContents();
});

test.each(['rename', 'multi'])('a user without %s writes in place, with a warning', async (right) => {
  await call(redis.client, `SADD large ${NAMES.join(' ')}`);
  await call(client, `ACL SETUSER mover reset on >secret ~* allbuckets +@all -${right}`);
  const url = environment.QUOIN_URL!.replace('//', '//mover:secret@');
  expect((await succeed('import', source, '--url', url)).err).toContain('may see a part');
  await expectSameContents();
});

test.each([
  [YEAR_2100_MS, COUNT, -1],
  [1000, 0, -2],
])('a large hash whose fields all expire at %i replaces the old value', async (expiresAtMs, length, ttl) => {
  await call(client, 'HSET hash old 1');
  const fields = NAMES.map((name) => ({ field: Buffer.from(name), value: Buffer.from('v'), expiresAtMs }));
  const seed = {
    host: '127.0.0.1',
    port: Number(new URL(environment.QUOIN_URL!).port),
    username: '',
    password: '',
  };
  await withConnections(DEADLINE_MS, async (connections) => {
    const connection = connections.open({ seeds: [seed], isQuoin: true });
    const writer = new KeyWriter(connection, { mayReplaceAtomically: async () => true });
    await writer.write('default', {
      key: Buffer.from('hash'),
      expiresAtMs: 0,
      value: { type: 'hash', fields },
    });
  });
  expect([await call(client, 'HLEN hash'), await call(client, 'TTL hash')]).toEqual([length, ttl]);
});
