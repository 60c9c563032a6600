/**
 * Commands of typed handles with lost replies, missing rights and concurrent writers, and the same commands as other clients send
 * them.
 */
import * as fc from 'fast-check';
import { afterEach, describe, expect, test } from 'vitest';
import { waitFor } from '../../bench/support/wait.js';
import type { BucketHandle } from '../../src/client/bucket/bucket-handle.js';
import { ErrorReply } from '../../src/keyspace/reply.js';
import { type OpenWay, openWay } from '../support/bucket-ways.js';
import { effort } from '../support/effort.js';
import { MachineStore } from '../support/nodes/machine-store.js';
import { RespClient, RespError } from '../support/resp-client.js';
import { CLOSED_DEFAULT, userWith } from '../support/users.js';

let open: OpenWay;
afterEach(() => open.close());

describe.each(['HTTP', 'the Redis protocol'] as const)('over %s', (way) => {
  /** The nodes execute the call, but its first reply reports an unknown outcome, as after a failover. */
  async function withLostReply<Result>(call: () => Promise<Result>): Promise<Result> {
    for (const node of open.nodes) node.holding = true;
    const outcome = call();
    const { request } = await waitFor('a node has the call', 10_000, () =>
      open.nodes.find(({ held }) => held.length > 0)?.held.pop(),
    );
    for (const node of open.nodes) node.holding = false;
    request.completion.complete(ErrorReply.of('OUTCOME_UNKNOWN', 'the leader has failed'));
    return await outcome;
  }

  test('a retried write is applied once, and returns its first reply', async () => {
    open = await openWay(way, {}, new MachineStore());
    const [list, sorted] = [open.bucket().list('list'), open.bucket().sortedSet('sorted')];
    expect(await withLostReply(() => list.pushMany(['a', 'b']))).toBe(2);
    expect(await withLostReply(() => list.shift())).toBe('a');
    expect(await list.slice()).toEqual(['b']);
    expect(await withLostReply(() => sorted.increment('a', 1.5))).toBe(1.5);
    expect(await withLostReply(() => sorted.pop())).toEqual({ member: 'a', score: 1.5 });
  });

  test('each method needs ACL permission for its command, key and bucket', async () => {
    const store = new MachineStore();
    store.create({ name: 'other', replication: 'raft', engine: 'memory', ttlMs: 0 });
    store.users = [
      CLOSED_DEFAULT,
      userWith(
        'ada',
        'secret',
        'bucket:default ~? ~own:* %R~shown:* +get +@list -ltrim -brpop +xgroup|create',
      ),
    ];
    open = await openWay(way, { username: 'ada', password: 'secret' }, store);
    const bucket = open.bucket();
    expect([await bucket.list('own:1').push('a'), await bucket.list('shown:1').slice()]).toEqual([1, []]);
    expect(await bucket.stream('own:3').group('g').create()).toBe(true);
    const key = Buffer.from('own:');
    const rangeCheck = {
      key,
      expected: undefined,
      write: undefined,
      commands: [],
      range: { from: key, to: undefined, count: 0 },
    };
    for (const [call, lacking] of [
      [() => bucket.list('own:1').trim(1), 'ltrim'],
      [() => bucket.list('own:1').clear(), 'del'],
      [() => bucket.list('own:2').pop({ waitMs: 10_000 }), 'brpop'],
      [() => bucket.stream('own:3').group('g').destroy(), 'xgroup|destroy'],
      [() => bucket.stream('hidden').group('g').create(), 'hidden'],
      [() => bucket.hash('own:2').get('a'), 'hget'],
      [() => bucket.transaction((tx) => tx.list('own:1').length()), 'exists'],
      [() => (bucket as BucketHandle).commit([rangeCheck], {}), 'scan'],
      [() => bucket.list('shown:1').push('a'), 'shown:1'],
      [() => bucket.list('shown:1').shift(), 'shown:1'],
      [() => bucket.list('hidden').at(0), 'hidden'],
      [() => open.bucket('other').list('own:1').at(0), 'other'],
    ] as const)
      await expect(call()).rejects.toMatchObject({
        code: 'NOT_PERMITTED',
        message: expect.stringContaining(lacking),
      });
  });
});

test('iterating a sorted set yields each stable member once despite concurrent changes', async () => {
  open = await openWay('an embedded node', {}, new MachineStore());
  const sorted = open.bucket().sortedSet('key');
  const member = fc.integer({ min: 10, max: 49 });
  const changes = fc.array(fc.array(member, { maxLength: 6 }), { minLength: 20 });
  const scoreOf = (name: number): number => [-Infinity, 0, 0, Infinity][name % 4]!;
  await fc.assert(
    fc.property(
      fc.uniqueArray(member, { minLength: 15 }),
      changes,
      fc.record({ pageSize: fc.integer({ min: 1, max: 5 }), reverse: fc.boolean() }),
      fc.boolean(),
      async (first, changed, options, removesSeen) => {
        await sorted.clear();
        await sorted.addMany(first.map((name) => [String(name), scoreOf(name)]));
        const staying = new Set(
          (await sorted.slice(0, Infinity, { reverse: options.reverse })).map(({ member }) => member),
        );
        const seen: string[] = [];
        for await (const { member } of sorted.entries(options)) {
          for (const name of changed[seen.length] ?? []) {
            staying.delete(String(name));
            if (!(await sorted.delete(String(name)))) await sorted.add(String(name), scoreOf(name));
          }
          seen.push(member);
          if (removesSeen) await sorted.delete(member);
        }
        expect(seen.filter((name) => staying.has(name))).toEqual([...staying]);
        expect(new Set(seen).size).toBe(seen.length);
      },
    ),
    { seed: 3, numRuns: effort(12, 4) },
  );
});

describe('collection commands from other clients', () => {
  const REFUSED = [
    [['GET', 'key'], 'UNKNOWN_COMMAND'],
    [['quoin.put', 'key', 'value', '0', 'any'], 'UNKNOWN_COMMAND'],
    [['HSET', 'key'], 'WRONG_ARGUMENTS'],
    [['HSET', 'key', 'a', '1', 'b'], 'WRONG_ARGUMENTS'],
    [['LPUSH', 'hash', 'a'], 'WRONG_TYPE'],
  ] as const;

  test('are accepted as a JSON array over HTTP, and invalid ones are rejected', async () => {
    open = await openWay('HTTP', {}, new MachineStore());
    const post = async (words: unknown, query = ''): Promise<unknown> => {
      const url = `http://${open.nodes[0]!.status.self().http}/v1/commands/default${query}`;
      return await (await fetch(url, { method: 'POST', body: JSON.stringify(words) })).json();
    };
    expect(await post(['hset', 'hash', 'a', 1, 'b', { base64: '/w==' }])).toEqual({ reply: 2 });
    expect(await post(['HMGET', 'hash', 'a', 'b', 'c'])).toEqual({ reply: ['1', { base64: '/w==' }, null] });
    for (const [words, code] of REFUSED) expect(await post(words)).toMatchObject({ code });
    for (const words of [[], {}, ['HGET', 'hash', null]])
      expect(await post(words)).toMatchObject({ code: 'WRONG_ARGUMENTS' });
    expect(await post(['LPOP', 'list'], '/ready')).toMatchObject({ code: 'WRONG_ARGUMENTS' });
    expect(await post(['HLEN', 'hash'], '?token=5')).toMatchObject({ code: 'WRONG_ARGUMENTS' });
  });

  test('are accepted through QUOIN.CALL, and invalid ones are rejected', async () => {
    open = await openWay('the Redis protocol', {}, new MachineStore());
    const client = await RespClient.open(Number(open.nodes[0]!.status.self().resp.split(':')[1]));
    await client.call('CLIENT', 'ERRORS', 'CODES');
    const call = (...words: (string | number)[]) => client.call('QUOIN.CALL', 'default', ...words);
    const stamped = ['stamp', 'fedcba9876543210', 1, 1, 0, 'HINCRBY', 'hash', 'token', 5];
    expect([await call(...stamped), await call(...stamped)]).toEqual([5, 5]);
    const incomplete = [
      [['TOKEN', 5], 'WRONG_ARGUMENTS'],
      [['STAMP', 'HLEN', 'hash'], 'WRONG_ARGUMENTS'],
    ] as const;
    for (const [words, code] of [...REFUSED, ...incomplete]) {
      const reply = await call(...words);
      expect(reply instanceof RespError && reply.text).toContain(`[${code}]`);
    }
    client.close();
  });
});
