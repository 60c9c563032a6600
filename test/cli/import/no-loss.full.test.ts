/** An import destroys neither the writes of other clients nor the only copy of a source's keys. */

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../../sim/env/random.js';
import { KeyFilter } from '../../../src/cli/import/key-filter.js';
import { effort } from '../../support/effort.js';
import type { RespClient } from '../../support/resp-client.js';
import { requireTools } from '../../support/tools.js';
import { call, callAll, readContents } from '../redis-contents.js';
import {
  client,
  command,
  environment,
  expectError,
  expectSameContents,
  Following,
  redis,
  restartQuoin,
  saveSnapshot,
  source,
  startRedisCluster,
  succeed,
  until,
  useServers,
} from './servers.js';

requireTools('redis-server');
useServers();

const WAYS = [
  { way: 'PSYNC', flags: [] },
  { way: 'SCAN', flags: ['--scan'] },
];
const FOREIGN = 'another client has written or deleted';
const LOST = 'Quoin keeps its copy';

describe('the writes of another client', () => {
  test.each(['SET own 1', 'SET text new', 'HSET hash field new', 'DEL text', 'EXPIRE text 100000'])(
    'stop every kind of repeated import: %s',
    async (write) => {
      await callAll(redis.client, 'SET text old', 'HSET hash field old');
      await (await new Following(source).copied()).kill();
      await call(client, write);
      const before = await readContents(client);
      for (const { flags } of WAYS) {
        await new Following(source, ...flags).expectFailure('BUCKET_NOT_EMPTY', FOREIGN, 0);
        if (write !== 'SET own 1')
          expectError(await command('import', source, ...flags), 'BUCKET_NOT_EMPTY', FOREIGN);
      }
      expect(await readContents(client)).toEqual(before);
    },
  );

  const SOURCES = ['a file', 'PSYNC', 'SCAN'];
  const nameSource = async (way: string): Promise<string[]> =>
    way === 'a file' ? [await saveSnapshot()] : [source, ...WAYS.find((one) => one.way === way)!.flags];

  test.each(SOURCES)(
    'stop a first import by %s, and --overwrite replaces them and deletes none',
    async (way) => {
      await callAll(redis.client, 'MSET balance 100 new 1', 'RPUSH equal a b');
      await callAll(client, 'MSET balance 250 own 1', 'RPUSH equal a b');
      const words = ['import', ...(await nameSource(way))];
      const outcome = await command(...words);
      expectError(outcome, 'BUCKET_NOT_EMPTY', '"balance"');
      expect(outcome.err).toContain('--overwrite');
      expect(await call(client, 'MGET balance new own')).toEqual(['250', null, '1']);

      await succeed(...words, '--overwrite');
      expect(await call(client, 'MGET balance new own')).toEqual(['100', '1', '1']);
      await call(client, 'SET balance 300');
      expectError(await command(...words), 'BUCKET_NOT_EMPTY', FOREIGN);
    },
  );

  test.each(SOURCES)("do not stop a first import by %s if they are equal to the source's", async (way) => {
    const members = Array.from({ length: 3000 }, (_, index) => index).join(' ');
    for (const server of [redis.client, client])
      await callAll(server, 'SET text 1 EX 1000', 'HSET hash field 1', `SADD large ${members}`);
    await call(redis.client, 'SET new 1');
    await succeed('import', ...(await nameSource(way)));
    expect(await call(client, 'DBSIZE')).toBe(4);
  });

  test('do not stop a first import at a new key that its filter of names takes for theirs', async () => {
    const names = Array.from({ length: 10_000 }, (_, index) => `k${index}`);
    const filter = KeyFilter.forKeys(names.length);
    for (const name of names) filter.add(Buffer.from(name));
    let lookalike = 0;
    while (!filter.has(Buffer.from(String(lookalike)))) lookalike++;
    for (const server of [redis.client, client]) await call(server, `MSET ${names.join(' 1 ')} 1`);
    await call(redis.client, `SET ${lookalike} 1`);
    await succeed('import', await saveSnapshot());
    expect(await call(client, 'DBSIZE')).toBe(names.length + 1);
  });

  test('stop a single import that has begun, before it reaches their key', async () => {
    await callAll(redis.client, 'DEBUG POPULATE 20000', 'SELECT 7', 'SET balance 100', 'SELECT 0');
    const running = command('import', await saveSnapshot());
    await until('the first keys', async () => (await call(client, 'DBSIZE')) !== 0);
    await callAll(client, 'SELECT 7', 'SET balance 250');
    expectError(await running, 'BUCKET_NOT_EMPTY', 'the import is incomplete');
    expect(await call(client, 'GET balance')).toBe('250');
    await call(client, 'SELECT 0');
  });

  test('are replaced by --follow with --overwrite only at its start, and are never deleted', async () => {
    await call(redis.client, 'SET a 1');
    await call(client, 'MSET a own extra own');
    await new Following(source, '--overwrite').expectFailure('BUCKET_NOT_EMPTY', '"extra"', 0);
    await call(client, 'DEL extra');
    const following = await new Following(source, '--overwrite').copied();
    expect(await call(client, 'GET a')).toBe('1');
    await call(client, 'SET a own');
    await call(redis.client, 'SET a 2');
    await following.expectFailure('BUCKET_NOT_EMPTY', FOREIGN);
    expect(await call(client, 'GET a')).toBe('own');
  });

  test.each(['SET balance 250', 'SET balance 100 EX 1000', 'RPUSH balance 100'])(
    'stop an export to their server, and --overwrite replaces them and deletes none: %s',
    async (write) => {
      await call(client, 'MSET balance 100 new 1');
      await callAll(redis.client, write, 'SET own 1');
      const outcome = await command('export', source);
      expectError(outcome, 'BUCKET_NOT_EMPTY', '"balance"');
      expect(outcome.err).toContain('--overwrite');
      expect(await call(redis.client, 'EXISTS new')).toBe(0);

      await succeed('export', source, '--overwrite');
      expect(await call(redis.client, 'MGET balance new own')).toEqual(['100', '1', '1']);
      await succeed('export', source);
    },
  );

  test.each(['absent', 'equal'])('stop an export that has begun, at a key that was %s', async (state) => {
    const names = Array.from({ length: 20_000 }, (_, index) => `k${index}`);
    await callAll(client, `MSET ${names.join(' 1 ')} 1`, 'SELECT 7', 'SET balance 100', 'SELECT 0');
    if (state === 'equal') await callAll(redis.client, 'SELECT 7', 'SET balance 100', 'SELECT 0');
    const running = command('export', source);
    await until('the first keys', async () => (await call(redis.client, 'DBSIZE')) !== 0);
    await callAll(redis.client, 'SELECT 7', 'SET balance 250');
    expectError(await running, 'BUCKET_NOT_EMPTY', 'the export is incomplete');
    expect(await call(redis.client, 'GET balance')).toBe('250');
  });

  test.each(['DEL a', 'FLUSHALL', 'restart', 'stop'])(
    'stop an import that was left running with --replace, at %s',
    async (event) => {
      await callAll(redis.client, 'MSET a 1 b 1', 'SAVE');
      const following = await new Following(source, '--replace').copied();
      await call(client, 'SET a own');
      if (event === 'restart') await redis.restart();
      else if (event !== 'stop') await call(redis.client, event);
      await following.requestStop();
      await following.expectFailure('BUCKET_NOT_EMPTY', FOREIGN);
      expect(await call(client, 'MGET a b')).toEqual(['own', '1']);
    },
  );

  test('are not confused with expired keys, long names or an earlier copy', async () => {
    const long = 'k'.repeat(3000);
    await callAll(redis.client, `MSET ${long} 1 a 1`);
    await succeed('import', source);
    await callAll(redis.client, `DEL ${long}`, 'INCR a');
    const following = await new Following(source).copied();
    await call(redis.client, 'SET brief 1 PX 300');
    await following.stop();
    await until('the expiry', async () => (await call(client, 'EXISTS brief')) === 0);
    await call(redis.client, 'SET brief again');
    await (await new Following(source).copied()).stop();
    await expectSameContents();
  });

  test('are assumed, without a record, wherever the bucket differs from the source', async () => {
    delete environment.HOME;
    await call(redis.client, 'SET a 1');
    for (let run = 0; run < 2; run++) await (await new Following(source).copied()).stop();
    await call(redis.client, 'INCR a');
    await new Following(source).expectFailure('BUCKET_NOT_EMPTY', 'no record of', 0);
  });

  test('include a second import, so that no write is applied twice', async () => {
    await call(redis.client, 'SET a 1');
    const [first, second] = [await new Following(source).copied(), await new Following(source).copied()];
    await call(redis.client, 'INCR a');
    expect(await first.requestStop()).toBe(1);
    await second.stop();
    await expectSameContents();
  });
});

describe.each(WAYS)('a source that is followed by $way', ({ flags }) => {
  test.each(['nothing', 'an old snapshot'])('is left when it restarts with %s', async (kept) => {
    await callAll(redis.client, 'RPUSH jobs a', ...(kept === 'nothing' ? [] : ['SAVE']), 'RPUSH jobs b');
    const following = await new Following(source, ...flags).copied();
    await redis.restart();
    await call(redis.client, 'SET heartbeat 1');
    await following.requestStop();
    await following.expectFailure('BUCKET_NOT_EMPTY', LOST);
    await new Following(source, ...flags).expectFailure('BUCKET_NOT_EMPTY', LOST, 0);
    expect(await readContents(client)).toEqual({ '0:jobs': '[-1,["a","b"]]' });
  });

  test('is followed further when it restarts with all its data', async () => {
    await callAll(redis.client, 'SET a 1', 'SAVE');
    const following = await new Following(source, ...flags).copied();
    await redis.restart();
    await call(redis.client, 'SET b 1');
    await following.stop();
    await expectSameContents();
  });
});

test('a restarted source may delete keys if its offset shows that it has lost no write', async () => {
  const following = await new Following(source).copied();
  await call(redis.client, 'MSET a 1 b 1');
  await following.stop();
  await saveSnapshot();
  await redis.restart();
  await call(redis.client, 'DEL a');
  await (await new Following(source).copied()).stop();
  await expectSameContents();
});

test('a Redis Cluster is left when one master returns empty', async () => {
  const [first, second] = await startRedisCluster();
  await call(first.client, 'SET b 1');
  await call(second.client, 'SET a 1');
  const following = await new Following(first.url).copied();
  await second.restart();
  await following.expectFailure('BUCKET_NOT_EMPTY', 'the source lacks "a"');
  await new Following(first.url, '--scan').expectFailure('BUCKET_NOT_EMPTY', LOST, 0);
  expect(await call(client, 'MGET a b')).toEqual(['1', '1']);
});

/** All keys are lists of unique items, so each write can be found again. */
async function listItems(server: RespClient): Promise<string[]> {
  const reads = [0, 7].flatMap((database) => [
    `SELECT ${database}`,
    ...['kept', 'own', 'a', 'b'].map((key) => `LRANGE ${key} 0 -1`),
  ]);
  const replies = await Promise.all([...reads, 'SELECT 0'].map((read) => call(server, read)));
  return String(replies).match(/item\d+/g) ?? [];
}

test.each(Array.from({ length: effort(6, 1) }, (_, index) => index + 1))(
  'with restarts, reruns and foreign writes of seed %i, each run ends equal, or with an error and nothing lost',
  async (seed) => {
    const random = new SeededRandom(String(seed));
    const pick = <Item>(...items: Item[]): Item => items[random.integer(items.length)]!;
    /** The items that Quoin has had, and those that a client of Redis has removed on purpose. */
    const [seen, removed] = [new Set<string>(), new Set<string>()];
    const steps: string[] = [];
    let itemCount = 0;
    let mayFail = false;
    const push = (server: RespClient, key: string, database = pick(0, 7)): Promise<void> =>
      callAll(server, `SELECT ${database}`, `RPUSH ${key} item${++itemCount}`, 'SELECT 0');
    const start = async (): Promise<Following> => {
      const started = new Following(source, ...pick([], [], ['--scan']));
      await until('the copy', () => started.code !== undefined || started.out.includes('imported'));
      return started;
    };
    for (const database of [0, 7]) await push(redis.client, 'kept', database);
    let following = await start();
    const catchUp = (): Promise<void> =>
      until('the import to catch up', async () => {
        const marker = await call(redis.client, 'LRANGE kept -1 -1');
        return following.code !== undefined || (await listItems(client)).includes(String(marker));
      });
    const finish = async (): Promise<void> => {
      if ((await following.requestStop()) === 0) await expectSameContents();
      else
        expect([mayFail, following.err], steps.join()).toEqual([
          true,
          expect.stringContaining('BUCKET_NOT_EMPTY'),
        ]);
    };
    const writeForeign = async (key: string): Promise<void> => {
      mayFail = true;
      await push(client, key);
      seen.add(`item${itemCount}`);
    };
    const actions = {
      async rerun() {
        await finish();
        following = await start();
      },
      async kill() {
        await following.kill();
        await push(redis.client, 'a');
        following = await start();
      },
      restartQuoin,
      async restartRedis() {
        mayFail = true;
        const kept = pick('all', 'all', 'last snapshot', 'nothing');
        if (kept === 'all') await saveSnapshot();
        if (kept === 'nothing') rmSync(join(redis.folder, 'dump.rdb'), { force: true });
        await redis.restart();
      },
      createForeign: () => writeForeign('own'),
      async changeForeign() {
        await finish();
        await writeForeign(pick('a', 'b'));
        following = await start();
      },
    };
    const expectNothingLost = async (): Promise<void> => {
      const items = await listItems(client);
      expect(
        [...seen].filter((item) => !removed.has(item) && !items.includes(item)),
        steps.join(),
      ).toEqual([]);
      for (const item of items) seen.add(item);
    };
    for (let step = 0; step < 6; step++) {
      await push(redis.client, pick('a', 'b'));
      if (pick(true, false)) removed.add(String(await call(redis.client, 'LPOP', pick('a', 'b'))));
      await push(redis.client, 'kept', 0);
      if (pick(true, false)) await catchUp();
      await expectNothingLost();
      // After a foreign write every run is rejected, so these come late.
      const foreign = step < 3 ? [] : (['createForeign', 'changeForeign'] as const);
      const action = pick<keyof typeof actions>('rerun', 'kill', 'restartQuoin', 'restartRedis', ...foreign);
      steps.push(action);
      await actions[action]();
    }
    await finish();
    await expectNothingLost();
  },
);
