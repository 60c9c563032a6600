import * as fc from 'fast-check';
import { describe, expect, onTestFinished, test } from 'vitest';
import { changeLimits } from '../../sim/limits.js';
import { ByteReader, ByteWriter } from '../../src/base/encoding/bytes.js';
import { LIMITS } from '../../src/base/limits.js';
import { ErrorReply, MapReply, PairsReply, SetReply } from '../../src/keyspace/reply.js';
import { APPLIED, SessionTable } from '../../src/store/sessions/sessions.js';

function encode(table: SessionTable): string {
  const writer = new ByteWriter();
  table.write(writer);
  return writer.take().toString('hex');
}

function restored(table: SessionTable): SessionTable {
  const copy = new SessionTable();
  copy.read(new ByteReader(Buffer.from(encode(table), 'hex')));
  return copy;
}

describe('a session', () => {
  test('recalls what was remembered and knows what was acknowledged', () => {
    const session = new SessionTable().use('aaaaaaaa', 5, 0);
    expect(session.recall(5)).toBeUndefined();
    session.remember(5, 0, 55);
    session.remember(7, 0, null);
    expect(session.recall(5)).toBe(55);
    expect(session.recall(6)).toBeUndefined();
    expect(session.recall(7)).toBeNull();
    expect(session.recall(4)).toBe(APPLIED);
    session.acknowledge(7);
    expect(session.recall(6)).toBe(APPLIED);
    expect(session.recall(7)).toBeNull();
    session.acknowledge(3);
    expect(session.floor).toBe(7);
  });

  test('behaves as a plain set of executed sequences would, in any order', async () => {
    const step = fc.oneof(
      fc.record({ kind: fc.constant('execute' as const), offset: fc.nat(300) }),
      fc.record({ kind: fc.constant('acknowledge' as const), offset: fc.nat(60) }),
    );
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 200 }), fc.nat(2 ** 40), (steps, first) => {
        const table = new SessionTable();
        const session = table.use('aaaaaaaa', first, 0);
        const executed = new Map<number, number>();
        let floor = first;
        for (const { kind, offset } of steps) {
          if (kind === 'execute') {
            const sequence = floor + offset;
            const known = session.recall(sequence);
            expect(known).toBe(executed.get(sequence));
            if (known === undefined) {
              session.remember(sequence, 0, offset);
              executed.set(sequence, offset);
            }
          } else {
            floor += offset;
            session.acknowledge(floor);
            for (const sequence of executed.keys()) if (sequence < floor) executed.delete(sequence);
          }
        }
        for (let sequence = floor; sequence < floor + 400; sequence++)
          expect(session.recall(sequence)).toBe(executed.get(sequence));
        session.acknowledge(floor + 1000);
        expect(table.rememberedBytes).toBe(0);
      }),
      { seed: 8 },
    );
  });

  test('keeps a large reply as applied only', () => {
    const session = new SessionTable().use('aaaaaaaa', 0, 0);
    session.remember(0, 0, Buffer.alloc(LIMITS.maxRememberedReplyBytes));
    session.remember(1, 0, Buffer.alloc(LIMITS.maxRememberedReplyBytes + 1));
    expect(session.recall(0)).toEqual(Buffer.alloc(LIMITS.maxRememberedReplyBytes));
    expect(session.recall(1)).toBe(APPLIED);
  });

  test('counts the members of sets, maps and pairs in the size of a reply', () => {
    const large = Buffer.alloc(LIMITS.maxRememberedReplyBytes);
    const session = new SessionTable().use('aaaaaaaa', 0, 0);
    const replies = [new SetReply([large]), new MapReply([[1, large]]), new PairsReply([[large, 1]])];
    for (const [sequence, reply] of replies.entries()) {
      session.remember(sequence, 0, reply);
      expect(session.recall(sequence)).toBe(APPLIED);
    }
  });

  test('admits no more commands in flight than may be remembered', () => {
    const session = new SessionTable().use('aaaaaaaa', 10, 0);
    expect(session.admits(10 + LIMITS.maxRepliesPerSession - 1)).toBe(true);
    expect(session.admits(10 + LIMITS.maxRepliesPerSession)).toBe(false);
  });
});

describe('the session table', () => {
  test('forgets sessions that were idle for long, and only those', () => {
    const table = new SessionTable();
    table.use('aaaaaaaa', 0, 1000).remember(0, 1, Buffer.from('reply'));
    table.use('bbbbbbbb', 0, 1000);
    table.use('bbbbbbbb', 0, LIMITS.sessionIdleMs);
    table.advance(1000, LIMITS.sessionIdleMs + 2000);
    expect(table.size).toBe(1);
    expect(table.rememberedBytes).toBe(0);
    table.advance(LIMITS.sessionIdleMs + 2000, 3 * LIMITS.sessionIdleMs);
    expect(table.size).toBe(0);
  });

  test('drops the longest unused when there are too many', () => {
    const table = new SessionTable(8);
    for (let i = 0; i < 8; i++) table.use(`session${i}`, 0, 100 + i);
    table.use('session0', 0, 200);
    table.use('newcomer', 0, 201);
    expect(table.size).toBe(8);
    expect(table.use('session0', 7, 202).floor).toBe(0);
    expect(table.use('session1', 7, 203).floor).toBe(7);
  });

  test('survives a snapshot whole', () => {
    const table = new SessionTable();
    const session = table.use('zzzzzzzz', 40, 123_456);
    session.remember(41, 7, Buffer.from('reply'));
    session.remember(45, 9, APPLIED);
    session.remember(43, 0xffff, [null, 1, ErrorReply.of('WRONG_TYPE', 'text')]);
    table.use('aaaaaaaa', 0, 1);
    const copy = restored(table);
    expect(encode(copy)).toBe(encode(table));
    expect(copy.rememberedBytes).toBe(table.rememberedBytes);
    expect(copy.use('zzzzzzzz', 0, 123_456).recall(45)).toBe(APPLIED);
    expect(copy.use('zzzzzzzz', 0, 123_456).recall(44)).toBeUndefined();
  });

  test('moves what it remembers of one slot', () => {
    const source = new SessionTable();
    const session = source.use('aaaaaaaa', 10, 50);
    session.remember(10, 1, 100);
    session.remember(11, 2, 200);
    session.remember(12, 1, 300);
    const target = new SessionTable();
    target.use('aaaaaaaa', 11, 60).remember(12, 1, 300);
    const writer = new ByteWriter();
    source.slotWriter()(writer, 1);
    target.importSlot(new ByteReader(writer.take()));
    const moved = target.use('aaaaaaaa', 0, 60);
    expect(moved.floor).toBe(11);
    expect(moved.recall(10)).toBe(APPLIED);
    expect(moved.recall(11)).toBeUndefined();
    expect(moved.recall(12)).toBe(300);
  });
});

test('a restored session expires as late as its original', () => {
  const table = new SessionTable();
  const usedAtMs = 10 * LIMITS.sessionIdleMs;
  table.use('aaaaaaaa', 0, usedAtMs).remember(0, 1, 7);
  const copy = restored(table);
  copy.advance(usedAtMs, usedAtMs + LIMITS.sessionIdleMs - 1);
  expect(copy.hasOutcome('aaaaaaaa', 0)).toBe(true);
});

test('a session keeps its replies and their slots while its window grows, and as time passes', () => {
  const table = new SessionTable();
  const session = table.use('aaaaaaaa', 5, 0);
  const sequences = [5, 6, 13, 14, 100];
  for (const sequence of sequences) session.remember(sequence, sequence % 2, Buffer.from([sequence]));
  for (let nowMs = 0; nowMs < 10_000; nowMs += 2000) table.advance(nowMs, nowMs + 2000);
  table.forgetSlots(new Set([0]));
  expect(sequences.map((sequence) => session.recall(sequence))).toEqual(
    sequences.map((sequence) => (sequence % 2 === 0 ? undefined : Buffer.from([sequence]))),
  );
});

test('a session takes no new write for a known one that shares its position in the window', () => {
  const session = new SessionTable().use('aaaaaaaa', 0, 0);
  session.remember(0, 0, 1);
  expect([8, 16].map((sequence) => session.recall(sequence))).toEqual([undefined, undefined]);
});

test('a write far below a new floor counts as applied', () => {
  const session = new SessionTable().use('aaaaaaaa', 0, 0);
  session.acknowledge(100);
  expect([99, 100].map((sequence) => session.recall(sequence))).toEqual([APPLIED, undefined]);
});

test('a group without memory for replies still deduplicates writes, within the granted window', () => {
  onTestFinished(changeLimits({ maxRememberedBytesPerGroup: 10 }));
  const table = new SessionTable();
  const session = table.use('aaaaaaaa', 0, 0);
  session.remember(0, 0, Buffer.alloc(11));
  session.remember(1, 0, 7);
  expect([session.recall(0), session.recall(1)]).toEqual([APPLIED, 7]);
  expect([-1, 0].map((offset) => session.admits(LIMITS.maxSessionWindow + offset))).toEqual([true, false]);
  session.acknowledge(5);
  expect(table.rememberedBytes).toBe(0);
});

test('replicas evict the same eighth of their sessions, in whatever order they have got them', () => {
  const keys = [...'abcdefghijklmnop'].map((letter) => letter.repeat(8));
  const [one, other] = [keys, keys.toReversed()].map((order) => {
    const table = new SessionTable(16);
    for (const key of [...order, 'newcomer']) table.use(key, 0, 0);
    return table;
  });
  expect([encode(one!), one!.size]).toEqual([encode(other!), 15]);
});

test('a restored table has nothing of the state that it replaces', () => {
  const table = new SessionTable();
  table.use('aaaaaaaa', 0, 0).remember(0, 0, 1);
  table.read(new ByteReader(Buffer.from(encode(new SessionTable()), 'hex')));
  expect([table.hasOutcome('aaaaaaaa', 0), table.rememberedBytes]).toEqual([false, 0]);
});

test('a group that imports a slot learns what was acknowledged, and keeps its session as long', () => {
  const [source, target] = [new SessionTable(), new SessionTable()];
  source.use('aaaaaaaa', 10, 0);
  target.use('aaaaaaaa', 0, LIMITS.sessionIdleMs);
  const writer = new ByteWriter();
  source.writeFloors(writer);
  target.importSlot(new ByteReader(writer.take()));
  target.advance(0, LIMITS.sessionIdleMs);
  expect([9, 10].map((sequence) => target.hasOutcome('aaaaaaaa', sequence))).toEqual([true, false]);
});

test('a repaired slot corrects only the replies that the session has for it', () => {
  const table = new SessionTable();
  const session = table.use('aaaaaaaa', 8, 0);
  session.remember(8, 0, APPLIED);
  session.remember(10, 1, APPLIED);
  session.remember(11, 0, APPLIED);
  for (const sequence of [11, 0, 16, 9, 10]) table.amend('aaaaaaaa', sequence, 0, sequence);
  expect([8, 9, 10, 11].map((sequence) => session.recall(sequence))).toEqual([
    APPLIED,
    undefined,
    APPLIED,
    11,
  ]);
});
