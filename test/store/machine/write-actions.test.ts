/** What becomes of a write in the log, by its session and by the state of its slot. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { changeLimits } from '../../../sim/limits.js';
import { LIMITS } from '../../../src/base/limits.js';
import { computeSlot, slotToFirstKeyHash } from '../../../src/base/slots.js';
import { encodeBucket } from '../../../src/keyspace/bucket-codec.js';
import type { Reply } from '../../../src/keyspace/reply.js';
import type { RequestId } from '../../../src/keyspace/types.js';
import { BatchBuilder, BatchCursor, rewriteTimestamp } from '../../../src/store/machine/batch.js';
import { SLOT_MISSING, SLOT_MOVED } from '../../../src/store/machine/roles.js';
import { COMMAND_SKIPPED } from '../../../src/store/machine/skipped-commands.js';
import { createStateMachine } from '../../../src/store/machine/state-machine.js';
import { encodeFreeze } from '../../../src/store/slots/slot-entries.js';
import { TestEngines } from '../../support/fakes/reference-engine.js';
import {
  ALL_SLOTS,
  bucketOf,
  bytes,
  command,
  START_MS,
  TestMachine,
} from '../../support/nodes/test-machine.js';

const SLOT = computeSlot(bytes('n'));
const UNKNOWN = { code: 'OUTCOME_UNKNOWN' };

/** A command of the node itself has no id. */
type Logged = readonly [id: RequestId | undefined, line?: string];

function id(sequence: number, acknowledgedBelow = 1, session = '00000000000000c1'): RequestId {
  return { session, sequence, acknowledgedBelow };
}

function encode(commands: readonly Logged[], nowMs = START_MS): Buffer {
  const builder = new BatchBuilder();
  for (const [requestId, line = 'incr n'] of commands) {
    const [name = '', ...args] = line.split(' ');
    if (requestId === undefined) builder.addControl(0, command(name), args.map(bytes));
    else builder.add(requestId, 0, command(name), args.map(bytes));
  }
  return builder.take(nowMs);
}

class Log extends TestMachine {
  constructor() {
    super({ keys: 'spread' });
  }

  append(...commands: Logged[]): Reply[] {
    return this.apply(encode(commands, this.nowMs));
  }
}

describe('a session', () => {
  test.each([
    ['0000000100000000', '0000000200000000'],
    ['0000000000000001', '0000000000000002'],
    ['0000000100000001', '0000000200000001'],
    ['0000000100000001', '0000000100000002'],
  ])('%s is kept apart from %s in one entry', (one, other) => {
    const log = new Log();
    expect(log.append([id(1, 1, one)], [id(2, 1, other)], [id(1, 1, other)])).toEqual([1, 2, 3]);
    expect(log.append([id(2, 1, other)], [id(1, 1, one)], [id(2, 1, one)])).toEqual([2, 1, 4]);
  });

  test('does not extend to the commands of the node behind it', () => {
    expect(new Log().append([id(1)], [undefined], [undefined])).toEqual([1, 2, 3]);
  });

  test('does not run a copy of a write that was rejected, although it would succeed now', () => {
    const log = new Log();
    const [, rejection, , copy] = log.append([id(1), 'set n text'], [id(2)], [id(3), 'set n 1'], [id(2)]);
    expect(rejection).toHaveProperty('code');
    expect(copy).toEqual(rejection);
  });

  test('runs an open write that arrives after later ones', () => {
    const log = new Log();
    expect([...log.append([id(3)]), ...log.append([id(1)])]).toEqual([1, 2]);
  });

  test.each([1, 2 ** 32 + 1])('runs no late copy of the acknowledged write %i', (sequence) => {
    const log = new Log();
    log.append([id(sequence + 1, sequence)], [id(sequence + 2, sequence + 1)]);
    expect(log.append([id(sequence, sequence)])).toMatchObject([UNKNOWN]);
  });

  test('rejects a write beyond its window, and runs it once the window has moved', () => {
    const log = new Log();
    const beyond = 1 + LIMITS.maxRepliesPerSession;
    expect(log.append([id(1)], [id(beyond)])).toMatchObject([1, { code: 'OVERLOADED' }]);
    expect(log.append([id(beyond, 2)])).toEqual([2]);
  });

  test('knows which writes it has applied, also when it has been idle for long by the time of the log', () => {
    const log = new Log();
    log.append([id(1)]);
    const listKnown = () => [id(1), id(2)].map((requestId) => log.machine.hasOutcome(requestId));
    expect(listKnown()).toEqual([true, false]);
    log.nowMs += 2 * LIMITS.sessionIdleMs;
    log.append();
    expect(listKnown()).toEqual([true, false]);
  });

  test('gives a retry the large reply of a pop, until its client has acknowledged it', () => {
    onTestFinished(changeLimits({ maxRememberedReplyBytes: 3 }));
    const log = new Log();
    log.run('set', 'n', 'large');
    for (let attempts = 0; attempts < 2; attempts++)
      expect(log.append([id(1), 'getdel n'])).toEqual([bytes('large')]);
    expect(log.append([id(2, 2)], [id(1), 'getdel n'])).toMatchObject([1, UNKNOWN]);
  });
});

describe('while a slot is missing', () => {
  test('a retry waits for its own slot, and gets its first reply on another', () => {
    const log = new Log();
    const writes: Logged[] = [[id(1)], [id(2), 'incr other']];
    log.append(...writes);
    log.machine.declareMissing([SLOT]);
    expect(log.append(...writes)).toEqual([SLOT_MISSING, 1]);
  });

  test.each(['incr n', 'flushdb', 'flushall'])(
    '%s outdates its records, so a restart still misses it',
    (line) => {
      const log = new Log();
      log.append([id(1)]);
      log.machine.declareMissing([SLOT], true);
      log.append([id(2), line]);
      const restarted = new Log();
      restarted.machine.restoreMetadata(log.machine.encodeMetadata());
      expect([...restarted.machine.missingSlots]).toEqual([SLOT]);
    },
  );
});

describe.each<[string, (log: Log) => unknown, unknown, unknown]>([
  ['is missing', ({ machine }) => machine.declareMissing([SLOT]), SLOT_MISSING, SLOT_MISSING],
  ['is leaving', (log) => log.apply(encodeFreeze([{ slot: SLOT, move: 1 }])), SLOT_MOVED, SLOT_MOVED],
  [
    'is ahead of the log',
    ({ machine, index }) => machine.transfers.setSlotReflects(SLOT, index + 1),
    expect.objectContaining(UNKNOWN),
    null,
  ],
])('a slot that %s', (_, prepare, written, read) => {
  test('runs no write, and shows a logged read no wrong state', () => {
    const log = new Log();
    prepare(log);
    expect(log.append([id(1)], [id(2), 'get n'])).toEqual([written, read]);
  });

  test('serves neither a script nor the snapshot of a watch', () => {
    const log = new Log();
    const listServed = () => [
      log.machine.servesSlot({ bucketId: 0, definition: command('get'), args: [bytes('n')] }),
      log.machine.snapshotRecords(0, slotToFirstKeyHash(SLOT), 1) !== undefined,
    ];
    expect(listServed()).toEqual([true, true]);
    prepare(log);
    expect(listServed()).toEqual([false, false]);
  });
});

test.each<[string, (log: Log) => unknown]>([
  ['a write to a missing slot', ({ machine }) => machine.declareMissing([SLOT])],
  ['a write that a snapshot reflects', ({ machine }) => machine.transfers.setSlotReflects(SLOT, 100)],
  ['a restored state', ({ machine }) => machine.replaceState(machine.encodeMetadata())],
])('a watch does not continue silently past %s', (_, prepare) => {
  const log = new Log();
  const { feed } = log.machine;
  feed.noteTerm(1);
  feed.keep(0, 0);
  log.append([id(1), 'incr other']);
  const { position } = feed.end();
  log.append([id(2), 'incr other']);
  prepare(log);
  log.append([id(3)]);
  expect(feed.read(0, position, 1000)).toBeTypeOf('string');
});

test('the state reflects the entries that a snapshot has brought ahead of the log', () => {
  const { machine } = new Log();
  machine.transfers.setSlotReflects(SLOT, 10);
  expect([5, 20].map((index) => machine.reflectedThrough(index))).toEqual([10, 20]);
});

test('a write that an operator has skipped does not run as a retry either', () => {
  const skippedCommands = new Set(['1:2:1']);
  const machine = createStateMachine({
    group: 1,
    slots: ALL_SLOTS,
    engines: new TestEngines(),
    skippedCommands,
  });
  const builder = new BatchBuilder();
  builder.addControl(0, command('quoin.open-bucket'), [encodeBucket(bucketOf(0))]);
  machine.apply(1, builder.take(START_MS), false);
  for (const index of [2, 3])
    expect(machine.apply(index, encode([[id(1)], [id(2)], [id(3)]]), true)).toEqual([1, COMMAND_SKIPPED, 2]);
});

test('later versions lie above the highest that one entry has demanded', () => {
  const log = new Log();
  const floor = log.machine.lastChange.version + 2 ** 30;
  log.append([undefined, `quoin.raiseversion ${floor}`], [undefined, 'quoin.raiseversion 1']);
  expect(log.run('quoin.put', 'n', 1, -1, 'any')).toBeGreaterThanOrEqual(floor);
});

test('a delayed entry gets the whole of its later time', () => {
  const payload = encode([[id(1)]]);
  rewriteTimestamp(payload, START_MS + 2 ** 32 + 1);
  expect(new BatchCursor(payload).timeMs).toBe(START_MS + 2 ** 32 + 1);
});
