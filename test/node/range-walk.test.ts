/** Keys in order over the groups of a cluster, each a real state machine. */
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { SimulatedDiskContents } from '../../sim/env/disk-store.js';
import { getKeyMapping } from '../../src/base/key-mapping.js';
import { type KeyRangeOptions, restOfRange, toKeyRange } from '../../src/base/key-range.js';
import { LIMITS } from '../../src/base/limits.js';
import {
  parseRangeResponse,
  type RangeResponse,
  rangeArguments,
} from '../../src/commands/internal/range-query.js';
import { formatTableName } from '../../src/engine/disk/table-names.js';
import { KeyOrder } from '../../src/engine/key-order/key-order.js';
import { MemoryEngine } from '../../src/engine/memory/memory-engine.js';
import { hosted, simulatedStores } from '../engine/support/hosted-engine.js';
import { MachineGroups, thirds } from '../support/nodes/machine-groups.js';
import { bucketOf, plain } from '../support/nodes/test-machine.js';

const NAMES = Array.from({ length: 400 }, (_, number) => `key:${number}`).sort();

async function pageOf(
  groups: MachineGroups,
  choice: KeyRangeOptions,
  { isReverse = false, limit = 1000, withValues = true } = {},
): Promise<RangeResponse> {
  const args = rangeArguments({ keyHash: 0, range: toKeyRange(choice), isReverse, limit, withValues });
  const reply = await groups.submit(['quoin.range', ...args]);
  const answer = parseRangeResponse(reply);
  if (answer === undefined) throw new Error(`no answer: ${String(plain(reply))}`);
  return answer;
}

const keysOf = ({ entries }: RangeResponse): string[] => entries.map(({ key }) => key.toString());

describe('the keys of several groups', () => {
  test('come in order, page by page, in both directions', async () => {
    const groups = new MachineGroups(thirds);
    groups.set(...NAMES);
    for (const isReverse of [false, true]) {
      const found: string[] = [];
      let range = toKeyRange({});
      for (;;) {
        const page = await pageOf(groups, range, { isReverse, limit: 37 });
        found.push(...keysOf(page));
        if (page.next === undefined) break;
        expect(page.entries).toHaveLength(37);
        range = restOfRange(range, page.next, isReverse);
      }
      expect(found).toEqual(isReverse ? NAMES.toReversed() : NAMES);
    }
  });

  test('are those of the range, with values if these are wanted', async () => {
    const groups = new MachineGroups(thirds);
    groups.set(...NAMES);
    const [from, to, prefix] = [Buffer.from('key:2'), Buffer.from('key:21'), Buffer.from('key:39')];
    const page = await pageOf(groups, { from, to });
    expect(keysOf(page)).toEqual(NAMES.filter((name) => name >= 'key:2' && name < 'key:21'));
    expect(page.entries[0]).toMatchObject({ value: Buffer.from('v-key:2'), version: expect.any(Number) });
    const alone = await pageOf(groups, { prefix }, { withValues: false });
    expect(keysOf(alone)).toEqual(NAMES.filter((name) => name.startsWith('key:39')));
    expect(alone.entries[0]).toMatchObject({ value: undefined, version: expect.any(Number) });
    expect(keysOf(await pageOf(groups, { from: to, to: from }))).toEqual([]);
  });

  test('of a group with many keys are read in several loop iterations', async () => {
    const groups = new MachineGroups(() => 1);
    const names = Array.from({ length: LIMITS.maxScanKeys + 500 }, (_, number) => `many:${number}`).sort();
    groups.set(...names);
    expect(keysOf(await pageOf(groups, {}, { limit: 5 }))).toEqual(names.slice(0, 5));
    expect(groups.asked.length).toBeGreaterThan(1);
  });

  test('that live together are read in order, and in one loop iteration', async () => {
    const groups = new MachineGroups(thirds, { ...bucketOf(0), slot: 9000 }, () => {
      const engine = new MemoryEngine();
      engine.keyOrder = new KeyOrder(engine, new MemoryEngine());
      return engine;
    });
    const names = Array.from({ length: LIMITS.maxScanKeys + 500 }, (_, number) => `many:${number}`).sort();
    groups.set(...names);
    groups.machines.get(2)!.run('PEXPIRE', names[1]!, 1);
    groups.machines.get(2)!.nowMs += 1000;
    const page = await pageOf(groups, {}, { limit: 5 });
    expect(keysOf(page)).toEqual([names[0], ...names.slice(2, 6)]);
    expect(page.next?.toString()).toBe(names[6]);
    const last = await pageOf(groups, { to: Buffer.from(names[9]!) }, { isReverse: true, withValues: false });
    expect(keysOf(last)).toEqual([...names.slice(2, 9).reverse(), names[0]]);
    expect(groups.asked).toEqual([2, 2]);
  });

  test('with large values fill several pages, and a very large one has its own', async () => {
    const groups = new MachineGroups(() => 1);
    const machine = groups.machines.get(1)!;
    const sizes = [400_000, 400_000, 400_000, 3_000_000, 10];
    for (const [index, size] of sizes.entries()) machine.run('SET', `large:${index}`, Buffer.alloc(size));
    const pages: number[] = [];
    let range = toKeyRange({});
    for (let next: Buffer | undefined = range.from; next !== undefined;) {
      range = restOfRange(range, next, false);
      const page = await pageOf(groups, range);
      pages.push(page.entries.length);
      next = page.next;
    }
    expect(pages).toEqual([2, 1, 1, 1]);
  });

  test('are not shown in part when a group does not answer', async () => {
    const groups = new MachineGroups(thirds);
    groups.set(...NAMES);
    groups.failing.add(3);
    await expect(pageOf(groups, {})).rejects.toThrow('CLUSTERDOWN');
  });
});

describe('a page of an ordered bucket', () => {
  function createOrderedGroup() {
    const groups = new MachineGroups(
      () => 1,
      { ...bucketOf(0), slot: 9000 },
      () => engine,
    );
    return { groups, machine: groups.machines.get(1)! };
  }
  let engine: MemoryEngine;
  beforeEach(() => {
    engine = new MemoryEngine();
    engine.keyOrder = new KeyOrder(engine, new MemoryEngine());
  });

  test('ends before the value that exceeds its size, and holds a larger value alone', async () => {
    const { groups, machine } = createOrderedGroup();
    const sizes = { a: 400_000, b: 400_000, c: 3_000_000, d: 10 };
    for (const [key, size] of Object.entries(sizes)) machine.run('SET', key, Buffer.alloc(size));
    const pages = [await pageOf(groups, {}), await pageOf(groups, { from: Buffer.from('c') })];
    expect(pages.map((page) => [...keysOf(page), String(page.next)].join())).toEqual(['a,b,c', 'c,d']);
  });

  test('fails if a look-up finds that a listed record is damaged', async () => {
    const { groups } = createOrderedGroup();
    groups.set('a', 'b');
    await pageOf(groups, {});
    vi.spyOn(engine, 'get').mockImplementationOnce((keyHash) => {
      engine.damage.addRange(keyHash, keyHash + 1);
      return undefined;
    });
    await expect(pageOf(groups, {})).rejects.toThrow('TRYAGAIN');
  });
});

test('a page that one response completes is passed on without a loop iteration', () => {
  const groups = new MachineGroups(() => 1);
  groups.set('b', 'a');
  const query = { keyHash: 0, range: toKeyRange({}), isReverse: false, limit: 5, withValues: true };
  const page = parseRangeResponse(groups.run(['quoin.range', ...rangeArguments(query)]));
  expect(page && keysOf(page)).toEqual(['a', 'b']);
});

describe('a page of an ordered bucket with a lost record', () => {
  async function loseSecondKey(part: 'damage' | 'damageHeader'): Promise<MachineGroups> {
    const bucket = { ...bucketOf(0), slot: 9000, engine: 'lmdb' } as const;
    const disk = new SimulatedDiskContents();
    const harness = hosted(bucket, simulatedStores(disk));
    onTestFinished(() => harness.close());
    const groups = new MachineGroups(() => 1, bucket, harness.engine);
    // The ledger keeps the records of the last checkpoint, so only later ones leave a record to the disk.
    for (const name of ['b', 'a', 'c']) {
      groups.set(name);
      await pageOf(groups, {});
      harness.beginCheckpoint();
      await harness.endCheckpoint();
    }
    const key = Buffer.from('b');
    const keyHash = getKeyMapping(bucket).computeKeyHash(key);
    disk[part](formatTableName(bucket), keyHash, key);
    harness.engine().damage.addLost(keyHash, key);
    return groups;
  }

  test('omits the key if its header is destroyed', async () => {
    expect(keysOf(await pageOf(await loseSecondKey('damageHeader'), {}))).toEqual(['a', 'c']);
  });

  test('fails only if it includes the lost value', async () => {
    const groups = await loseSecondKey('damage');
    expect(keysOf(await pageOf(groups, {}, { limit: 1 }))).toEqual(['a']);
    await expect(pageOf(groups, {})).rejects.toThrow('damaged on every replica');
  });
});
