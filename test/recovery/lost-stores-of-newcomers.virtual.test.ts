/** Most members of a group lose their stores, after they have joined the group later and received their state in a snapshot. */
import { expect, onTestFinished, test } from 'vitest';
import type { SimulatedDiskContents } from '../../sim/env/disk-store.js';
import { changeLimits } from '../../sim/limits.js';
import { computeSlot } from '../../src/base/slots.js';
import type { BucketSpecification } from '../../src/cluster/map.js';
import type { Node } from '../../src/node/node.js';
import { decodeGroupNote } from '../../src/replication/group-note.js';
import { testCaughtBugs } from '../support/caught-bugs.js';
import { IS_CAMPAIGN, variants } from '../support/effort.js';
import { NodeWorld, SPREAD_BUCKET, type StartOptions } from '../support/nodes/nodes.js';
import { bytes } from '../support/nodes/test-machine.js';

const REPLICATIONS = ['raft', 'primary', 'mencius'] as const;
const KEY = 'n';

/** Returns whether the node is ready, and all its logs have the expected number of voters, including this node. */
function isSettled(node: Node): boolean {
  const areLogsSettled = node.status.groupStatus().every(({ members, furtherLogs = [], ...first }) => {
    if (!members.includes(node.id)) return true;
    return [first, ...furtherLogs].every(
      ({ local }) => local?.voters.length === members.length && local.voters.includes(local.member),
    );
  });
  return node.status.ready() && areLogsSettled;
}

function hasNoteWithoutState({ notes }: SimulatedDiskContents): boolean {
  return [...notes].some(([name, note]) => /^group\/\d$/.test(name) && decodeGroupNote(0, note).stateMissing);
}

/** A cluster with a counter in each bucket. */
class Cluster {
  readonly world: NodeWorld;
  readonly nodes: Node[] = [];
  /** The store of each replaced node from the time when it waited for its state. */
  readonly earlyStores = new Map<number, SimulatedDiskContents>();
  readonly #options: StartOptions & { readonly buckets: readonly BucketSpecification[] };
  #count = 0;

  /** `first` replicates the bucket `default`, and so decides the cluster map if it is `mencius`. */
  constructor(size: number, first: (typeof REPLICATIONS)[number]) {
    this.world = new NodeWorld('newcomers', size);
    // Each replication adds a snapshot to every group, so outside a campaign only one cluster has them all.
    const replications = IS_CAMPAIGN || first === 'mencius' ? REPLICATIONS : [first];
    const buckets = replications.map((replication) => ({
      ...SPREAD_BUCKET,
      name: replication === first ? 'default' : replication,
      replication,
    }));
    buckets.sort((left, right) => Number(right.name === 'default') - Number(left.name === 'default'));
    this.#options = { buckets, checkpointIntervalMs: 200 };
  }

  async start(...numbers: number[]): Promise<void> {
    for (const number of numbers) this.nodes[number] = await this.world.start(number, this.#options);
  }

  async settle(): Promise<void> {
    const { scheduler } = this.world;
    let nextCheckMs = 0;
    // The check costs more than an event, so it does not follow each one.
    await this.world.until('all nodes vote in their groups', () => {
      if (scheduler.nowMs < nextCheckMs) return false;
      nextCheckMs = scheduler.nowMs + 50;
      return this.nodes.every(isSettled);
    });
  }

  async increment(node: Node): Promise<void> {
    this.#count++;
    for (const { name: bucket } of this.#options.buckets)
      expect(await this.world.run(node, ['INCR', KEY], { bucket }), bucket).toBe(this.#count);
  }

  /** Forms the cluster, and replaces the disks of two members of the counter's group. Returns the members, the remaining founder first. */
  async formAndReplace(): Promise<[number, number, number]> {
    const { world } = this;
    await this.start(...world.machines.keys());
    await this.settle();
    await this.increment(this.nodes[0]!);
    const { group } = this.nodes[0]!.data.locate(computeSlot(bytes(KEY)));
    const { members } = this.nodes[0]!.status.map()!.groups.find(({ id }) => id === group)!;
    const numbers = members.map((member) => this.nodes.findIndex(({ id }) => id === member));
    for (const number of numbers.slice(1)) {
      const contents = world.contents[number]!;
      world.crash(number);
      world.machines[number]!.disk.wipe();
      contents.wipe();
      await this.start(number);
      await world.until('the node waits for a state', () => hasNoteWithoutState(contents));
      this.earlyStores.set(number, contents.copy());
      await this.settle();
      await this.increment(this.nodes[number]!);
    }
    await world.pass(500);
    return numbers as [number, number, number];
  }

  /** Checks that the group has lost no write, and that the two others have all of them when the founder fails. */
  async expectRecovery(founder: number, other: number): Promise<void> {
    await this.settle();
    await this.increment(this.nodes[other]!);
    this.world.crash(founder);
    await this.increment(this.nodes[other]!);
  }
}

const CASES = [
  { size: 3, first: 'raft', loss: 'gone', retainedLogEntries: 2000 },
  { size: 3, first: 'mencius', loss: 'gone', retainedLogEntries: 0 },
  { size: 3, first: 'raft', loss: 'older than their membership', retainedLogEntries: 0 },
  { size: 5, first: 'raft', loss: 'gone', retainedLogEntries: 0 },
] as const;

test.each(variants(CASES, 3))(
  '$size nodes with a $first bucket first recover when two stores are $loss',
  async ({ size, first, loss, retainedLogEntries }) => {
    onTestFinished(changeLimits({ retainedLogEntries }));
    const cluster = new Cluster(size, first);
    const { world } = cluster;
    const [founder, ...replaced] = await cluster.formAndReplace();
    for (const number of world.machines.keys()) world.crash(number, 'keep');
    for (const number of replaced)
      if (loss === 'gone') world.contents[number]!.wipe();
      else world.contents[number]!.putBack(cluster.earlyStores.get(number)!);
    await cluster.start(...world.machines.keys());
    await cluster.expectRecovery(founder, replaced[0]);
  },
);

test('a primary that has the only state keeps it, although it is ahead and returns last', async () => {
  const cluster = new Cluster(3, 'primary');
  const { world } = cluster;
  const [founder, ...replaced] = await cluster.formAndReplace();
  const primary = cluster.nodes[founder]!;
  const { group } = primary.data.locate(computeSlot(bytes(KEY)));
  await world.settled(primary.admin.failovers.order(group, primary.id));
  // The logs still have the entries that admitted the two members, so they know who votes without asking the primary.
  for (const number of replaced) world.crash(number, 'keep');
  world.submit(primary, ['SET', `{${KEY}}unreplicated`, 'x']);
  await world.pass(250);
  world.crash(founder, 'keep');
  for (const number of replaced) world.contents[number]!.wipe();
  await cluster.start(...replaced);
  await world.pass(3000);
  await cluster.start(founder);
  await cluster.expectRecovery(founder, replaced[0]);
});

testCaughtBugs({
  'lost-store-ends-membership': '3 nodes with a raft bucket first recover when two stores are gone',
});
