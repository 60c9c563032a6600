/** A bucket whose keys live together: one group has them all, wherever its slot moves. */
import { describe, expect, test } from 'vitest';
import { encodeTransaction } from '../../src/commands/internal/transaction.js';
import { REPLICATIONS } from '../../src/keyspace/replication-kinds/index.js';
import { NodeWorld, SPREAD_BUCKET } from '../support/nodes/nodes.js';
import { bytes, command, type Word } from '../support/nodes/test-machine.js';

/** In slots of all groups, where keys are spread. */
const KEYS = Array.from({ length: 60 }, (_, i) => `key:${i}`);

const LOGGED = REPLICATIONS.filter(({ linearizable }) => linearizable).map(({ name }) => name);

describe.each(LOGGED)('a %s bucket whose keys live together', (replication) => {
  test('carries out commands and transactions over any keys, while its slot moves and after a crash', async () => {
    const world = new NodeWorld(`together ${replication}`, 3, { keys: 'spread' });
    const nodes = await world.startAll({});
    const { slot, id } = await world.settled(
      nodes[1]!.admin.buckets.create({ ...SPREAD_BUCKET, name: 'ledger', replication, keys: 'together' }),
    );
    await world.until('all know it', () =>
      nodes.every((node) => node.data.bucketByName('ledger') !== undefined),
    );
    const run = (node: number, ...words: Word[]): Promise<unknown> =>
      world.run(nodes[node]!, words.map(String), { bucket: 'ledger' });
    const all = KEYS.flatMap((key, i) => [key, String(i)]);
    expect(await run(0, 'MSETNX', ...all)).toBe(1);
    expect(await run(1, 'MSETNX', 'new', 'x', 'key:7', 'y')).toBe(0);
    expect(await run(2, 'RENAME', 'key:0', 'renamed')).toBe('+OK');
    expect(await run(0, 'COPY', 'key:1', 'copied')).toBe(1);

    const transfer = encodeTransaction(
      bytes('key:2'),
      [{ bucketId: id, key: bytes('new'), version: 0, absentSince: Number.MAX_SAFE_INTEGER }],
      ['key:2', 'key:3', 'key:4'].map((key) => ({
        bucketId: id,
        definition: command('incr'),
        args: [bytes(key)],
      })),
    );
    expect(await run(1, 'quoin.exec', ...transfer.map((word) => word.toString('latin1')))).toEqual([3, 4, 5]);

    const owner = nodes[0]!.status.map()!.slotOwners[slot!]!;
    const group = (owner % 3) + 1;
    await world.settled(nodes[0]!.admin.slots.plan([{ first: slot!, last: slot!, group }]));
    await world.until('the slot has moved', () =>
      nodes.every(
        (node) => node.status.map()?.slotOwners[slot!] === group && node.status.map()?.moves === undefined,
      ),
    );
    expect(await run(0, 'DBSIZE')).toBe(KEYS.length + 1);
    expect(await run(1, 'MGET', 'key:2', 'key:59', 'renamed', 'copied', 'key:0')).toEqual([
      ...['3', '59', '0', '1'],
      null,
    ]);

    for (const number of nodes.keys()) world.crash(number);
    const again = await world.settled(Promise.all(nodes.map((_, number) => world.start(number, {}))));
    await world.until('all are ready', () => again.every((node) => node.status.ready()));
    nodes.splice(0, 3, ...again);
    const found = new Set<unknown>();
    let cursor = '0';
    do {
      const [next, keys] = (await run(2, 'SCAN', cursor, 'COUNT', '7')) as [string, string[]];
      for (const key of keys) found.add(key);
      cursor = next;
    } while (cursor !== '0');
    expect(found.size).toBe(KEYS.length + 1);
    expect(await run(0, 'DEL', ...KEYS)).toBe(KEYS.length - 1);
    expect(await run(1, 'KEYS', '*')).toHaveLength(2);
    expect(await run(1, 'FLUSHDB')).toBe('+OK');
    expect(await run(2, 'RANDOMKEY')).toBe(null);
    expect([...world.failures]).toEqual([]);
  });
});

test('new buckets avoid a group with more data and spread over the others, also while a node is down', async () => {
  const world = new NodeWorld('emptiest groups', 3, { keys: 'spread' });
  const nodes = await world.startAll({});
  const create = async (name: string): Promise<number> => {
    const { slot } = await world.settled(
      nodes[1]!.admin.buckets.create({ ...SPREAD_BUCKET, name, keys: 'together' }),
    );
    return nodes[1]!.status.map()!.slotOwners[slot!]!;
  };
  expect([await create('large'), await create('a'), await create('b')]).toEqual([1, 2, 3]);
  for (const key of KEYS.slice(0, 4))
    await world.run(nodes[1]!, ['SET', key, 'x'.repeat(512 * 1024)], { bucket: 'large' });
  const groups: number[] = [];
  for (const name of ['c', 'd', 'e', 'f']) groups.push(await create(name));
  expect(groups).toEqual([2, 3, 2, 3]);

  world.crash(2);
  expect(await create('g')).toBe(2);
});
