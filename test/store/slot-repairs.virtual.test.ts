import { describe, expect, test } from 'vitest';
import { patchMethod } from '../../sim/patch.js';
import { ByteReader } from '../../src/base/encoding/bytes.js';
import { PartsWriter } from '../../src/base/encoding/parts-writer.js';
import { computeKeyHash, computeSlot } from '../../src/base/slots.js';
import { encodeTransaction } from '../../src/commands/internal/transaction.js';
import { SLOT_MISSING } from '../../src/store/machine/roles.js';
import { SessionTable } from '../../src/store/sessions/sessions.js';
import { LateSlots } from '../../src/store/slots/late-slots.js';
import { encodeForget, encodeFreeze } from '../../src/store/slots/slot-entries.js';
import { SlotRepairs } from '../../src/store/slots/slot-repairs.js';
import { testCaughtBugs } from '../support/caught-bugs.js';
import {
  bucketOf,
  bytes,
  command,
  copySlot,
  plain,
  recordsOf,
  TestMachine,
} from '../support/nodes/test-machine.js';
import { evalWords, TrialMachine } from '../support/nodes/trial-machine.js';
import { encodeAdopt } from './earlier-entries.js';
import { problemOf } from './slot-world.js';

const SLOT = computeSlot(bytes('k'));

/** The slot as a replica has it now. */
class Content {
  readonly #index: number;
  readonly #history: Buffer;
  readonly #part: Buffer;

  constructor({ machine, index }: TestMachine) {
    this.#index = index;
    this.#history = machine.transfers.slotHistoryEncoder()(SLOT);
    const writer = new PartsWriter();
    machine.transfers.streamSlot(SLOT).write(writer, Number.POSITIVE_INFINITY);
    this.#part = Buffer.concat(writer.takeParts());
  }

  /** Installs the content on a replica that lacks the slot. Returns false if it is too old. */
  giveTo({ machine, log }: TestMachine): boolean {
    machine.transfers.installSlotPart(SLOT, new ByteReader(this.#part));
    const isUseful = machine.slotRepairs.complete(SLOT, this.#index, this.#history);
    machine.slotRepairs.catchUp((index) => log[index - 1], Number.POSITIVE_INFINITY);
    return isUseful;
  }
}

/** Two replicas of a group, which get the same entries. */
class Pair {
  readonly whole = new TestMachine({ keys: 'spread' });
  readonly other = new TestMachine({ keys: 'spread' });

  run(name: string, ...words: (string | number)[]): readonly [unknown, unknown] {
    return [plain(this.whole.run(name, ...words)), plain(this.other.run(name, ...words))];
  }
}

describe('a slot that is missing', () => {
  test('is neither read nor written, while all others are', () => {
    const pair = new Pair();
    const { other } = pair;
    pair.run('SET', 'k', 'v');
    other.machine.declareMissing([SLOT]);
    expect(other.run('INCR', 'k')).toBe(SLOT_MISSING);
    expect(other.run('GET', 'k')).toBe(SLOT_MISSING);
    for (const name of ['DBSIZE', 'RANDOMKEY']) expect(other.run(name)).toBe(SLOT_MISSING);
    expect(other.run('SCAN', 0)).toBe(SLOT_MISSING);
    expect(plain(other.run('SET', 'elsewhere', 'v'))).toBe('+OK');
    expect(plain(other.run('GET', 'elsewhere'))).toBe('v');
  });

  test.each([
    ['an expiry', 'quoin.expire', ['elsewhere', 1]],
    ['a flush', 'FLUSHDB', []],
  ] as const)('hides no later change from watchers when it replays %s', (_what, name, args) => {
    const pair = new Pair();
    const { machine } = pair.other;
    const { feed } = machine;
    feed.noteTerm(1);
    feed.keep(0, 0);
    pair.run('SET', 'k', 'v');
    machine.declareMissing([SLOT]);
    machine.awaitMissing(pair.other.index);
    const content = new Content(pair.whole);
    pair.run(name, ...args);
    const before = feed.end().position;
    pair.run('SET', 'elsewhere', 'first');
    const after = feed.end().position;
    expect(content.giveTo(pair.other)).toBe(true);
    pair.run('SET', 'elsewhere', 'second');
    expect(feed.read(0, before, 1000)).toBe('gone');
    expect(feed.read(0, after, 1000)).toMatchObject({ changes: [{ value: bytes('second') }] });
  });

  test.each(['recordsRepaired', 'settle'] as const)(
    'keeps a write that comes between `%s` and the catch-up',
    (repair) => {
      const pair = new Pair();
      const { machine, log } = pair.other;
      pair.run('SET', 'k', 1);
      machine.declareMissing([SLOT], true);
      machine.awaitMissing(pair.other.index);
      machine.slotRepairs[repair]([SLOT]);
      pair.run('INCR', 'k');
      machine.slotRepairs.catchUp((index) => log[index - 1], Number.POSITIVE_INFINITY);
      expect(pair.run('GET', 'k')).toEqual(['2', '2']);
    },
  );

  test('catches up from the copy of another replica and the later log entries', () => {
    const pair = new Pair();
    const { whole, other } = pair;
    pair.run('SET', 'k', 1);
    pair.run('SET', '{k}gone', 'v');
    other.machine.declareMissing([SLOT]);
    other.machine.awaitMissing(other.index);
    pair.run('INCR', 'k');
    const late = new Content(whole);
    pair.run('INCR', 'k');
    pair.run('SET', '{k}short', 'v', 'PX', 1000);
    pair.run('FLUSHDB');
    pair.run('SET', '{k}after', 'v', 'PX', 1000);
    pair.run('INCR', 'k');
    expect(late.giveTo(other)).toBe(true);
    expect(other.digests()).toEqual(whole.digests());
    expect(pair.run('MGET', 'k', '{k}after', '{k}short')).toEqual([
      ['1', 'v', null],
      ['1', 'v', null],
    ]);
    expect(other.machine.encodeMetadata()).toEqual(whole.machine.encodeMetadata());
  });

  test('replays a transaction with the version and time of its entry, and gives its retry the reply', () => {
    const pair = new Pair();
    const { whole, other } = pair;
    other.machine.declareMissing([SLOT]);
    other.machine.awaitMissing(other.index);
    const late = new Content(whole);
    const put = { bucketId: 0, definition: command('quoin.put'), args: ['k', 'v', 5000, 'any'].map(bytes) };
    const args = encodeTransaction(bytes('k'), [], [put]);
    const requestId = { session: '00000000000000c1', sequence: 1, acknowledgedBelow: 1 };
    const write = (replica: TestMachine) => replica.write(command('quoin.exec'), args, requestId);
    const [reply] = [whole, other].map(write);
    for (const replica of [whole, other]) replica.nowMs += 1000;
    pair.run('SET', 'elsewhere', 'v');
    late.giveTo(other);
    expect(other.machine.lastChange).toEqual(whole.machine.lastChange);
    expect([write(other), other.digests()]).toEqual([reply, whole.digests()]);
  });

  test('leaves out an entry from an outdated trial when it catches up', () => {
    const [whole, other] = [new TrialMachine(), new TrialMachine()];
    for (const replica of [whole, other]) replica.run('SET', 'k', 1);
    other.machine.declareMissing([SLOT]);
    other.machine.awaitMissing(other.index);
    const late = new Content(whole);
    const increment = evalWords("return redis.call('incr', KEYS[1])", 'k');
    const payload = whole.encode(whole.try([whole.queue(['incr', 'k']), whole.queue(increment)]).logged);
    for (const replica of [whole, other]) {
      replica.run('SET', 'k', 10);
      replica.apply(payload);
    }
    expect(late.giveTo(other)).toBe(true);
    expect([whole, other].map((replica) => plain(replica.run('GET', 'k')))).toEqual(['10', '10']);
  });

  test('is still missing after a restart', () => {
    const machine = new TestMachine({ keys: 'spread' });
    machine.run('SET', 'k', 'v');
    const before = machine.machine.encodeMetadata();
    machine.machine.declareMissing([SLOT]);
    const restarted = new TestMachine({ keys: 'spread' });
    restarted.machine.restoreMetadata(machine.machine.encodeMetadata());
    expect([...restarted.machine.missingSlots]).toEqual([SLOT]);
    restarted.machine.restoreMetadata(before);
    expect(restarted.machine.missingSlots.size).toBe(0);
  });

  test('is not missing any more once it has left the group', () => {
    const machine = new TestMachine({ keys: 'spread' });
    machine.run('SET', 'k', 'v');
    machine.machine.declareMissing([SLOT]);
    machine.apply(encodeFreeze([{ slot: SLOT, move: 300 }]));
    expect(machine.machine.missingSlots.size).toBe(1);
    machine.apply(encodeForget([{ slot: SLOT, move: 300 }]));
    expect(machine.machine.missingSlots.size).toBe(0);
    expect(plain(machine.run('DBSIZE'))).toBe(0);
  });

  test('takes nothing from before what was kept for it', () => {
    const pair = new Pair();
    const { whole, other } = pair;
    pair.run('SET', 'k', 'v');
    other.machine.declareMissing([SLOT]);
    const early = new Content(whole);
    pair.run('SET', 'k', 'w');
    other.machine.awaitMissing(other.index);
    expect(early.giveTo(other)).toBe(false);
    expect(other.run('GET', 'k')).toBe(SLOT_MISSING);
    expect(new Content(whole).giveTo(other)).toBe(true);
    expect(plain(other.run('GET', 'k'))).toBe('w');
  });
});

describe('slots that replicas lose and get from others', () => {
  test.each(Array.from({ length: 5 }, (_, seed) => seed))(
    'are the same everywhere in the end, whatever moves, crashes and is replayed (seed %i)',
    (seed) => expect(problemOf(`copies ${seed}`, { losesSlots: true })).toBeUndefined(),
  );

  test.each<readonly [string, () => () => void]>([
    [
      'commands that the content reflects are carried out again',
      () =>
        patchMethod(
          SlotRepairs.prototype,
          'complete',
          (original) =>
            function (this: SlotRepairs, slot, index, history) {
              return original.call(this, slot, this.getSince(slot) ?? index, history);
            },
        ),
    ],
    [
      'commands that come meanwhile are lost',
      () => patchMethod(LateSlots.prototype, 'noteEntry', () => () => {}),
    ],
    ['their outcomes stay unknown', () => patchMethod(SessionTable.prototype, 'amend', () => () => {})],
  ])('are found to differ when %s', (_bug, plant) => {
    const restore = plant();
    try {
      const isFound = (seed: number): boolean => {
        try {
          return problemOf(`copies ${seed}`, { losesSlots: true }) !== undefined;
        } catch {
          return true;
        }
      };
      expect(Array.from({ length: 10 }, (_, seed) => seed).some(isFound)).toBe(true);
    } finally {
      restore();
    }
  });
});

test('what no replica can read of a slot is lost for every replica that gets the slot: with a state, alone, or in another group', () => {
  const source = new TestMachine({ keys: 'spread' });
  source.run('SET', 'k', 'v');
  const { damage } = source.engines.open(bucketOf(0));
  for (const key of ['{k}1', '{k}2'])
    damage.addRange(computeKeyHash(bytes(key)), computeKeyHash(bytes(key)) + 1);
  for (const part of damage.listParts(0, Number.POSITIVE_INFINITY)) damage.markLost(part);
  const [follower, lacking, group] = [
    new TestMachine({ keys: 'spread' }),
    new TestMachine({ keys: 'spread' }),
    new TestMachine({ keys: 'spread', slots: [] }),
  ];
  copySlot(source.machine, follower.machine, SLOT);
  lacking.run('SET', 'k', 'v');
  lacking.machine.declareMissing([SLOT]);
  lacking.machine.awaitMissing(lacking.index);
  expect(new Content(source).giveTo(lacking)).toBe(true);
  group.apply(encodeAdopt(source.machine, [{ slot: SLOT, move: 1 }]));
  const lost = [...damage.listParts(0, Number.POSITIVE_INFINITY)];
  expect(lost).toMatchObject([{ isLost: true }, { isLost: true }]);
  for (const taker of [follower, lacking, group]) {
    expect(plain(taker.run('GET', 'k'))).toBe('v');
    const parts = taker.engines.open(bucketOf(0)).damage.listParts(0, Number.POSITIVE_INFINITY);
    expect([...parts]).toEqual(lost);
  }
});

test('a damaged record is not repaired from a replica that has an older version', () => {
  const [damaged, source] = [new TestMachine({ keys: 'spread' }), new TestMachine({ keys: 'spread' })];
  for (const store of [damaged, source]) store.run('SET', 'k', 'first value');
  damaged.run('SET', 'k', 'second value');
  const key = bytes('k');
  const { version } = recordsOf(damaged.machine, computeSlot(key))[0]!;
  const fromKeyHash = computeKeyHash(key);
  const part = { fromKeyHash, toKeyHash: fromKeyHash + 1, key, version, isLost: false };
  const request = damaged.machine.damagedRecords.encodeRequest([{ bucketId: 0, part }], damaged.index);
  const respond = (): string =>
    source.machine.damagedRecords
      .encodeResponse(request, {
        appliedIndex: source.index,
        hasFormerRecords: false,
        readPayload: () => undefined,
      })
      .toString('latin1');
  expect(respond()).not.toContain('value');
  source.run('SET', 'k', 'second value');
  expect(respond()).toContain('second value');
});

testCaughtBugs({
  'late-slot-repeats-entries': 'takes nothing from before',
  'damaged-record-becomes-older': 'has an older version',
});
