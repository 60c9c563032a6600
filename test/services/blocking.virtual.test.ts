/** Commands that wait, on whole nodes in virtual time. `test/process/data/waiting.test.ts` compares their replies with those of Redis. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { changeLimits } from '../../sim/limits.js';
import { patchMethod } from '../../sim/patch.js';
import { computeSlot } from '../../src/base/slots.js';
import { NULL_ARRAY } from '../../src/keyspace/reply.js';
import type { Node } from '../../src/node/node.js';
import type { RunningWait } from '../../src/services/blocking/wait.js';
import { Waits } from '../../src/services/blocking/waits.js';
import { EVENTUAL_BUCKET, NodeWorld, SPREAD_BUCKET } from '../support/nodes/nodes.js';
import { bytes, command, plain, type Word } from '../support/nodes/test-machine.js';

const KEY = 'jobs';
const SLOT = computeSlot(bytes(KEY));
/** A few round trips, and less than any interval at which messages are repeated. */
const PROMPT_MS = 50;

class Client {
  reply: unknown;
  readonly wait: RunningWait | undefined;

  constructor(node: Node, [name, ...words]: readonly Word[], bucket = 'default') {
    this.wait = node.data.wait({
      definition: command(String(name)),
      bucket: node.data.bucketByName(bucket)!,
      args: words.map(bytes),
      completion: {
        complete: (reply) => {
          this.reply = plain(reply);
        },
      },
      consistency: 'linearizable',
      ordered: false,
      session: undefined,
    });
  }
}

class Scene {
  readonly world: NodeWorld;
  readonly nodes: readonly Node[];

  private constructor(world: NodeWorld, nodes: readonly Node[]) {
    this.world = world;
    this.nodes = nodes;
  }

  static async start(replication: 'raft' | 'mencius' | 'primary' = 'raft'): Promise<Scene> {
    const world = new NodeWorld(`waits in ${replication}`, 3);
    const primary = replication === 'primary' ? { primary: { acks: 1 as const } } : {};
    const buckets = [{ ...SPREAD_BUCKET, replication, ...primary }, EVENTUAL_BUCKET];
    return new Scene(world, await world.startAll({ buckets }));
  }

  get leader(): Node {
    const { leader } = this.nodes[0]!.data.locate(SLOT);
    return this.nodes.find(({ id }) => id === leader)!;
  }

  get followers(): readonly [Node, Node] {
    return this.nodes.filter((node) => node !== this.leader) as [Node, Node];
  }

  /** Clients that block one after the other. */
  async block(nodes: readonly Node[], words: readonly Word[] = ['BLPOP', KEY, 0]): Promise<Client[]> {
    const clients: Client[] = [];
    for (const node of nodes) {
      const client = new Client(node, words);
      await this.world.until('the client is blocked', () => client.wait?.isBlocked === true);
      clients.push(client);
    }
    return clients;
  }

  async replies(clients: readonly Client[], withinMs = PROMPT_MS): Promise<unknown[]> {
    await this.world.until('all have replies', () => clients.every(({ reply }) => reply), withinMs);
    return clients.map(({ reply }) => reply);
  }

  get writes(): number {
    return this.nodes.reduce((sum, node) => sum + node.status.counters().writes, 0);
  }
}

const popped = (...elements: readonly string[]): string[][] => elements.map((element) => [KEY, element]);

describe('clients that wait', () => {
  test.each(['raft', 'mencius', 'primary'] as const)(
    'at different nodes get elements in the order in which they came (%s)',
    async (replication) => {
      const scene = await Scene.start(replication);
      const [a, b, c] = scene.nodes as [Node, Node, Node];
      const clients = await scene.block([b, c, c, a, b, a]);
      await scene.world.run(c, ['RPUSH', KEY, 1]);
      expect(await scene.replies(clients.slice(0, 1))).toEqual(popped('1'));
      await scene.world.run(a, ['RPUSH', KEY, 2, 3, 4, 5, 6, 7]);
      expect(await scene.replies(clients.slice(1), 3 * PROMPT_MS)).toEqual(popped('2', '3', '4', '5', '6'));
      expect(await scene.world.run(b, ['LRANGE', KEY, 0, -1])).toEqual(['7']);
    },
  );

  test('cost no write while they wait or time out, and one for each element', async () => {
    const scene = await Scene.start();
    const { world, nodes } = scene;
    const clients = await scene.block(Array.from({ length: 30 }, (_, number) => nodes[number % 3]!));
    const limited = await scene.block(nodes, ['BLPOP', KEY, 1]);
    await world.pass(900);
    expect(limited.map(({ reply }) => reply)).toEqual([undefined, undefined, undefined]);
    expect(await scene.replies(limited, 100 + PROMPT_MS)).toEqual(['null array', 'null array', 'null array']);
    expect(scene.writes).toBe(0);
    await world.run(nodes[0]!, ['RPUSH', KEY, 'a', 'b']);
    await world.pass(1000);
    expect(clients.flatMap(({ reply }) => (reply === undefined ? [] : [reply]))).toEqual(popped('a', 'b'));
    expect(scene.writes).toBe(3);
  });

  test('do not lose an element to a client that comes later', async () => {
    const scene = await Scene.start();
    const first = await scene.block([scene.followers[0]]);
    await scene.world.run(scene.leader, ['RPUSH', KEY, 'a']);
    const later = new Client(scene.leader, ['BLPOP', KEY, 0.2]);
    expect(await scene.replies([...first, later], 300)).toEqual([...popped('a'), 'null array']);
  });

  test('keep their order over a long time', async () => {
    const scene = await Scene.start();
    const clients = await scene.block([...scene.followers, scene.leader]);
    await scene.world.pass(45_000);
    await scene.world.run(scene.leader, ['RPUSH', KEY, 'a', 'b', 'c']);
    expect(await scene.replies(clients)).toEqual(popped('a', 'b', 'c'));
  });

  test('go on at the next leader, and those of the dead one take nothing', async () => {
    const scene = await Scene.start();
    const { world, nodes, leader } = scene;
    const [follower] = scene.followers;
    const [, ...clients] = await scene.block([leader, follower, follower]);
    world.crash(nodes.indexOf(leader));
    await world.run(follower, ['RPUSH', KEY, 'a', 'b', 'c']);
    expect(await scene.replies(clients)).toEqual(popped('a', 'b'));
    expect(await world.run(follower, ['LRANGE', KEY, 0, -1])).toEqual(['c']);
  });

  test('are not held up for long by those of a node that is cut off', async () => {
    const scene = await Scene.start();
    const { world, nodes, leader } = scene;
    const [silent, other] = scene.followers;
    const clients = await scene.block([silent, silent, silent, silent, other]);
    world.separate([nodes.indexOf(silent)], [nodes.indexOf(leader), nodes.indexOf(other)]);
    await world.run(leader, ['RPUSH', KEY, 'a']);
    expect(await scene.replies(clients.slice(4), 700)).toEqual(popped('a'));
  });

  test('are woken although messages between nodes are lost', async () => {
    const scene = await Scene.start();
    let count = 0;
    const restore = patchMethod(
      Waits.prototype,
      'receive',
      (receive) =>
        function (this: Waits, ...message) {
          if (count++ % 3 !== 2 && count < 12) return;
          receive.apply(this, message);
        },
    );
    try {
      const clients = await scene.block(scene.followers);
      count = 0;
      await scene.world.run(scene.leader, ['RPUSH', KEY, 'a', 'b']);
      expect((await scene.replies(clients, 5000)).sort()).toEqual(popped('a', 'b'));
    } finally {
      restore();
    }
  });

  test('are woken although a request to leave the queue arrives after they have joined it again', async () => {
    const scene = await Scene.start();
    const { world, nodes, leader } = scene;
    const [follower] = scene.followers;
    const clients = await scene.block([follower]);
    const delayed: (() => void)[] = [];
    const restore = patchMethod(
      Waits.prototype,
      'send',
      (original) =>
        function (this: Waits, owner, request) {
          if (request.kind === 'leave') delayed.push(() => original.call(this, owner, request));
          else original.call(this, owner, request);
        },
    );
    onTestFinished(restore);
    const machine = nodes.indexOf(follower);
    world.separate([machine], [(machine + 1) % 3, (machine + 2) % 3]);
    await world.until('the follower has given up its leader', () => delayed.length > 0);
    world.fabric.healAll();
    await world.until('it knows the leader again', () => follower.data.locate(SLOT).leader === leader.id);
    await world.pass(10 * PROMPT_MS);
    for (const send of delayed) send();
    await world.pass(PROMPT_MS);
    await world.run(leader, ['RPUSH', KEY, 'a']);
    expect(await scene.replies(clients)).toEqual(popped('a'));
  });

  test('follow their slot to another group', async () => {
    const scene = await Scene.start();
    const { world, nodes } = scene;
    const clients = await scene.block([nodes[1]!, nodes[1]!]);
    const group = (nodes[0]!.data.locate(SLOT).group % 3) + 1;
    await world.settled(nodes[0]!.admin.slots.plan([{ first: SLOT, last: SLOT, group }]));
    await world.until('the slot has moved', () =>
      nodes.every((node) => node.data.locate(SLOT).group === group),
    );
    await world.run(nodes[2]!, ['RPUSH', KEY, 'a', 'b']);
    expect(await scene.replies(clients)).toEqual(popped('a', 'b'));
  });

  test('take nothing once they are ended, and get what they were taking', async () => {
    const scene = await Scene.start();
    const { world, leader } = scene;
    const clients = await scene.block([scene.followers[0], leader]);
    clients[0]!.wait!.end(NULL_ARRAY);
    await world.run(leader, ['RPUSH', KEY, 'a']);
    await world.until('the pop is in flight', () => scene.writes === 2);
    clients[1]!.wait!.end(NULL_ARRAY);
    expect(await scene.replies(clients)).toEqual(['null array', ...popped('a')]);
  });

  test('end when their node stops or their bucket is dropped', async () => {
    const scene = await Scene.start();
    const { world, nodes } = scene;
    await world.settled(nodes[0]!.admin.buckets.create({ ...SPREAD_BUCKET, name: 'brief' }));
    const dropped = new Client(nodes[0]!, ['BLPOP', KEY, 0], 'brief');
    const stopped = await scene.block([nodes[1]!]);
    await world.settled(nodes[0]!.admin.buckets.drop('brief'));
    await world.settled(nodes[1]!.stop());
    expect(await scene.replies([dropped, ...stopped])).toEqual([
      expect.stringContaining('the bucket was dropped'),
      expect.stringContaining('the node is stopping'),
    ]);
  });

  test('are refused in eventual buckets, across slots, and past the limit', async () => {
    const scene = await Scene.start();
    const node = scene.leader;
    onTestFinished(changeLimits({ maxWaitingCommandBytes: 1100 }));
    const [first] = await scene.block([node, node]);
    const refused = [
      new Client(node, ['BLPOP', KEY, 0], 'eventual'),
      new Client(node, ['BLPOP', KEY, 'other', 0]),
      new Client(node, ['BLPOP', KEY, 0]),
    ];
    expect(await scene.replies(refused)).toEqual([
      expect.stringContaining('eventual'),
      expect.stringContaining('CROSSSLOT'),
      expect.stringContaining('OVERLOADED'),
    ]);
    first!.wait!.end(NULL_ARRAY);
    await scene.block([node]);
  });
});
