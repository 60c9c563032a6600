/** Clusters of two releases: when their level rises, and what an older node does afterwards. */

import { describe, expect, onTestFinished, test } from 'vitest';
import { createOldRelease } from '../../sim/faults/updates.js';
import { patchMethod } from '../../sim/patch.js';
import { type Release, THIS_RELEASE } from '../../src/base/levels.js';
import type { Node } from '../../src/node/node.js';
import { PeerReleases } from '../../src/services/levels/peer-releases.js';
import { testCaughtBugs } from '../support/caught-bugs.js';
import { EVENTUAL_BUCKET, NodeWorld, type StartOptions } from '../support/nodes/nodes.js';
import { BUCKETS, shardsOn } from '../support/nodes/shards.js';

const OLD: Release = { version: '1.0.0', lowestLevel: 5, highestLevel: 5 };
const NEW: Release = { version: '1.1.0', lowestLevel: 5, highestLevel: 6 };
const NEWEST: Release = { version: '1.2.0', lowestLevel: 6, highestLevel: 7 };
const LEVEL_3 = createOldRelease(3);

const failure = (code: string, message: string) => expect.objectContaining({ code, message });

class Cluster {
  readonly world: NodeWorld;
  readonly #options: StartOptions;

  constructor(options: StartOptions = {}, machines = 3) {
    this.world = new NodeWorld('levels', machines);
    const join = this.world.machines.slice(0, 3).map(({ address }) => address);
    this.#options = { raiseLevelAfterMs: 1000, join, ...options };
  }

  node(number: number): Node {
    return this.world.nodes.get(number)!;
  }

  /** The levels that the running nodes use, and those in their maps. */
  get levels(): number[] {
    const all = [...this.world.nodes.values()].flatMap((node) => [
      node.status.level.inUse,
      node.status.map()?.level ?? 1,
    ]);
    return [...new Set(all)];
  }

  async form(...releases: readonly Release[]): Promise<this> {
    for (const [number, release] of releases.entries()) await this.start(number, release);
    await this.untilReady();
    return this;
  }

  start(number: number, release: Release, options: StartOptions = {}): Promise<Node> {
    if (this.world.nodes.has(number)) this.world.crash(number, 'keep');
    this.world.failures.delete(number);
    return this.world.start(number, { ...this.#options, release, ...options });
  }

  async restart(number: number, release: Release, options: StartOptions = {}): Promise<void> {
    await this.start(number, release, options);
    await this.untilReady();
  }

  killAll(): void {
    for (const number of [...this.world.nodes.keys()]) this.world.crash(number, 'keep');
  }

  untilReady(): Promise<void> {
    return this.world.until('all are ready', () =>
      [...this.world.nodes.values()].every((node) => node.status.ready()),
    );
  }

  untilLevel(level: number): Promise<void> {
    return this.world.until(`the level is ${level}`, () => this.levels.join() === String(level));
  }

  async failureOf(number: number): Promise<Error | undefined> {
    await this.world.until('the node stops', () => this.world.failures.has(number));
    return this.world.failures.get(number);
  }

  raise(number = 0): Promise<unknown> {
    return this.world.settled(this.node(number).admin.level.raise());
  }

  /** The files of a data directory, with their contents. */
  filesOf(number: number): unknown {
    const { disk } = this.world.machines[number]!.start().env;
    const files = disk.list('/data').filter((name) => name.endsWith('.json'));
    const contents = files.map((name) => [name, disk.read(`/data/${name}`).toString()]);
    this.world.crash(number, 'keep');
    return contents;
  }
}

describe('a managed cluster', () => {
  test('begins at the highest level that all its first nodes speak', async () => {
    expect((await new Cluster().form(NEW, OLD, NEW)).levels).toEqual([5]);
    const cluster = await new Cluster().form(NEW, NEWEST, NEW);
    expect(cluster.levels).toEqual([6]);
    expect(JSON.stringify(cluster.node(0).status.map()?.nodes)).not.toContain('release');
  });

  test('keeps its level while a node is older or down, lets nodes go back, and then raises it', async () => {
    const cluster = await new Cluster().form(OLD, OLD, OLD);
    const { world } = cluster;
    await world.run(cluster.node(0), ['SET', 'colour', 'blue']);
    for (const number of [0, 1]) await cluster.restart(number, NEW);
    await world.pass(4000);
    await expect(cluster.raise()).rejects.toEqual(
      failure('UPDATE_INCOMPLETE', 'the level stays 5: n3 runs Quoin 1.0.0'),
    );
    await cluster.restart(1, OLD);
    await cluster.restart(2, NEW);
    world.crash(2);
    await cluster.restart(1, NEW);
    await world.pass(6000);
    await expect(cluster.raise()).rejects.toEqual(
      failure('UPDATE_INCOMPLETE', 'the level stays 5: n3 does not answer'),
    );
    expect(cluster.levels).toEqual([5]);
    await cluster.restart(2, NEW);
    await cluster.untilLevel(6);
    expect(await world.run(cluster.node(2), ['GET', 'colour'])).toBe('blue');
  });

  test('raises its level when the older node that is down has been removed', async () => {
    const cluster = await new Cluster({}, 4).form(NEW, NEW, OLD);
    await cluster.restart(3, OLD, { spare: true });
    cluster.world.crash(3);
    await cluster.restart(2, NEW);
    await cluster.world.pass(3000);
    expect(cluster.levels).toEqual([5]);
    await cluster.world.settled(cluster.node(0).admin.nodes.remove('n4', true));
    await cluster.untilLevel(6);
  });

  test("raises its level although the others have missed an updated node's hello", async () => {
    const cluster = await new Cluster().form(NEW, NEW, OLD);
    await cluster.world.pass(3000);
    onTestFinished(patchMethod(PeerReleases.prototype, 'note', () => () => {}));
    await cluster.restart(2, NEW);
    await cluster.untilLevel(6);
    expect(cluster.node(0).status.map()?.level).toBe(6);
  });

  test('begins its wait again when a node restarts', async () => {
    const cluster = await new Cluster({ raiseLevelAfterMs: 10_000 }).form(NEW, NEW, OLD);
    await cluster.restart(2, NEW);
    await cluster.world.pass(6000);
    await cluster.restart(1, NEW);
    await cluster.world.pass(6000);
    expect(cluster.levels).toEqual([5]);
    await cluster.untilLevel(6);
  });

  test('keeps its level for the longest wait of any node, unless an operator raises it', async () => {
    const cluster = await new Cluster().form(NEW, NEW, OLD);
    await cluster.restart(2, NEW, { raiseLevelAfterMs: Number.POSITIVE_INFINITY });
    await cluster.world.pass(8000);
    expect(cluster.levels).toEqual([5]);
    await cluster.restart(2, OLD);
    await cluster.restart(2, NEW, { raiseLevelAfterMs: 3_600_000 });
    await cluster.world.pass(8000);
    expect(await cluster.raise(1)).toEqual({ level: 6, levelBefore: 5 });
    expect(cluster.levels).toEqual([6]);
    expect(await cluster.raise(1)).toEqual({ level: 6, levelBefore: 6 });
  });
});

describe.each<[string, StartOptions]>([
  ['a ring', { topology: 'chord', buckets: [{ ...EVENTUAL_BUCKET, name: 'default' }] }],
  ['a sharded store', { shards: shardsOn([0, 1], [2]), buckets: BUCKETS }],
])('%s', (_name, options) => {
  test('rises to level 5 by itself at its first start, and stays there', async () => {
    const cluster = await new Cluster(options).form(LEVEL_3, LEVEL_3, LEVEL_3);
    await cluster.world.run(cluster.node(0), ['SET', 'colour', 'blue']);
    cluster.killAll();
    await cluster.form(NEW, NEW, NEW);
    await cluster.world.pass(4000);
    expect(cluster.levels).toEqual([5]);
    expect(await cluster.world.run(cluster.node(2), ['GET', 'colour'])).toBe('blue');
  });

  test('raises its level at the request of an operator if all nodes speak it', async () => {
    const cluster = await new Cluster(options).form(OLD, NEW, OLD);
    await cluster.world.run(cluster.node(0), ['SET', 'colour', 'blue']);
    await cluster.restart(0, NEW);
    await expect(cluster.raise()).rejects.toMatchObject({ code: 'UPDATE_INCOMPLETE' });
    await cluster.restart(2, NEW);
    await cluster.world.pass(4000);
    expect(cluster.levels).toEqual([5]);
    expect(await cluster.raise(1)).toEqual({ level: 6, levelBefore: 5 });
    await cluster.untilLevel(6);
    await expect(cluster.start(2, OLD)).rejects.toMatchObject({ code: 'LOG_TOO_NEW' });
    cluster.world.crash(2, 'keep');
    await cluster.restart(2, NEW);
    expect(cluster.levels).toEqual([6]);
    expect(await cluster.world.run(cluster.node(2), ['GET', 'colour'])).toBe('blue');
  });
});

describe('a node of another release', () => {
  const CLUSTER_IS_NEWER =
    'the cluster is at level 6 with Quoin 1.1.0; this is Quoin 1.0.0, which speaks level 5';

  test('refuses a directory that is newer, and changes nothing in it', async () => {
    const cluster = await new Cluster().form(NEW, NEW, OLD);
    const refuses = async (release: Release, error: unknown): Promise<void> => {
      cluster.world.crash(2, 'keep');
      const before = cluster.filesOf(2);
      await expect(cluster.start(2, release)).rejects.toEqual(error);
      cluster.world.crash(2, 'keep');
      expect(cluster.filesOf(2)).toEqual(before);
    };
    await cluster.restart(2, NEW);
    await cluster.untilLevel(6);
    await refuses(
      OLD,
      expect.objectContaining({
        code: 'LOG_TOO_NEW',
        message:
          'the data directory /data is at level 6 with Quoin 1.1.0; this is Quoin 1.0.0, which speaks level 5',
        remedy: 'Start this node with Quoin 1.1.0: a level never goes back.',
      }),
    );
  });

  test.each([
    ['when it starts', false],
    ['when it reaches the others again', true],
  ])(
    'that has gone back just as the level rose stops %s, and goes on with the newer one',
    async (_when, isCutOff) => {
      const cluster = await new Cluster({ raiseLevelAfterMs: Number.POSITIVE_INFINITY }).form(NEW, NEW, OLD);
      const { world } = cluster;
      await cluster.restart(2, NEW);
      // The node answers, and is stopped before the decision reaches it.
      const raised = cluster.node(0).admin.level.raise();
      await world.until('the level is decided', () => cluster.levels.includes(6));
      world.crash(2, 'keep');
      await world.settled(raised);
      await world.run(cluster.node(0), ['SET', 'colour', 'blue']);
      if (isCutOff) world.separate([2], [0, 1]);
      await cluster.start(2, OLD);
      await world.pass(2000);
      expect(world.failures.has(2)).toBe(!isCutOff);
      world.fabric.healAll();
      expect(await cluster.failureOf(2)).toEqual(failure('WRONG_VERSION', CLUSTER_IS_NEWER));
      await cluster.restart(2, NEW);
      expect(cluster.levels).toEqual([6]);
      expect(await world.run(cluster.node(2), ['GET', 'colour'])).toBe('blue');
    },
  );

  test('does not join a cluster whose level it does not speak', async () => {
    const newer = await new Cluster({}, 4).form(NEW, NEW, NEW);
    await newer.start(3, OLD);
    expect(await newer.failureOf(3)).toEqual(failure('WRONG_VERSION', CLUSTER_IS_NEWER));
    await newer.world.pass(2000);
    expect(newer.node(0).status.map()?.nodes).toHaveLength(3);
    const older = await new Cluster({}, 4).form(OLD, OLD, OLD);
    await older.start(3, NEWEST);
    expect((await older.failureOf(3))?.message).toMatch(/^the cluster is at level 5 with Quoin 1.0.0; /);
    await older.restart(3, NEW);
    expect(older.levels).toEqual([5]);
    expect(older.node(0).status.map()?.nodes).toHaveLength(4);
  });
});

describe('the first start on old directories', () => {
  const NEVER: StartOptions = { raiseLevelAfterMs: Number.POSITIVE_INFINITY };

  async function formAndKill(release: Release, machines = 3): Promise<Cluster> {
    const cluster = await new Cluster(NEVER, machines).form(release, release, release);
    await cluster.world.run(cluster.node(0), ['SET', 'colour', 'blue']);
    cluster.killAll();
    return cluster;
  }

  test('raises a majority to level 5 without a wait, and an absent node later', async () => {
    const cluster = await formAndKill(LEVEL_3);
    await cluster.form(THIS_RELEASE, THIS_RELEASE);
    await cluster.untilLevel(5);
    await cluster.restart(2, THIS_RELEASE);
    await cluster.world.pass(3000);
    expect(cluster.levels).toEqual([5]);
    expect(await cluster.world.run(cluster.node(2), ['GET', 'colour'])).toBe('blue');
  });

  test('takes a running cluster of 0.9 that is held at a lower level to level 5', async () => {
    const cluster = await formAndKill(LEVEL_3);
    const held: Release = { version: '0.9.0', lowestLevel: 1, highestLevel: 5 };
    await cluster.form(held, held, held);
    expect(cluster.levels).toEqual([3]);
    await cluster.restart(2, THIS_RELEASE);
    await cluster.untilLevel(5);
  });

  test('does not turn away a new node that meets the others before they rise', async () => {
    const cluster = await formAndKill(LEVEL_3, 4);
    // The silent node keeps the others in their rollback check.
    cluster.world.separate([2], [0, 1, 3]);
    for (const number of [3, 0, 1]) await cluster.start(number, THIS_RELEASE);
    await cluster.untilLevel(5);
    expect(cluster.world.failures.size).toBe(0);
  });

  test.each([
    ['0.6.0', 4],
    ['0.8.0', 5],
  ])('fails while a member runs %s, and leaves the directory at level %i', async (version, level) => {
    const cluster = await formAndKill(createOldRelease(level));
    await cluster.start(0, { ...createOldRelease(level), version });
    await cluster.world.pass(3000);
    await cluster.start(1, NEW);
    expect(await cluster.failureOf(1)).toEqual(
      failure(
        'WRONG_VERSION',
        `node 'n1' runs Quoin ${version}, which cannot share a cluster with Quoin 1.1.0`,
      ),
    );
    expect([[...cluster.world.failures.keys()], cluster.node(0).status.level.inUse]).toEqual([[1], level]);
    cluster.killAll();
    await cluster.form(...Array.from({ length: 3 }, () => createOldRelease(level)));
    expect(cluster.levels).toEqual([level]);
  });

  test('is not undone by a member of 0.8 that starts later, which is refused', async () => {
    const cluster = await formAndKill(OLD);
    await cluster.form(NEW, NEW);
    const late = await cluster.start(2, { ...OLD, version: '0.8.0' });
    await cluster.world.pass(8000);
    expect([cluster.world.failures.size, late.status.ready()]).toEqual([0, false]);
    expect(cluster.node(0).status.level.earlierReleases.warnings.join()).toContain('0.8.0 was refused');
    await cluster.restart(2, NEW);
    expect(await cluster.world.run(cluster.node(2), ['GET', 'colour'])).toBe('blue');
  });
});

test('a node that meets one of Quoin 0.2 warns for as long as that one tries', async () => {
  const cluster = await new Cluster({ join: [] }, 2).form(OLD);
  const { world } = cluster;
  const link = world.machines[1]!.start().env.network.dial(world.machines[0]!.address, {
    onOpen: () => link.send(Buffer.of(2, 0, 0, 0, 0)),
    ...{ onFrame: () => {}, onDrain: () => {}, onClose: () => {} },
  });
  await world.pass(100);
  const { earlierReleases } = cluster.node(0).status.level;
  expect(earlierReleases.warnings.join()).toMatch(/Quoin 0\.2 was refused.* Quoin 1\.0\.0: start it with/);
  await world.pass(15_000);
  expect(earlierReleases.warnings).toEqual([]);
});

testCaughtBugs({ 'level-ignores-silent-nodes': 'while a node is older or down' });
