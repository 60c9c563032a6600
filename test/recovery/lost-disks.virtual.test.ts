/** Nodes lose their disks one after the other, each as soon as all groups have taken back the one before. */
import { expect, test } from 'vitest';
import type { BucketSpecification } from '../../src/cluster/map.js';
import type { Node } from '../../src/node/node.js';
import { LOG_PROTOCOLS } from '../../src/replication/log/protocols.js';
import { NodeWorld, SPREAD_BUCKET } from '../support/nodes/nodes.js';

const BUCKETS: readonly BucketSpecification[] = [
  SPREAD_BUCKET,
  ...LOG_PROTOCOLS.slice(1).map(({ replication }) => ({ ...SPREAD_BUCKET, name: replication, replication })),
];

/** Does every log have all nodes as voters, and no former ones, as far as this node knows? */
function isSettled(node: Node): boolean {
  const logs = node.status.groupStatus().flatMap((status) => [status, ...(status.furtherLogs ?? [])]);
  const isFull = logs.every(
    ({ leader, local }) =>
      leader !== undefined && local?.voters.length === 3 && local.voters.includes(local.member),
  );
  return logs.length > 0 && isFull;
}

test('all nodes can lose their disks, one after the other, and no write is lost', async () => {
  const world = new NodeWorld('lost disks', 3);
  const options = { buckets: BUCKETS };
  const nodes = await world.startAll(options);
  let count = 0;
  const write = async (): Promise<void> => {
    count++;
    for (const node of nodes)
      for (const { name } of BUCKETS)
        expect(await world.run(node, ['INCR', `${node.id} ${name}`], { bucket: name })).toBe(count);
  };
  await write();
  for (const number of [0, 1, 2]) {
    world.crash(number);
    world.machines[number]!.disk.wipe();
    world.contents[number]!.wipe();
    nodes[number] = await world.start(number, options);
    await world.until(`all groups have taken n${number + 1} back`, () => nodes.every(isSettled));
    await write();
  }
});

test('a member of a mencius group that has lost its disk lets no write be decided a second time', async () => {
  const world = new NodeWorld('decided twice', 3);
  const mencius: BucketSpecification = { ...SPREAD_BUCKET, name: 'mencius', replication: 'mencius' };
  const options = { buckets: [SPREAD_BUCKET, mencius] };
  const nodes = await world.startAll(options);
  const acknowledged: string[] = [];
  let count = 0;
  const append = async (node: Node): Promise<void> => {
    const item = `${++count};`;
    const reply = await world.run(node, ['APPEND', 'items', item], { bucket: 'mencius' });
    if (typeof reply === 'number') acknowledged.push(item);
  };
  // n1 and n2 decide what n3 never hears of.
  world.separate([0, 1], [2]);
  for (let time = 0; time < 20; time++) await append(nodes[time % 2]!);
  expect(acknowledged.length).toBeGreaterThan(10);
  world.crash(1);
  world.machines[1]!.disk.wipe();
  world.contents[1]!.wipe();
  // Then n2 comes back without its disk, and only n3, which knows nothing of it, is there to ask.
  world.fabric.healAll();
  world.separate([0], [1, 2]);
  nodes[1] = await world.start(1, options);
  await world.pass(5000);
  for (let time = 0; time < 2; time++) await append(nodes[2]!);
  world.fabric.healAll();
  await world.until('all have taken n2 back', () => nodes.every(isSettled));
  for (const node of nodes) await append(node);
  const stored = await Promise.all(
    nodes.map((node) => world.run(node, ['GET', 'items'], { bucket: 'mencius' })),
  );
  expect(new Set(stored).size).toBe(1);
  const items = String(stored[0]).match(/\d+;/g) ?? [];
  expect(new Set(items).size).toBe(items.length);
  expect(items.filter((item) => acknowledged.includes(item))).toEqual(acknowledged);
});
