/**
 * Whole nodes with an eventual bucket that removes records without a tombstone: a returning replica does not resurrect replaced
 * values, and keys in use stay.
 */
import { describe, expect, onTestFinished, test } from 'vitest';
import { changeLimits } from '../../sim/limits.js';
import { computeSlot } from '../../src/base/slots.js';
import type { BucketSpecification } from '../../src/cluster/map.js';
import type { RetentionPolicy } from '../../src/keyspace/types.js';
import type { Node } from '../../src/node/node.js';
import { testCaughtBugs } from '../support/caught-bugs.js';
import { segmentsOf, tailOf, tamper } from '../support/nodes/damage.js';
import { EVENTUAL_BUCKET, NodeWorld, SPREAD_BUCKET, type StartOptions } from '../support/nodes/nodes.js';

const NAME = 'eventual';
const MAX_IDLE_MS = 3000;
const AWAY_MS = 8000;
const EACH = [0, 1, 2] as const;

function bucketWith(policy: Partial<RetentionPolicy>): BucketSpecification {
  return {
    ...EVENTUAL_BUCKET,
    retention: { maxIdleMs: 0, maxMemoryBytes: 0, eviction: 'noeviction', ...policy },
  };
}

/** Hints live for less time than nodes are away. */
function startOptions(policy: Partial<RetentionPolicy>): StartOptions {
  return {
    buckets: [SPREAD_BUCKET, bucketWith(policy)],
    quorum: { maxHintAgeMs: 1000, tombstoneGraceMs: 1000, repairIntervalMs: 1000 },
  };
}

const IDLE = startOptions({ maxIdleMs: MAX_IDLE_MS });

async function set(world: NodeWorld, node: Node, key: string, value: string, ...more: string[]) {
  expect(await world.run(node, ['SET', key, value, ...more], { bucket: NAME })).toBe('+OK');
}

async function get(world: NodeWorld, node: Node, key: string, r = 2): Promise<unknown> {
  return world.run(node, ['GET', key], { bucket: NAME, quorum: { r } });
}

/** Asks all nodes again and again; what they have answered. */
async function answersOf(world: NodeWorld, key: string, forMs: number): Promise<Set<unknown>> {
  const answers = new Set<unknown>();
  const untilMs = world.scheduler.nowMs + forMs;
  while (world.scheduler.nowMs < untilMs) {
    for (const node of world.nodes.values()) {
      const answer = await get(world, node, key);
      // A node that has just started may not reach the others yet.
      if (!String(answer).startsWith('-')) answers.add(answer);
    }
    await world.pass(100);
  }
  return answers;
}

async function startAgain(world: NodeWorld, at: number, options: StartOptions): Promise<Node> {
  const node = await world.start(at, options);
  await world.until(`node ${at + 1} is ready`, () => node.status.ready());
  return node;
}

function expectEqual(world: NodeWorld): void {
  for (let slot = 0; slot < 16384; slot++) {
    const digests = new Set([...world.nodes.values()].map((node) => node.status.eventual.digestOfSlot(slot)));
    expect([slot, digests.size]).toEqual([slot, 1]);
  }
}

test.each(EACH)(
  'a deleted key stays deleted if replica %i loses the end of its journal after the purge',
  async (at) => {
    const world = new NodeWorld('purged', 3);
    const options = {
      ...startOptions({}),
      buckets: [SPREAD_BUCKET, EVENTUAL_BUCKET],
      checkpointIntervalMs: 60_000,
    };
    const nodes = await world.startAll(options);
    await set(world, nodes[0]!, 'k', 'old');
    await world.pass(200);
    const { disk } = world.machines[at]!;
    const path = segmentsOf(disk)[0]!;
    const tail = tailOf(disk, path);
    await world.run(nodes[0]!, ['DEL', 'k'], { bucket: NAME });
    const slot = computeSlot(Buffer.from('k'));
    await world.pass(200);
    await world.until('the purge', () =>
      nodes.every(({ status }) => status.eventual.digestOfSlot(slot) === 0),
    );
    world.crash(at, 'keep');
    tamper(disk, path, (bytes) => bytes.fill(0, tail));
    const returned = await world.settled(world.start(at, options));
    await world.until('it is ready', () => returned.status.ready());
    expect(await answersOf(world, 'k', 300)).toEqual(new Set([null]));
  },
);

describe('a value that was replaced while a replica was away', () => {
  for (const [what, life] of [
    ['went unused for too long', []],
    ['has expired', ['PX', '500']],
  ] as const) {
    test(`does not come back with the replica when the newer one ${what}`, async () => {
      const world = new NodeWorld(`replaced ${life.length}`, 3);
      const [one] = await world.startAll(IDLE);
      await set(world, one!, 'token', 'old');
      await world.pass(500);
      world.crash(2);
      await world.pass(1500);
      await set(world, one!, 'token', 'new', ...life);
      await world.pass(AWAY_MS);
      expect(await get(world, one!, 'token')).toBeNull();
      await startAgain(world, 2, IDLE);
      expect(await answersOf(world, 'token', 2 * MAX_IDLE_MS)).toEqual(new Set([null]));
      expectEqual(world);
    });
  }

  test('does not come back when the newer one was evicted for lack of memory', async () => {
    const bucket = bucketWith({ maxMemoryBytes: 1024 * 1024, eviction: 'lru' });
    // What the replica missed would fill its memory, and evict the old value too.
    const quorum = { ...EVENTUAL_BUCKET.quorum!, antiEntropy: false };
    const options = { ...IDLE, buckets: [SPREAD_BUCKET, { ...bucket, quorum }] };
    const world = new NodeWorld('evicted', 3);
    const [one] = await world.startAll(options);
    await set(world, one!, 'token', 'old');
    await world.pass(500);
    world.crash(2);
    await world.pass(1500);
    await set(world, one!, 'token', 'new');
    await world.pass(1500);
    for (let i = 0; i < 150; i++) await set(world, one!, `other${i}`, 'v'.repeat(10_000));
    expect(await get(world, one!, 'token')).toBeNull();
    await world.pass(1500);
    await startAgain(world, 2, options);
    expect(await answersOf(world, 'token', 5000)).toEqual(new Set([null]));
  });

  test('does not come back when all replicas have restarted in the meantime', async () => {
    // What was removed is written back before they restart.
    const restore = changeLimits({ journalWriteBackMs: 500 });
    onTestFinished(restore);
    const world = new NodeWorld('restarted', 3);
    const nodes = await world.startAll(IDLE);
    await set(world, nodes[0]!, 'token', 'old');
    await world.pass(500);
    world.crash(2);
    await world.pass(1500);
    await set(world, nodes[0]!, 'token', 'new');
    await world.pass(AWAY_MS);
    for (const at of [0, 1]) world.crash(at);
    for (const at of EACH) await world.start(at, IDLE);
    await world.until('all are ready', () => [...world.nodes.values()].every((node) => node.status.ready()));
    expect(await answersOf(world, 'token', 2 * MAX_IDLE_MS)).toEqual(new Set([null]));
    expectEqual(world);
  });
});

describe('what is in use', () => {
  test('stays although a cut-off replica has evicted it as idle', async () => {
    const world = new NodeWorld('cut off', 3);
    const nodes = await world.startAll(IDLE);
    // Several to a slot, written one after the other: most lie below the bound of what their slot loses.
    const keys = Array.from({ length: 60 }, (_, i) => `{s${i % 6}}${i}`);
    for (const key of keys) await set(world, nodes[0]!, key, key);
    await world.pass(500);
    for (const other of [0, 1]) {
      world.fabric.block(2, other);
      world.fabric.block(other, 2);
    }
    const useAll = async (): Promise<void> => {
      for (const key of keys) {
        let answer = await get(world, nodes[0]!, key);
        // While links change, too few of the replicas that have it may be in reach for a moment.
        for (let tries = 0; tries < 40 && answer !== key; tries++) {
          await world.pass(50);
          answer = await get(world, nodes[0]!, key);
        }
        expect([key, answer]).toEqual([key, key]);
      }
    };
    for (let passedMs = 0; passedMs < AWAY_MS; passedMs += 500) {
      await useAll();
      await world.pass(500);
    }
    expect(nodes[2]!.status.eventual.statistics()!.bounds.removed).toBe(keys.length);
    world.fabric.healAll();
    for (let passedMs = 0; passedMs < AWAY_MS; passedMs += 500) {
      await useAll();
      await world.pass(500);
    }
    for (const key of keys) expect([key, await get(world, nodes[2]!, key, 1)]).toEqual([key, key]);
    expectEqual(world);
  });
});

testCaughtBugs({ 'evictions-leave-no-bound': 'evicted for lack of memory' });
