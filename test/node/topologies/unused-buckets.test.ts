/** A built-in bucket has no logs until it is used. */
import { expect, test } from 'vitest';
import { defaultConfiguration } from '../../../src/config/types.js';
import { FIRST_BUILT_IN_ID } from '../../../src/keyspace/types.js';
import { NodeWorld, SPREAD_BUCKET } from '../../support/nodes/nodes.js';

const bucket = 'mencius';

async function open() {
  const world = new NodeWorld('unused buckets', 3);
  const unused = { ...SPREAD_BUCKET, id: FIRST_BUILT_IN_ID, name: bucket, replication: 'mencius' } as const;
  const nodes = await world.startAll({ buckets: [defaultConfiguration().buckets[0]!, unused] });
  return { world, nodes };
}

test('DBSIZE of an unused bucket is 0 on every node, and does not change the map', async () => {
  const { world, nodes } = await open();
  await world.pass(1000);
  const { epoch } = nodes[0]!.status.map()!;
  for (const node of nodes) expect(await world.run(node, ['dbsize'], { bucket })).toBe(0);
  expect(nodes[0]!.status.map()).toMatchObject({ epoch });
  expect(nodes[0]!.status.map()!.logs).toBeUndefined();
});

test('DBSIZE at a node that has missed the first write counts that write', async () => {
  const { world, nodes } = await open();
  world.separate([2], [0, 1]);
  await world.pass(2000);
  expect(await world.run(nodes[0]!, ['set', 'k', '1'], { bucket })).toBe('+OK');
  expect(nodes[2]!.status.map()!.logs).toBeUndefined();
  const replies = world.submit(nodes[2]!, ['dbsize'], { bucket });
  world.fabric.healAll();
  await world.until('the count is answered', () => replies.length > 0);
  expect(replies).toEqual([1]);
});

test('a write that waits behind DBSIZE starts the logs, and only a later count sees it', async () => {
  const { world, nodes } = await open();
  const [before, , after] = [['dbsize'], ['set', 'k', '1'], ['dbsize']].map((words) =>
    world.submit(nodes[1]!, words, { bucket }),
  );
  await world.until('the counts are answered', () => before!.length + after!.length === 2);
  expect([before, after]).toEqual([[0], [1]]);
});
