/** Manual failover of shards loses no write unasked: replaced primaries, late orders, silent members and hung primaries. */

import { describe, expect, onTestFinished, test } from 'vitest';
import { interceptOrders } from '../../../sim/faults/failovers.js';
import { createOldRelease } from '../../../sim/faults/updates.js';
import { changeLimits } from '../../../sim/limits.js';
import { THIS_RELEASE } from '../../../src/base/levels.js';
import { SILENT_LOGGER } from '../../../src/base/logger.js';
import { computeSlot } from '../../../src/base/slots.js';
import type { Node } from '../../../src/node/node.js';
import { NodeWorld, type StartOptions } from '../../support/nodes/nodes.js';
import { BUCKETS, shardsOn } from '../../support/nodes/shards.js';

/** This key is in the first of two shards. */
const KEY = ['a', 'b', 'c', 'd'].find((key) => computeSlot(Buffer.from(key)) % 2 === 0)!;
const PAIR: StartOptions = { shards: shardsOn([0, 1], [2]), buckets: BUCKETS };

/** The bucket with `acks: 0` rules out elections. */
function trio(acks: 0 | 1 | 'all'): StartOptions {
  const buckets = [
    { ...BUCKETS[0]!, primary: { acks } },
    { ...BUCKETS[0]!, name: 'alone' },
  ];
  return { shards: shardsOn([0, 1, 2]), buckets };
}

async function startStore(options: StartOptions) {
  const world = new NodeWorld('manual failover', 3);
  await world.startAll(options);
  const node = (number: number): Node => world.nodes.get(number)!;
  return {
    world,
    node,
    primaryAt: (number: number) => node(number).admin.failovers.getPrimary(1),
    order: (at: number, to?: string, force = false) =>
      world.settled(node(at).admin.failovers.order(1, to, { force })),
    hang: (number: number, forMs: number) =>
      world.machines[number]!.process!.pauseUntil(world.scheduler.nowMs + forMs),
    read: (at: number) => world.run(node(at), ['GET', KEY]),
    increment: async (at: number, times: number) => {
      for (let time = 0; time < times; time++)
        expect(await world.run(node(at), ['INCR', KEY])).toBeTypeOf('number');
    },
    restart: async (number: number, changes: StartOptions = {}) => {
      await world.start(number, { ...options, ...changes });
      await world.pass(1500);
    },
  };
}

test('a primary whose damaged log has lost its appointment does not lead in that term again', async () => {
  const { world, node, order, increment, restart } = await startStore(PAIR);
  const readTerm = () =>
    node(0)
      .status.groupStatus()
      .find(({ group }) => group === 1)?.local?.term ?? 0;
  await order(2, 'shard0-replica1');
  await increment(2, 60);
  await world.pass(200);
  world.crash(1, 'keep');
  expect(await order(2, 'shard0')).toBe('shard0');
  await increment(2, 3);
  const lostTerm = readTerm();
  world.crash(0, 'keep');
  world.machines[0]!.disk.halve('/data/log/0000000001.log');
  await restart(1);
  await world.settled(world.start(0, PAIR));
  await world.pass(1500);
  expect(await order(2, 'shard0', true)).toBe('shard0');
  expect(readTerm()).toBeGreaterThan(lostTerm);
});

describe('a replaced primary that starts before its successor', () => {
  async function replaceAndStop() {
    const store = await startStore(PAIR);
    store.world.crash(0);
    expect(await store.order(2)).toBe('shard0-replica1');
    await store.increment(2, 3);
    for (const number of [1, 2]) store.world.crash(number);
    return store;
  }

  test('waits for it, although the witness has restarted too', async () => {
    const { world, node, restart, primaryAt, read } = await replaceAndStop();
    await world.start(2, PAIR);
    await restart(0);
    expect(node(0).status.counters().elections).toBe(0);
    await restart(1);
    expect(primaryAt(0)).toBe('shard0-replica1');
    expect(await read(0)).toBe('3');
    expect(node(0).status.counters().discardedWrites).toBe(0);
  });

  test('waits for it, although the epochs of the other replica were damaged', async () => {
    const { world, node, order, restart } = await startStore(trio(0));
    world.crash(0);
    await order(2, 'shard0-replica1');
    await world.pass(200);
    for (const number of [1, 2]) world.crash(number);
    world.machines[2]!.disk.halve('/data/epochs.json');
    for (const number of [2, 0]) await restart(number);
    expect(node(0).status.counters().elections).toBe(0);
  });

  test('leads without a witness, and steps down when one appears', async () => {
    const { restart, primaryAt } = await replaceAndStop();
    await restart(0);
    expect(primaryAt(0)).toBe('shard0');
    await restart(2);
    expect([primaryAt(0), primaryAt(2)]).toEqual([undefined, undefined]);
  });

  test('is appointed only by force, and the successor then reports what it discards', async () => {
    const { world, restart, order, increment, read } = await replaceAndStop();
    await world.start(2, PAIR);
    await restart(0);
    await expect(order(2, 'shard0')).rejects.toThrow('shard0-replica1 may have the only copies');
    expect(await order(2, 'shard0', true)).toBe('shard0');
    await increment(2, 10);
    const errors: unknown[] = [];
    await restart(1, { logger: { ...SILENT_LOGGER, error: (fields) => errors.push(fields) } });
    await world.until('it has discarded them', () => errors.length > 0);
    expect(errors).toEqual([
      { group: 1, file: expect.stringContaining('/set-aside/') },
      { group: 1, writes: 3, isEstimate: false },
    ]);
    expect(await read(1)).toBe('10');
  });
});

test.each([1, 2])('a primary that has just begun to hang is replaced at node %i', async (at) => {
  const { world, hang, order, increment, primaryAt, read } = await startStore(PAIR);
  hang(0, 3000);
  expect(await order(at)).toBe('shard0-replica1');
  await increment(at, 1);
  await world.until('it follows', () => primaryAt(0) === 'shard0-replica1');
  expect(await read(0)).toBe('1');
});

describe('a disk that turns out to hang during a hand-over', () => {
  async function hangDisk(number: number) {
    const store = await startStore(PAIR);
    await store.increment(0, 2);
    await store.world.pass(2500);
    store.world.machines[number]!.disk.hang();
    return store;
  }

  test("does not prevent it, if it is the primary's", async () => {
    const { order, read } = await hangDisk(0);
    expect(await order(2, 'shard0-replica1')).toBe('shard0-replica1');
    expect(await read(2)).toBe('2');
  });

  test("leaves the shard with its primary, if it is the successor's", async () => {
    const { order, increment } = await hangDisk(1);
    await expect(order(2, 'shard0-replica1')).rejects.toThrow('shard0 stays');
    await increment(2, 1);
  });
});

test('discarded writes are counted when the new primary has compacted its log', async () => {
  const { world, node, order, increment, restart } = await startStore(PAIR);
  await increment(0, 2);
  await world.pass(100);
  world.crash(1);
  await increment(0, 5);
  world.crash(0);
  onTestFinished(changeLimits({ retainedLogEntries: 10, recentLogEntries: 10 }));
  await restart(1);
  await order(1);
  await increment(1, 40);
  await world.pass(2500);
  await restart(0);
  await world.until('it has the new state', () => node(0).status.ready());
  expect(node(0).status.counters().discardedWrites).toBe(5);
});

describe('with only one of three members left, a failover', () => {
  test('needs force with acks 1', async () => {
    const { world, node, order, increment, restart, read } = await startStore(trio(1));
    world.crash(1);
    await increment(0, 4);
    for (const number of [0, 2]) world.crash(number);
    await restart(1);
    await expect(order(1)).rejects.toThrow('shard0 and shard0-replica2 may have the only copies');
    expect(await order(1, undefined, true)).toBe('shard0-replica1');
    expect(await read(1)).toBeNull();
    await restart(0);
    await world.until('it has the new state', () => node(0).status.ready());
    expect(node(0).status.counters().discardedWrites).toBe(4);
  });

  test.each([0, 'all'] as const)('needs no force with acks %s', async (acks) => {
    const { world, order } = await startStore(trio(acks));
    for (const number of [0, 2]) world.crash(number);
    expect(await order(1)).toBe('shard0-replica1');
  });
});

test('a successor that hangs during a hand-over does not take over when it resumes', async () => {
  const { world, node, hang, primaryAt, increment, read } = await startStore(PAIR);
  const controller = new AbortController();
  const first = node(0).admin.failovers.order(1, 'shard0-replica1', controller).catch(String);
  await world.until('the primary has resigned', () => primaryAt(0) === undefined);
  hang(1, 3000);
  await world.until('it leads again', () => primaryAt(0) === 'shard0');
  controller.abort();
  await increment(0, 2);
  await world.pass(3000);
  expect(await first).toContain('no new primary');
  expect(node(1).status.counters().elections).toBe(0);
  expect(await read(1)).toBe('2');
});

test('a primary that returns between the survey and the appointment loses no replicated write', async () => {
  const { world, node, read } = await startStore(trio(1));
  // Of two equal logs the first replica's is chosen.
  await world.pass(500);
  world.separate([0], [1, 2]);
  const held: (() => void)[] = [];
  const undo = interceptOrders((kind, deliver) => (kind === 'lead' ? held.push(deliver) : deliver()));
  onTestFinished(undo);
  const ordered = node(1).admin.failovers.order(1);
  await world.until('the first replica is chosen', () => held.length > 0);
  undo();
  world.fabric.healAll();
  world.separate([1], [0, 2]);
  const replies = world.submit(node(0), ['INCR', KEY]);
  held[0]!();
  await world.pass(1500);
  expect(replies).toEqual([]);
  world.fabric.healAll();
  expect(await world.settled(ordered)).toBe('shard0-replica1');
  await world.until('the write is acknowledged', () => replies.length > 0);
  expect(await read(1)).toBe('1');
});

test('a shard whose hand-over was interrupted by a crash of all nodes gets a primary without an order', async () => {
  const { world, node, increment, read } = await startStore(PAIR);
  await increment(0, 1);
  let isFenced = false;
  const undo = interceptOrders((kind, deliver) => {
    if (kind === 'lead') isFenced = true;
    else deliver();
  });
  onTestFinished(undo);
  void node(2).admin.failovers.order(1, 'shard0-replica1');
  await world.until('the members are fenced', () => isFenced);
  undo();
  for (const number of [0, 1, 2]) world.crash(number);
  await world.startAll(PAIR);
  expect(await read(2)).toBe('1');
});

test('a primary that has lost unsynced writes waits for its replicas, and yields to one that has them', async () => {
  const { world, increment, restart, read } = await startStore({
    ...trio(1),
    sync: 'never',
    checkpointIntervalMs: 60_000,
  });
  await increment(0, 3);
  world.crash(0, 'lose');
  for (const number of [1, 2]) world.crash(number, 'keep');
  for (const number of [0, 1, 2]) await restart(number);
  expect(await read(0)).toBe('3');
});

describe('without a sync for each write', () => {
  const UNSYNCED: StartOptions = { sync: 'never', checkpointIntervalMs: 60_000 };
  const WAIT_MS = 5000;

  async function startPair(acks: 1 | 'all' = 1) {
    onTestFinished(changeLimits({ powerLossTimeoutMs: WAIT_MS }));
    const store = await startStore({ ...trio(acks), ...UNSYNCED, shards: shardsOn([0, 1], [2]) });
    await store.increment(0, 3);
    return store;
  }

  test.each([1, 'all'] as const)(
    'a replica that has lost power is appointed only by force (acks %s)',
    async (acks) => {
      const { world, node, order, restart, read } = await startPair(acks);
      world.crash(0, 'keep');
      for (const mode of ['lose', 'keep', 'stop'] as const) {
        if (mode === 'stop') await world.settled(node(1).stop());
        world.crash(1, mode === 'lose' ? mode : 'keep');
        await restart(1);
        await world.pass(WAIT_MS);
        await expect(order(2)).rejects.toThrow('shard0 may have the only copies');
      }
      await order(2, undefined, true);
      expect(await read(1)).toBeNull();
      await restart(0);
      expect(node(0).status.counters().discardedWrites).toBe(3);
    },
  );

  test.each(['a kill', 'a stop and a reboot'])('a replica needs no force after %s', async (event) => {
    const { world, node, order, restart, read } = await startPair();
    world.crash(0, 'keep');
    if (event !== 'a kill') await world.settled(node(1).stop());
    world.crash(1, event === 'a kill' ? 'keep' : 'lose');
    await restart(1);
    await order(2);
    expect(await read(1)).toBe('3');
  });

  test.each([2, 3])(
    'one of %i members needs no force once it has caught up with an idle primary',
    async (size) => {
      const shards = size === 2 ? shardsOn([0, 1], [2]) : shardsOn([0, 1, 2]);
      const { world, order, increment, restart, read } = await startStore({
        ...trio('all'),
        ...UNSYNCED,
        shards,
      });
      await increment(0, 3);
      await world.pass(200);
      world.crash(2, 'keep');
      world.crash(1, 'lose');
      await restart(1);
      for (const number of [0, 1]) world.crash(number, 'keep');
      await restart(1);
      await order(1);
      expect(await read(1)).toBe('3');
    },
  );

  test.each([false, true])(
    'a primary that has lost power yields to its replica (late: %s)',
    async (isLate) => {
      const { world, restart, read } = await startPair();
      world.crash(0, 'lose');
      if (isLate) world.crash(1, 'keep');
      await restart(0);
      await world.pass(2000);
      if (isLate) await restart(1);
      expect(await read(0)).toBe('3');
    },
  );

  test.each([false, true])(
    'if it has started alone, the replica counts what it discards (compacted: %s)',
    async (isCompacted) => {
      const { world, node, restart, read } = await startPair();
      world.crash(1, 'keep');
      if (isCompacted) onTestFinished(changeLimits({ retainedLogEntries: 2, recentLogEntries: 2 }));
      for (let losses = 0; losses < 2; losses++) {
        world.crash(0, 'lose');
        await restart(0, { checkpointIntervalMs: 500 });
        await world.pass(WAIT_MS);
        expect(await read(0)).toBeNull();
        for (let writes = 0; writes < 20; writes++)
          expect(await world.run(node(0), ['INCR', KEY], { bucket: 'alone' })).toBeTypeOf('number');
        await world.pass(2500);
      }
      await restart(1);
      expect(node(1).status.counters().discardedWrites).toBe(3);
    },
  );
});

test('a store of level 4 learns the epochs of its earlier failovers at its first start', async () => {
  const { world, order, restart } = await startStore({ ...PAIR, release: createOldRelease(4) });
  expect(await order(2, 'shard0-replica1')).toBe('shard0-replica1');
  for (const number of [0, 1, 2]) {
    world.crash(number, 'keep');
    // That level had no such file.
    world.machines[number]!.start().env.disk.remove('/data/epochs.json');
    world.crash(number, 'keep');
  }
  for (const number of [0, 1, 2]) await restart(number, { release: THIS_RELEASE });
  await world.until('all have stored the epoch', () =>
    world.machines.every(({ disk }) => disk.list('/data').includes('epochs.json')),
  );
  expect(await order(2, 'shard0')).toBe('shard0');
});
