import { describe, expect, test } from 'vitest';
import type { Node } from '../../../src/node/node.js';
import { NodeWorld, type StartOptions } from '../../support/nodes/nodes.js';

const NEW_PORTS = { resp: 7101, http: 8101, grpc: 9101 };

function addressesIn(node: Node): string[] {
  return (node.status.map()?.nodes ?? []).map(({ resp, http, grpc }) => `${resp} ${http} ${grpc}`);
}

/** The process of a node ends, and another one starts with its disk at other ports. */
async function restart(world: NodeWorld, number: number, options: StartOptions): Promise<Node> {
  world.crash(number);
  return await world.settled(world.start(number, options));
}

describe('a node that returns at other addresses', () => {
  test('is reached by the others, and the map of all has the new ones', async () => {
    const world = new NodeWorld('moves', 3);
    const nodes = await world.startAll();
    await world.run(nodes[0]!, ['SET', 'greeting', 'hello']);
    const moved = await restart(world, 1, { ports: NEW_PORTS });
    const expected = [
      'node-0:7001 node-0:8001 node-0:9001',
      'node-1:7101 node-1:8101 node-1:9101',
      'node-2:7001 node-2:8001 node-2:9001',
    ];
    await world.until('all maps have the new addresses', () =>
      [nodes[0]!, moved, nodes[2]!].every((node) => addressesIn(node).join() === expected.join()),
    );
    // Now it is needed for a majority.
    world.crash(0);
    await world.until(
      'the two others lead everything',
      () => moved.status.ready() && nodes[2]!.status.ready(),
    );
    expect(await world.run(moved, ['GET', 'greeting'])).toBe('hello');
    expect(await world.run(nodes[2]!, ['SET', 'greeting', 'again'])).toBe('+OK');
  });

  test('is found when all have moved at once, where the configuration says', async () => {
    const world = new NodeWorld('all move', 3);
    const nodes = await world.startAll();
    await world.run(nodes[0]!, ['SET', 'greeting', 'hello']);
    for (const [number] of nodes.entries()) world.crash(number);
    const join = nodes.map((_, number) => `node-${number}:9101`);
    const started = nodes.map((_, number) => world.start(number, { ports: NEW_PORTS, join }));
    const moved = await world.settled(Promise.all(started));
    await world.until('all are ready', () => moved.every((node) => node.status.ready()));
    expect(await world.run(moved[2]!, ['GET', 'greeting'])).toBe('hello');
    await world.until('all maps have the new addresses', () =>
      moved.every((node) => addressesIn(node).every((addresses) => addresses.includes(':9101'))),
    );
  });

  test('is let in again when its directory is empty as well', async () => {
    const world = new NodeWorld('moves without its disk', 3);
    const nodes = await world.startAll();
    world.crash(1);
    world.machines[1]!.disk.wipe();
    world.contents[1]!.wipe();
    const moved = await world.start(1, {
      ports: NEW_PORTS,
      join: ['node-0:9001', 'node-1:9101', 'node-2:9001'],
    });
    await world.until('it serves', () => moved.status.ready());
    await world.until('the others reach it', () => nodes[0]!.status.peerConnected('n2'));
    expect(addressesIn(nodes[0]!)[1]).toBe('node-1:7101 node-1:8101 node-1:9101');
  });

  test('readmits a node that has lost its disk and knows only the old addresses', async () => {
    const world = new NodeWorld('all move but the one that waits', 3);
    const nodes = await world.startAll();
    await world.run(nodes[0]!, ['SET', 'greeting', 'hello']);
    world.crash(1);
    world.crash(2);
    world.machines[2]!.disk.wipe();
    world.contents[2]!.wipe();
    const waiting = await world.start(2);
    await world.until('it says what it waits for', () =>
      /empty data directory/.test(waiting.status.state().reason),
    );
    const join = ['node-0:9101', 'node-1:9101', 'node-2:9001'];
    await restart(world, 0, { ports: NEW_PORTS, join });
    await world.settled(world.start(1, { ports: NEW_PORTS, join }));
    await world.until('it is let in', () => waiting.status.ready());
    expect(await world.run(waiting, ['GET', 'greeting'])).toBe('hello');
  });
});
