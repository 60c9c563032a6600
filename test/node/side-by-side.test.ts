import { describe, expect, onTestFinished, test } from 'vitest';
import { SeededRandom } from '../../sim/env/random.js';
import { computeSlot } from '../../src/base/slots.js';
import type { BucketSpecification } from '../../src/cluster/map.js';
import type { Node } from '../../src/node/node.js';
import { IS_CAMPAIGN } from '../support/effort.js';
import { NodeWorld, SPREAD_BUCKET, type StartOptions } from '../support/nodes/nodes.js';
import { bytes } from '../support/nodes/test-machine.js';

/** Buckets of the other log-based replications. */
const FURTHER_BUCKETS: readonly BucketSpecification[] = [
  { ...SPREAD_BUCKET, name: 'primary', replication: 'primary' },
  { ...SPREAD_BUCKET, name: 'mencius', replication: 'mencius' },
];
const BUCKETS = [SPREAD_BUCKET, ...FURTHER_BUCKETS];
const OPTIONS: StartOptions = { buckets: BUCKETS };
const NAMES = BUCKETS.map(({ name }) => name);

const LAST_SLOT = 127;
/** Keys in the slots that migrate. */
const KEYS = Array.from({ length: 2000 }, (_, i) => `key:${i}`).filter(
  (key) => computeSlot(bytes(key)) <= LAST_SLOT,
);

/** Continuously increments keys of all buckets through these nodes, and tracks their expected values. */
class Load {
  readonly #world: NodeWorld;
  readonly #nodes: readonly Node[];
  readonly #random: SeededRandom;
  readonly #counts = new Map<string, number>();
  readonly #clients: Promise<void>[] = [];
  readonly #pauseMs: number;
  #isEnding = false;

  constructor(world: NodeWorld, nodes: readonly Node[], pauseMs = 0) {
    this.#pauseMs = pauseMs;
    this.#world = world;
    this.#nodes = nodes;
    this.#random = new SeededRandom('load');
    onTestFinished(() => {
      this.#isEnding = true;
    });
    for (let client = 0; client < 4; client++) this.#clients.push(this.#work());
  }

  async #work(): Promise<void> {
    while (!this.#isEnding) {
      const [key, bucket] = [this.#random.pick(KEYS), this.#random.pick(NAMES)];
      const name = `${bucket}/${key}`;
      const before = this.#counts.get(name) ?? 0;
      const node = this.#random.pick(this.#nodes);
      const count = await this.#world.run(node, ['INCR', key], { bucket });
      if (typeof count !== 'number') throw new Error(`${name}: ${String(count)}`);
      expect(count).toBeGreaterThan(before);
      this.#counts.set(name, Math.max(this.#counts.get(name) ?? 0, count));
      if (this.#pauseMs > 0) await this.#world.pass(this.#pauseMs);
    }
  }

  /** Stops the load, and checks that every increment was applied exactly once on all replicas. */
  async end(nodes: readonly Node[]): Promise<void> {
    this.#isEnding = true;
    await this.#world.settled(Promise.all(this.#clients));
    for (const bucket of NAMES)
      for (const key of KEYS) {
        const count = this.#counts.get(`${bucket}/${key}`);
        const found = await this.#world.run(nodes[0]!, ['GET', key], { bucket });
        expect(`${bucket}/${key} ${String(found)}`).toBe(`${bucket}/${key} ${String(count ?? null)}`);
      }
    await this.#world.until('replicas are equal', () =>
      KEYS.every(
        (key) => new Set(nodes.map((node) => node.status.digestOfSlot(computeSlot(bytes(key))))).size === 1,
      ),
    );
    expect([...this.#world.failures].map(([node, error]) => `${node}: ${String(error)}`)).toEqual([]);
  }
}

async function move(world: NodeWorld, nodes: readonly Node[], group: number): Promise<void> {
  await world.settled(nodes[1]!.admin.slots.plan([{ first: 0, last: LAST_SLOT, group }]));
  await world.until('the slots have arrived', () =>
    nodes.every(
      (node) => node.status.map()?.slotOwners[0] === group && node.status.map()?.moves === undefined,
    ),
  );
}

describe('several log protocols on each node', () => {
  test('keep the buckets of each apart, also after all nodes have crashed', async () => {
    const world = new NodeWorld('side by side', 3);
    const nodes = await world.startAll(OPTIONS);
    for (let key = 0; key < 12; key++)
      for (const bucket of NAMES) {
        const words = ['SET', `key:${key}`, `${bucket} ${key}`];
        expect(await world.run(nodes[key % 3]!, words, { bucket })).toBe('+OK');
      }
    for (const number of nodes.keys()) world.crash(number);
    const again = await world.settled(Promise.all(nodes.map((_, number) => world.start(number, OPTIONS))));
    await world.until('all are ready', () => again.every((node) => node.status.ready()));
    for (let key = 0; key < 12; key++)
      for (const bucket of NAMES)
        expect(await world.run(again[(key + 1) % 3]!, ['GET', `key:${key}`], { bucket })).toBe(
          `${bucket} ${key}`,
        );
    expect(await world.run(again[0]!, ['FLUSHALL'])).toBe('+OK');
    for (const bucket of NAMES) expect(await world.run(again[1]!, ['DBSIZE'], { bucket })).toBe(0);
    expect(world.failures.size).toBe(0);
  });

  test('give slots away together while they serve, whichever node dies meanwhile', async () => {
    const world = new NodeWorld('moving side by side', 3);
    const nodes = await world.startAll(OPTIONS);
    const load = new Load(world, nodes.slice(1));
    await move(world, nodes, 2);
    await world.settled(nodes[1]!.admin.slots.plan([{ first: 0, last: LAST_SLOT, group: 1 }]));
    await world.until('some are back', () => nodes[2]!.status.map()?.slotOwners[0] === 1);
    world.crash(0);
    await world.until('all are back', () => nodes[2]!.status.map()?.moves === undefined);
    nodes[0] = await world.start(0, OPTIONS);
    await world.until('all are ready', () => nodes.every((node) => node.status.ready()));
    await load.end(nodes);
  });

  test('begin their logs where those of the others are by then', async () => {
    const world = new NodeWorld('later side by side', 4);
    const join = world.machines.slice(0, 3).map(({ address }) => address);
    const options = { join };
    const nodes = await Promise.all([0, 1, 2].map((number) => world.start(number, options)));
    await world.until('all are ready', () => nodes.every((node) => node.status.ready()));
    await move(world, nodes, 2);
    // One of the founders loses its disk, and is another member since.
    world.crash(2);
    world.machines[2]!.disk.wipe();
    world.contents[2]!.wipe();
    nodes[2] = await world.start(2, options);
    const isWhole = (): boolean =>
      nodes.every(
        (node) =>
          node.status.ready() && node.status.map()?.groups.every(({ departing }) => !departing) === true,
      );
    await world.until('it is back', isWhole);
    for (const bucket of FURTHER_BUCKETS) await world.settled(nodes[0]!.admin.buckets.create(bucket));
    await world.until('all know the buckets', () =>
      nodes.every((node) => NAMES.every((name) => node.data.bucketByName(name) !== undefined)),
    );
    // The replacement takes seconds, so outside a campaign the clients pause between their writes.
    const load = new Load(world, [nodes[0]!, nodes[2]], IS_CAMPAIGN ? 0 : 40);
    const spare = await world.start(3, { ...options, spare: true });
    await world.until('a spare has joined', () => nodes[0]!.status.map()?.nodes.length === 4);
    await world.settled(nodes[0]!.admin.nodes.replace('n2', 'n4'));
    await world.until(
      'it has taken the place of another node',
      () => nodes[0]!.status.map()?.nodes.length === 3,
    );
    world.crash(1);
    // It may have heard that it has left.
    world.failures.delete(1);
    await load.end([nodes[0]!, nodes[2], spare]);
  });
});
