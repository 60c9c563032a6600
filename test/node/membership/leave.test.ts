/** Nodes that ask for their own removal, and ephemeral nodes, which the cluster removes when they are gone. */
import { describe, expect, test } from 'vitest';
import { toEphemeralId } from '../../../src/base/ephemeral-ids.js';
import { explainNotLeft, explainNotReady } from '../../../src/embed/wait-reasons.js';
import type { Node } from '../../../src/node/node.js';
import { NodeWorld, type StartOptions } from '../../support/nodes/nodes.js';

const NEVER = new AbortController().signal;
const KEYS = Array.from({ length: 12 }, (_, index) => `key:${index}`);

const listIds = (node: Node): string[] => node.status.map()!.nodes.map(({ id }) => id);

/** Starts three nodes with some keys, in a world with a fourth machine. The first two own few slots, and so leave quickly. */
async function startThree(seed: string, options: StartOptions = {}) {
  const world = new NodeWorld(seed, 4, { keys: 'spread' });
  const join = world.machines.slice(0, 3).map(({ address }) => address);
  const nodes: Node[] = [];
  for (const [number, weight] of [0.05, 0.05, 1].entries())
    nodes.push(await world.start(number, { ...options, join, weight }));
  await world.until('all are ready', () => nodes.every((node) => node.status.ready()));
  for (const key of KEYS) await world.run(nodes[0]!, ['SET', key, key]);
  return { world, join, nodes: nodes as [Node, Node, Node] };
}

describe('leave', () => {
  test('by the leader and another node at once leaves all keys to the last, which hears only then that it stays', async () => {
    const { world, nodes } = await startThree('all at once');
    const [first, second, last] = nodes;
    expect(first.status.groupStatus()[0]).toMatchObject({ group: 0, leader: 'n1' });
    await world.settled(Promise.all([first.leave(NEVER), second.leave(NEVER)]));
    await expect(world.settled(last.leave(NEVER))).rejects.toMatchObject({ code: 'LAST_NODE' });
    expect(listIds(last)).toEqual(['n3']);
    await world.until('the others know', () => world.failures.size === 2);
    for (const [number, failure] of world.failures) {
      expect(failure).toMatchObject({ code: 'NODE_REMOVED' });
      world.ended(number);
    }
    for (const key of KEYS) expect(await world.run(last, ['GET', key])).toBe(key);
  });

  test('waits while it would cost a majority, says so, and can be aborted', async () => {
    const { world, nodes } = await startThree('one is down');
    const [first, second] = nodes;
    world.crash(2, 'keep');
    await world.pass(1000);
    const ending = new AbortController();
    const leaving = first.leave(ending.signal).catch((error: unknown) => error);
    await world.pass(3000);
    expect(first.status.lifecycle.isLeaving).toBe(false);
    expect(explainNotLeft(first)).toContain('n3 cannot be reached');
    expect(await world.run(second, ['SET', 'still', 'served'])).toBe('+OK');
    ending.abort(new Error('no time left'));
    expect(await world.settled(leaving)).toBe(ending.signal.reason);

    world.crash(1, 'keep');
    await world.until('no leader is known', () => explainNotReady(first) !== undefined);
    expect(explainNotReady(first)).toMatch(/no leader known of group .*n2, n3 cannot be reached/);
  });
});

describe('an ephemeral node', () => {
  test('gives its address to its successor at once, and is removed when it is gone', async () => {
    const { world, join, nodes } = await startThree('ephemeral');
    const [first] = nodes;
    const { groups } = first.status.map()!;
    for (const random of ['a', 'b']) {
      const id = toEphemeralId('app', random);
      const node = await world.start(3, { id, roles: ['coordinator'], join });
      await world.until('it is ready', () => node.status.ready(), 4000);
      expect(await world.run(node, ['GET', 'key:1'])).toBe('key:1');
      await world.pass(7000);
      expect(listIds(first)).toEqual(['n1', 'n2', 'n3', id]);
      world.crash(3);
      world.machines[3]!.disk.wipe();
      world.contents[3]!.wipe();
    }
    await world.until('it is removed', () => listIds(first).length === 3);
    expect(first.status.map()!.groups).toEqual(groups);
    expect(world.failures.size).toBe(0);
    expect(JSON.stringify(first.status.eventual.statistics())).not.toContain('app~');
  });
});

describe('an ephemeral node with a known id', () => {
  const id = toEphemeralId('app', 'a');

  test('that was cut off is removed, and learns it when it is back', async () => {
    const { world, join, nodes } = await startThree('cut off');
    const node = await world.start(3, { id, roles: ['coordinator'], join });
    await world.until('it is ready', () => node.status.ready());
    world.separate([3], [0, 1, 2]);
    await world.until('it is removed', () => listIds(nodes[0]).length === 3);
    world.fabric.healAll();
    await world.until('it knows', () => world.failures.has(3));
    expect(world.failures.get(3)).toMatchObject({ code: 'NODE_REMOVED' });
  });

  test('is not waited for by copies of the other nodes', async () => {
    const { world, join, nodes } = await startThree('copies');
    const node = await world.start(3, { id, roles: ['coordinator'], join });
    await world.until(
      'all know it',
      () => node.status.ready() && nodes.every((one) => listIds(one).length === 4),
    );
    for (const number of [0, 1, 2, 3]) world.crash(number, 'keep');
    const copies: Node[] = [];
    for (const number of [0, 1, 2]) {
      world.putBack(number, world.image(number));
      copies.push(await world.start(number, { join }));
    }
    await world.until('it is removed', () =>
      copies.every((one) => one.status.ready() && listIds(one).length === 3),
    );
  });
});
