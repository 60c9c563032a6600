/** Whole nodes rebalance data and load on request. */
import { describe, expect, test } from 'vitest';
import { computeSlot } from '../../src/base/slots.js';
import type { Node } from '../../src/node/node.js';
import { EVENTUAL_BUCKET, NodeWorld, SPREAD_BUCKET } from '../support/nodes/nodes.js';
import { bytes } from '../support/nodes/test-machine.js';

/** Keys in distinct slots of group 1. */
const KEYS = Array.from({ length: 200 }, (_, i) => `key:${i}`)
  .filter((key) => computeSlot(bytes(key)) < 5000)
  .slice(0, 6);

/** Six of them make a difference that is worth a move. */
const LARGE_BYTES = 300_000;

const isStill = (node: Node): boolean => node.status.map()?.moves === undefined;

/** Reads the keys in turn, each `times` times. */
async function read(world: NodeWorld, node: Node, keys: readonly string[], times: number): Promise<void> {
  for (let time = 0; time < times; time++)
    for (const key of keys) expect(await world.run(node, ['GET', key])).toBe('x');
}

describe('rebalancing', () => {
  test('by load moves hot slots out of a busy group, and a second run moves nothing', async () => {
    const world = new NodeWorld('hot slots', 3, { keys: 'spread' });
    const nodes = await world.startAll();
    for (const key of KEYS) await world.run(nodes[0]!, ['SET', key, 'x']);
    await expect(world.settled(nodes[0]!.admin.rebalancer.rebalance('load', false))).rejects.toMatchObject({
      code: 'MOVES_REFUSED',
      message: expect.stringContaining('has been measured for'),
    });
    await world.pass(10_000);
    await read(world, nodes[0]!, KEYS, 50);
    const before = nodes[1]!.status.map();
    const dry = await world.settled(nodes[1]!.admin.rebalancer.rebalance('load', true));
    expect(dry.movedSlotCount).toBe(4);
    expect(nodes[1]!.status.map()).toBe(before);
    const plan = await world.settled(nodes[1]!.admin.rebalancer.rebalance('load', false));
    // Which of the equally hot ones go may differ.
    expect(plan.movedSlotCount).toBe(4);
    await world.until('they have moved', () => nodes.every(isStill));
    const owners = KEYS.map((key) => nodes[0]!.status.map()!.slotOwners[computeSlot(bytes(key))]);
    expect([1, 2, 3].map((group) => owners.filter((owner) => owner === group).length)).toEqual([2, 2, 2]);
    await world.pass(10_000);
    await read(world, nodes[0]!, KEYS, 50);
    expect(await world.settled(nodes[2]!.admin.rebalancer.rebalance('load', false))).toMatchObject({
      movedSlotCount: 0,
    });
  });

  test.each([
    { name: 'a mencius bucket', bucket: 'mencius' },
    { name: 'an eventual bucket', bucket: 'eventual' },
    { name: 'reads from replicas', consistency: 'follower' },
    { name: 'stale reads', consistency: 'stale' },
  ] as const)(
    'by load counts each request once, whichever node is asked, with $name',
    async ({ name, ...options }) => {
      const world = new NodeWorld(name, 3, { keys: 'spread' });
      const mencius = { ...SPREAD_BUCKET, name: 'mencius', replication: 'mencius' } as const;
      const nodes = await world.startAll({ buckets: [SPREAD_BUCKET, EVENTUAL_BUCKET, mencius] });
      for (const key of KEYS) await world.run(nodes[0]!, ['SET', key, 'x'], options);
      await world.pass(10_000);
      const loadOf = async (): Promise<readonly number[]> => {
        const { groups } = await world.settled(nodes[2]!.admin.rebalancer.rebalance('load', true));
        return groups.map(({ before }) => Math.round(before));
      };
      const atRest = await loadOf();
      const beganAtMs = world.scheduler.nowMs;
      for (let time = 0; time < 60; time++)
        for (const key of KEYS) {
          const words = time % 4 === 3 ? ['SET', key, 'x'] : ['GET', key];
          expect(await world.run(nodes[time % 3]!, words, options)).toMatch(/^(x|\+OK)$/);
        }
      expect(world.scheduler.nowMs - beganAtMs).toBeLessThan(5000);
      const [first = 0, ...others] = await loadOf();
      // 360 requests in some ten to fifteen seconds.
      expect(first - atRest[0]!).toBeGreaterThanOrEqual(20);
      expect(first - atRest[0]!).toBeLessThanOrEqual(40);
      expect(others).toEqual([0, 0]);
      const { movedSlotCount } = await world.settled(nodes[1]!.admin.rebalancer.rebalance('load', true));
      expect(movedSlotCount).toBe(4);
    },
  );

  test('periodically lets hot slots leave a busy group without a command, unless moves are paused', async () => {
    const world = new NodeWorld('periodic balance', 3, { keys: 'spread' });
    const everyMs = 30_000;
    const nodes = await world.startAll({ rebalanceEveryMs: everyMs });
    const startedAtMs = world.scheduler.nowMs;
    const groupsOfKeys = (): ReadonlySet<number> =>
      new Set(KEYS.map((key) => nodes[0]!.status.map()!.slotOwners[computeSlot(bytes(key))]!));
    /** Load shortly before the groups are balanced again, and the time after that. */
    const passTurn = async (turn: number): Promise<void> => {
      await world.pass(startedAtMs + turn * everyMs - 10_000 - world.scheduler.nowMs);
      await read(world, nodes[0]!, KEYS, 150);
      await world.pass(startedAtMs + turn * everyMs + 1000 - world.scheduler.nowMs);
    };
    for (const key of KEYS) await world.run(nodes[0]!, ['SET', key, 'x']);
    await world.settled(nodes[1]!.admin.slots.pause(true));
    await passTurn(1);
    expect(groupsOfKeys().size).toBe(1);
    await world.settled(nodes[1]!.admin.slots.pause(false));
    await passTurn(2);
    await world.until('the hot slots have moved', () => groupsOfKeys().size === 3 && nodes.every(isStill));
    const { epoch } = nodes[0]!.status.map()!;
    await passTurn(3);
    expect(nodes[0]!.status.map()!.epoch).toBe(epoch);
  });

  test('by bytes evens out the sizes of groups, and by slots their slot counts', async () => {
    const world = new NodeWorld('bytes', 3, { keys: 'spread' });
    const nodes = await world.startAll();
    for (const key of KEYS) await world.run(nodes[0]!, ['SET', key, 'x'.repeat(LARGE_BYTES)]);
    const { groups } = await world.settled(nodes[2]!.admin.rebalancer.rebalance('bytes', false));
    expect(groups.map(({ after }) => Math.round(after / LARGE_BYTES))).toEqual([2, 2, 2]);
    await world.until('they have moved', () => nodes.every(isStill));
    await world.settled(nodes[0]!.admin.slots.plan([{ first: 0, last: 299, group: 3 }]));
    await world.until('some are elsewhere', () => nodes.every(isStill));
    const { moves } = await world.settled(nodes[0]!.admin.rebalancer.rebalance('slots', false));
    expect(moves.map(({ from }) => from)).toContain(3);
    await world.until('they are back', () => nodes.every(isStill));
    const counts = [1, 2, 3].map(
      (group) => nodes[0]!.status.map()!.slotOwners.filter((owner) => owner === group).length,
    );
    expect(Math.max(...counts) - Math.min(...counts)).toBeLessThan(100);
    for (const key of KEYS) expect(await world.run(nodes[1]!, ['STRLEN', key])).toBe(LARGE_BYTES);
  });

  test('is refused while a node leaves, and nothing moves', async () => {
    const world = new NodeWorld('balance and leave', 3, { keys: 'spread' });
    const nodes = await world.startAll();
    await world.settled(nodes[0]!.admin.slots.pause(true));
    await world.settled(nodes[0]!.admin.nodes.remove('n3'));
    const { moves } = nodes[0]!.status.map()!;
    for (const by of ['slots', 'bytes', 'load'] as const)
      await expect(world.settled(nodes[0]!.admin.rebalancer.rebalance(by, false))).rejects.toMatchObject({
        code: 'MOVES_REFUSED',
        message: expect.stringContaining("node 'n3' is leaving"),
      });
    expect(nodes[0]!.status.map()!.moves).toBe(moves);
  });
});
