/**
 * Nodes whose logs of buckets with a primary are damaged. Entries that only one node has may have been acknowledged there, and no
 * other node can restore them.
 */
import { describe, expect, test } from 'vitest';
import { addressOfNode } from '../../sim/env/addresses.js';
import { SimulatedDiskContents } from '../../sim/env/disk-store.js';
import { patchMethod } from '../../sim/patch.js';
import { type LogFields, SILENT_LOGGER } from '../../src/base/logger.js';
import { splitAddress } from '../../src/base/network/address.js';
import type { BucketSpecification } from '../../src/cluster/map.js';
import type { Node } from '../../src/node/node.js';
import { RepairClient } from '../../src/recovery/log-repair/repair-client.js';
import { RecordKind } from '../../src/wal/format.js';
import { segmentsOf, spoilRecords, tamper } from '../support/nodes/damage.js';
import { NodeWorld, SPREAD_BUCKET, type StartOptions } from '../support/nodes/nodes.js';

const PRIMARY_BUCKET: BucketSpecification = {
  ...SPREAD_BUCKET,
  replication: 'primary',
  primary: { acks: 0 },
};

/** Records the losses that the node reports to the operator. */
function withReports(options: StartOptions): { options: StartOptions; reports: LogFields[] } {
  const reports: LogFields[] = [];
  return {
    options: { ...options, logger: { ...SILENT_LOGGER, error: (fields) => reports.push(fields) } },
    reports,
  };
}

async function write(world: NodeWorld, node: Node, from: number, end: number): Promise<void> {
  for (let number = from; number < end; number++)
    expect(await world.run(node, ['SET', `k${number}`, `value ${number}.`])).toBe('+OK');
}

async function expectAll(
  world: NodeWorld,
  node: Node,
  end: number,
  lost: readonly number[] = [],
): Promise<void> {
  for (let number = 0; number < end; number++)
    expect(await world.run(node, ['GET', `k${number}`]), `k${number}`).toBe(
      lost.includes(number) ? null : `value ${number}.`,
    );
}

/** Damages the entries that wrote these keys; returns their indexes. */
function spoilWrites(world: NodeWorld, machine: number, keys: readonly number[]): number[] {
  const spoilt = spoilRecords(
    world.machines[machine]!.disk,
    ({ kind, bytes }) => kind === RecordKind.entry && keys.some((key) => bytes.includes(`value ${key}.`)),
  );
  expect(spoilt).toHaveLength(keys.length);
  return spoilt.map(({ index }) => index);
}

async function startAgain(
  world: NodeWorld,
  numbers: readonly number[],
  options: StartOptions,
): Promise<Node[]> {
  const nodes = await world.settled(Promise.all(numbers.map((number) => world.start(number, options))));
  await world.until('they serve', () => nodes.every((node) => node.status.ready()));
  expect(world.failures.size).toBe(0);
  return nodes;
}

/** A store of one shard on `count` machines, the primary first. */
function shardOf(count: number): StartOptions {
  const [address = '', ...replicas] = Array.from(
    { length: count },
    (_, number) => `${splitAddress(addressOfNode(number)).host}:8001`,
  );
  return {
    shards: [{ name: 'shard0', address, replicas }],
    buckets: [PRIMARY_BUCKET],
    checkpointIntervalMs: 3_600_000,
  };
}

describe('a shard without replicas', () => {
  test.each([
    ['in the middle', [4, 5]],
    ['that opened the bucket', [0]],
    ['at the end', [9]],
  ])('starts without a damaged entry %s, and names it', async (_, keys) => {
    const world = new NodeWorld('alone', 1);
    const { options, reports } = withReports(shardOf(1));
    const [node] = await world.startAll(options);
    await write(world, node!, 0, 10);
    world.crash(0, 'keep');
    const indexes = spoilWrites(world, 0, keys);
    const [again] = await startAgain(world, [0], options);
    await expectAll(world, again!, 10, keys);
    expect(reports).toContainEqual({ group: 1, log: 0x10001, first: indexes[0], last: indexes.at(-1) });
    await write(world, again!, 0, 10);
    world.crash(0, 'keep');
    await expectAll(world, (await startAgain(world, [0], options))[0]!, 10);
  });

  test('leads again when the note of its epoch is damaged', async () => {
    const world = new NodeWorld('alone without epoch', 1);
    const options = shardOf(1);
    const [node] = await world.startAll(options);
    await write(world, node!, 0, 5);
    world.crash(0, 'keep');
    const notes = spoilRecords(world.machines[0]!.disk, ({ kind }) => kind === RecordKind.hardState);
    expect(notes.length).toBeGreaterThan(0);
    await expectAll(world, (await startAgain(world, [0], options))[0]!, 5);
  });
});

describe('a shard with a replica', () => {
  test.each(['the primary', 'the replica', 'both'])('repairs what is damaged on %s', async (damaged) => {
    const world = new NodeWorld(`pair ${damaged}`, 2);
    const { options, reports } = withReports(shardOf(2));
    const [node] = await world.startAll(options);
    await write(world, node!, 0, 20);
    await world.pass(500);
    const stopped = damaged === 'both' ? [0, 1] : [damaged === 'the primary' ? 0 : 1];
    for (const number of stopped) {
      world.crash(number, 'keep');
      spoilWrites(world, number, number === 0 ? [3, 8, 19] : [4, 9]);
      spoilRecords(world.machines[number]!.disk, ({ kind }) => kind === RecordKind.hardState && number === 0);
    }
    const [again] = await startAgain(world, stopped, options);
    await expectAll(world, again!, 20);
    expect(reports).toEqual([]);
  });

  test.each([4, 9])(
    'gives up no write %i that is damaged on both while the state of the replica has it',
    async (key) => {
      const world = new NodeWorld('pair with a checkpoint', 2);
      const { options, reports } = withReports(shardOf(2));
      const node = await world.start(0, options);
      await world.start(1, { ...shardOf(2), checkpointIntervalMs: 300 });
      await world.until('the primary serves', () => node.status.ready());
      await write(world, node, 0, 10);
      await world.pass(1000);
      for (const number of [0, 1]) {
        world.crash(number, 'keep');
        spoilWrites(world, number, [key]);
      }
      const starting = world.start(0, options);
      await world.pass(100);
      const [again] = await world.settled(Promise.all([starting, world.start(1, options)]));
      expect(reports).toEqual([]);
      await world.until('it serves', () => again.status.ready());
      await expectAll(world, again, 10);
    },
  );

  test('gives up nothing that the other node has, however long its answers take', async () => {
    const world = new NodeWorld('pair with silence', 2);
    const { options, reports } = withReports(shardOf(2));
    const [node] = await world.startAll(options);
    await write(world, node!, 0, 10);
    await world.pass(500);
    world.crash(0, 'keep');
    spoilWrites(world, 0, [3]);
    let unanswered = 0;
    const restore = patchMethod(
      RepairClient.prototype,
      'request',
      (original) =>
        function (this: RepairClient, to, group, span) {
          if (span === undefined || unanswered === 5) return original.call(this, to, group, span);
          unanswered++;
          return Promise.resolve(undefined);
        },
    );
    try {
      await expectAll(world, (await startAgain(world, [0], options))[0]!, 10);
    } finally {
      restore();
    }
    expect(unanswered).toBe(5);
    expect(reports).toEqual([]);
  });

  test('goes on without what the primary alone had', async () => {
    const world = new NodeWorld('pair alone', 2);
    const { options, reports } = withReports(shardOf(2));
    const [node] = await world.startAll(options);
    await write(world, node!, 0, 5);
    await world.pass(500);
    world.crash(1, 'keep');
    await write(world, node!, 5, 10);
    world.crash(0, 'keep');
    const [index] = spoilWrites(world, 0, [7]);
    const nodes = await startAgain(world, [0, 1], options);
    for (const each of nodes) await expectAll(world, each, 10, [7]);
    expect(reports).toEqual([{ group: 1, log: 0x10001, first: index, last: index }]);
  });
});

describe('a primary whose log begins behind its state', () => {
  const options = { ...shardOf(2), checkpointIntervalMs: 300 };

  /**
   * A log that is repaired while the replica is down begins after the damaged entries, if the state includes them. Returns the
   * store as it was before that.
   */
  async function withShortLog(world: NodeWorld): Promise<SimulatedDiskContents> {
    const [node] = await world.startAll(options);
    await write(world, node!, 0, 5);
    await world.pass(1000);
    const older = world.image(0).contents;
    await write(world, node!, 5, 10);
    await world.pass(1000);
    for (const number of [0, 1]) world.crash(number, 'keep');
    spoilWrites(world, 0, [8]);
    await expectAll(world, (await startAgain(world, [0], options))[0]!, 10);
    await startAgain(world, [1], options);
    world.crash(0, 'keep');
    return older;
  }

  test('fails over to a replica, and gets the state from it', async () => {
    const world = new NodeWorld('older store', 2);
    world.contents[0]!.putBack(await withShortLog(world));
    const [node] = await startAgain(world, [0], options);
    await expectAll(world, node!, 10);
    expect(node!.admin.failovers.getPrimary(1)).toBe('shard0-replica1');
  });

  test('also fails over when its whole store is gone', async () => {
    const world = new NodeWorld('no store', 2);
    await withShortLog(world);
    world.contents[0]!.putBack(new SimulatedDiskContents());
    const [node] = await startAgain(world, [0], options);
    await expectAll(world, node!, 10);
    expect(node!.admin.failovers.getPrimary(1)).toBe('shard0-replica1');
  });

  test.each([0, 1])(
    'waits for an ordered failover if the replica was away for too long (ordered at node %i)',
    async (asked) => {
      const world = new NodeWorld('replica behind', 2);
      const [node] = await world.startAll(options);
      await write(world, node!, 0, 5);
      await world.pass(1000);
      world.crash(1, 'keep');
      await write(world, node!, 5, 10);
      await world.pass(1000);
      world.crash(0, 'keep');
      spoilWrites(world, 0, [8]);
      await startAgain(world, [0], options);
      world.crash(0, 'keep');
      world.contents[0]!.putBack(new SimulatedDiskContents());
      const nodes = await world.settled(Promise.all([0, 1].map((number) => world.start(number, options))));
      await world.pass(20_000);
      expect(await world.run(nodes[0]!, ['GET', 'k0'])).toMatch(/^-/);
      expect(nodes[0]!.status.ready()).toBe(false);
      // The primary responds at once that it has no state, which must not end the wait for a slow replica.
      if (asked === 0) world.machines[1]!.process!.pauseUntil(world.scheduler.nowMs + 2500);
      expect(await world.settled(nodes[asked]!.admin.failovers.order(1))).toBe('shard0-replica1');
      for (const one of nodes) await expectAll(world, one, 10, [5, 6, 7, 8, 9]);
      expect(world.failures.size).toBe(0);
    },
  );
});

test('an entry that is damaged on every member of a group with elections costs that entry alone', async () => {
  const world = new NodeWorld('everywhere', 3);
  const led: BucketSpecification = { ...PRIMARY_BUCKET, primary: { acks: 1 } };
  const { options, reports } = withReports({ buckets: [led], checkpointIntervalMs: 3_600_000 });
  const [node] = await world.startAll(options);
  await write(world, node!, 0, 10);
  await world.pass(500);
  for (const number of [0, 1, 2]) {
    world.crash(number, 'keep');
    spoilWrites(world, number, [6]);
  }
  const nodes = await startAgain(world, [0, 1, 2], options);
  for (const each of nodes) await expectAll(world, each, 10, [6]);
  expect(reports.length).toBeGreaterThan(0);
});

/** `docs/reference/stability.md` lists this defect. A repair that uses the checkpoint reports nothing, and loses no key. */
test('known defect: a repair drops a replicated entry that only a checkpoint beyond a truncated log has', async () => {
  const world = new NodeWorld('checkpoint beyond the log', 3);
  const { options, reports } = withReports({
    ...shardOf(3),
    buckets: [{ ...PRIMARY_BUCKET, engine: 'lmdb', primary: { acks: 1 } }],
  });
  const [checkpointed, damaged, lagging] = [0, 1, 2];
  const node = await world.start(checkpointed, { ...options, checkpointIntervalMs: 300 });
  await startAgain(world, [damaged, lagging], options);
  await write(world, node, 0, 5);
  await world.pass(500);
  world.crash(lagging, 'keep');
  await write(world, node, 5, 8);
  await world.pass(1000);
  // The damaged member has the longest log, so it is elected.
  world.commitLatencyMs = 60_000;
  await write(world, node, 8, 10);
  for (const number of [checkpointed, damaged]) world.crash(number, 'keep');
  world.commitLatencyMs = 1;

  const [index] = spoilWrites(world, damaged, [6]);
  const { disk } = world.machines[checkpointed]!;
  tamper(disk, segmentsOf(disk).at(-1)!, (bytes) => bytes.fill(0, bytes.indexOf('value 2.')));
  // Both repairs wait for the lagging member, so the damaged one sees the other's log while that is still truncated.
  const repairing = [damaged, checkpointed].map((number) => world.start(number, options));
  await world.pass(1000);
  world.separate([checkpointed], [lagging]);
  await world.settled(world.start(lagging, options));
  await world.pass(10_000);
  world.fabric.healAll();
  const nodes = await world.settled(Promise.all(repairing));
  await world.until('they serve', () => nodes.every(({ status }) => status.ready()));
  const readCopy = (number: number): Promise<unknown> =>
    world.run(world.nodes.get(number)!, ['GET', 'k6'], { consistency: 'stale' });
  expect(await readCopy(checkpointed)).toBe('value 6.');

  expect(reports).toEqual([{ group: 1, log: 0x10001, first: index, last: index }]);
  expect(await readCopy(damaged)).toBeNull();
});
