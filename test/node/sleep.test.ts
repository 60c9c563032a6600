/** Whole nodes whose machines sleep without counting it, so that only their wall clocks advance: a later start takes only its downtime from a lifetime. */
import { describe, expect, test } from 'vitest';
import { SimulatedDiskStore } from '../../sim/env/disk-store.js';
import { defaultConfiguration } from '../../src/config/types.js';
import { ClusterRecovery } from '../../src/node/directory/new-cluster/recovery.js';
import { Starts } from '../../src/node/directory/starts.js';
import type { Node } from '../../src/node/node.js';
import { type BackupChunk, readBackup } from '../../src/services/backup/format.js';
import { testCaughtBugs } from '../support/caught-bugs.js';
import { EVENTUAL_BUCKET, NodeWorld } from '../support/nodes/nodes.js';

const HOUR_MS = 3_600_000;
const NIGHT_MS = 8 * HOUR_MS;
const DOWNTIME_MS = 60_000;
/** What elections, messages and ticks may take. */
const LATE_MS = 300;
const NAMES = ['default', 'eventual'];

class SleepWorld extends NodeWorld {
  #writtenMs = 0;

  static async started(count: number): Promise<SleepWorld> {
    const world = new SleepWorld(`sleep ${count}`, count);
    await world.startAll(world.options);
    return world;
  }

  get options() {
    const quorum = this.machines.length === 1 ? { n: 1, r: 1, w: 1 } : { n: 3, r: 2, w: 2 };
    return { buckets: [defaultConfiguration().buckets[0]!, { ...EVENTUAL_BUCKET, quorum }] };
  }

  get first(): Node {
    return [...this.nodes.values()][0]!;
  }

  get wallMs(): number {
    return this.machines[0]!.clock.wallMs(this.scheduler.nowMs);
  }

  step(byMs: number): void {
    for (const { clock } of this.machines) clock.skewMs += byMs;
  }

  async sleep(lengthMs = NIGHT_MS): Promise<void> {
    this.step(lengthMs);
    await this.pass(1000);
  }

  crashAll(): void {
    for (const number of [...this.nodes.keys()]) this.crash(number);
  }

  /** All machines lose power, and their wall clocks are changed by `stepMs` while they are down. */
  async reboot(stepMs = 0): Promise<void> {
    this.crashAll();
    this.step(stepMs);
    await this.pass(DOWNTIME_MS);
    await this.startAll(this.options);
  }

  async logIn(): Promise<void> {
    for (const bucket of NAMES)
      expect(await this.run(this.first, ['set', 'session', 'v', 'PX', HOUR_MS], { bucket })).toBe('+OK');
    this.#writtenMs = this.scheduler.nowMs;
  }

  /** Returns for each bucket how much more than the elapsed time the session has lost. */
  async measureLossesMs(): Promise<number[]> {
    const lossesMs: number[] = [];
    for (const bucket of NAMES) {
      const leftMs = Number(await this.run(this.first, ['pttl', 'session'], { bucket }));
      lossesMs.push(HOUR_MS - leftMs - (this.scheduler.nowMs - this.#writtenMs));
    }
    return lossesMs;
  }

  async expectExactLifetime(): Promise<void> {
    for (const lossMs of await this.measureLossesMs()) expect(Math.abs(lossMs)).toBeLessThan(LATE_MS);
  }

  expectWallTime(): void {
    expect(Math.abs(this.first.status.clusterTimeMs() - this.wallMs)).toBeLessThan(LATE_MS);
  }
}

describe.each([1, 3])('a cluster of %i', (count) => {
  test('takes only the downtime from keys that were written after each of several sleeps', async () => {
    const world = await SleepWorld.started(count);
    for (const lengthMs of [NIGHT_MS, 5000]) {
      await world.sleep(lengthMs);
      await world.logIn();
      await world.reboot();
      await world.expectExactLifetime();
      await world.reboot();
      await world.expectExactLifetime();
    }
  });

  test('does not go back in time when its clocks are as wrong at the next boot as before their correction', async () => {
    const world = await SleepWorld.started(count);
    await world.sleep();
    await world.logIn();
    await world.pass(25_000);
    const stoppedMs = world.first.status.clusterTimeMs();
    await world.reboot(-NIGHT_MS);
    expect(world.first.status.clusterTimeMs()).toBeGreaterThanOrEqual(stoppedMs);
    for (const lossMs of await world.measureLossesMs()) {
      expect(lossMs).toBeLessThan(LATE_MS);
      expect(lossMs).toBeGreaterThan(-DOWNTIME_MS);
    }
    await world.logIn();
  });

  test('expires no key early when its clocks were behind, and are right after the reboot', async () => {
    const world = await SleepWorld.started(count);
    await world.sleep();
    await world.sleep(-2 * NIGHT_MS);
    await world.logIn();
    await world.reboot(NIGHT_MS);
    await world.expectExactLifetime();
  });
});

describe('a single node', () => {
  test('writes no file while its wall clock is not ahead', async () => {
    const world = await SleepWorld.started(1);
    await world.sleep(-HOUR_MS);
    expect(world.machines[0]!.disk.list('/data')).not.toContain('clock.json');
  });

  test('stores a sleep when it is stopped as soon as it wakes', async () => {
    const world = await SleepWorld.started(1);
    await world.logIn();
    world.step(NIGHT_MS);
    await world.settled(world.first.stop());
    await world.reboot();
    await world.expectExactLifetime();
  });

  test('remembers a sleep over starts that are killed before their first tick', async () => {
    const world = await SleepWorld.started(1);
    await world.sleep();
    await world.logIn();
    for (let round = 0; round < 2; round++) {
      world.crashAll();
      await world.start(0, world.options);
    }
    await world.reboot();
    await world.expectExactLifetime();
  });

  test('counts downtime again after a start with a clock that was behind, and was corrected later', async () => {
    const world = await SleepWorld.started(1);
    await world.run(world.first, ['set', 'before', 'v']);
    await world.reboot(-NIGHT_MS);
    await world.sleep();
    await world.logIn();
    await world.reboot();
    const [lossMs] = await world.measureLossesMs();
    expect(Math.abs(lossMs!)).toBeLessThan(LATE_MS);
  });

  test('keeps lifetimes over repeated recoveries, which report the last entry by the wall clock', async () => {
    const world = await SleepWorld.started(1);
    await world.sleep();
    await world.logIn();
    world.crashAll();
    for (let round = 0; round < 2; round++) {
      const { env } = world.machines[0]!.start();
      const contents = world.contents[0]!;
      const recovery = new ClusterRecovery({
        env,
        directory: '/data',
        readNote: (name) => contents.notes.get(name),
        openDiskStore: () => new SimulatedDiskStore(contents, { clock: env.clock }),
      });
      expect(Math.abs(Date.parse(recovery.report.lastEntryAt!) - world.wallMs)).toBeLessThan(DOWNTIME_MS);
      await world.settled(recovery.run());
      // Release 0.8 ignores a file that names neither the last start nor the next one.
      const { line } = new Starts({ ...env, directory: '/data', mayBeMissing: false });
      expect(JSON.parse(env.disk.read('/data/clock.json').toString())).toMatchObject({
        start: line.number + 1,
      });
      world.crash(0);
    }
    await world.reboot();
    await world.expectExactLifetime();
  });

  test.each([HOUR_MS, -HOUR_MS])(
    'ends the file of an archive when its wall clock jumps by %i ms',
    async (stepMs) => {
      const world = await SleepWorld.started(1);
      await world.sleep();
      await world.logIn();
      const read = async (): Promise<void> => {
        for await (const chunk of readBackup(world.first.admin.backups.make({ everyMs: 100 }))) {
          if (chunk.kind !== 'moment') continue;
          if (chunk.moment.moment > 0) return;
          world.step(stepMs);
        }
      };
      expect(await world.settled(read().catch(String))).toContain('wall clock has jumped');
    },
  );

  test('begins at its wall clock if another start has come between, as of a version that ignores the file', async () => {
    const world = await SleepWorld.started(1);
    await world.sleep();
    world.crashAll();
    const { disk, random } = world.machines[0]!.start().env;
    new Starts({ disk, random, directory: '/data', mayBeMissing: false }).begin({ syncsLater: false });
    world.machines[0]!.kill('keep');
    await world.reboot();
    world.expectWallTime();
  });

  test('begins at its wall clock, and removes the file, if that is damaged', async () => {
    const world = await SleepWorld.started(1);
    const { disk } = world.machines[0]!;
    await world.sleep();
    world.crashAll();
    disk.halve('/data/clock.json');
    await world.reboot();
    world.expectWallTime();
    expect(disk.list('/data')).not.toContain('clock.json');
  });
});

test('a node that was down during a sleep adopts the time of the others, and can restart with only one of them', async () => {
  const world = await SleepWorld.started(3);
  world.crash(2);
  await world.sleep();
  await world.logIn();
  await world.reboot();
  await world.expectExactLifetime();
  await world.pass(1000);
  world.crashAll();
  const nodes = [await world.start(1, world.options), await world.start(2, world.options)];
  await world.until('both serve', () => nodes.every((node) => node.status.ready()));
  await world.pass(12_000);
  await world.expectExactLifetime();
});

test.each([undefined, 100])(
  'a backup after a sleep has the times of the wall clock, with moments every %s ms',
  async (everyMs) => {
    const world = await SleepWorld.started(3);
    await world.sleep();
    await world.logIn();
    await world.run(world.first, ['set', 'lasting', 'v']);
    const startedMs = world.wallMs;
    const chunks: BackupChunk[] = [];
    const read = async (): Promise<void> => {
      for await (const chunk of readBackup(world.first.admin.backups.make({ everyMs }))) {
        chunks.push(chunk);
        if (chunk.kind === 'moment' && chunk.moment.moment > 0) return;
      }
    };
    await world.settled(read());
    const toMinutes = (atMs: number): number => Math.abs(Math.round((atMs - startedMs) / 60_000));
    const records = chunks.flatMap((chunk) => (chunk.kind === 'records' ? chunk.records : []));
    const expiries = records.map(({ expiresAtMs }) => (expiresAtMs === 0 ? 'never' : toMinutes(expiresAtMs)));
    expect(expiries.sort()).toEqual([60, 60, 'never']);
    for (const chunk of chunks) {
      if (chunk.kind === 'head') expect(toMinutes(chunk.metadata.atMs)).toBe(0);
      if (chunk.kind === 'moment') expect(toMinutes(chunk.moment.atMs)).toBe(0);
    }
  },
);

testCaughtBugs({ 'start-jumps-over-a-sleep': 'a cluster of 1 > takes only the downtime' });
