/** A script sees the node that runs it. */
import { expect, test } from 'vitest';
import { encodeCall } from '../../src/commands/internal/scripts/script-call.js';
import { computeScriptHash } from '../../src/commands/internal/scripts/sources.js';
import { VerbatimReply } from '../../src/keyspace/reply.js';
import { openServer } from '../api/resp/test-server.js';
import { NodeWorld } from '../support/nodes/nodes.js';
import { bytes } from '../support/nodes/test-machine.js';

test.each(['quoin.eval', 'quoin.eval-ro'])(
  '%s gets INFO and the subscriptions of its node',
  async (command) => {
    const world = new NodeWorld('script node', 1);
    const node = (await world.startAll())[0]!;
    node.data.scriptNode.info = () => new VerbatimReply('# Server');
    node.data.channels.subscriptions.add('channel', bytes('news'), { receive: () => {} });
    const source = bytes('return {redis.call("INFO"),redis.call("PUBSUB","NUMSUB","news")}');
    const call = {
      routingKey: bytes('a'),
      hash: computeScriptHash(source),
      source,
      keys: [],
      args: [],
      rights: bytes(''),
    };
    await world.run(node, ['SET', 'a', '1']);
    expect(await world.run(node, [command, ...encodeCall(call)])).toEqual(['# Server', ['news', 1]]);
  },
);

test('the RESP server answers the INFO of scripts', async () => {
  const { node } = await openServer();
  expect(node.data.scriptNode.info?.([bytes('server')])).toMatchObject({
    text: expect.stringContaining('redis_version:') as string,
  });
});
