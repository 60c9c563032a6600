/** The client's side of exactly-once writes: what the groups' state machines rely on. */
import * as fc from 'fast-check';
import { describe, expect, test, vi } from 'vitest';
import { LIMITS } from '../../src/base/limits.js';
import { RequestWriter } from '../../src/client/transport/resp-writer.js';
import { type WriteRequestId, WriteSessions } from '../../src/client/transport/write-sessions.js';

interface Sent {
  readonly session: string;
  readonly sequence: number;
  readonly acknowledgedBelow: number;
}

function sent(stamp: WriteRequestId): Sent {
  const headers = stamp.headers();
  return {
    session: headers['quoin-session'] ?? '',
    sequence: Number(headers['quoin-sequence']),
    acknowledgedBelow: Number(headers['quoin-acknowledged-below']),
  };
}

describe('write sessions', () => {
  test('a session id has 16 hex digits, and sequence numbers start at 1', () => {
    const stamp = new WriteSessions().begin();
    const { session, sequence, acknowledgedBelow } = sent(stamp);
    expect(session).toMatch(/^(?!0{16})[0-9a-f]{16}$/);
    expect([sequence, acknowledgedBelow]).toEqual([1, 1]);
  });

  test('every attempt of a write carries the same sequence', () => {
    const sessions = new WriteSessions();
    const stamp = sessions.begin();
    const first = sent(stamp);
    sessions.begin().end();
    expect(sent(stamp)).toEqual(first);
  });

  test('a write over the Redis protocol does not acknowledge an earlier pending write', () => {
    const sessions = new WriteSessions();
    sessions.begin().end();
    sessions.begin();
    const writer = new RequestWriter();
    const writeNumber = vi.spyOn(writer, 'number');
    sessions.begin().write(writer);
    expect(writeNumber.mock.calls.slice(0, 2)).toEqual([[3], [2]]);
  });

  test('two clients never share a session', () => {
    expect(sent(new WriteSessions().begin()).session).not.toBe(sent(new WriteSessions().begin()).session);
  });

  test('a stuck write keeps its session, and later writes use a new one once the window is full', () => {
    const sessions = new WriteSessions();
    const stuck = sessions.begin();
    const before = sent(stuck);
    const others = Array.from({ length: LIMITS.maxSessionWindow }, () => {
      const stamp = sessions.begin();
      const was = sent(stamp);
      stamp.end();
      return was;
    });
    const old = others.filter(({ session }) => session === before.session);
    expect(old).toHaveLength(LIMITS.maxSessionWindow - 1);
    expect(others.at(-1)?.session).not.toBe(before.session);
    expect(sent(stuck)).toEqual(before);
  });

  test('acknowledgedBelow is the lowest pending sequence number, and stays within the window', async () => {
    await fc.assert(
      fc.property(fc.array(fc.nat({ max: 9 }), { maxLength: 3000 }), (script) => {
        const sessions = new WriteSessions();
        const open: { readonly stamp: WriteRequestId; readonly sent: Sent }[] = [];
        for (const step of script) {
          if (step < 6) {
            const stamp = sessions.begin();
            open.push({ stamp, sent: sent(stamp) });
          } else open.splice(step % Math.max(1, open.length), 1)[0]?.stamp.end();
          for (const { stamp, sent: at } of open.slice(-3)) {
            const now = sent(stamp);
            expect(now.sequence).toBe(at.sequence);
            const sameSession = open.filter((other) => other.sent.session === at.session);
            const lowest = Math.min(...sameSession.map((other) => other.sent.sequence));
            expect(now.acknowledgedBelow).toBe(lowest);
            expect(now.sequence - now.acknowledgedBelow).toBeLessThan(LIMITS.maxSessionWindow);
          }
        }
      }),
      { seed: 7, numRuns: 30 },
    );
  });
});
