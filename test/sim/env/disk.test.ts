import { beforeEach, describe, expect, it } from 'vitest';
import { type DiskFaults, SimulatedDisk } from '../../../sim/env/disk.js';
import { SeededRandom } from '../../../sim/env/random.js';
import { Scheduler, SimulatedProcess } from '../../../sim/env/scheduler.js';
import { NodeStorage } from '../../../sim/env/storage.js';
import { Trace } from '../../../sim/trace.js';
import { commitTo } from '../../../src/engine/repair/salvaged-store.js';
import { NodeWorld } from '../../support/nodes/nodes.js';

const CALM: DiskFaults = { syncFailureRate: 0, syncMeanMs: 1, slowSyncRate: 0 };

let scheduler: Scheduler;
let process: SimulatedProcess;

beforeEach(() => {
  scheduler = new Scheduler(new Trace());
  process = new SimulatedProcess(0);
});

function build(seed = 'disk', faults = CALM) {
  const machine = new SimulatedDisk(scheduler, new SeededRandom(seed), faults);
  const disk = machine.view(process);
  disk.makeDirectory('/data');
  return { machine, disk };
}

describe('a simulated disk', () => {
  it('keeps what was synced, whatever the crash does to the rest', () => {
    const outcomes = new Set<string>();
    for (let seed = 0; seed < 60; seed++) {
      const { machine, disk } = build(`crash-${seed}`);
      const file = disk.open('/data/log', { create: true });
      disk.syncDirectory('/data');
      file.writeAt(0, Buffer.alloc(2048, 'a'));
      file.syncBlocking();
      file.writeAt(2048, Buffer.alloc(6000, 'b'));
      file.writeAt(512, Buffer.alloc(512, 'c'));
      machine.crash(seed % 3 === 0 ? 'lose' : seed % 3 === 1 ? 'keep' : 'tear');
      const found = machine.view(process).read('/data/log');
      expect(found.subarray(0, 512).equals(Buffer.alloc(512, 'a'))).toBe(true);
      expect(found.subarray(1024, 2048).equals(Buffer.alloc(1024, 'a'))).toBe(true);
      expect(['a', 'c']).toContain(found.toString('latin1', 512, 513));
      expect(found.toString('latin1', 512, 1024)).toMatch(/^(a+|c+)$/);
      expect(found.subarray(2048).every((byte) => byte === 0 || byte === 0x62)).toBe(true);
      outcomes.add(`${found.length > 2048}/${found.includes(0)}/${found[512]}`);
    }
    expect(outcomes.size).toBeGreaterThan(3);
  });

  it('forgets names that were not synced, and keeps those that were', () => {
    const { machine, disk } = build();
    disk.open('/data/kept', { create: true });
    disk.syncDirectory('/data');
    disk.open('/data/lost', { create: true });
    disk.remove('/data/kept');
    expect(disk.list('/data')).toEqual(['lost']);
    machine.crash('lose');
    expect(machine.view(process).list('/data')).toEqual(['kept']);
  });

  it('replaces a file durably and whole', () => {
    const { machine, disk } = build();
    disk.replace('/data/identity', Buffer.from('one'));
    disk.replace('/data/identity', Buffer.from('two!'));
    machine.crash('lose');
    expect(machine.view(process).read('/data/identity').toString()).toBe('two!');
  });

  it('replaces, removes and writes in the background, each durable or not as its callback tells', () => {
    const { machine, disk } = build();
    const done: string[] = [];
    const file = disk.open('/data/log', { create: true });
    disk.replace('/data/old', Buffer.from('old'));
    file.writeInBackground(1, [Buffer.from('ab'), Buffer.from('c')], () => done.push('written'));
    disk.replaceInBackground('/data/new', Buffer.from('new'), () => done.push('replaced'));
    disk.removeInBackground('/data/old', () => done.push('removed'));
    expect(done).toEqual([]);
    while (scheduler.step());
    expect(done.sort()).toEqual(['removed', 'replaced', 'written']);
    expect(disk.read('/data/log').toString()).toBe('\0abc');
    file.syncBlocking();
    machine.crash('lose');
    expect(machine.view(process).list('/data')).toEqual(['log', 'new']);
    expect(machine.view(process).read('/data/log').toString()).toBe('\0abc');
  });

  it('ignores what a killed process still begins in the background', () => {
    const { machine, disk } = build();
    disk.replace('/data/old', Buffer.from('old'));
    process.alive = false;
    disk.replaceInBackground('/data/new', Buffer.from('new'), () => expect.fail('replaced'));
    disk.removeInBackground('/data/old', () => expect.fail('removed'));
    while (scheduler.step());
    expect(machine.view(new SimulatedProcess(1)).list('/data')).toEqual(['old']);
  });

  it('makes durable with a background sync only what was written before it began', () => {
    const { machine, disk } = build();
    const file = disk.open('/data/log', { create: true });
    disk.syncDirectory('/data');
    file.writeAt(0, Buffer.alloc(512, 'a'));
    let synced = false;
    file.sync((error) => {
      expect(error).toBeUndefined();
      synced = true;
    });
    file.writeAt(512, Buffer.alloc(512, 'b'));
    expect(synced).toBe(false);
    while (scheduler.step());
    expect(synced).toBe(true);
    machine.crash('lose');
    expect(machine.view(process).read('/data/log').toString()).toBe('a'.repeat(512));
  });

  it('shows what a failed sync dropped, and never makes it durable by a later sync', () => {
    const { machine, disk } = build('failing', { ...CALM, syncFailureRate: 1 });
    const file = disk.open('/data/log', { create: true });
    disk.syncDirectory('/data');
    file.writeAt(0, Buffer.alloc(64 * 512, 'a'));
    expect(() => file.syncBlocking()).toThrow(/sync of/);
    machine.faults = CALM;
    file.syncBlocking();
    expect(disk.read('/data/log').toString('latin1')).toBe('a'.repeat(64 * 512));
    machine.crash('lose');
    expect(
      machine
        .view(process)
        .read('/data/log')
        .includes('a'.repeat(64 * 512)),
    ).toBe(false);
  });

  it('lets a killed process change nothing more', () => {
    const { disk } = build();
    const file = disk.open('/data/log', { create: true });
    process.alive = false;
    expect(() => file.writeAt(0, Buffer.from('x'))).toThrow();
    expect(() => disk.replace('/data/x', Buffer.from('x'))).toThrow();
  });

  it('flips one bit of old content and can undo it', () => {
    const { machine, disk } = build();
    const file = disk.open('/data/log', { create: true });
    disk.syncDirectory('/data');
    file.writeAt(0, Buffer.alloc(4096, 'a'));
    file.syncBlocking();
    file.writeAt(4096, Buffer.alloc(4096, 'b'));
    file.syncBlocking();
    const flip = machine.flipBit((path) => path.endsWith('log'))!;
    const damaged = disk.read('/data/log');
    expect(damaged.subarray(4096).equals(Buffer.alloc(4096, 'b'))).toBe(true);
    expect(damaged.subarray(0, 4096).equals(Buffer.alloc(4096, 'a'))).toBe(false);
    flip.undo();
    expect(disk.read('/data/log').subarray(0, 4096).equals(Buffer.alloc(4096, 'a'))).toBe(true);
  });

  it('reads back what was written, at any position and after truncation', () => {
    const { disk } = build();
    const random = new SeededRandom('model');
    const file = disk.open('/data/log', { create: true });
    let model = Buffer.alloc(0);
    for (let i = 0; i < 400; i++) {
      if (random.chance(0.1)) {
        const size = random.integer(20_000);
        const next = Buffer.alloc(size);
        model.copy(next);
        model = next;
        file.truncate(size);
      } else {
        const at = random.integer(20_000);
        const bytes = Buffer.alloc(random.integer(9000), random.chance(0.2) ? 0 : random.integer(256));
        const next = Buffer.alloc(
          bytes.length === 0 ? model.length : Math.max(model.length, at + bytes.length),
        );
        model.copy(next);
        bytes.copy(next, at);
        model = next;
        file.writeAt(at, bytes);
      }
      expect(file.sizeBytes()).toBe(model.length);
      expect(disk.read('/data/log').equals(model)).toBe(true);
    }
  });
});

/** The slowest disk that a seed draws. */
const SYNC_MEAN_MS = 25;
const WRITES = 5000;

it('the storage of engines takes seconds for a large checkpoint on a slow disk, and divides a small one too', async () => {
  const world = new NodeWorld('storage', 1);
  const machine = world.machines[0]!;
  const random = new SeededRandom('storage');
  const faults = { syncFailureRate: 0, syncMeanMs: SYNC_MEAN_MS, slowSyncRate: 0 };
  const files = new SimulatedDisk(world.scheduler, random.fork('files'), faults);
  const storage = new NodeStorage(random, SYNC_MEAN_MS, machine.disk, files);
  const started = machine.start();
  const store = storage.open(started.env.clock, started.process);
  await world.settled(store.recover!());
  store.openTable('table');
  const checkpoint = async (writeCount: number): Promise<{ tookMs: number; commits: number }> => {
    const writes = Array.from({ length: writeCount }, (_, keyHash) => {
      const key = Buffer.from(`key-${keyHash}`);
      return { keyHash, key, value: key, version: 1, expiresAtMs: 0 };
    });
    const [beganMs, commitsBefore] = [world.scheduler.nowMs, storage.commits];
    await world.settled(
      commitTo(store, {
        tables: new Map([['table', writes]]),
        notes: new Map([['note', Buffer.from('note')]]),
        throttle: { writeCount, dueShare: () => 1 },
      }),
    );
    return { tookMs: world.scheduler.nowMs - beganMs, commits: storage.commits - commitsBefore };
  };
  expect((await checkpoint(WRITES)).tookMs).toBeLessThan(3000);
  expect(storage.stores[0]!.tables.get('table')?.count).toBe(WRITES);
  // The commit point, two transactions with writes, and the note that they are applied.
  expect((await checkpoint(5)).commits).toBe(4);
});
