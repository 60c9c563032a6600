/** Slots that move between groups with other members take the replicas of eventual buckets with them. */
import { afterAll, expect, test } from 'vitest';
import { changeLimits } from '../../../sim/limits.js';
import { LIMITS } from '../../../src/base/limits.js';
import { computeSlot } from '../../../src/base/slots.js';
import { EVENTUAL_BUCKET, NodeWorld, SPREAD_BUCKET } from '../../support/nodes/nodes.js';
import { bytes } from '../../support/nodes/test-machine.js';

afterAll(changeLimits({ maxChangingSlots: 256 }));

const LAST_SLOT = LIMITS.maxChangingSlots + 3 * LIMITS.maxMigratingSlots;
const KEYS = Array.from({ length: 400 }, (_, i) => `key:${i}`).filter(
  (key) => computeSlot(bytes(key)) <= LAST_SLOT,
);

test('the replicas of eventual buckets have changed for many slots before the last ones move', async () => {
  const world = new NodeWorld('rounds', 4);
  // Slots migrate faster than a new replica persists their data.
  world.commitLatencyMs = 1000;
  const nodes = await world.startAll({ buckets: [SPREAD_BUCKET, EVENTUAL_BUCKET] });
  const [node] = nodes;
  for (const key of KEYS) await world.run(node!, ['SET', key, 'x'], { bucket: 'eventual' });
  expect(node!.status.map()!.groups[1]!.members).not.toEqual(node!.status.map()!.groups[3]!.members);
  await world.settled(node!.admin.slots.plan([{ first: 0, last: LAST_SLOT, group: 3 }]));
  let mostChanging = 0;
  const changing = (): number => {
    const ranges = node!.status.map()!.replicas?.slots.flatMap((slots) => slots.ranges) ?? [];
    const count = ranges.reduce((sum, [first, last]) => sum + last - first + 1, 0);
    mostChanging = Math.max(mostChanging, count);
    return count;
  };
  await world.until('replicas change', () => changing() > 0);
  await world.until('all slots are there', () => changing() === 0 && node!.status.map()!.moves === undefined);
  // Fewer than have moved.
  expect(mostChanging).toBeLessThan(LIMITS.maxChangingSlots + 2 * LIMITS.maxMigratingSlots);
  for (const key of KEYS) expect(await world.run(nodes[3]!, ['GET', key], { bucket: 'eventual' })).toBe('x');
});
