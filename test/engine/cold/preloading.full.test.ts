/** Preloading on a real LMDB store that is not in the file cache. The test's clock decides whether reads count as slow. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { changeLimits } from '../../../sim/limits.js';
import { getKeyMapping } from '../../../src/base/key-mapping.js';
import { quoinReadIndex } from '../../../src/commands/internal/quoin-read-index.js';
import { set } from '../../../src/commands/string/set.js';
import { formatTableName } from '../../../src/engine/disk/table-names.js';
import { EngineHost } from '../../../src/engine/engine-host.js';
import { LmdbDiskStore } from '../../../src/engine/lmdb/lmdb-disk-store.js';
import { toDatabaseName } from '../../../src/engine/lmdb/lmdb-table.js';
import { RealClock } from '../../../src/env/real/clock.js';
import { RealDisk } from '../../../src/env/real/disk.js';
import { BatchBuilder } from '../../../src/store/machine/batch.js';
import { CommandPreloader } from '../../../src/store/machine/command-preloader.js';
import { removeDirectory, spoilHeaders } from '../support/lmdb.js';

const BUCKET = { id: 1, name: 'cold', engine: 'lmdb', slot: 7 } as const;
const KEY_COUNT = 1200;

class SteppingClock extends RealClock {
  stepMs = 0;
  #nowMs = 0;

  override monotonicMs(): number {
    this.#nowMs += this.stepMs;
    return this.#nowMs;
  }
}

/** The keys are long, so that their order has many pages. */
function toKey(number: number): [number, Buffer] {
  const key = Buffer.from(`${number} `.padEnd(100, 'k'));
  return [getKeyMapping(BUCKET).computeKeyHash(key), key];
}

function encodeWrite(number: number): Buffer {
  const batch = new BatchBuilder();
  batch.addControl(BUCKET.id, set, [toKey(number)[1], Buffer.from('new')]);
  return batch.take(1);
}

const STORED = Array.from({ length: 40 }, (_, index) => 30 * (index + 1) - 10);

describe.runIf(process.platform === 'linux')('preloading', () => {
  let directory: string;
  let clock: SteppingClock;
  let host: EngineHost;

  const openHost = (): EngineHost =>
    new EngineHost({
      clock,
      openDiskStore: () => new LmdbDiskStore({ directory, clock, disk: new RealDisk() }),
    });
  const get = (number: number) => host.open(BUCKET).get(...toKey(number));
  const preload = (number: number, onLoaded = (): void => {}): boolean =>
    host.open(BUCKET).preload!(...toKey(number), onLoaded);
  /** Resolves with whether the key had to wait. */
  const load = (number: number): Promise<boolean> =>
    new Promise((resolve) => {
      if (!preload(number, () => resolve(true))) resolve(false);
    });

  function createCommandPreloader(): CommandPreloader {
    const keys = { engine: host.open(BUCKET), keyMapping: getKeyMapping(BUCKET) };
    return new CommandPreloader(host, () => keys);
  }

  function makeCold(): void {
    clock.stepMs = 1;
    for (let count = 0; count < 30; count++) get(1);
    // The first load is a probe.
    preload(1);
    clock.stepMs = 0;
    expect(host.isCold).toBe(true);
  }

  beforeEach(async () => {
    // The usual temporary folder may be in memory, where no read reaches a disk.
    directory = mkdtempSync('/var/tmp/quoin-lmdb-');
    clock = new SteppingClock();
    host = openHost();
    for (let number = 0; number < KEY_COUNT; number++)
      host.open(BUCKET).put(...toKey(number), Buffer.alloc(number % 20 === 0 ? 9000 : 10), 1, 0);
    expect(await new Promise((resolve) => host.checkpoint(new Map(), resolve))).toBeUndefined();
    await host.close();
    host = openHost();
    host.note('opens the store');
    execFileSync('dd', [`if=${join(directory, 'data.mdb')}`, 'iflag=nocache', 'count=0', 'status=none']);
  });
  afterEach(async () => {
    await host.close();
    removeDirectory(directory);
  });

  test('leaves no page fault to reads and to the writes of new keys', async () => {
    makeCold();
    const added = STORED.map((number) => number + 0.5);
    expect(await Promise.all([...STORED, ...STORED, ...added].map(load))).not.toContain(false);
    const faults = process.resourceUsage().majorPageFault;
    const records = STORED.map(get);
    for (const number of added) host.open(BUCKET).put(...toKey(number), Buffer.from('new'), 2, 0);
    // The program's own code may be paged in too.
    expect(process.resourceUsage().majorPageFault - faults).toBeLessThan(4);
    expect(records).not.toContain(undefined);
    expect(await Promise.all(STORED.map(load))).not.toContain(true);
  });

  test('loads the entries of an index, and then their rows', async () => {
    const locate = (key: string) =>
      [getKeyMapping(BUCKET).computeKeyHash(Buffer.from(key)), Buffer.from(key)] as const;
    for (const id of 'abc') {
      host.open(BUCKET).put(...locate(`table:t:index:i:${id}`), Buffer.from(`"${id}"`), 2, 0);
      host.open(BUCKET).put(...locate(`table:t:row:${id}`), Buffer.from('{}'), 2, 0);
    }
    host.open(BUCKET).keyOrder?.finishBuild?.();
    await new Promise((resolve) => host.checkpoint(new Map(), resolve));
    await host.close();
    host = openHost();
    makeCold();
    const { mock } = vi.spyOn(host.open(BUCKET), 'preload');
    const listRows = () => mock.calls.flatMap(([, key]) => /row:./.exec(String(key)) ?? []);
    const args = ['table:t:index:i:', '', '', 'down', '2'].map((arg) => Buffer.from(arg));
    await new Promise<void>((resolve) => {
      const command = { bucketId: BUCKET.id, definition: quoinReadIndex, args };
      expect([createCommandPreloader().preloadCommands([command], resolve), listRows()]).toEqual([true, []]);
    });
    expect(listRows()).toEqual(['row:c', 'row:b']);
    expect(host.open(BUCKET).preload!(...locate('table:t:row:b'), () => {})).toBe(false);
  });

  test('ignores rare slow lookups, and ends when reads are fast again or only repeat', async () => {
    for (let number = 0; number < 5000; number++) {
      clock.stepMs = number % 40 === 0 ? 1 : 0;
      get(1);
    }
    expect(host.isCold).toBe(false);
    makeCold();
    await Promise.all(Array.from({ length: 600 }, (_, number) => load(number)));
    expect(host.isCold).toBe(false);
    makeCold();
    const [engine, key] = [host.open(BUCKET), toKey(1)];
    for (let count = 0; count < 70_000; count++) engine.preload!(...key, () => {});
    expect(host.isCold).toBe(false);
  });

  test('ends when commands use only keys that are in memory', () => {
    host.open(BUCKET).put(...toKey(2), Buffer.from('new'), 2, 0);
    makeCold();
    const [preloader, entry] = [createCommandPreloader(), encodeWrite(2)];
    for (let count = 0; count < 70_000; count++) preloader.preloadEntry(entry, false, () => {});
    expect(host.isCold).toBe(false);
  });

  test('does not keep entries behind all waiting reads', async () => {
    // Reads end in the order of their start, however the threads are scheduled.
    const file = new RealDisk().open(join(directory, 'data.mdb'), { create: false });
    const spy = vi
      .spyOn(Object.getPrototypeOf(file) as Required<typeof file>, 'readInBackground')
      .mockImplementation((position, sizeBytes, callback) =>
        clock.defer(() => callback(file.readAt(position, sizeBytes))),
      );
    onTestFinished(() => {
      spy.mockRestore();
      file.close();
    });
    makeCold();
    let readCount = 0;
    for (let number = 2; number <= 300; number++) preload(number, () => readCount++);
    // The first key is stored, the second is new, and a read waits for the third.
    for (const number of [1000, 1000.5, 300])
      await new Promise<void>((resolve) => {
        if (!createCommandPreloader().preloadEntry(encodeWrite(number), false, resolve)) resolve();
      });
    expect(readCount).toBeLessThan(100);
  });

  test('ends although a checkpoint removes the tables of its bucket', async () => {
    makeCold();
    clock.stepMs = 3;
    const loads = Array.from({ length: 400 }, (_, index) => load(3 * index + 0.5));
    // The other loads now wait for pages of the order.
    await loads[0];
    host.drop(BUCKET);
    host.open({ ...BUCKET, id: 2 }).put(...toKey(1), Buffer.from('new'), 1, 0);
    expect(await new Promise((resolve) => host.checkpoint(new Map(), resolve))).toBeUndefined();
    expect(await Promise.all(loads)).not.toContain(false);
  });

  test('has a bounded queue, and calls no waiter once the store closes', async () => {
    onTestFinished(changeLimits({ maxPreloadedKeys: 10 }));
    makeCold();
    const onLoaded = vi.fn();
    expect(STORED.filter((number) => preload(number, onLoaded))).toHaveLength(10);
    await new Promise<void>((resolve) => clock.soon(resolve));
    await host.close();
    expect(onLoaded).not.toHaveBeenCalled();
  });

  test('ends at damaged pages', async () => {
    makeCold();
    spoilHeaders(directory, toDatabaseName(formatTableName(BUCKET)), 21);
    expect(await Promise.all(STORED.map(load))).not.toContain(false);
  });

  test('goes on while a compaction replaces the file', async () => {
    makeCold();
    clock.stepMs = 0.3;
    let [isOver, next] = [false, 0.5];
    const loaders = Array.from({ length: 4 }, async () => {
      while (!isOver) await load(next++);
    });
    await host.storeFile!.compact().finally(() => {
      isOver = true;
    });
    await Promise.all(loaders);
    expect(await Promise.all(STORED.map(load))).toContain(true);
    expect(STORED.map(get)).not.toContain(undefined);
  });
});
