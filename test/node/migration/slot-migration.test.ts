import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { SeededRandom } from '../../../sim/env/random.js';
import { changeLimits } from '../../../sim/limits.js';
import { patchHidden, patchMethod, undoAll } from '../../../sim/patch.js';
import { type Logger, SILENT_LOGGER } from '../../../src/base/logger.js';
import { computeSlot } from '../../../src/base/slots.js';
import type { Node } from '../../../src/node/node.js';
import { MESSAGE } from '../../../src/peers/frame.js';
import type { LogEntry } from '../../../src/protocol/log-core.js';
import { SlotImporter } from '../../../src/replication/log/migration/slot-importer.js';
import { SLOT_MIGRATION_KINDS } from '../../../src/replication/log/migration/slot-migrator.js';
import { DataReplica } from '../../../src/replication/log/replica/data-replica.js';
import { ReplicaSlots } from '../../../src/replication/log/replica/replica-slots.js';
import { isSlotEntry } from '../../../src/store/slots/slot-entries.js';
import { MapReplica } from '../../../src/topology/managed/map-replica.js';
import { IS_CAMPAIGN, variants } from '../../support/effort.js';
import { NodeWorld } from '../../support/nodes/nodes.js';
import { bytes } from '../../support/nodes/test-machine.js';

const LAST_SLOT = 255;
/** This many slots migrate in one batch. */
const FEW_SLOTS = 64;
/** Keys in the slots that migrate. */
const KEYS = Array.from({ length: 2000 }, (_, i) => `key:${i}`).filter(
  (key) => computeSlot(bytes(key)) <= LAST_SLOT,
);

/** Continuously increments keys through all nodes, and tracks their expected values. */
class Load {
  readonly #world: NodeWorld;
  readonly #random: SeededRandom;
  readonly counts = new Map<string, number>();
  readonly #clients: Promise<void>[] = [];
  isEnding = false;
  slowestMs = 0;
  /** Each client waits this long after a reply. */
  pauseMs = 0;

  /** The node that receives all requests. By default any running node does. */
  readonly #entrance: number | undefined;

  constructor(world: NodeWorld, seed: string, entrance?: number) {
    this.#world = world;
    this.#entrance = entrance;
    this.#random = new SeededRandom(seed);
  }

  start(clients: number): void {
    for (let i = 0; i < clients; i++) this.#clients.push(this.#work());
  }

  async #work(): Promise<void> {
    while (!this.isEnding) {
      const key = this.#random.pick(KEYS);
      const { nodes } = this.#world;
      const node =
        this.#entrance === undefined ? this.#random.pick([...nodes.values()]) : nodes.get(this.#entrance)!;
      const startMs = this.#world.scheduler.nowMs;
      const before = this.counts.get(key) ?? 0;
      const answer = await this.#world.run(node, ['INCR', key]);
      if (typeof answer !== 'number') throw new Error(`${key}: ${String(answer)}`);
      // Others may have been faster; no increment may have been lost.
      expect(answer).toBeGreaterThan(before);
      this.counts.set(key, Math.max(this.counts.get(key) ?? 0, answer));
      this.#total++;
      this.slowestMs = Math.max(this.slowestMs, this.#world.scheduler.nowMs - startMs);
      if (this.pauseMs > 0) await this.#world.pass(this.pauseMs);
    }
  }

  #total = 0;

  get total(): number {
    return this.#total;
  }

  async end(): Promise<void> {
    this.isEnding = true;
    await this.#world.settled(Promise.all(this.#clients));
  }
}

function hasMoved(nodes: Iterable<Node>): boolean {
  return [...nodes].every(
    (node) => node.status.map()?.moves === undefined && (node.status.map()?.epoch ?? 0) > 1,
  );
}

describe('slots that move while the cluster serves', () => {
  test('lose no increment and repeat none', async () => {
    const world = new NodeWorld('slots under load', 3, { keys: 'spread' });
    const nodes = await world.startAll();
    const load = new Load(world, 'load');
    load.start(6);
    await world.settled(nodes[1]!.admin.slots.plan([{ first: 0, last: LAST_SLOT, group: 2 }]));
    await world.until('the slots have arrived', () => hasMoved(nodes));
    await world.settled(nodes[2]!.admin.slots.plan([{ first: 100, last: LAST_SLOT, group: 1 }]));
    await world.until(
      'some are back',
      () => hasMoved(nodes) && nodes[0]!.status.map()?.slotOwners[100] === 1,
    );
    await load.end();
    expect([99, 100].map((slot) => nodes[0]!.status.map()?.slotOwners[slot])).toEqual([2, 1]);
    await requireAll(world, load, nodes);
  });

  test('are fetched by nodes that have nothing of them, whichever node dies meanwhile', async () => {
    const restore = changeLimits({ maxFrameBytes: 2048 });
    try {
      const world = new NodeWorld('fetched slots', 5, { keys: 'spread' });
      const nodes = await world.startAll();
      const load = new Load(world, 'large load', 2);
      if (!IS_CAMPAIGN) load.pauseMs = 20;
      const last = computeSlot(bytes(KEYS[0]!));
      const others = Array.from({ length: 200 }, (_, i) => `{${KEYS[0]!}}${i}`);
      for (const key of others) await world.run(nodes[0]!, ['SET', key, key]);
      load.start(4);
      for (const [victim, to] of [
        [0, 4],
        [4, 1],
      ] as const) {
        const asked = nodes[2]!;
        await world.settled(asked.admin.slots.plan([{ first: last, last, group: to }]));
        let parts = 0;
        const stop = watchParts(() => parts++);
        await world.until('half of it is there', () => parts > 5);
        stop();
        world.crash(victim);
        await world.until('the slot has arrived', () => asked.status.map()?.moves === undefined);
        nodes[victim] = await world.start(victim);
        await world.until('all are back', () => nodes.every((node) => node.status.ready()));
      }
      await load.end();
      expect(await world.run(nodes[0]!, ['MGET', ...others])).toEqual(others);
      expect(world.failures.size).toBe(0);
    } finally {
      restore();
    }
  });

  test('come from the next member at once when their sender gives up its state, as for a snapshot', async () => {
    onTestFinished(changeLimits({ maxFrameBytes: 2048 }));
    const world = new NodeWorld('discarded sender', 5, { keys: 'spread' });
    const [node] = await world.startAll();
    const slot = computeSlot(bytes(KEYS[0]!));
    const keys = Array.from({ length: 200 }, (_, i) => `{${KEYS[0]!}}${i}`);
    for (const key of keys) await world.run(node!, ['SET', key, key]);
    const requests = vi.spyOn(ReplicaSlots.prototype, 'receive');
    onTestFinished(() => requests.mockRestore());
    let parts = 0;
    onTestFinished(watchParts(() => parts++));
    await world.settled(node!.admin.slots.plan([{ first: slot, last: slot, group: 4 }]));
    await world.until('a part of it is there', () => parts > 5);
    const { calls, contexts } = requests.mock;
    const senders = contexts.filter((_, call) => calls[call]!.includes(MESSAGE.slotRequest));
    expect(senders).not.toEqual([]);
    for (const sender of senders) (sender as ReplicaSlots).onStateDiscarded();
    await world.until('the slot has arrived', () => node!.status.map()?.slotOwners[slot] === 4, 2000);
    expect(await world.run(node!, ['MGET', ...keys])).toEqual(keys);
  });

  test('arrive whichever leader dies, and commands over all keys stay correct', async () => {
    const world = new NodeWorld('slots and crashes', 3, { keys: 'spread' });
    const nodes = await world.startAll();
    for (const key of KEYS) await world.run(nodes[0]!, ['SET', key, '0']);
    // Crashes the source group's leader, then the target group's leader, then no node.
    for (const [round, victim] of [0, 1, undefined].entries()) {
      const to = 2 - (round % 2);
      const asked = victim === 2 ? nodes[1]! : nodes[2]!;
      await world.settled(asked.admin.slots.plan([{ first: 0, last: LAST_SLOT, group: to }]));
      await world.until('some slots have moved', () => asked.status.map()?.slotOwners[0] === to);
      if (victim !== undefined) world.crash(victim);
      let looks = 0;
      for (; asked.status.map()?.moves !== undefined; looks++) {
        expect(await world.run(asked, ['DBSIZE'])).toBe(KEYS.length);
        expect(await scan(world, asked)).toEqual([...KEYS].sort());
      }
      expect(looks).toBeGreaterThan(1);
      if (victim !== undefined) nodes[victim] = await world.start(victim);
      await world.until('all are back', () => nodes.every((node) => node.status.ready()));
    }
    expect(await world.run(nodes[0]!, ['FLUSHDB'])).toBe('+OK');
    expect(await world.run(nodes[1]!, ['KEYS', '*'])).toEqual([]);
    expect(world.failures.size).toBe(0);
  });
});

/** Observes, on any node, the parts of slots that are installed before their group owns the slots. */
function watchParts(seen: () => void): () => void {
  return patchMethod(
    SlotImporter.prototype,
    'installPart',
    (original) =>
      function (this: SlotImporter, slot, part) {
        original.call(this, slot, part);
        seen();
      },
  );
}

function nodeOf(replica: object): string {
  const { self } = Reflect.get(replica, 'host') as { readonly self: string };
  return self;
}

/** Calls `step` with the acting node for each step of a migration, in order. Returns a function that stops this. */
function watchSteps(step: (node: string) => void): () => void {
  return undoAll([
    patchMethod(
      ReplicaSlots.prototype,
      'receive',
      (original) =>
        function (this: ReplicaSlots, from, kind, body) {
          original.call(this, from, kind, body);
          const { leader, host } = this.view;
          if (leader === host.self && SLOT_MIGRATION_KINDS.includes(kind)) step(leader);
        },
    ),
    patchHidden(DataReplica.prototype, 'applyEntry', (replica, [entry], next) => {
      next([entry]);
      const { payload } = entry as LogEntry;
      if (replica instanceof DataReplica && replica.leading && isSlotEntry(payload)) step(nodeOf(replica));
    }),
    patchHidden(MapReplica.prototype, 'applyEntry', (replica, [entry], next) => {
      next([entry]);
      const { payload } = entry as LogEntry;
      if (replica instanceof MapReplica && replica.leading && payload.includes('slots-moved'))
        step(nodeOf(replica));
    }),
  ]);
}

describe('a node that dies while slots move', () => {
  /** Returns false when there is no such step. */
  async function dieAt(step: number, victim: 'who acts' | 'the other leader'): Promise<boolean> {
    const world = new NodeWorld(`death at ${step} of ${victim}`, 3, { keys: 'spread' });
    const nodes = await world.startAll();
    const keys = KEYS.filter((key) => computeSlot(bytes(key)) < FEW_SLOTS).slice(0, 4);
    for (const key of keys) await world.run(nodes[2]!, ['SET', key, '1']);
    let dying: number | undefined;
    let steps = 0;
    const stop = watchSteps((node) => {
      if (steps++ !== step) return;
      const acting = Number(node.slice(1)) - 1;
      // The first two nodes lead the two groups, and the first one decides the map.
      dying = victim === 'who acts' ? acting : 1 - acting;
    });
    try {
      const slots = { first: 0, last: FEW_SLOTS - 1, group: 2 };
      await world.settled(nodes[2]!.admin.slots.plan([slots]));
      const hasArrived = (): boolean => nodes[2]!.status.map()?.slotOwners[0] === 2;
      await world.until('a node dies, or all is over', () => dying !== undefined || hasArrived());
      if (dying === undefined) return false;
      world.crash(dying);
      const writes = keys.map((key) => world.run(nodes[2]!, ['INCR', key]));
      await world.until('the slots have arrived', hasArrived);
      expect(await Promise.all(writes)).toEqual(keys.map(() => 2));
      nodes[dying] = await world.start(dying);
      await world.until('all are back', () => nodes.every((node) => node.status.ready()));
      for (const key of keys) {
        const digests = (): Set<number> =>
          new Set(nodes.map((node) => node.status.digestOfSlot(computeSlot(bytes(key)))));
        await world.until('replicas are equal', () => digests().size === 1);
        expect(await world.run(nodes[dying]!, ['GET', key])).toBe('2');
      }
      expect(world.failures.size).toBe(0);
      return true;
    } finally {
      stop();
    }
  }

  test.each(variants(['who acts', 'the other leader'] as const))(
    'holds up nothing at any step: %s',
    async (victim) => {
      let steps = 0;
      while (await dieAt(steps, victim)) steps++;
      expect(steps).toBeGreaterThan(4);
    },
  );
});

describe('all members of the receiving group that restart while slots move', () => {
  /** Returns false when there is no such step. */
  async function restartAllAt(step: number): Promise<boolean> {
    const world = new NodeWorld(`all restart at ${step}`, 3, { keys: 'spread' });
    let nodes = await world.startAll();
    const keys = KEYS.filter((key) => computeSlot(bytes(key)) < FEW_SLOTS).slice(0, 4);
    for (const key of keys) await world.run(nodes[2]!, ['SET', key, '1']);
    let steps = 0;
    const stop = watchSteps(() => steps++);
    try {
      await world.settled(nodes[2]!.admin.slots.plan([{ first: 0, last: FEW_SLOTS - 1, group: 2 }]));
      const hasArrived = (): boolean => nodes[2]!.status.map()?.slotOwners[0] === 2;
      await world.until('the step is reached, or all slots are there', () => steps > step || hasArrived());
      if (steps <= step) return false;
      for (const number of nodes.keys()) world.crash(number);
      nodes = await world.startAll();
      await world.until('the slots have arrived', hasArrived);
      for (const key of keys) expect(await world.run(nodes[0]!, ['INCR', key])).toBe(2);
      expect(world.failures.size).toBe(0);
      return true;
    } finally {
      stop();
    }
  }

  test('lose nothing, at any step', async () => {
    let steps = 0;
    while (await restartAllAt(steps)) steps++;
    expect(steps).toBeGreaterThan(4);
  });
});

async function scan(world: NodeWorld, node: Node): Promise<string[]> {
  const found: string[] = [];
  let cursor = '0';
  do {
    const [next, keys] = (await world.run(node, ['SCAN', cursor, 'COUNT', 20])) as [string, string[]];
    found.push(...keys);
    cursor = next;
  } while (cursor !== '0');
  return found.sort();
}

async function requireAll(world: NodeWorld, load: Load, nodes: readonly Node[]): Promise<void> {
  const sum = [...load.counts.values()].reduce((total, count) => total + count, 0);
  expect(sum).toBe(load.total);
  const digestsOf = (key: string): Set<number> =>
    new Set(nodes.map((node) => node.status.digestOfSlot(computeSlot(bytes(key)))));
  await world.until('replicas are equal', () => KEYS.every((key) => digestsOf(key).size === 1));
  for (const [key, count] of load.counts)
    expect(await world.run(nodes[0]!, ['GET', key])).toBe(String(count));
  expect(world.failures.size).toBe(0);
}

test('a member that was away while slots moved fetches them without reporting damage', async () => {
  const world = new NodeWorld('away', 5, { keys: 'spread' });
  const warnings: unknown[] = [];
  const logger: Logger = { ...SILENT_LOGGER, warn: (_, message) => void warnings.push(message) };
  const nodes = await world.startAll();
  const { groups } = nodes[0]!.status.map()!;
  const source = groups.find(({ id }) => id === 1)!;
  const target = groups.find(
    ({ id, members }) => id > 1 && members.some((node) => !source.members.includes(node)),
  )!;
  const away = nodes.findIndex(({ id }) => target.members.includes(id) && !source.members.includes(id));
  const asked = nodes.find(({ id }) => id === source.members[0])!;
  const slot = computeSlot(bytes(KEYS[0]!));
  await world.run(asked, ['SET', KEYS[0]!, 'moved']);
  world.crash(away);
  await world.settled(asked.admin.slots.plan([{ first: slot, last: slot, group: target.id }]));
  await world.until('the slot has arrived', () => hasMoved([asked]));
  const back = await world.start(away, { logger });
  const holder = nodes.find(({ id }) => id !== back.id && target.members.includes(id))!;
  await world.until(
    'it has the slot',
    () => back.status.ready() && back.status.digestOfSlot(slot) === holder.status.digestOfSlot(slot),
  );
  await world.pass(2000);
  expect(back.status.counters()).toMatchObject({ slotsMissing: 0, slotsRepaired: 0 });
  expect(warnings.join()).not.toContain('may be failing');

  // Damage in the same slot is still reported.
  const stop = patchMethod(
    DataReplica.prototype,
    'tick',
    (original) =>
      function (this: DataReplica, nowMs) {
        if (this.host.self === back.id && this.group === target.id) {
          stop();
          this.slots.repair([slot]);
        }
        original.call(this, nowMs);
      },
  );
  await world.until('it warns', () => warnings.join().includes('may be failing'));
  expect(back.status.counters().slotsRepaired).toBe(1);
});
