/** Slot migration obeys its rate limit, and stops while it is paused. */
import { expect, test } from 'vitest';
import { computeSlot } from '../../../src/base/slots.js';
import type { Node } from '../../../src/node/node.js';
import { NodeWorld } from '../../support/nodes/nodes.js';
import { bytes } from '../../support/nodes/test-machine.js';

const LAST_SLOT = 511;
const KEYS = Array.from({ length: 2000 }, (_, i) => `key:${i}`).filter(
  (key) => computeSlot(bytes(key)) <= LAST_SLOT,
);

const movedSlots = (node: Node): number =>
  node.status
    .map()!
    .slotOwners.reduce((count, owner, slot) => count + (slot <= LAST_SLOT && owner === 2 ? 1 : 0), 0);

test('a pause holds slots where they are, also when all nodes have started again, and no request waits for it', async () => {
  const world = new NodeWorld('paused moves', 3, { keys: 'spread' });
  let nodes = await world.startAll();
  for (const key of KEYS) await world.run(nodes[0]!, ['SET', key, 'x']);
  await world.settled(nodes[1]!.admin.slots.plan([{ first: 0, last: LAST_SLOT, group: 2 }]));
  await world.until('some have moved', () => movedSlots(nodes[0]!) > 0);
  await world.settled(nodes[2]!.admin.slots.pause(true));
  // The migrating slots have arrived, so all keys can be read.
  for (const key of KEYS) expect(await world.run(nodes[0]!, ['GET', key])).toBe('x');
  await world.pass(2000);
  const moved = movedSlots(nodes[0]!);
  expect(moved).toBeGreaterThan(0);
  expect(moved).toBeLessThan(LAST_SLOT);
  for (const number of [0, 1, 2]) world.crash(number);
  nodes = await world.startAll();
  await world.pass(5000);
  expect(movedSlots(nodes[0]!)).toBe(moved);
  await world.settled(nodes[0]!.admin.slots.pause(false));
  await world.until('all have moved', () => nodes[0]!.status.map()!.moves === undefined);
  expect(movedSlots(nodes[0]!)).toBe(LAST_SLOT + 1);
  for (const key of KEYS) expect(await world.run(nodes[2]!, ['GET', key])).toBe('x');
});

test('a node sends migrating slots at about moveBytesPerSecond', async () => {
  const valueBytes = 20_000;
  const bytesPerSecond = 200_000;
  const world = new NodeWorld('rate of moves', 3, { keys: 'spread' });
  // No node has two groups, so all records have to be sent.
  const nodes = await world.startAll({ moveBytesPerSecond: bytesPerSecond, replicas: 1 });
  for (const key of KEYS) await world.run(nodes[0]!, ['SET', key, 'x'.repeat(valueBytes)]);
  const startMs = world.scheduler.nowMs;
  await world.settled(nodes[0]!.admin.slots.plan([{ first: 0, last: LAST_SLOT, group: 2 }]));
  await world.until('all have moved', () => nodes[0]!.status.map()!.moves === undefined);
  const seconds = (world.scheduler.nowMs - startMs) / 1000;
  const totalBytes = KEYS.length * valueBytes;
  // The last batch may be sent at once, as may data within the allowance saved up earlier.
  expect(totalBytes / seconds).toBeLessThan(2 * bytesPerSecond);
  expect(totalBytes / seconds).toBeGreaterThan(bytesPerSecond / 4);
});
