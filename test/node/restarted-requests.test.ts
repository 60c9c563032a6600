/** Replies to the requests of a node's previous process arrive after the node has restarted. */
import { expect, test } from 'vitest';
import { SeededRandom } from '../../sim/env/random.js';
import type { Node } from '../../src/node/node.js';
import { MenciusReads } from '../../src/protocol/mencius/reads.js';
import type { ReadMessage } from '../../src/protocol/mencius/types.js';
import { NodeWorld, SPREAD_BUCKET } from '../support/nodes/nodes.js';

/** Returns the keys of the changes that a watcher of the bucket receives. */
async function watchKeys(world: NodeWorld, node: Node, bucket: string): Promise<string[]> {
  const keys: string[] = [];
  let hasBegun = false;
  const take = (): void => {
    hasBegun = true;
    for (const { changes } of watch.take()) keys.push(...changes.map(({ key }) => key.toString()));
  };
  const watch = node.data.watch(node.data.bucketByName(bucket)!, Buffer.alloc(0), undefined, () =>
    queueMicrotask(take),
  );
  await world.until('the watch begins', () => hasBegun);
  return keys;
}

test('a watcher gets no changes that the previous process of its node has requested', async () => {
  const world = new NodeWorld('restarted watcher', 4);
  const options = { buckets: [SPREAD_BUCKET, { ...SPREAD_BUCKET, name: 'other' }] };
  const coordinator = { ...options, roles: ['coordinator' as const] };
  const nodes: Node[] = [];
  for (const number of [0, 1, 2, 3])
    nodes.push(await world.start(number, number < 3 ? options : coordinator));
  await world.until('all nodes are ready', () => nodes.every((node) => node.status.ready()));
  /** Each write ends a long poll, so the keys decide which member holds the request with which id. */
  const write = async (bucket: string): Promise<string[]> => {
    const written = Array.from({ length: 6 }, (_, i) => `${bucket}:${i}`);
    for (const key of written) {
      await world.run(nodes[0]!, ['SET', key, 'x'], { bucket });
      await world.pass(20);
    }
    return written;
  };
  await watchKeys(world, nodes[3]!, 'other');
  await write('other');

  // The members still hold the long polls of the previous process.
  world.crash(3, 'keep');
  const restarted = await world.start(3, coordinator);
  await world.until('the node is ready again', () => restarted.status.ready());
  const keys = await watchKeys(world, restarted, 'default');
  const written = await write('default');
  await write('other');
  expect(keys).toEqual(written);
});

test('a mencius read does not use the reply to a read from before the restart', () => {
  const random = new SeededRandom('restarted reader');
  const sent: ReadMessage[] = [];
  const startReader = (): MenciusReads =>
    new MenciusReads({
      id: 'a',
      random: () => random.float(),
      members: () => ['a', 'b', 'c'],
      send: (_, message) => sent.push(message),
      nextInstance: () => 100,
      buildResponse: () => ({ index: 5, isRevoked: false }),
      latestChange: () => 0,
      retryMs: 100,
      giveUpMs: 1000,
    });
  startReader().request(1, 0);
  const staleId = sent.at(-1)!.id;
  const reads = startReader();
  reads.request(1, 0);
  reads.step('b', { kind: 'read-answer', id: staleId, index: 5, isRevoked: false }, 1);
  reads.step('b', { kind: 'read-answer', id: sent.at(-1)!.id, index: 8, isRevoked: false }, 2);
  reads.proceed(8, 3);
  expect(reads.takeReady()).toEqual([{ id: 1, index: 8 }]);
});
