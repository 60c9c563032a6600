/** However a large collection is removed, only its own elements are discounted from its bucket's memory, and only while they exist. */
import { expect, test } from 'vitest';
import { computeSlot } from '../../src/base/slots.js';
import { encodeCall } from '../../src/commands/internal/scripts/script-call.js';
import { computeScriptHash } from '../../src/commands/internal/scripts/sources.js';
import { MemoryEngine } from '../../src/engine/memory/memory-engine.js';
import type { GroupStateMachine } from '../../src/store/machine/group-state-machine.js';
import { createStateMachine } from '../../src/store/machine/state-machine.js';
import { elementCount, removeLeftOvers } from '../support/elements.js';
import { bucketOf, bytes, copySlot, TestMachine } from '../support/nodes/test-machine.js';

const FIELDS = 1500;
const VALUE = 'v'.repeat(1000);
const HASH_BYTES = FIELDS * VALUE.length;
const SLOT = computeSlot(bytes('a'));
const BUCKET = {
  ...bucketOf(0),
  retention: { maxIdleMs: 0, maxMemoryBytes: 2 ** 30, eviction: 'lru' },
} as const;

const createStore = (): TestMachine =>
  new TestMachine({ buckets: [BUCKET], engine: () => new MemoryEngine() });

function fill(store: TestMachine, key: string): void {
  store.run('hset', key, ...Array.from({ length: FIELDS }, (_, field) => [field, VALUE]).flat());
}

/** Returns the used memory in hashes, to a quarter of one. */
function countHashes(machine: GroupStateMachine): number {
  return Math.round((4 * machine.retention.enforcers.get(0)!.elements!.usedBytes()) / HASH_BYTES) / 4;
}

const REMOVALS: Record<string, (store: TestMachine) => unknown> = {
  DEL: (store) => store.run('del', '{a}hash'),
  SET: (store) => store.run('set', '{a}hash', 'text'),
  RENAME: (store) => [store.run('set', '{a}text', 'text'), store.run('rename', '{a}text', '{a}hash')],
  expiry: (store) => store.run('pexpireat', '{a}hash', 1),
  eviction: (store) =>
    store.control('quoin.evict', '{a}hash', store.run('quoin.version', '{a}hash') as number),
};
const DELETIONS: Record<string, (store: TestMachine) => unknown> = {
  FLUSHDB: (store) => store.run('flushdb'),
  FLUSHALL: (store) => store.run('flushall'),
  'the leader': removeLeftOvers,
  'the departure of its slot': (store) => store.machine.transfers.clearSlot(SLOT),
};

test.each(Object.keys(REMOVALS))('a hash that goes by %s frees its memory once', (removal) => {
  const store = createStore();
  for (const [deletion, deleteElements] of Object.entries(DELETIONS)) {
    fill(store, '{a}hash');
    expect(countHashes(store.machine), `before ${deletion}`).toBe(1);
    REMOVALS[removal]!(store);
    expect([countHashes(store.machine), elementCount(store)]).toEqual([0, FIELDS + 1]);
    deleteElements(store);
    store.run('del', '{a}hash');
  }
  fill(store, '{a}hash');
  expect(countHashes(store.machine)).toBe(1);
});

test.each([true, false])('a removal that a script takes back frees nothing; in a trial: %s', (hasTrials) => {
  const store = createStore();
  store.hasTrials = hasTrials;
  fill(store, '{a}hash');
  const source = bytes("redis.call('del', KEYS[1]) while true do end");
  const keys = [bytes('{a}hash')];
  store.run(
    'quoin.eval',
    ...encodeCall({
      routingKey: keys[0]!,
      hash: computeScriptHash(source),
      source,
      keys,
      args: [],
      rights: bytes(''),
    }),
  );
  expect([store.run('hlen', '{a}hash'), countHashes(store.machine)]).toEqual([FIELDS, 1]);
});

test('many short elements that are removed do not hide few long ones', () => {
  const store = createStore();
  store.run('sadd', 'short', ...Array.from({ length: 3000 }, (_, member) => member));
  store.run('del', 'short');
  store.run('hset', 'long', 'field', Buffer.alloc(HASH_BYTES));
  expect(countHashes(store.machine)).toBe(1);
});

test('a replica that restarts, or gets the slot, does not count a deleted hash either', () => {
  const store = createStore();
  fill(store, '{a}hash');
  fill(store, '{a}kept');
  store.run('del', '{a}hash');
  const other = createStore();
  other.run('sadd', 'first', 'member');
  expect(countHashes(other.machine)).toBe(0);
  copySlot(store.machine, other.machine, SLOT);
  const restarted = createStateMachine({ group: 1, slots: [], engines: store.engines });
  restarted.restoreMetadata(store.machine.encodeMetadata());
  expect([store.machine, other.machine, restarted].map(countHashes)).toEqual([1, 1, 1]);
});
