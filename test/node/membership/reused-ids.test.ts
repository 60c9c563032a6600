/** An id that is used again, by a node with an empty directory: it is never mistaken for the node that had the id before. */
import { expect, test } from 'vitest';
import { addressOfNode } from '../../../sim/env/addresses.js';
import type { BucketSpecification, ClusterMap } from '../../../src/cluster/map.js';
import type { Node } from '../../../src/node/node.js';
import { EVENTUAL_BUCKET, NodeWorld, SPREAD_BUCKET, type StartOptions } from '../../support/nodes/nodes.js';

const LOGGED: readonly BucketSpecification[] = [
  SPREAD_BUCKET,
  { ...SPREAD_BUCKET, name: 'mencius', replication: 'mencius' },
  { ...SPREAD_BUCKET, name: 'primary', replication: 'primary' },
];
const ALL = [...LOGGED, EVENTUAL_BUCKET];
/** A node's slots all migrate away and many come back, which takes long on a busy machine. */
const SLOTS_MOVE_MS = 180_000;
const KEYS = Array.from({ length: 10 }, (_, number) => `k${number}`);

/** Nodes whose first ones form a cluster; others join it, and any may come back with an empty disk. */
class Lives {
  readonly world: NodeWorld;
  readonly #first: number;
  readonly #options: StartOptions;

  constructor(seed: string, count: number, first: number, options: StartOptions = {}) {
    this.world = new NodeWorld(seed, count);
    this.#first = first;
    this.#options = { buckets: ALL, ...options };
  }

  async form(options: (number: number) => StartOptions = () => ({})): Promise<void> {
    const join = Array.from({ length: this.#first }, (_, number) => addressOfNode(number));
    for (const number of join.keys())
      await this.world.start(number, { ...this.#options, ...options(number), join });
    await this.allReady();
  }

  async allReady(): Promise<void> {
    await this.world.until(
      'all are ready',
      () => this.#nodes.every((node) => node.status.ready()) || this.#hasFailed,
    );
    expect([...this.world.failures]).toEqual([]);
  }

  get #hasFailed(): boolean {
    return this.world.failures.size > 0;
  }

  get #nodes(): readonly Node[] {
    return [...this.world.nodes.values()];
  }

  node(number: number): Node {
    return this.world.nodes.get(number)!;
  }

  /** Starts a node with its existing data. */
  async start(number: number, options: StartOptions = {}): Promise<void> {
    const join = Array.from({ length: this.#first }, (_, first) => addressOfNode(first));
    await this.world.start(number, { ...this.#options, ...options, join });
  }

  /** Starts a node with an empty disk, to join the others. */
  async join(number: number, options: StartOptions = {}): Promise<void> {
    if (this.world.nodes.has(number)) this.world.crash(number, 'keep');
    this.world.failures.delete(number);
    this.world.machines[number]!.disk.wipe();
    this.world.contents[number]!.wipe();
    const join = [...this.world.nodes.keys()].map((other) => addressOfNode(other));
    await this.world.start(number, { ...this.#options, ...options, join });
  }

  get map(): ClusterMap {
    const maps = this.#nodes.flatMap((node) => node.status.map() ?? []);
    return maps.reduce((newest, map) => (map.epoch > newest.epoch ? map : newest));
  }

  has(id: string): boolean {
    return this.map.nodes.some((node) => node.id === id);
  }

  async replace(id: string, by: string, through: number): Promise<void> {
    await this.world.until(`${by} belongs to the cluster`, () => this.has(by));
    await this.world.settled(this.node(through).admin.nodes.replace(id, by));
  }

  get #buckets(): readonly BucketSpecification[] {
    return this.#options.buckets ?? [];
  }

  async write(value: string, through: readonly number[]): Promise<void> {
    for (const [index, key] of KEYS.entries())
      for (const { name: bucket } of this.#buckets) {
        const node = this.node(through[index % through.length]!);
        expect(await this.world.run(node, ['SET', key, value], { bucket })).toBe('+OK');
      }
  }

  async expectAll(value: string, through: number): Promise<void> {
    for (const key of KEYS)
      for (const { name: bucket } of this.#buckets) {
        const found = await this.world.run(this.node(through), ['GET', key], { bucket });
        expect(`${bucket}/${key} ${String(found)}`).toBe(`${bucket}/${key} ${value}`);
      }
  }
}

test(
  'a node that was removed joins again, whatever others remember of it',
  async () => {
    const lives = new Lives('removed', 3, 3, { buckets: [SPREAD_BUCKET] });
    await lives.form();
    await lives.write('first', [0, 1, 2]);
    await lives.world.settled(lives.node(0).admin.nodes.remove('n2'));
    await lives.world.until('it has left', () => !lives.has('n2'));
    await lives.join(1);
    await lives.allReady();
    await lives.write('second', [0, 1, 2]);
    await lives.expectAll('second', 1);
  },
  SLOTS_MOVE_MS,
);

test('a node that slept while another one left and came back finds no majority with it', async () => {
  const lives = new Lives('sleeper', 4, 3);
  await lives.form();
  await lives.join(3, { spare: true });
  await lives.allReady();
  await lives.write('first', [0, 1, 2]);
  lives.world.crash(0, 'keep');
  await lives.replace('n2', 'n4', 2);
  await lives.world.until('it has left', () => !lives.has('n2'));
  await lives.write('second', [2, 3]);
  await lives.join(1, { spare: true });
  await lives.replace('n4', 'n2', 2);
  await lives.world.until(
    'it knows its place',
    () =>
      lives
        .node(1)
        .status.map()
        ?.groups.every(({ members }) => members.includes('n2')) === true,
  );
  // The nodes that know the writes are away: the sleeper and the empty node are two of the three former members.
  for (const number of [2, 3]) lives.world.crash(number, 'keep');
  await lives.start(0);
  await lives.world.pass(10_000);
  expect([...lives.world.failures]).toEqual([]);
  for (const number of [2, 3]) await lives.start(number);
  await lives.world.until('it has left', () => !lives.has('n4'));
  lives.world.crash(3, 'keep');
  await lives.world.until('all are ready', () =>
    [0, 1, 2].every((number) => lives.node(number).status.ready()),
  );
  await lives.expectAll('second', 0);
  await lives.write('third', [0, 1, 2]);
  await lives.expectAll('third', 1);
});

test('two data nodes and a log node keep all writes while each of them is replaced and comes back', async () => {
  const TWO_REPLICAS = { ...EVENTUAL_BUCKET, quorum: { n: 2, r: 1, w: 2 } };
  const lives = new Lives('log node', 4, 3, { buckets: [...LOGGED, TWO_REPLICAS], replicas: 2 });
  const log: StartOptions = { roles: ['log', 'coordinator'] };
  await lives.form((number) => (number === 2 ? log : {}));
  await lives.write('first', [0, 1, 2]);
  await lives.world.settled(lives.node(0).admin.nodes.remove('n3'));
  await lives.world.until('it has left', () => !lives.has('n3'));
  await lives.join(2, log);
  await lives.join(3, { spare: true });
  await lives.allReady();
  await lives.write('second', [0, 1, 2]);
  await lives.replace('n2', 'n4', 0);
  await lives.world.until('it has left', () => !lives.has('n2'));
  await lives.join(1, { spare: true });
  await lives.allReady();
  await lives.write('third', [0, 1, 3]);
  await lives.replace('n4', 'n2', 0);
  await lives.world.until('it has left', () => !lives.has('n4'));
  lives.world.crash(3, 'keep');
  lives.world.failures.clear();
  await lives.allReady();
  lives.world.crash(0);
  await lives.world.until('the others serve', () =>
    [1, 2].every((number) => lives.node(number).status.ready()),
  );
  await lives.expectAll('third', 1);
});
