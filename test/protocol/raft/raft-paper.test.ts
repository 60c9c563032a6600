/** Table tests, grouped by the sections of the Raft paper (2014) and of Ongaro's thesis that they check. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { InvariantViolation } from '../../../src/base/errors.js';
import type { RaftMessage } from '../../../src/protocol/raft/types.js';
import { testCaughtBugs } from '../../support/caught-bugs.js';
import { accepted, append, Bench, ELECTION_TIMEOUT_MS, entry, plain, voteRequest } from './bench.js';

describe('section 5.1, terms', () => {
  it('a leader that sees a higher term becomes a follower', () => {
    const bench = new Bench();
    bench.lead();
    bench.step('n3', { kind: 'heartbeat-response', term: 9, readRound: 0 });
    expect(bench.core.status()).toMatchObject({ role: 'follower', term: 9, leader: undefined });
    expect(bench.log.hardState).toEqual({ term: 9, votedFor: '' });
  });

  it('requests from a leader with a stale term are rejected with the current term', () => {
    const bench = new Bench({ hardState: { term: 5, votedFor: '' } });
    expect(bench.answer('n2', append(4, [0, 0], [entry(1, 4)]))).toMatchObject({ term: 5, success: false });
    expect(bench.answer('n2', { kind: 'heartbeat', term: 4, commitIndex: 0, readRound: 7 })).toEqual({
      kind: 'heartbeat-response',
      term: 5,
      readRound: 0,
    });
    expect(bench.log.lastIndex()).toBe(0);
  });

  it('a response from a non-member is ignored', () => {
    const bench = new Bench();
    bench.lead();
    expect(bench.step('n9', { kind: 'heartbeat-response', term: 7, readRound: 0 })).toEqual([]);
    expect(bench.core.status()).toMatchObject({ role: 'leader', term: 1 });
  });
});

describe('section 5.2, leader election', () => {
  it('a node votes for the first candidate of a term, repeatedly, and for no other', () => {
    const bench = new Bench();
    const request = voteRequest(1, 0, 0);
    expect(bench.answer('n2', request)).toMatchObject({ granted: true });
    expect(bench.answer('n3', request)).toMatchObject({ granted: false });
    expect(bench.answer('n2', request)).toMatchObject({ granted: true });
  });

  it('a vote survives a restart', () => {
    const bench = new Bench({ hardState: { term: 4, votedFor: 'n3' } });
    expect(bench.answer('n2', voteRequest(4, 0, 0))).toMatchObject({ granted: false });
    expect(bench.answer('n3', voteRequest(4, 0, 0))).toMatchObject({ granted: true });
  });

  it('a vote in a term that the voter already knows is persisted too', () => {
    const bench = new Bench({ hardState: { term: 4, votedFor: '' } });
    expect(bench.answer('n2', voteRequest(4, 0, 0))).toMatchObject({ granted: true });
    bench.restart();
    expect(bench.answer('n3', voteRequest(4, 0, 0))).toMatchObject({ granted: false });
  });

  it('a vote is sent only after term and vote are durable', () => {
    const bench = new Bench();
    bench.core.step('n2', voteRequest(1, 0, 0), 0);
    const effects = bench.take();
    expect(effects.hardState).toEqual({ term: 1, votedFor: 'n2' });
    expect(effects.messages).toEqual([]);
    expect(effects.messagesAfterPersist).toHaveLength(1);
  });

  it('the election timeout is randomized between one and two times its setting', async () => {
    await fc.assert(
      fc.property(fc.double({ min: 0, max: 0.999, noNaN: true }), (chance) => {
        const bench = new Bench({ options: { random: () => chance } });
        // Written as a sum: the smallest chances count there, and vanish beside a one.
        const waitMs = ELECTION_TIMEOUT_MS + ELECTION_TIMEOUT_MS * chance;
        while (bench.nowMs + 10 < waitMs) {
          bench.elapse(10);
          expect(bench.core.status().role).toBe('follower');
        }
        bench.elapse(10);
        expect(bench.core.status().role).toBe('pre-candidate');
      }),
      { numRuns: 30, examples: [[7.105427357601003e-17]] },
    );
  });

  it('a candidate needs a majority of votes, for every cluster size', () => {
    for (const [size, needed] of [
      [2, 1],
      [3, 1],
      [4, 2],
      [5, 2],
    ] as const) {
      const voters = ['n1', 'n2', 'n3', 'n4', 'n5'].slice(0, size);
      const bench = new Bench({ voters });
      bench.elapse(ELECTION_TIMEOUT_MS);
      for (const id of voters.slice(1)) bench.step(id, { kind: 'pre-vote-response', term: 1, granted: true });
      for (let votes = 1; votes <= needed; votes++) {
        expect(bench.core.status().role, `${votes - 1} votes of ${size}`).toBe('candidate');
        bench.step(voters[votes]!, { kind: 'vote-response', term: 1, granted: true });
        bench.step(voters[votes]!, { kind: 'vote-response', term: 1, granted: true });
      }
      expect(bench.core.status().role, `${needed} votes of ${size}`).toBe('leader');
    }
  });

  it('a candidate that hears from the leader of its term becomes a follower', () => {
    const bench = new Bench();
    bench.elapse(ELECTION_TIMEOUT_MS);
    bench.step('n3', { kind: 'pre-vote-response', term: 1, granted: true });
    expect(bench.core.status().role).toBe('candidate');
    bench.step('n2', append(1, [0, 0], [entry(1, 1)]));
    expect(bench.core.status()).toMatchObject({ role: 'follower', term: 1, leader: 'n2' });
  });

  it('two leaders in one term trip an invariant', () => {
    const bench = new Bench();
    bench.step('n2', append(1, [0, 0], []));
    expect(() => bench.step('n3', append(1, [0, 0], []))).toThrow(InvariantViolation);
  });
});

describe('section 5.3, log replication', () => {
  const log = [1, 1, 2, 2, 2];
  const cases: [string, RaftMessage, object, number[]][] = [
    ['follows on', append(3, [5, 2], [entry(6, 3)]), { success: true, index: 6 }, [1, 1, 2, 2, 2, 3]],
    ['is a repeat', append(3, [1, 1], [entry(2, 1), entry(3, 2)]), { success: true, index: 3 }, log],
    ['is empty', append(3, [4, 2], []), { success: true, index: 4 }, log],
    ['contradicts', append(3, [3, 2], [entry(4, 3)]), { success: true, index: 4 }, [1, 1, 2, 3]],
    [
      'contradicts after a common part',
      append(3, [2, 1], [entry(3, 2), entry(4, 3), entry(5, 3)]),
      { success: true, index: 5 },
      [1, 1, 2, 3, 3],
    ],
    ['leaves a gap', append(3, [7, 2], []), { success: false, index: 7, hintIndex: 5, hintTerm: 2 }, log],
    [
      'follows an entry of a newer term than ours',
      append(4, [5, 3], []),
      { success: false, index: 5, hintIndex: 5, hintTerm: 2 },
      log,
    ],
    [
      'follows an entry of an older term than ours',
      append(4, [5, 1], []),
      { success: false, index: 5, hintIndex: 2, hintTerm: 1 },
      log,
    ],
  ];
  for (const [name, message, expected, terms] of cases)
    it(`an append that ${name} is answered and leaves the log as figure 2 says`, () => {
      const bench = new Bench({ terms: log });
      expect(bench.answer('n2', message)).toMatchObject(expected);
      const left = Array.from({ length: bench.log.lastIndex() }, (_, i) => bench.log.term(i + 1));
      expect(left).toEqual(terms);
    });

  it('an append that starts before the commit index is matched from the commit index on', () => {
    const bench = new Bench({ terms: [1, 1, 1], appliedIndex: 3 });
    bench.log.compact(3);
    expect(bench.answer('n2', append(2, [1, 1], [entry(2, 1), entry(3, 1), entry(4, 2)]))).toMatchObject({
      success: true,
      index: 4,
    });
    // For an older append, the response confirms only the index that is certain.
    expect(bench.answer('n2', append(2, [0, 0], [entry(1, 1)]))).toMatchObject({ success: true, index: 3 });
  });

  it('an append that conflicts with a committed entry trips an invariant', () => {
    const bench = new Bench({ terms: [1, 1], appliedIndex: 2 });
    expect(() => bench.step('n2', append(3, [1, 1], [entry(2, 3)]))).toThrow(InvariantViolation);
  });

  it("the commit index follows the leader's only as far as the logs are known to match", () => {
    const bench = new Bench({ terms: [1, 1, 1] });
    bench.step('n2', { kind: 'heartbeat', term: 2, commitIndex: 3, readRound: 0 });
    expect(bench.core.status().commitIndex).toBe(0);
    bench.step('n2', append(2, [1, 1], [entry(2, 1)], 3));
    expect(bench.core.status().commitIndex).toBe(2);
    bench.step('n2', { kind: 'heartbeat', term: 2, commitIndex: 3, readRound: 0 });
    expect(bench.core.status().commitIndex).toBe(2);
  });

  it('committed entries are applied once, in order, and only after they are durable', () => {
    const bench = new Bench();
    bench.core.step('n2', append(1, [0, 0], [entry(1, 1, 'a'), entry(2, 1, 'b')], 2), 0);
    expect(bench.take().committed).toEqual([]);
    bench.persist();
    expect(bench.take().committed.map(({ payload }) => payload.toString())).toEqual(['a', 'b']);
    expect(bench.take().committed).toEqual([]);
  });

  it('a sync notification from before a truncation is ignored', () => {
    const bench = new Bench();
    bench.core.step('n2', append(1, [0, 0], [entry(1, 1), entry(2, 1)]), 0);
    bench.take();
    bench.core.step('n3', append(2, [0, 0], [entry(1, 2), entry(2, 2)], 2), 0);
    bench.take();
    bench.core.persisted(2, 1);
    expect(bench.take().committed).toEqual([]);
    bench.core.persisted(2, 2);
    expect(bench.take().committed).toHaveLength(2);
  });
});

describe('section 5.4.1, election restriction', () => {
  const cases: [string, number, number, boolean][] = [
    ['ends in a newer term', 1, 3, true],
    ['is as long and ends in the same term', 3, 2, true],
    ['is longer and ends in the same term', 4, 2, true],
    ['is shorter and ends in the same term', 2, 2, false],
    ['is longer and ends in an older term', 9, 1, false],
  ];
  for (const [name, lastIndex, lastTerm, granted] of cases)
    it(`a candidate whose log ${name} gets ${granted ? 'the vote' : 'no vote'}, and likewise the pre-vote`, () => {
      const bench = new Bench({ terms: [1, 1, 2] });
      expect(
        bench.answer('n2', { kind: 'pre-vote-request', term: 4, lastIndex, lastTerm, force: false }),
      ).toMatchObject({ granted });
      expect(bench.answer('n2', voteRequest(4, lastIndex, lastTerm))).toMatchObject({ granted });
    });
});

describe('section 5.4.2, entries of earlier terms', () => {
  it('are not committed by counting replicas, only with an entry of the current term (figure 8)', () => {
    const bench = new Bench({ terms: [1, 2] });
    bench.lead();
    const { term } = bench.core.status();
    bench.step('n3', accepted(term, 2));
    expect(bench.core.status().commitIndex).toBe(0);
    bench.step('n3', accepted(term, 3));
    expect(bench.core.status().commitIndex).toBe(3);
  });

  it('a late acknowledgement lowers neither the match index nor the commit index', () => {
    const bench = new Bench();
    bench.lead();
    bench.core.propose(Buffer.from('a'), bench.nowMs);
    bench.take();
    bench.persist();
    bench.step('n2', accepted(1, 2));
    bench.step('n2', accepted(1, 1));
    expect(bench.core.status().matchIndexes.get('n2')).toBe(2);
    expect(bench.core.status().commitIndex).toBe(2);
  });
});

describe('section 7, log compaction', () => {
  it('a snapshot of a prefix of the log keeps the entries after it', () => {
    const bench = new Bench({ terms: [1, 1, 1, 1] });
    bench.step('n2', append(1, [4, 1], []));
    expect(bench.core.planRestore(2, 1)).toBe('keep-log');
    bench.core.restore(2, 1, plain(['n1', 'n2', 'n3']));
    expect(bench.core.status()).toMatchObject({ commitIndex: 2, appliedIndex: 2, lastIndex: 4 });
    bench.step('n2', { kind: 'heartbeat', term: 1, commitIndex: 3, readRound: 0 });
    expect(bench.core.status().commitIndex).toBe(3);
  });

  it('a snapshot beyond the end of the log replaces it, and is acknowledged to the leader', () => {
    const bench = new Bench({ terms: [1] });
    bench.step('n2', append(3, [9, 3], []));
    expect(bench.core.planRestore(8, 2)).toBe('reset-log');
    bench.log.resetTo(8, 2);
    bench.core.restore(8, 2, plain(['n1', 'n2', 'n3']));
    expect(bench.take().messagesAfterPersist).toEqual([{ to: 'n2', message: accepted(3, 8) }]);
    expect(bench.answer('n2', append(3, [8, 2], [entry(9, 3)]))).toMatchObject({ success: true, index: 9 });
  });

  it('a snapshot that is no newer than the state is only acknowledged', () => {
    const bench = new Bench({ terms: [1, 1, 1], appliedIndex: 3 });
    bench.step('n2', append(1, [3, 1], []));
    expect(bench.core.planRestore(2, 1)).toBe('ignore');
    bench.core.restore(2, 1, plain(['n1', 'n2', 'n3']));
    expect(bench.core.status().appliedIndex).toBe(3);
    expect(bench.take().messagesAfterPersist).toEqual([{ to: 'n2', message: accepted(1, 3) }]);
  });
});

describe('section 8 and thesis 6.4, client interaction', () => {
  it('a read index does not serve a read that the follower forwarded later', () => {
    const bench = new Bench();
    bench.step('n2', append(1, [0, 0], [entry(1, 1)], 1));
    for (const id of [1, 2]) bench.core.requestRead(id, 0);
    const [first] = bench.take().messages.flatMap(({ message }) => ('id' in message ? message.id : []));
    bench.core.step('n2', { kind: 'read-index-response', term: 1, id: first!, index: 1 }, 0);
    expect(bench.take().readsReady).toEqual([{ id: 1, index: 1 }]);
  });

  it("a follower's term confirms a read only if it is the leader's term", () => {
    const bench = new Bench({ hardState: { term: 4, votedFor: '' } });
    bench.lead();
    bench.step('n2', accepted(5, 1));
    const confirm = (term: number) => bench.core.pairReads.confirm('n2', term);
    expect([4, 5, 6].map(confirm)).toEqual([undefined, 1, undefined]);
  });

  it('a read index of a new leader commits no entry that only the former leader has sent', () => {
    const bench = new Bench();
    bench.step('n2', append(1, [0, 0], [entry(1, 1)]));
    bench.step('n3', { kind: 'heartbeat', term: 2, commitIndex: 0, readRound: 0 });
    bench.core.requestRead(1, 0);
    const [id] = bench.take().messages.flatMap(({ message }) => ('id' in message ? message.id : []));
    bench.step('n3', { kind: 'read-index-response', term: 2, id: id!, index: 1 });
    expect(bench.core.status().commitIndex).toBe(0);
  });

  it('a follower rejects proposals', () => {
    expect(new Bench().core.propose(Buffer.from('a'), 0)).toEqual({ accepted: false, reason: 'not-leader' });
  });

  it('a read is rejected immediately if no leader is known', () => {
    const bench = new Bench();
    bench.core.requestRead(7, 0);
    expect(bench.take().readsReady).toEqual([{ id: 7, index: -1 }]);
  });

  it('a read index response from before a restart does not serve a later read', () => {
    const heartbeat: RaftMessage = { kind: 'heartbeat', term: 1, commitIndex: 0, readRound: 0 };
    const before = new Bench({ options: { random: () => 0.25 } });
    before.step('n2', heartbeat);
    before.core.requestRead(1, 0);
    const asked = before.take().messages[0]!.message;
    if (asked.kind !== 'read-index-request') throw new Error('the read was not forwarded');
    const after = new Bench({ options: { random: () => 0.75 } });
    after.step('n2', heartbeat);
    after.core.requestRead(1, 0);
    after.take();
    after.core.step('n2', { kind: 'read-index-response', term: 1, id: asked.id, index: 0 }, 0);
    expect(after.take().readsReady).toEqual([]);
  });

  it('a read whose request or response was lost is rejected after an election timeout', () => {
    const bench = new Bench();
    bench.step('n2', { kind: 'heartbeat', term: 1, commitIndex: 0, readRound: 0 });
    bench.core.requestRead(1, 0);
    bench.take();
    expect(bench.elapse(ELECTION_TIMEOUT_MS).flatMap(({ readsReady }) => readsReady)).toEqual([
      { id: 1, index: -1 },
    ]);
  });

  it('pending local and forwarded reads are rejected when the leader steps down', () => {
    const bench = new Bench();
    bench.lead();
    bench.core.requestRead(1, bench.nowMs);
    bench.core.step('n3', { kind: 'read-index-request', term: 1, id: 55 }, bench.nowMs);
    bench.core.step('n2', append(2, [0, 0], []), bench.nowMs);
    const effects = bench.take();
    expect(effects.readsReady).toEqual([{ id: 1, index: -1 }]);
    expect(effects.messages).toContainEqual({
      to: 'n3',
      message: { kind: 'read-index-response', term: 1, id: 55, index: -1 },
    });
  });
});

describe('thesis 3.10, leadership transfer', () => {
  it('a leader accepts proposals again as soon as it loses the connection to the transferee', () => {
    const bench = new Bench();
    bench.lead();
    const { core, nowMs } = bench;
    bench.step('n2', { kind: 'heartbeat-response', term: 1, readRound: 0 });
    expect(core.transferLeadership('n2', nowMs)).toBe(true);
    core.peerConnectionLost('n3', nowMs);
    expect(core.propose(Buffer.from('a'), nowMs)).toEqual({ accepted: false, reason: 'transferring' });
    core.peerConnectionLost('n2', nowMs);
    expect(core.propose(Buffer.from('a'), nowMs)).toMatchObject({ accepted: true });
  });
});

describe('thesis 6.4.1, leases', () => {
  it('a leader that is elected again does not use the lease of its earlier term', () => {
    const bench = new Bench({ options: { leaseReads: true } });
    const readsAtOnce = (id: number): boolean => {
      bench.core.requestRead(id, bench.nowMs);
      return bench.take().readsReady.length > 0;
    };
    bench.lead();
    bench.step('n2', accepted(1, 1));
    expect(readsAtOnce(1)).toBe(false);
    bench.step('n2', { kind: 'heartbeat-response', term: 1, readRound: 1 });
    expect(readsAtOnce(2)).toBe(true);
    bench.step('n3', append(2, [1, 1], [entry(2, 2)]));
    bench.step('n3', { kind: 'timeout-now', term: 2 });
    bench.step('n2', { kind: 'vote-response', term: 3, granted: true });
    bench.step('n2', accepted(3, 3));
    expect(bench.core.status()).toMatchObject({ role: 'leader', commitIndex: 3 });
    expect(readsAtOnce(3)).toBe(false);
  });

  it.each([
    [true, undefined],
    [false, expect.objectContaining({ granted: true }) as unknown],
  ])(
    'a follower that loses its connection to the leader votes at once, except with leases (%s)',
    (leaseReads, response) => {
      const bench = new Bench({ options: { leaseReads } });
      bench.step('n2', append(1, [0, 0], []));
      bench.core.peerConnectionLost('n2', 0);
      expect(bench.answer('n3', voteRequest(2, 0, 0))).toEqual(response);
    },
  );

  it('with leases a node grants no vote for an election timeout after its start, except in a transfer', () => {
    const bench = new Bench({ options: { leaseReads: true } });
    expect(bench.answer('n2', voteRequest(1, 0, 0))).toBeUndefined();
    expect(bench.answer('n3', voteRequest(1, 0, 0, true))).toMatchObject({ granted: true });
    const later = new Bench({ options: { leaseReads: true } });
    later.nowMs = ELECTION_TIMEOUT_MS;
    expect(later.answer('n2', voteRequest(1, 0, 0))).toMatchObject({ granted: true });
  });
});

describe('thesis 4.2.3 and 9.6, disruptive servers', () => {
  it('a follower with a live leader grants neither vote nor pre-vote, and keeps its term', () => {
    const bench = new Bench();
    bench.step('n2', append(1, [0, 0], []));
    bench.nowMs = ELECTION_TIMEOUT_MS - 1;
    expect(bench.answer('n3', voteRequest(5, 9, 4))).toBeUndefined();
    expect(
      bench.answer('n3', { kind: 'pre-vote-request', term: 5, lastIndex: 9, lastTerm: 4, force: false }),
    ).toMatchObject({ granted: false, term: 1 });
    expect(bench.core.status()).toMatchObject({ term: 1, leader: 'n2' });
    bench.nowMs = ELECTION_TIMEOUT_MS;
    expect(bench.answer('n3', voteRequest(5, 9, 4))).toMatchObject({ granted: true });
  });

  it('granting a pre-vote changes neither term nor vote', () => {
    const bench = new Bench();
    expect(
      bench.answer('n2', { kind: 'pre-vote-request', term: 1, lastIndex: 0, lastTerm: 0, force: false }),
    ).toMatchObject({ granted: true });
    expect(bench.core.status().term).toBe(0);
    expect(bench.log.hardState).toEqual({ term: 0, votedFor: '' });
  });
});

describe('a follower whose event loop has stalled', () => {
  it('reads its pending messages before it campaigns', () => {
    const bench = new Bench();
    bench.step('n2', append(1, [0, 0], []));
    bench.core.tick(5000);
    expect(bench.core.status().leader).toBe('n2');
    bench.core.step('n2', { kind: 'heartbeat', term: 1, commitIndex: 0, readRound: 0 }, 5001);
    bench.core.tick(5025);
    expect(bench.core.status()).toMatchObject({ role: 'follower', leader: 'n2' });
  });

  it('still campaigns if the leader stays silent', () => {
    const bench = new Bench();
    bench.step('n2', append(1, [0, 0], []));
    bench.core.tick(5000);
    for (let nowMs = 5010; nowMs <= 5060; nowMs += 10) bench.core.tick(nowMs);
    expect(bench.core.status().role).toBe('pre-candidate');
  });
});

describe('the recovered state', () => {
  it('must not be ahead of the recovered log', () => {
    expect(() => new Bench({ terms: [1, 1], appliedIndex: 3 })).toThrow(InvariantViolation);
  });

  it('takes the term of its log if that is higher than the persisted term', () => {
    const bench = new Bench({ terms: [1, 4], hardState: { term: 2, votedFor: 'n3' } });
    expect(bench.core.status().term).toBe(4);
    expect(bench.take().hardState).toEqual({ term: 4, votedFor: '' });
  });
});

describe('effects', () => {
  it('allocate nothing when nothing has happened', () => {
    const bench = new Bench();
    expect(bench.core.hasEffects()).toBe(false);
    expect(bench.core.takeEffects()).toBe(bench.core.takeEffects());
  });

  it('batch the proposals of a loop iteration into one append per follower', () => {
    const bench = new Bench();
    bench.lead();
    bench.step('n2', accepted(1, 1));
    bench.step('n3', accepted(1, 1));
    for (const text of ['a', 'b', 'c']) bench.core.propose(Buffer.from(text), bench.nowMs);
    const { messages, entries } = bench.take();
    expect(entries).toHaveLength(3);
    expect(messages.map(({ to, message }) => [to, 'entries' in message && message.entries.length])).toEqual([
      ['n2', 3],
      ['n3', 3],
    ]);
  });
});

testCaughtBugs({ 'votes-for-anyone': 'votes for the first candidate of a term' });

describe('a late read index of a former leader', () => {
  it('commits no entry of its successor, which may have replaced what a majority has lost', () => {
    const bench = new Bench({ options: { mayForget: true } });
    bench.step('n2', append(1, [0, 0], [entry(1, 1)]));
    bench.core.requestRead(1, 0);
    const [id] = bench.take().messages.flatMap(({ message }) => ('id' in message ? message.id : []));
    bench.step('n3', append(2, [0, 0], [entry(1, 2)]));
    bench.step('n2', { kind: 'read-index-response', term: 1, id: id!, index: 1 });
    expect(bench.core.status()).toMatchObject({ commitIndex: 0, lastIndex: 1 });
  });
});

describe('a leader whose longer log was replaced by a snapshot', () => {
  it('counts itself only for entries that it has synced since', () => {
    const bench = new Bench({ terms: [1, 1, 1, 1, 1], hardState: { term: 2, votedFor: '' } });
    bench.log.resetTo(2, 2);
    bench.core.restore(2, 2, plain(['n1', 'n2', 'n3']));
    bench.lead();
    bench.core.propose(Buffer.from('a'), bench.nowMs);
    bench.take();
    bench.core.step('n2', accepted(3, 4), bench.nowMs);
    expect(bench.core.status().commitIndex).toBe(3);
    bench.persist();
    expect(bench.core.status().commitIndex).toBe(4);
  });
});
