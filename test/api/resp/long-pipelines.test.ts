/** Long pipelines wait in their connections, where they neither time out nor delay other clients. */
import { setTimeout as delay } from 'node:timers/promises';
import { expect, test, vi } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import { encodeCommand } from '../../support/resp-socket.js';
import { openServer, until } from './test-server.js';

async function connectTo(replication: 'raft' | 'quorum') {
  const { node, connect } = await openServer();
  const client = await connect();
  const quorum = {
    n: 3,
    r: 2,
    w: 2,
    readRepair: true,
    hintedHandoff: true,
    antiEntropy: true,
    flushedThrough: 0,
  };
  const bucket = node.data.bucketByName('default')!;
  if (replication === 'quorum')
    vi.spyOn(node.data, 'bucketById').mockReturnValue({ ...bucket, replication, quorum });
  // A new connection has a small window.
  client.write('PING\r\n'.repeat(16));
  await client.replies(16);
  return { node, client };
}

test.each([
  ['scripts', 'raft', ['EVAL', 'return 1', '1', 'k'], LIMITS.maxConnectionScripts],
  ['eventual reads', 'quorum', ['GET', 'k'], LIMITS.maxConnectionQuorumRequests],
  ['large eventual writes', 'quorum', ['SET', 'k', 'v'.repeat(LIMITS.maxUnsyncedJournalBytes / 128)], 16],
] as const)('a connection has few %s in flight', async (_, replication, argv, limit) => {
  const { node, client } = await connectTo(replication);
  node.holding = true;
  client.write(Buffer.concat(Array<Buffer>(limit + 2).fill(encodeCommand(...argv))));
  await until(() => node.held.length >= limit, 'the limit');
  await delay(50);
  expect(node.held.length).toBe(limit);
  node.holding = false;
  node.release();
  expect(new Set(await client.replies(limit + 2)).size).toBe(1);
});

test('pipelined eventual writes wait for the disk in their order, and a single write does not', async () => {
  const { node, client } = await connectTo('quorum');
  const holds = vi.spyOn(node.data, 'holdsPipeline').mockReturnValue(true);
  await client.command('SET', 'k', 'a');
  client.write('GET k\r\nSET k b\r\nGET k\r\n');
  expect(await client.replies(1)).toEqual(['a']);
  expect(node.counts.writes).toBe(1);
  holds.mockReturnValue(false).mock.calls[0]![0].unpause();
  expect(await client.replies(2)).toEqual(['OK', 'b']);
});
