import { describe, expect, test } from 'vitest';
import { ByteReader, ByteWriter } from '../../src/base/encoding/bytes.js';
import { VERSION_EPOCH_MS, VERSIONS_PER_MS } from '../../src/base/eventual-version.js';
import { computeSlot } from '../../src/base/slots.js';
import { BatchBuilder } from '../../src/store/machine/batch.js';
import { LogVersions } from '../../src/store/machine/log-versions.js';
import { encodeFreeze } from '../../src/store/slots/slot-entries.js';
import { bytes, command, TestMachine } from '../support/nodes/test-machine.js';
import { encodeAdopt } from './earlier-entries.js';

const NOW_MS = 1_750_000_000_000;
const versionAt = (timeMs: number): number => (timeMs - VERSION_EPOCH_MS) * VERSIONS_PER_MS;

function machineAt(nowMs: number): TestMachine {
  const machine = new TestMachine({ keys: 'spread' });
  machine.nowMs = nowMs;
  return machine;
}

/** Writes keys in one entry. */
function writeTogether(machine: TestMachine, keys: readonly string[]): void {
  const builder = new BatchBuilder();
  for (const key of keys) builder.addControl(0, command('SET'), [bytes(key), bytes('v')]);
  machine.apply(builder.take(machine.nowMs));
}

const versionOf = (machine: TestMachine, key: string): number => Number(machine.run('quoin.version', key));

describe('versions in a log', () => {
  test('begin with the time of their entry, and grow with each command', () => {
    const machine = machineAt(NOW_MS);
    machine.nowMs += 5;
    writeTogether(machine, ['a', 'b', 'c']);
    const first = versionAt(machine.nowMs);
    expect(['a', 'b', 'c'].map((key) => versionOf(machine, key))).toEqual([first, first + 1, first + 2]);
  });

  test('grow while the time stands still or goes back', () => {
    const machine = machineAt(NOW_MS);
    let latest = 0;
    for (const passedMs of [1, 0, 0, -5000, 0, 5001]) {
      machine.nowMs += passedMs;
      writeTogether(machine, ['a', 'b']);
      expect(versionOf(machine, 'a')).toBeGreaterThan(latest);
      latest = versionOf(machine, 'b');
    }
  });

  test('of a new log are above all that an earlier one gave, however fast', () => {
    const before = machineAt(NOW_MS);
    const keys = Array.from({ length: 4096 }, (_, i) => `k${i}`);
    // Four million writes a second, each thousand of them in an entry of its own.
    for (let passedMs = 0; passedMs < 20; passedMs++) {
      writeTogether(before, keys);
      before.nowMs++;
    }
    const after = machineAt(before.nowMs);
    after.run('SET', 'k0', 'other');
    expect(versionOf(after, 'k0')).toBeGreaterThan(versionOf(before, keys.at(-1)!));
  });

  test.each([0, 1, VERSION_EPOCH_MS - 1, 2 ** 41.5, Number.MAX_SAFE_INTEGER])(
    'are exact numbers that grow where a clock says %d',
    (nowMs) => {
      const machine = machineAt(Math.floor(nowMs));
      let latest = 0;
      for (let i = 0; i < 10; i++) {
        machine.run('SET', 'k', 'v');
        const version = versionOf(machine, 'k');
        expect(version).toBeGreaterThan(latest);
        latest = version;
      }
      // That is enough for 17 years of a million writes a second.
      expect(latest + 17 * 365 * 86_400 * 1e6).toBeLessThan(2 ** 53);
    },
  );

  test('go on above the versions of a group that gives slots and whose time was ahead', () => {
    const move = { slot: computeSlot(bytes('k')), move: 7 };
    const source = machineAt(NOW_MS + 60_000);
    const taker = new TestMachine({ keys: 'spread', slots: [] });
    taker.nowMs = NOW_MS;
    taker.sequence = 1;
    source.run('SET', 'k', 'v');
    const given = versionOf(source, 'k');
    source.apply(encodeFreeze([move]));
    taker.apply(encodeAdopt(source.machine, [move]));
    expect(versionOf(taker, 'k')).toBe(given);
    taker.run('SET', 'k', 'w');
    expect(versionOf(taker, 'k')).toBeGreaterThan(given);
  });

  test('go on from a state and entries of version 0.2, which counted them by entry', () => {
    const machine = new TestMachine({ buckets: [] });
    machine.machine.restoreMetadata(
      Buffer.from(
        '0381800100010000000000ff3f01000001832b806080b883a1f7320102000764656661756c740472616674066d656d6f7279000000010123456789abcdef80b883a1f732030100832b010101',
        'hex',
      ),
    );
    machine.index = 4;
    machine.sequence = 3;
    machine.nowMs = NOW_MS;
    machine.apply(
      Buffer.from(
        '01e8df2074970100000000000000000000000000000000000002000000000002020161017600020201620176',
        'hex',
      ),
    );
    // These are the versions that 0.2 assigned, since another member may have applied the entry before the update.
    expect([versionOf(machine, 'a'), versionOf(machine, 'b')]).toEqual([20_480, 20_481]);
    machine.run('SET', 'a', 'w');
    expect([versionOf(machine, 'a'), versionOf(machine, 'b')]).toEqual([versionAt(NOW_MS + 1000), 20_481]);
  });
});

describe('the command that was given a version', () => {
  /** A log of entries of three commands each: the versions with which they began. */
  function filled(entries: number): { versions: LogVersions; firsts: number[] } {
    const versions = new LogVersions();
    const firsts: number[] = [];
    let latest = 0;
    for (let index = 1; index <= entries; index++) {
      const first = versions.assignFirstVersion(index, latest, NOW_MS + Math.floor(index / 2));
      firsts.push(first);
      latest = first + 3;
    }
    return { versions, firsts };
  }

  test('is found for the latest entries, also after a restart, and for no other', () => {
    const { versions, firsts } = filled(10_000);
    const writer = new ByteWriter(64);
    versions.write(writer);
    const restarted = new LogVersions();
    restarted.read(new ByteReader(writer.take()));
    for (const one of [versions, restarted]) {
      for (const index of [10_000, 9999, 8000, 6000])
        for (const position of [0, 2])
          expect(one.findCommand(firsts[index - 1]! + position)).toEqual({ index, position });
      expect(one.findCommand(firsts[0]!)).toBeUndefined();
    }
  });

  test('is computed from the version where versions were counted by entry', () => {
    const versions = new LogVersions();
    versions.restoreCounted(0);
    expect(versions.findCommand(5 * 4096 + 3)).toEqual({ index: 5, position: 3 });
    const first = versions.assignFirstVersion(9, 8 * 4096, NOW_MS);
    expect(versions.findCommand(5 * 4096 + 3)).toEqual({ index: 5, position: 3 });
    expect(versions.findCommand(first + 1)).toEqual({ index: 9, position: 1 });
    versions.restoreCounted(4096);
    expect(versions.findCommand(5 * 4096 + 3)).toBeUndefined();
  });
});
