/** A flush beside newer records: whatever the sweep has reached, no reader sees a flushed record. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { computeSlot, KEY_HASH_END, SLOT_COUNT } from '../../src/base/slots.js';
import { mergeResponses, readHeldSlots } from '../../src/replication/quorum/slot-reading.js';
import { SlotSet } from '../../src/store/slots/slot-ranges.js';
import { effort } from '../support/effort.js';
import { bytes, NOW_MS, quorumBucket, StoreMachine, versionAgo } from './quorum-support.js';

const FLUSHED = { flushedThrough: versionAgo(50) };
const KEYS = ['{a}1', '{a}2', '{a}3', '{b}1', '{b}2', 'c', 'd'];
const ALL_SLOTS = new SlotSet([{ first: 0, last: SLOT_COUNT - 1 }]);

function sweep({ store }: StoreMachine, steps: number): void {
  let left = steps;
  store.sweepFlushed(() => left-- > 0);
}

/** Lists the live keys as each kind of reader finds them. */
function listViews({ store }: StoreMachine): Record<string, unknown> {
  const keySpace = store.keySpace(1, ALL_SLOTS, NOW_MS);
  const [scanned, compared]: [string[], string[]] = [[], []];
  keySpace.scan(0, KEY_HASH_END, (_keyHash, key) => scanned.push(key.toString()) > 0);
  store.contents.scanVersions(1, 0, KEY_HASH_END, (_keyHash, key, _version, expiresAtMs) => {
    if (expiresAtMs === 0) compared.push(key.toString());
    return true;
  });
  const { records } = mergeResponses([readHeldSlots(store.contents, 1, 0, SLOT_COUNT)], 0, NOW_MS);
  return {
    scanned: scanned.sort(),
    compared: compared.sort(),
    backedUp: records.map(({ key }) => key.toString()).sort(),
    found: KEYS.filter((key) => keySpace.get(bytes(key)) !== undefined).sort(),
    count: keySpace.keyCount(),
  };
}

const anyKey = fc.constantFrom(...KEYS);
const anyStep = fc.oneof(
  fc.record({ kind: fc.constantFrom('put', 'delete', 'repair', 'evict'), key: anyKey }),
  fc.record({ kind: fc.constant('sweep' as const), steps: fc.nat(SLOT_COUNT / 2) }),
  fc.record({ kind: fc.constantFrom('flush', 'restart') }),
);

test.each(['memory', 'lmdb'] as const)(
  '%s: flushed records are absent at each point of the sweep',
  async (engine) => {
    const property = fc.property(fc.array(anyStep, { minLength: 10, maxLength: 25 }), async (steps) => {
      const machine = new StoreMachine();
      let bucket = quorumBucket(1, engine);
      machine.store.openBucket(bucket);
      const model = new Map<string, { version: number; isLive: boolean }>();
      let agoMs = 1000;
      const put = (key: string): void => {
        const version = versionAgo(agoMs--);
        expect(machine.put(1, key, 'v', version)).toBe('applied');
        expect(machine.store.previousVersion).toBe(model.get(key)?.version ?? 0);
        model.set(key, { version, isLive: true });
      };
      for (const key of KEYS) put(key);
      for (const step of [{ kind: 'flush' } as const, ...steps]) {
        const { store } = machine;
        const version = versionAgo(agoMs--);
        if (step.kind === 'put') put(step.key);
        else if (step.kind === 'delete' || step.kind === 'repair') {
          if (step.kind === 'delete') machine.delete(1, step.key, version);
          else store.contents.mergeRepaired(1, bytes(step.key), bytes('v'), version, 0, NOW_MS, NOW_MS);
          model.set(step.key, { version, isLive: step.kind === 'repair' });
        } else if (step.kind === 'evict') {
          store.evict(1, bytes(step.key), version);
          if (model.get(step.key)?.isLive === true) model.delete(step.key);
        } else if (step.kind === 'sweep') sweep(machine, step.steps);
        else if (step.kind === 'flush') {
          put('d');
          for (const key of model.keys()) if (key !== 'd') model.delete(key);
          bucket = quorumBucket(1, engine, { flushedThrough: version });
          store.updateBucket(bucket);
        } else {
          await machine.checkpoint();
          machine.start();
          machine.store.openBucket(bucket);
        }
        const live = KEYS.filter((key) => model.get(key)?.isLive).sort();
        expect(listViews(machine)).toEqual({
          scanned: live,
          compared: live,
          backedUp: live,
          found: live,
          count: live.length,
        });
        for (const key of KEYS) {
          expect(machine.store.readVersion(1, bytes(key))).toBe(model.get(key)?.version ?? 0);
          expect(machine.value(1, key) !== undefined).toBe(model.has(key));
        }
      }
      sweep(machine, Number.POSITIVE_INFINITY);
      expect(machine.store.keyCount(1)).toBe(model.size);
    });
    await fc.assert(property, { numRuns: effort(20, 6) });
  },
);

test('a large slot is swept in parts', () => {
  const machine = new StoreMachine();
  machine.store.openBucket(quorumBucket(1));
  for (let number = 0; number < 5000; number++) machine.put(1, `{s}${number}`, 'v', versionAgo(100));
  machine.put(1, '{s}new', 'v', versionAgo(10));
  machine.store.updateBucket(quorumBucket(1, 'memory', FLUSHED));
  sweep(machine, computeSlot(bytes('s')) + 1);
  expect(machine.store.keyCount(1)).toBeGreaterThan(3900);
  sweep(machine, 4);
  expect(machine.store.keyCount(1)).toBe(1);
});

test.each(['noeviction', 'lfu'] as const)(
  'flushed records take no space from new ones, with %s',
  (eviction) => {
    const machine = new StoreMachine();
    const retention = { maxIdleMs: 0, maxMemoryBytes: 2 ** 21, eviction };
    machine.store.openBucket(quorumBucket(1, 'memory', {}, { retention }));
    const value = 'v'.repeat(1000);
    machine.put(1, 'new', 'v', versionAgo(10));
    for (let number = 0; number < 3000; number++) {
      machine.put(1, `old ${number}`, value, versionAgo(100));
      for (let read = 0; read < 20; read++) machine.value(1, `old ${number}`);
    }
    machine.store.updateBucket(quorumBucket(1, 'memory', FLUSHED, { retention }));
    const keys = Array.from({ length: 500 }, (_, number) => `new ${number}`);
    for (const key of keys) machine.put(1, key, value, versionAgo(10));
    expect(keys.filter((key) => machine.value(1, key) !== value)).toEqual([]);
    expect(machine.store.isSweeping).toBe(true);
  },
);

test('flushed records of a joined bucket do not move to its target', () => {
  const machine = new StoreMachine();
  const { store } = machine;
  for (const id of [1, 2]) store.openBucket(quorumBucket(id));
  machine.put(2, 'old', 'v', versionAgo(100));
  machine.put(2, 'new', 'v', versionAgo(10));
  const bucket = quorumBucket(2, 'memory', FLUSHED);
  store.updateBucket(bucket);
  store.followJoined([{ bucket, into: 1 }]);
  store.moveJoinedRecords(NOW_MS);
  expect([machine.value(1, 'old'), machine.value(1, 'new'), store.hasJoined]).toEqual([undefined, 'v', true]);
});
