/** Nodes with a small memory budget answer large reads, through the leader and through a follower, or reject them and live on. */
import { once } from 'node:events';
import { createConnection } from 'node:net';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { IS_CAMPAIGN } from '../../support/effort.js';
import { Fleet, type FleetNode, portOf, TIMEOUT_MS } from '../../support/processes/fleet.js';
import { connectRealClient, type RealClient } from '../../support/processes/real-clients.js';
import { encodeCommand } from '../../support/resp-socket.js';

const FIELDS = Array.from({ length: 200 }, (_, n) => String(n));
const ENTRIES = Array.from({ length: 200 }, (_, n) => [`${n + 1}-0`, FIELDS] as const);
const READS = 30;
/** The elements are short enough to be copied for each reader. */
const ELEMENTS = 2500;

let fleet: Fleet;

beforeAll(async () => {
  fleet = await Fleet.start({ nodes: IS_CAMPAIGN ? 3 : 2, sections: { limits: { memory: '256mb' } } });
  await fleet.untilPreferredLeaders();
  const client = await connectRealClient('ioredis', portOf(fleet.nodes[0]!.resp));
  await Promise.all(ENTRIES.map(([id]) => client.call('XADD', 'stream', id, ...FIELDS)));
  for (let n = 0; n < ELEMENTS; n += 250)
    await client.call('RPUSH', 'list', ...new Array<Buffer>(250).fill(Buffer.alloc(4000)));
  client.close();
});
afterAll(() => fleet?.stop());

describe.each(['leader', 'follower'])('through the %s', (role) => {
  let node: FleetNode;
  let client: RealClient;

  beforeAll(async () => {
    const leader = await fleet.leaderOf(await fleet.findGroup('stream'), 'n1');
    node = fleet.nodes.find(({ id }) => (id === leader) === (role === 'leader'))!;
    client = await connectRealClient('ioredis', portOf(node.resp));
  });
  afterAll(() => client?.close());

  // The leader also builds the reply that a follower forwards.
  test.runIf(IS_CAMPAIGN || role === 'follower')(
    'a transaction returns more values than would fit in the heap as objects',
    async () => {
      await client.call('MULTI');
      for (let n = 0; n < READS; n++) await client.call('XRANGE', 'stream', '-', '+');
      const replies = (await client.call('EXEC')) as unknown[];
      const expected = JSON.stringify(ENTRIES);
      expect(replies.filter((reply) => JSON.stringify(reply) === expected).length).toBe(READS);
    },
  );

  test('scripts and HTTP return a long range', async () => {
    const script = "redis.call('PUBLISH', 'c', 'm') return redis.call('XRANGE', KEYS[1], '-', '+')";
    expect(await client.call('EVAL', script, '1', 'stream')).toEqual(ENTRIES);
    const body = JSON.stringify(['XRANGE', 'stream', '-', '+']);
    const response = await fetch(`http://${node.http}/v1/commands/default`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body,
    });
    expect(await response.json()).toEqual({ reply: ENTRIES });
  });

  test('clients that do not read are evicted when another client needs their memory', async () => {
    const countEvicted = async () =>
      Number(/evicted_clients:(\d+)/.exec(String(await client.call('INFO', 'stats')))![1]);
    const evictedBefore = await countEvicted();
    for (let count = 0; count < 12; count++) {
      const socket = createConnection(portOf(node.resp), '127.0.0.1').on('error', () => {});
      onTestFinished(() => void socket.destroy());
      socket.write(encodeCommand('LRANGE', 'list', '0', '-1'));
      await once(socket, 'readable');
    }
    expect(await client.call('SET', 'small', role)).toBe('OK');
    expect(await client.call('INFO', 'memory')).toContain('quoin_memory_limit:268435456');
    const read = () => client.call('LRANGE', 'list', '0', '-1').catch(() => undefined);
    expect(await waitFor('the memory to be free', TIMEOUT_MS, read)).toHaveLength(ELEMENTS);
    expect(await countEvicted()).toBeGreaterThan(evictedBefore);
  });
});

test.each([
  ['elements', 200, /limit is 100000 .*limits.memory/],
  ['bytes', 10, /limit is 32 MiB .*limits.memory/],
])('a transaction that would hold too many %s is rejected before it is logged', async (_, copies, error) => {
  const client = await connectRealClient('ioredis', portOf(fleet.nodes[0]!.resp));
  onTestFinished(() => client.close());
  await client.call('MULTI');
  for (let n = 0; n < copies; n++) await client.call('COPY', 'list', `copy${n}`);
  await expect(client.call('EXEC')).rejects.toThrow(error);
  expect(await client.call('EXISTS', 'copy0')).toBe(0);
});
