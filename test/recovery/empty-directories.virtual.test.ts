/** Nodes start with empty data directories, as when a volume is not mounted. Their own directories come back, or are given up. */
import { describe, expect, test } from 'vitest';
import type { Node } from '../../src/node/node.js';
import { variants } from '../support/effort.js';
import { type MachineImage, NodeWorld, SPREAD_BUCKET, type StartOptions } from '../support/nodes/nodes.js';
import { BUCKETS, expectAll, shardsOn, write } from '../support/nodes/shards.js';

const KEYS = 10;

class Scenario {
  readonly world: NodeWorld;
  readonly #options: StartOptions;
  readonly #directories = new Map<number, MachineImage>();

  constructor(size: number, options: StartOptions) {
    this.world = new NodeWorld('empty directories', size);
    this.#options = { electionTimeoutMs: 1000, heartbeatIntervalMs: 100, ...options };
  }

  static async start(size: number, options: StartOptions = {}): Promise<Scenario> {
    const scenario = new Scenario(size, options);
    await scenario.world.startAll(scenario.#options);
    await write(scenario.world, scenario.node(0), 0, KEYS);
    await scenario.world.pass(300);
    return scenario;
  }

  node(number: number): Node {
    return this.world.nodes.get(number)!;
  }

  stop(number: number): void {
    this.world.ended(number);
    this.#directories.set(number, this.world.image(number));
  }

  async startEmpty(...numbers: number[]): Promise<void> {
    for (const number of numbers) this.stop(number);
    for (const number of numbers) {
      this.world.machines[number]!.disk.wipe();
      this.world.contents[number]!.wipe();
      await this.world.start(number, this.#options);
    }
  }

  async startWithOwnDirectory(...numbers: number[]): Promise<void> {
    for (const number of numbers) {
      if (this.world.nodes.has(number)) this.world.ended(number);
      this.world.putBack(number, this.#directories.get(number)!, false);
      await this.world.start(number, this.#options);
    }
  }

  async expectWaiting(numbers: readonly number[], advice = '--accept-loss'): Promise<void> {
    await this.world.pass(6000);
    for (const number of numbers) expect(this.node(number).status.state().reason).toContain(advice);
  }

  admit(at: number, number: number, acceptsLoss = true): Promise<readonly string[]> {
    return this.world.settled(this.node(at).admin.nodes.admit(this.node(number).id, acceptsLoss));
  }

  async expectReady(): Promise<void> {
    const { world } = this;
    await world.until('all are ready', () => [...world.nodes.values()].every(({ status }) => status.ready()));
    expect([...world.failures]).toEqual([]);
  }

  async expectAllKeys(): Promise<void> {
    await this.expectReady();
    await expectAll(this.world, this.node(0), KEYS);
  }

  /** Returns the numbers of the nodes in the first group with keys. */
  listHolders(): [number, number, number] {
    const { members } = this.node(0).status.map()!.groups[1]!;
    return members.map((id) => Number(id.slice(1)) - 1) as [number, number, number];
  }
}

describe('in a managed cluster', () => {
  test.each(variants(['raft', 'mencius', 'primary'] as const, 2))(
    'two empty members of a %s group wait, and their directories are taken back',
    async (replication) => {
      const scenario = await Scenario.start(5, { buckets: [{ ...SPREAD_BUCKET, replication }] });
      const [, ...two] = scenario.listHolders();
      await scenario.startEmpty(...two);
      await scenario.expectWaiting(two);
      await scenario.startWithOwnDirectory(...two);
      await scenario.expectAllKeys();
    },
  );

  test('an empty node waits while another member is down, and is refilled when that one returns', async () => {
    const scenario = await Scenario.start(5);
    const [, down, empty] = scenario.listHolders();
    scenario.stop(down);
    await scenario.startEmpty(empty);
    await scenario.expectWaiting([empty]);
    await scenario.startWithOwnDirectory(down);
    await scenario.expectAllKeys();
  });

  test('a waiting node is admitted only if the loss is accepted', async () => {
    const scenario = await Scenario.start(5);
    const [survivor, first, second] = scenario.listHolders();
    await expect(scenario.admit(survivor, first)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await scenario.startEmpty(first, second);
    await scenario.expectWaiting([first, second], 'brings no majority back');
    await expect(scenario.admit(first, first)).rejects.toMatchObject({ code: 'STARTING' });
    await expect(scenario.admit(survivor, first, false)).rejects.toMatchObject({ code: 'CONDITION_FAILED' });
    expect((await scenario.admit(survivor, first)).join()).toContain('group 1 serves only when a majority');
    // The admitted node has no vote yet, so it makes no majority for the second one.
    await scenario.expectWaiting([second]);
    expect(scenario.node(first).status.state().phase).toBe('serving');
    await scenario.startWithOwnDirectory(second);
    await scenario.expectAllKeys();
  });

  test('without a majority for the map, the wait and the command name quoin recover', async () => {
    const scenario = await Scenario.start(3);
    await scenario.startEmpty(1, 2);
    await scenario.expectWaiting([1, 2], 'quoin recover');
    await expect(scenario.admit(0, 1)).rejects.toMatchObject({
      code: 'CONDITION_FAILED',
      remedy: expect.stringContaining('quoin recover'),
    });
    await scenario.startWithOwnDirectory(1);
    await scenario.expectAllKeys();
  });
});

describe('in a sharded store', () => {
  const PAIR = { shards: shardsOn([0], [1, 2]) };
  const WHOLE_SHARDS = [
    { members: [1], shards: shardsOn([0], [1]) },
    { members: [1, 2], ...PAIR },
    { members: [3, 4, 5], shards: shardsOn([0, 1, 2], [3, 4, 5]) },
  ];

  test.each(WHOLE_SHARDS)(
    'the empty shard of the nodes $members takes its directories back, or begins again when all are admitted',
    async ({ members, shards }) => {
      const scenario = await Scenario.start(members.at(-1)! + 1, { shards });
      const { world } = scenario;
      if (members.length === 2)
        await world.settled(scenario.node(0).admin.failovers.order(2, 'shard1-replica1'));
      await scenario.startEmpty(...members);
      await scenario.expectWaiting(members);
      await scenario.startWithOwnDirectory(...members);
      await scenario.expectAllKeys();

      await scenario.startEmpty(...members);
      await scenario.expectWaiting(members);
      let warnings: readonly string[] = [];
      for (const member of members) warnings = await scenario.admit(0, member);
      expect(warnings).toEqual(['shard1 begins again without keys']);
      await scenario.expectReady();
      await write(world, scenario.node(0), 0, KEYS);
      await expect(scenario.admit(0, members[0]!)).rejects.toMatchObject({ code: 'NOT_FOUND' });
      for (const member of members) scenario.stop(member);
      await scenario.startWithOwnDirectory(...members);
      await scenario.expectAllKeys();
    },
  );

  test('an admitted shard that was added by resharding begins again with its current slots', async () => {
    const shards = shardsOn([0], [1]);
    const scenario = new Scenario(2, { shards });
    const { world } = scenario;
    const first = await world.start(0, { shards: shardsOn([0]) });
    await scenario.expectReady();
    await world.settled(first.admin.shards.reshard(shards));
    await world.start(1, { shards });
    await world.until('the slots have moved', () => first.status.map()?.moves === undefined);
    await scenario.startEmpty(1);
    await scenario.expectWaiting([1]);
    await scenario.admit(0, 1);
    await scenario.expectReady();
    await write(world, first, 0, KEYS);
  });

  test('an empty primary with acks 0 waits for a failover, after which its directory is refused', async () => {
    const scenario = await Scenario.start(3, PAIR);
    const { world } = scenario;
    await scenario.startEmpty(1);
    await scenario.expectWaiting([1], 'quoin cluster failover shard1');
    await world.settled(scenario.node(0).admin.failovers.order(2));
    await scenario.expectAllKeys();
    await scenario.startWithOwnDirectory(1);
    await world.until('it has failed', () => world.failures.has(1));
    expect(world.failures.get(1)).toMatchObject({ code: 'LOST_DISK' });
  });

  test('a node that has just been admitted admits the next one', async () => {
    const scenario = await Scenario.start(3, PAIR);
    await scenario.startEmpty(1, 2);
    await scenario.admit(0, 1);
    await scenario.world.until('it serves', () => scenario.node(1).status.state().phase === 'serving');
    expect(await scenario.admit(1, 2)).toEqual(['shard1 begins again without keys']);
    await scenario.expectReady();
  });

  test('a replaced primary that has met no witness does not disown the directory of its successor', async () => {
    const scenario = await Scenario.start(3, PAIR);
    const { world } = scenario;
    scenario.stop(1);
    await world.settled(scenario.node(0).admin.failovers.order(2));
    await write(world, scenario.node(0), 0, 2 * KEYS);
    await world.pass(300);
    scenario.stop(0);
    await scenario.startEmpty(2);
    await scenario.startWithOwnDirectory(1);
    await world.pass(6000);
    await scenario.expectWaiting([2]);
    await scenario.startWithOwnDirectory(0, 2);
    await scenario.expectReady();
    await expectAll(world, scenario.node(0), 2 * KEYS);
  });

  test('a primary that has met a witness refills its replica while the witness is down', async () => {
    const scenario = await Scenario.start(3, PAIR);
    scenario.stop(0);
    await scenario.startEmpty(2);
    await scenario.world.until('it serves', () => scenario.node(2).status.state().phase === 'serving');
  });

  test('an empty primary with acks 1 hands over by itself, once its replica runs', async () => {
    const scenario = await Scenario.start(3, {
      ...PAIR,
      buckets: [{ ...BUCKETS[0]!, primary: { acks: 1 } }],
    });
    scenario.stop(2);
    await scenario.startEmpty(1);
    await scenario.expectWaiting([1]);
    await scenario.startWithOwnDirectory(2);
    await scenario.expectAllKeys();
  });
});
