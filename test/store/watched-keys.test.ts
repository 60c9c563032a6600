/** What a transaction notices of keys that were absent when they were put under WATCH. */
import { describe, expect, test } from 'vitest';
import { SPREAD } from '../../src/base/key-mapping.js';
import { computeSlot } from '../../src/base/slots.js';
import { encodeTransaction } from '../../src/commands/internal/transaction.js';
import { MemoryEngine } from '../../src/engine/memory/memory-engine.js';
import { NullArray, OK, type Reply } from '../../src/keyspace/reply.js';
import { expiryArguments } from '../../src/store/machine/batch.js';
import { bucketOf, bytes, command, copySlot, TestMachine, type Word } from '../support/nodes/test-machine.js';

const KEY = bytes('{t}key');

function watch(machine: TestMachine, key = KEY): number {
  const position = machine.run('quoin.watch', key) as number;
  expect(position).toBeLessThan(0);
  return -position;
}

function exec(machine: TestMachine, absentSince: number, key = KEY): Reply {
  const watched = [{ bucketId: 0, key, version: 0, absentSince }];
  const commands = [{ bucketId: 0, definition: command('exists'), args: [key] }];
  return machine.run('quoin.exec', ...encodeTransaction(key, watched, commands));
}

function passes(machine: TestMachine, absentSince: number): boolean {
  return !(exec(machine, absentSince) instanceof NullArray);
}

const CAME_AND_WENT: readonly (readonly [string, (machine: TestMachine) => void])[] = [
  ...(
    [
      ['was deleted', [['DEL', KEY]]],
      ['was renamed', [['RENAME', KEY, '{t}other']]],
      ['was taken', [['GETDEL', KEY]]],
      ['was given a time in the past', [['PEXPIREAT', KEY, 1]]],
      ['was flushed', [['FLUSHDB']]],
      [
        'was written twice and deleted',
        [
          ['SET', KEY, 'again'],
          ['DEL', KEY],
        ],
      ],
    ] as readonly (readonly [string, readonly (readonly [string, ...Word[]])[]])[]
  ).map(
    ([name, steps]) =>
      [
        name,
        (machine: TestMachine): void => {
          machine.run('SET', KEY, 'v');
          for (const [step, ...words] of steps) machine.run(step, ...words);
        },
      ] as const,
  ),
  [
    'expired, and not read since',
    (machine) => {
      machine.run('SET', KEY, 'v', 'PX', 10);
      machine.nowMs += 10;
      machine.run('SET', 'another', 'v');
    },
  ],
  [
    'expired and was removed',
    (machine) => {
      machine.run('SET', KEY, 'v', 'PX', 10);
      const version = machine.run('quoin.version', KEY) as number;
      machine.nowMs += 10;
      expect(machine.control('quoin.expire', ...expiryArguments([{ key: KEY, version }], SPREAD))).toBe(1);
    },
  ],
  [
    'was evicted',
    (machine) => {
      machine.run('SET', KEY, 'v');
      const version = machine.run('quoin.version', KEY) as number;
      expect(machine.control('quoin.evict', ...expiryArguments([{ key: KEY, version }], SPREAD))).toBe(1);
    },
  ],
];

/** The same group as another node has it after a restart from its checkpoint, or from a snapshot. */
function restarted(machine: TestMachine): TestMachine {
  const copy = new TestMachine({ engine: () => new MemoryEngine(), buckets: [] });
  copy.machine.reset();
  copy.machine.restoreMetadata(machine.machine.encodeMetadata());
  const slot = computeSlot(KEY);
  copySlot(machine.machine, copy.machine, slot);
  copy.index = machine.index;
  copy.nowMs = machine.nowMs;
  copy.sequence = machine.sequence;
  return copy;
}

describe('a transaction over a key that was absent', () => {
  test.each(CAME_AND_WENT)('fails when it %s', (_name, comeAndGo) => {
    const machine = new TestMachine({ engine: () => new MemoryEngine(), buckets: [bucketOf(0)] });
    machine.run('SET', '{t}third', 'v');
    const position = watch(machine);
    expect(passes(machine, position)).toBe(true);
    comeAndGo(machine);
    const later = watch(machine);
    const copies = [restarted(machine), restarted(machine)] as const;
    expect([machine, copies[0]].map((one) => passes(one, position))).toEqual([false, false]);
    // A key that was created and deleted before WATCH does not count as a change, and neither does a restart.
    expect([machine, copies[1]].map((one) => passes(one, later))).toEqual([true, true]);
  });

  test('fails when the key is there', () => {
    const machine = new TestMachine({ keys: 'spread' });
    const position = watch(machine);
    machine.run('SET', KEY, 'v');
    expect(passes(machine, position)).toBe(false);
  });

  test('passes if the key had expired before the watch and is removed only now', () => {
    const machine = new TestMachine({ keys: 'spread' });
    machine.run('SET', KEY, 'v', 'PX', 10);
    machine.nowMs += 10;
    const position = watch(machine);
    expect(passes(machine, position)).toBe(true);
  });

  test('passes if older keys of its slot, or newer keys of other slots, are deleted', () => {
    const machine = new TestMachine({ keys: 'spread' });
    machine.run('SET', '{t}older', 'v');
    const position = watch(machine);
    machine.run('DEL', '{t}older');
    machine.run('SET', 'elsewhere', 'v');
    machine.run('DEL', 'elsewhere');
    expect(passes(machine, position)).toBe(true);
  });

  test('starts from a checkpoint of the first format, which knows of no removals', () => {
    const copy = new TestMachine({ buckets: [] });
    copy.machine.restoreMetadata(
      Buffer.from(
        '0180b883a1f7320102000764656661756c740472616674066d656d6f7279000000010123456789abcdef80b883a1f732010100cd1d0103',
        'hex',
      ),
    );
    copy.index = 2;
    copy.sequence = 1;
    expect([...copy.machine.buckets.keys()]).toEqual([0]);
    expect(copy.run('SET', KEY, 'w')).toBe(OK);
    copy.run('DEL', KEY);
    expect(passes(copy, watch(copy))).toBe(true);
  });

  test('in a log of the first format demands that the key is absent, whatever was before', () => {
    const machine = new TestMachine({ keys: 'spread' });
    machine.run('SET', KEY, 'v');
    machine.run('DEL', KEY);
    const [routingKey, current] = encodeTransaction(KEY, [{ bucketId: 0, key: KEY, version: 0 }], []);
    const withoutAbsence = Buffer.concat([
      Buffer.from([1]),
      current!.subarray(1, current!.length - 2),
      Buffer.from([0]),
    ]);
    for (const transaction of [current!, withoutAbsence])
      expect(machine.run('quoin.exec', routingKey!, transaction)).toEqual([]);
  });
});
