/** A retry in a session that its group has forgotten is rejected, and the session's next write runs. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { changeLimits } from '../../../sim/limits.js';
import { ByteReader, ByteWriter } from '../../../src/base/encoding/bytes.js';
import { LIMITS } from '../../../src/base/limits.js';
import type { Reply } from '../../../src/keyspace/reply.js';
import { BatchBuilder } from '../../../src/store/machine/batch.js';
import { MAX_FORGOTTEN_SESSIONS } from '../../../src/store/sessions/forgotten-sessions.js';
import { SessionTable } from '../../../src/store/sessions/sessions.js';
import { bytes, command, TestMachine } from '../../support/nodes/test-machine.js';

const UNKNOWN = { code: 'OUTCOME_UNKNOWN' };
const HOUR_MS = LIMITS.sessionIdleMs;

function increment(log: TestMachine, client: number, sequence: number): Reply | undefined {
  const builder = new BatchBuilder();
  const requestId = { session: String(client).padStart(16, '0'), sequence, acknowledgedBelow: 1 };
  builder.add(requestId, 0, command('incr'), [bytes(`counter${client}`)]);
  return log.apply(builder.take(log.nowMs, log.level))[0];
}

describe.each([
  [
    'a leap of cluster time by a year',
    (log: TestMachine): void => {
      log.nowMs += 365 * 24 * HOUR_MS;
    },
  ],
  [
    'an eviction by other sessions',
    (log: TestMachine): void => {
      log.nowMs++;
      for (let client = 2; client < 20; client++) increment(log, client, 1);
    },
  ],
])('after %s', (_cause, forget) => {
  const start = (level?: number): TestMachine => {
    onTestFinished(changeLimits({ maxSessionsPerGroup: 8 }));
    const log = new TestMachine(level === undefined ? {} : { level });
    increment(log, 1, 1);
    forget(log);
    return log;
  };

  test('a retry is rejected, before and after the next write of its session', () => {
    const log = start();
    expect([1, 2, 2, 1].map((sequence) => increment(log, 1, sequence))).toMatchObject([
      UNKNOWN,
      2,
      2,
      UNKNOWN,
    ]);
  });

  test('the first write of another client runs, whatever its sequence', () => {
    expect(increment(start(), 99, 7)).toBe(1);
  });

  test('a retry runs at level 5, as it does on a replica of 0.9', () => {
    expect(increment(start(5), 1, 1)).toBe(2);
  });
});

describe('a table with a forgotten session', () => {
  const KEY = 'aaaaaaaa';
  const create = (maxSessions?: number) => new SessionTable(maxSessions, undefined, () => true);
  const listKnown = (table: SessionTable) => [5, 6].map((sequence) => table.hasOutcome(KEY, sequence));
  const encode = (write: (writer: ByteWriter) => void): Buffer => {
    const writer = new ByteWriter();
    write(writer);
    return writer.take();
  };
  const start = (): SessionTable => {
    const table = create();
    table.use(KEY, 1, 0).remember(5, 0, 1);
    table.use('bbbbbbbb', 1, 2 * HOUR_MS);
    table.advance(0, 2 * HOUR_MS);
    return table;
  };

  test('keeps it in a snapshot, which replaces the forgotten sessions of a replica', () => {
    const snapshot = encode((writer) => start().write(writer));
    const replica = create();
    replica.use('cccccccc', 9, 0);
    replica.advance(0, HOUR_MS);
    replica.read(new ByteReader(snapshot));
    expect(listKnown(replica)).toEqual([true, false]);
    expect(encode((writer) => replica.write(writer))).toEqual(snapshot);
  });

  test.each([false, true])('gives it to the target of a slot (which uses the session: %s)', (isUsed) => {
    const target = create();
    if (isUsed) target.use(KEY, 1, 0);
    target.importSlot(new ByteReader(encode((writer) => start().writeFloors(writer))));
    expect(listKnown(target)).toEqual([true, false]);
  });

  test('drops it after a day of writes', () => {
    const table = start();
    const pass = (fromHour: number, toHour: number): void => {
      for (let nowMs = fromHour * HOUR_MS; nowMs < toHour * HOUR_MS; nowMs += 60_000)
        table.advance(nowMs, nowMs + 60_000);
    };
    pass(2, 25);
    expect(listKnown(table)).toEqual([true, false]);
    pass(25, 26);
    expect(listKnown(table)).toEqual([false, false]);
  });

  test('drops the oldest when there are too many', () => {
    const table = create(1);
    const toKey = (number: number): string => String(number).padStart(8, '0');
    for (let number = 0; number <= MAX_FORGOTTEN_SESSIONS + 1; number++) table.use(toKey(number), 2, number);
    expect([0, 1].map((number) => table.hasOutcome(toKey(number), 1))).toEqual([false, true]);
  });

  test('has the same bytes on replicas that got their sessions in another order', () => {
    const [one, other] = [
      [KEY, 'bbbbbbbb'],
      ['bbbbbbbb', KEY],
    ].map((keys) => {
      const table = create();
      for (const key of keys) table.use(key, 2, 0);
      table.advance(0, HOUR_MS);
      return encode((writer) => table.write(writer));
    });
    expect(one).toEqual(other);
  });
});
