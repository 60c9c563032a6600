/** A watcher that keeps up is not reset, whatever happens to other keys and to the nodes. */
import { afterEach, describe, expect, test } from 'vitest';
import { changeLimits, type LimitChanges } from '../../sim/limits.js';
import { LIMITS } from '../../src/base/limits.js';
import { computeSlot, SLOT_COUNT } from '../../src/base/slots.js';
import type { BucketSpecification } from '../../src/cluster/map.js';
import type { Node } from '../../src/node/node.js';
import { variants } from '../support/effort.js';
import { NodeWorld, SPREAD_BUCKET, type StartOptions } from '../support/nodes/nodes.js';
import type { Word } from '../support/nodes/test-machine.js';
import { toPositionText, Watcher } from '../support/nodes/watcher.js';

const REPLICATIONS = ['raft', 'mencius', 'primary'] as const;
/** Near the ends of each group's slots, where a joining node takes its share. */
const COUNTERS = Array.from({ length: 600 }, (_, i) => `count:${i}`).filter(
  (key) => (computeSlot(Buffer.from(key)) + 100) % (SLOT_COUNT / 3) < 200,
);

let restoreLimits = (): void => {};
afterEach(() => restoreLimits());

/** Three nodes, and a watcher of the counters. */
class Scene {
  readonly world: NodeWorld;
  readonly options: StartOptions;
  watcher!: Watcher;
  #watchedNode!: Node;
  /** The changes seen by earlier watchers that lost their nodes. */
  readonly #earlier: string[] = [];
  #rounds = 0;

  private constructor(bucket: Partial<BucketSpecification>, options: StartOptions) {
    this.world = new NodeWorld('watch continuity', 4);
    const join = this.world.machines.slice(0, 3).map(({ address }) => address);
    this.options = { join, buckets: [{ ...SPREAD_BUCKET, ...bucket }], ...options };
  }

  static async start(bucket: Partial<BucketSpecification> = {}, options: StartOptions = {}): Promise<Scene> {
    const scene = new Scene(bucket, options);
    const { world } = scene;
    for (const number of [0, 1, 2]) await world.start(number, scene.options);
    await world.until('all are ready', () => [...world.nodes.values()].every((node) => node.status.ready()));
    await scene.watchAt(2);
    return scene;
  }

  node(number: number): Node {
    return this.world.nodes.get(number)!;
  }

  /** Starts to watch, or resumes after the last event. */
  async watchAt(number: number): Promise<void> {
    const last = this.watcher?.events.at(-1);
    const after = last === undefined ? {} : { after: toPositionText(this.#watchedNode, last) };
    this.watcher?.watch.close();
    this.#earlier.push(...(this.watcher?.changes ?? []));
    this.#watchedNode = this.node(number);
    this.watcher = Watcher.on(this.#watchedNode, { prefix: 'count:', ...after });
    await this.world.until('the watch begins', () => this.watcher.isBegun);
  }

  async count(number: number): Promise<void> {
    this.#rounds++;
    await this.pipeline(
      number,
      COUNTERS.map((key) => ['INCR', key]),
    );
  }

  async pipeline(number: number, commands: readonly Word[][]): Promise<void> {
    const replies = commands.map((words) => this.world.submit(this.node(number), words));
    await this.world.until('all is answered', () => replies.every(({ length }) => length > 0));
  }

  async restart(number: number, how: 'stop' | 'kill', whileDown = async () => {}): Promise<void> {
    if (how === 'stop') await this.world.settled(this.node(number).stop());
    this.world.ended(number);
    await whileDown();
    const node = await this.world.start(number, this.options);
    await this.world.until('it is ready', () => node.status.ready());
  }

  /** Adds a fourth node, while the counters grow. It gets few slots, because each move takes time. */
  async join(): Promise<void> {
    await this.world.start(3, { ...this.options, weight: 0.1 });
    await this.countWhileSlotsMove(2, () => {
      const { moves, slotOwners } = this.node(2).status.map()!;
      return moves === undefined && new Set(slotOwners).size === 4;
    });
    expect(COUNTERS.map((key) => this.node(2).data.locate(computeSlot(Buffer.from(key))).group)).toContain(4);
  }

  async countWhileSlotsMove(number: number, isDone: () => boolean): Promise<void> {
    for (let left = 400; left > 0 && !isDone(); left--) {
      await this.count(number);
      await this.world.pass(100);
    }
    expect(isDone()).toBe(true);
  }

  async expectEveryChange(): Promise<void> {
    const expected = COUNTERS.flatMap((key) =>
      Array.from({ length: this.#rounds }, (_, i) => `put ${key}=${i + 1}`),
    );
    const got = (): string[] => [...this.#earlier, ...this.watcher.changes];
    const { watcher, world } = this;
    watcher.watch.startSync();
    await world.until('it has the present', () => watcher.watch.isSynced || watcher.failure !== undefined);
    await world.pass(1);
    expect(watcher.failure).toBeUndefined();
    expect(got()).not.toContain('reset');
    expect(got().sort()).toEqual(expected.sort());
  }
}

describe.each(REPLICATIONS)('a watcher of a %s bucket misses nothing', (replication) => {
  const bucket = { replication };

  test.each(['stop', 'kill'] as const)('when the nodes %s and start one by one', async (how) => {
    const scene = await Scene.start(bucket, { checkpointIntervalMs: 200 });
    await scene.count(2);
    for (const number of [0, 1]) {
      await scene.restart(number, how);
      await scene.count(2);
    }
    // The client waits for its own node, and so only restarted members are left.
    await scene.restart(2, how, () => (replication === 'primary' ? Promise.resolve() : scene.count(0)));
    await scene.count(0);
    await scene.watchAt(2);
    await scene.count(1);
    await scene.expectEveryChange();
  });
});

test.each(variants(REPLICATIONS))(
  'a watcher of a %s bucket misses nothing when a node joins and leaves',
  async (replication) => {
    const scene = await Scene.start({ replication });
    const map = () => scene.node(2).status.map()!;
    await scene.join();
    await scene.world.settled(scene.node(2).admin.nodes.remove('n4'));
    // The client of an idle watch may hold a position that is this much older than the last migration.
    scene.watcher.watch.close();
    await scene.countWhileSlotsMove(2, () => !map().slotOwners.includes(4));
    await scene.world.pass(LIMITS.watchProgressMs);
    await scene.watchAt(2);
    await scene.countWhileSlotsMove(2, () => map().nodes.length === 3 && map().moves === undefined);
    await scene.count(0);
    await scene.expectEveryChange();
  },
);

describe('a watcher misses nothing', () => {
  test('when the only member of a group restarts', async () => {
    const scene = await Scene.start({}, { replicas: 1 });
    await scene.count(2);
    await scene.world.pass(2000);
    await scene.restart(0, 'stop');
    await scene.count(0);
    await scene.expectEveryChange();
  });

  test('when it continues from a position that is older than a group', async () => {
    const scene = await Scene.start();
    scene.watcher.watch.close();
    await scene.join();
    await scene.count(0);
    await scene.watchAt(3);
    await scene.expectEveryChange();
  });

  test('when a new primary lacks writes to other keys', async () => {
    const scene = await Scene.start({ replication: 'primary' });
    const { world } = scene;
    await scene.count(2);
    await world.pass(500);
    const all = Watcher.on(scene.node(2));
    await world.until('the watch begins', () => all.isBegun);
    world.separate([2], [0, 1]);
    for (let i = 0; i < 20; i++) world.submit(scene.node(2), ['SET', `other:${i}`, 'lost']);
    await world.pass(3000);
    expect(all.changes.length).toBeGreaterThan(0);
    world.fabric.healAll();
    await world.until('the watcher of the lost writes is reset', () => all.changes.includes('reset'));
    await scene.count(0);
    await scene.expectEveryChange();
  });
});

test('a watcher of keys that live together is not reset when all members of another group restart', async () => {
  const world = new NodeWorld('other group', 4);
  const [first] = await world.startAll();
  await world.settled(first!.admin.buckets.create({ ...SPREAD_BUCKET, name: 'spread' }));
  const earlier = Watcher.on(first!, { prefix: '' });
  await world.until('the watch begins', () => earlier.isBegun);
  const after = toPositionText(first!, earlier.events.at(-1)!);
  const { groups, slotOwners } = first!.status.map()!;
  const owner = slotOwners[first!.data.bucketByName('default')!.slot!];
  expect(groups.find(({ id }) => id === owner)!.members).toContain('n1');
  for (let i = 0; i < 20; i++) await world.run(first!, ['SET', `k${i}`, 'v'], { bucket: 'spread' });
  expect(await world.run(first!, ['SET', 'k', 'v'])).toBe('+OK');
  const others = [1, 2, 3];
  await world.pass(2500);
  for (const number of others) world.crash(number, 'keep');
  const restarted = await Promise.all(others.map((number) => world.start(number)));
  await world.until('all are ready', () => [first!, ...restarted].every(({ status }) => status.ready()));
  const watcher = Watcher.on(first!, { prefix: '', after });
  await world.pass(2000);
  expect(watcher.events.map(({ kind }) => kind)).toEqual(['begun', 'changes']);
});

test('a watcher begins on a node whose hanging disk keeps it from storing a newer map', async () => {
  const scene = await Scene.start();
  const { world } = scene;
  world.machines[1]!.disk.hang();
  await world.pass(3000);
  await world.settled(scene.node(0).admin.buckets.create({ ...SPREAD_BUCKET, name: 'newer' }));
  await world.pass(500);
  expect(scene.node(1).status.map()!.epoch).toBeLessThan(scene.node(0).status.map()!.epoch);
  const watcher = Watcher.on(scene.node(1), { prefix: 'count:' });
  await world.until('the watch begins', () => watcher.isBegun, 10_000);
});

test('a watcher gets all keys if its position is older than a group that has given its slots away and restarted', async () => {
  const scene = await Scene.start();
  const { world } = scene;
  const first = scene.node(0);
  const after = toPositionText(scene.node(2), scene.watcher.events.at(-1)!);
  const untilOwned = (isOwner: boolean): Promise<void> =>
    world.until('the migrations end', () => {
      const { slotOwners, moves = [] } = first.status.map()!;
      return moves.length === 0 && slotOwners.includes(4) === isOwner;
    });
  await world.start(3, scene.options);
  await untilOwned(true);
  await scene.count(0);
  const owned = [...first.status.map()!.slotOwners].flatMap((group, slot) => (group === 4 ? slot : []));
  const firsts = owned.filter((slot, at) => owned[at - 1] !== slot - 1);
  const lasts = owned.filter((slot, at) => owned[at + 1] !== slot + 1);
  await world.settled(
    first.admin.slots.plan(firsts.map((slot, at) => ({ first: slot, last: lasts[at]!, group: 1 }))),
  );
  await untilOwned(false);
  await world.pass(2000);
  await scene.restart(3, 'kill');
  await world.pass(5000);
  const watcher = Watcher.on(first, { prefix: 'count:', after });
  await world.until('it has all keys', () => new Set(watcher.changes).size >= COUNTERS.length, 20_000);
});

describe('with small histories', () => {
  const VALUE_BYTES = 40_000;
  const SMALL: LimitChanges = {
    maxChangeHistoryBytes: 20_000,
    maxWholeValueBytes: 10_000,
    valueChunkBytes: 8000,
  };
  const large = (fill: string, bytes = VALUE_BYTES): Buffer => Buffer.alloc(bytes, fill);
  const setBits = (count: number): Word[][] =>
    Array.from({ length: count }, (_, i) => ['SETBIT', '{big}', i * 8 + 6, 1]);

  async function start(bucket: Partial<BucketSpecification> = {}): Promise<[Scene, Watcher]> {
    restoreLimits = changeLimits({ ...SMALL, maxExcessHistoryBytes: 200_000 });
    const scene = await Scene.start(bucket);
    const own = Watcher.on(scene.node(1), { prefix: '{big}' });
    await scene.world.until('the watch begins', () => own.isBegun);
    return [scene, own];
  }

  test('a value that is larger than the history reaches its watcher and disturbs no other', async () => {
    const [scene, own] = await start();
    await scene.pipeline(0, [
      ['SET', '{big}', large('a')],
      ['SET', '{big}', large('b')],
    ]);
    await scene.count(0);
    await scene.expectEveryChange();
    await scene.world.until('it has both', () => own.changes.length >= 2);
    expect(own.changes).toEqual([`put {big}=${String(large('a'))}`, `put {big}=${String(large('b'))}`]);
  });

  test('a command that changes more keys than the history holds disturbs no watcher', async () => {
    const [scene, own] = await start();
    const keys = Array.from({ length: 400 }, (_, i) => `{big}${i}`);
    await scene.pipeline(0, [['MSET', ...keys.flatMap((key) => [key, 'x'])]]);
    await scene.count(0);
    await scene.expectEveryChange();
    await scene.world.until('it has them', () => own.changes.length > 0);
    expect(own.changes).toEqual(keys.map((key) => `put ${key}=x`));
  });

  test('values beyond the budget of a node are read from the store', async () => {
    const [scene, own] = await start();
    await scene.pipeline(0, [['SET', '{big}', large('a')]]);
    const copies = Array.from({ length: 20 }, (_, i) => `{big}${i}`);
    await scene.pipeline(
      0,
      copies.map((key) => ['COPY', '{big}', key]),
    );
    await scene.world.until('it has them', () => own.changes.length > copies.length);
    expect(own.changes).toEqual(['{big}', ...copies].map((key) => `put ${key}=${String(large('a'))}`));
  });

  test('overwritten values beyond the budget reset only the watchers that need them', async () => {
    const [scene, own] = await start();
    const keysOnly = Watcher.on(scene.node(1), { prefix: '{big}' });
    keysOnly.watch.ignoreValues();
    await scene.world.until('the watch begins', () => keysOnly.isBegun);
    await scene.pipeline(0, [['SET', '{big}', large('a')]]);
    await scene.pipeline(0, setBits(30));
    await scene.count(0);
    await scene.expectEveryChange();
    await scene.world.until('they have read on', () => keysOnly.changes.length >= 31);
    expect(keysOnly.changes).not.toContain('reset');
    await scene.world.until('it has the present', () => own.changes.at(-2) === 'reset');
    expect(own.keys.getValue('{big}')).toBe(await scene.world.run(scene.node(0), ['GET', '{big}']));
  });

  test('a value that is larger than the history on disk does not void it', async () => {
    const [scene] = await start({ historyBytes: 1024 * 1024 });
    scene.watcher.watch.close();
    await scene.count(0);
    await scene.pipeline(0, [['SET', '{big}', large('a', 400_000)]]);
    await scene.count(0);
    await scene.world.pass(2000);
    for (const number of [0, 1, 2]) await scene.restart(number, 'kill');
    await scene.watchAt(0);
    await scene.expectEveryChange();
  });
});
