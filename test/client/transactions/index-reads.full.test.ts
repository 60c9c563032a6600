/** Reads by an index: what they cost, and that they return the same where the node does not follow the index. */
import { AsyncResource } from 'node:async_hooks';
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import { QuoinError } from '../../../src/base/errors.js';
import { LIMITS } from '../../../src/base/limits.js';
import { type Bucket, connect, type RowEntry } from '../../../src/client/index.js';
import type { StructureBucket } from '../../../src/client/transactions/structures.js';
import { countRequests } from '../../support/fakes/request-counts.js';
import { userWith } from '../../support/users.js';
import { beforeEachWithBucket, collect } from './setup.js';

const READ_INDEX = 'quoin.read-index';
const BY_TEAM = 'table:users:index:byTeam:';
const User = z.object({ id: z.string(), email: z.string(), team: z.int(), note: z.string().optional() });

const declare = (bucket: Bucket) =>
  bucket.table('users', User, { key: ['id'], unique: { byEmail: ['email'] }, indexes: { byTeam: ['team'] } });
const toUser = (id: string, team = 1) => ({ id, email: `${id}@x`, team });
const createIds = (count: number) => Array.from({ length: count }, (_, at) => String(1000 + at));
const listIds = async (rows: AsyncIterable<RowEntry<{ id: string }>>) =>
  (await collect(rows)).map(({ value }) => value.id);

function readIndex(bucket: Bucket, ...texts: string[]) {
  const args = texts.map((text) => Buffer.from(text));
  return (bucket as StructureBucket).runCommand(
    { name: READ_INDEX, key: args[0]!, args, isWrite: false },
    {},
  );
}

describe.each(['HTTP', 'the Redis protocol', 'an embedded node'] as const)('an index over %s', (way) => {
  let bucket: Bucket;
  let spread: Bucket;
  let urls: string[];
  let users: ReturnType<typeof declare>;
  const store = beforeEachWithBucket(way, (...opened) => {
    [bucket, spread, urls] = opened;
    users = declare(bucket);
  });
  beforeEach(() => users.setMany(['a', 'b', 'c'].map((id) => toUser(id))));

  /** Checks the result of a read, and returns the commands that it has sent. */
  async function listCommands(read: () => Promise<unknown>, expected: unknown): Promise<string[]> {
    return (await countRequests(store, async () => expect(await read()).toEqual(expected))).commands;
  }

  test('takes one request for a page, a hit and a miss, also in a transaction', async () => {
    const reads: [(table: Pick<typeof users, 'index'>) => Promise<unknown>, unknown][] = [
      [(table) => listIds(table.index('byTeam').entries({ prefix: [1], limit: 2 })), ['a', 'b']],
      [(table) => listIds(table.index('byTeam').entries({ reverse: true })), ['c', 'b', 'a']],
      [(table) => listIds(table.index('byTeam').entries({ prefix: [2] })), []],
      [(table) => table.index('byEmail').get('b@x'), toUser('b')],
      [(table) => table.index('byEmail').get('z@x'), undefined],
    ];
    for (const [read, expected] of reads) {
      expect(await listCommands(() => read(users), expected)).toEqual([READ_INDEX]);
      await bucket.transaction(async (tx) => {
        expect(await listCommands(() => read(tx.table(users)), expected)).toEqual([READ_INDEX]);
      });
    }
  });

  test('skips many dangling entries in few requests', async () => {
    const ids = createIds(120);
    await users.setMany(ids.map((id) => toUser(id)));
    await bucket.transaction((tx) => {
      for (const id of ids) tx.delete(`table:users:row:s${id}#`);
    });
    await bucket.set('table:users:row:sa#', JSON.stringify(toUser('a', 2)));
    expect(
      await listCommands(() => listIds(users.index('byTeam').entries({ limit: 1 })), ['b']),
    ).toHaveLength(3);
    expect(await listCommands(() => users.index('byEmail').get('1000@x'), undefined)).toEqual([READ_INDEX]);
  });

  test('bounds the size of a reply, and fetches large rows separately', async () => {
    const ids = createIds(25);
    const long = { ...toUser('long', 2), note: 'x'.repeat(LIMITS.maxPipelinedValueBytes) };
    await users.setMany([long, ...ids.map((id) => ({ ...toUser(id, 2), note: long.note.slice(100) }))]);
    const read = () => listIds(users.index('byTeam').entries({ prefix: [2], reverse: true }));
    const commands = await listCommands(read, ['long', ...ids.toReversed()]);
    expect(commands.filter((name) => name === READ_INDEX)).toHaveLength(2);
    expect(commands).toContain('quoin.get');
    expect(await users.index('byEmail').get('long@x')).toEqual(long);
    expect(await bucket.transaction((tx) => tx.table(users).index('byEmail').get('long@x'))).toEqual(long);
  });

  test('fails when the index is dropped between two pages', async () => {
    await users.setMany(createIds(110).map((id) => toUser(id)));
    const loop = async () => {
      for await (const { value } of users.index('byTeam').entries())
        if (value.id === '1000') await users.dropIndex('byTeam');
    };
    await expect(loop()).rejects.toThrow('is not built');
    await expect(bucket.transaction((tx) => tx.table(users).index('byTeam').count())).rejects.toThrow(
      'is not built',
    );
  });

  test.each(['a', 'new'])('reruns a transaction when the row %s is written after its look-up', async (id) => {
    const interfere = AsyncResource.bind(() => users.set(toUser(id, 7)));
    let runs = 0;
    const found = await bucket.transaction(async (tx) => {
      const user = await tx.table(users).index('byEmail').get(`${id}@x`);
      if (++runs === 1) await interfere();
      return user;
    });
    expect([runs, found]).toEqual([2, toUser(id, 7)]);
  });

  test('keeps the expiry of a row that a transaction has found by its index', async () => {
    await users.set(toUser('a'), { ttlMs: 60_000 });
    await bucket.transaction(async (tx) => {
      await tx.table(users).index('byEmail').get('a@x');
      await tx.table(users).update('a', (user) => ({ ...user, note: 'seen' }));
    });
    store.machine.nowMs += 61_000;
    expect(await users.get('a')).toBeUndefined();
    expect(await listIds(users.index('byTeam').entries())).toEqual(['b', 'c']);
  });

  test('is read key by key while a cluster of 0.9 is held below level 5', async () => {
    const read = () => users.index('byEmail').get('a@x');
    await read();
    vi.spyOn(bucket as StructureBucket, 'runCommand').mockRejectedValueOnce(
      new QuoinError('LEVEL_TOO_LOW', 'the command needs level 5'),
    );
    expect(await listCommands(read, toUser('a'))).toEqual(['quoin.get', 'quoin.get']);
    expect(await listCommands(read, toUser('a'))).toEqual([READ_INDEX]);
  });

  test('is read by the server only within its prefix, and not for spread or malformed keys', async () => {
    await bucket.set('a secret', '"sa#"');
    const [page] = (await readIndex(bucket, BY_TEAM, '', '', 'up', '99')) as [Buffer];
    expect(page.toString()).toContain('a@x');
    expect(page.toString()).not.toMatch(/secret|index:byEmail/);
    for (const args of [['a secret'], [BY_TEAM, ''], [BY_TEAM, '', '', 'up', '0']])
      await expect(readIndex(bucket, ...args)).rejects.toMatchObject({ code: 'WRONG_ARGUMENTS' });
    expect(await readIndex(spread, BY_TEAM)).toBeNull();
    await bucket.set(`${BY_TEAM}z`, 'no JSON');
    expect(await readIndex(bucket, `${BY_TEAM}z`)).toBeNull();
  });

  if (way === 'the Redis protocol')
    test('enforces the ACL of the user on each entry and row', async () => {
      const rules = {
        reader: '+get +scan %R~table:users:*',
        someRows: '+get +scan ~table:users:catalog ~table:users:index:* ~table:users:row:sa*',
        noEntries: '+get +scan ~table:users:catalog ~table:users:row:*',
        noScan: '+get ~*',
      };
      store.users = Object.entries(rules).map(([name, text]) => userWith(name, 'secret', text));
      const logIn = (username: keyof typeof rules) => {
        const client = connect({ nodes: urls, username, password: 'secret' });
        onTestFinished(() => client.close());
        return declare(client.bucket(bucket.name));
      };
      // The first use of an index samples the rows.
      expect(await listCommands(() => logIn('reader').index('byTeam').count(), 3)).toEqual([
        'quoin.count-rows',
        'quoin.range',
      ]);
      for (const name of ['someRows', 'noScan'] as const)
        expect(await logIn(name).index('byEmail').get('a@x')).toEqual(toUser('a'));
      const denied = { code: 'NOT_PERMITTED' };
      for (const name of ['someRows', 'noEntries'] as const)
        await expect(logIn(name).index('byEmail').get('b@x')).rejects.toMatchObject(denied);
      for (const name of ['someRows', 'noEntries', 'noScan'] as const)
        await expect(logIn(name).index('byTeam').count()).rejects.toMatchObject(denied);
    });

  if (way === 'the Redis protocol')
    test('is built by a user with the keys of the table alone, whose ranges need the right to scan', async () => {
      const rules = { owner: '+@all ~table:users:*', noScan: '+@all -scan ~*' };
      store.users = Object.entries(rules).map(([name, text]) => userWith(name, 'secret', text));
      const logIn = (username: keyof typeof rules) => {
        const client = connect({ nodes: urls, username, password: 'secret' });
        onTestFinished(() => client.close());
        return client.bucket(bucket.name);
      };
      const next = logIn('owner').table('users', User, {
        key: ['id'],
        indexes: { byId: ['id'] },
        version: 2,
      });
      await next.prepare();
      expect(await next.index('byId').count()).toBe(3);
      const list = (username: keyof typeof rules) =>
        logIn(username).transaction((tx) => collect(tx.entries({ prefix: 'table:users:row:' })));
      expect(await list('owner')).toHaveLength(3);
      await expect(list('noScan')).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
    });
});
