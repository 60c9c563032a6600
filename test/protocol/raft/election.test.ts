/** Which votes count, who may campaign, and when. The basic rules are in `raft-paper.test.ts`. */
import { describe, expect, it } from 'vitest';
import type { LogCoreOptions } from '../../../src/protocol/log-core-options.js';
import {
  append,
  Bench,
  configured,
  ELECTION_TIMEOUT_MS,
  entry,
  heartbeat,
  listSent,
  preVoteRequest,
  voteRequest,
} from './bench.js';

const FIVE = ['n1', 'n2', 'n3', 'n4', 'n5'];

const preVote = (term: number, granted = true) => ({ kind: 'pre-vote-response', term, granted }) as const;
const vote = (term: number, granted = true) => ({ kind: 'vote-response', term, granted }) as const;

/** Returns the time until the member asks for pre-votes, or 1000 if it does not. */
function measureWaitMs(bench: Bench): number {
  let waitMs = 10;
  while (waitMs < 1000 && listSent(bench.elapse(10), 'pre-vote-request').length === 0) waitMs += 10;
  return waitMs;
}

describe('a candidate', () => {
  function campaign(voters = FIVE.slice(0, 3)): Bench {
    const bench = new Bench({ voters, terms: [1] });
    bench.elapse(ELECTION_TIMEOUT_MS);
    for (const id of voters.slice(1)) bench.step(id, preVote(2));
    expect(bench.core.status()).toMatchObject({ role: 'candidate', term: 2 });
    return bench;
  }

  it('asks for votes without force, and only after its own is durable', () => {
    const bench = new Bench();
    bench.elapse(ELECTION_TIMEOUT_MS);
    bench.core.step('n2', preVote(1), bench.nowMs);
    expect(bench.take()).toMatchObject({
      hardState: { term: 1, votedFor: 'n1' },
      messages: [],
      messagesAfterPersist: ['n2', 'n3'].map((to) => ({ to, message: voteRequest(1, 0, 0) })),
    });
  });

  it.each([
    ['a vote of an earlier term', vote(1)],
    ['a late pre-vote', preVote(2)],
    ['a pre-vote for the next term', preVote(3)],
    ['a rejection', vote(2, false)],
  ])('is not elected by %s', (_, message) => {
    const bench = campaign();
    bench.step('n3', message);
    expect(bench.core.status().role).toBe('candidate');
  });

  it('waits an election timeout for its votes, and does not count them in the next campaign', () => {
    const bench = campaign(FIVE);
    bench.step('n2', vote(2));
    expect(measureWaitMs(bench)).toBe(ELECTION_TIMEOUT_MS);
    bench.step('n3', vote(2));
    bench.step('n4', preVote(2));
    bench.step('n5', preVote(3));
    expect(bench.core.status().role).toBe('pre-candidate');
    bench.step('n4', preVote(3));
    bench.step('n3', vote(3));
    expect(bench.core.status()).toMatchObject({ role: 'candidate', term: 3 });
  });

  it('keeps its vote when it loses, or hears the leader of its term', () => {
    const bench = campaign();
    for (const id of ['n2', 'n3']) bench.step(id, vote(2, false));
    expect(bench.core.status().role).toBe('follower');
    expect(bench.answer('n3', voteRequest(2, 9, 1, true))).toEqual(vote(2, false));
    bench.step('n2', heartbeat(2));
    expect(bench.log.hardState).toEqual({ term: 2, votedFor: 'n1' });
  });
});

describe('a pre-candidate', () => {
  it('takes the term of a voter that is ahead', () => {
    const bench = new Bench();
    bench.elapse(ELECTION_TIMEOUT_MS);
    bench.step('n2', preVote(7, false));
    expect(bench.core.status()).toMatchObject({ role: 'follower', term: 7 });
  });

  it('asks again after a heartbeat interval if a majority has rejected it', () => {
    const bench = new Bench();
    bench.elapse(ELECTION_TIMEOUT_MS);
    for (const id of ['n2', 'n3']) bench.step(id, preVote(0, false));
    expect(measureWaitMs(bench)).toBe(20);
  });

  it.each([
    ['goes first with an equal log and the greater id', 1, false, false],
    ['yields to a member of a later term', 2, false, true],
    ['yields if its disk hangs', 1, true, true],
  ])('%s', (_, term, hangs, granted) => {
    const bench = new Bench({ voters: ['n0', 'n1', 'n2'] });
    bench.elapse(ELECTION_TIMEOUT_MS);
    bench.core.setDiskHangs(hangs);
    expect(bench.answer('n0', preVoteRequest(term, 0, 0))).toMatchObject({ granted });
  });
});

describe('a voter', () => {
  it('rejects requests for a term that has begun or ended, and names its own', () => {
    const bench = new Bench({ hardState: { term: 5, votedFor: '' } });
    expect(bench.answer('n2', preVoteRequest(5, 0, 0))).toEqual(preVote(5, false));
    expect(bench.answer('n2', voteRequest(4, 0, 0))).toEqual(vote(5, false));
  });

  it('gives no vote in a term whose leader it knows', () => {
    const bench = new Bench();
    bench.step('n2', heartbeat(1));
    expect(bench.answer('n3', voteRequest(1, 0, 0, true))).toEqual(vote(1, false));
  });

  it('keeps the promise of a lease after a restart, also in its current term', () => {
    const bench = new Bench({ hardState: { term: 5, votedFor: '' }, options: { leaseReads: true } });
    expect(bench.answer('n2', voteRequest(5, 0, 0))).toEqual(vote(5, false));
  });

  it.each([
    ['a vote', 90, voteRequest(1, 0, 0), 150],
    ['a pre-vote', 90, preVoteRequest(1, 0, 0), 30],
    ['an early pre-vote', 10, preVoteRequest(1, 0, 0), 90],
    ['a rejection', 90, voteRequest(0, 0, 0), 10],
  ])('campaigns no sooner than the candidate can win after %s', (_, atMs, request, waitMs) => {
    const options = { random: () => 0.5, firstElectionWaitMs: 100 };
    const bench = new Bench({ hardState: { term: 0, votedFor: 'n3' }, options });
    bench.elapse(atMs);
    bench.step('n2', request);
    expect(measureWaitMs(bench)).toBe(waitMs);
  });

  it('is not kept from campaigning by the rising terms of a candidate with a shorter log', () => {
    const bench = new Bench({ terms: [1] });
    bench.elapse(90);
    bench.step('n2', voteRequest(2, 0, 0));
    expect(measureWaitMs(bench)).toBe(10);
  });

  it('reports a new term or vote as an effect, although it has nothing to send', () => {
    expect(new Bench({ terms: [4], hardState: { term: 2, votedFor: '' } }).core.hasEffects()).toBe(true);
  });
});

describe('a follower that loses a connection', () => {
  it.each([
    ['to its leader campaigns at once', 'n2', false, 10],
    ['to its leader waits until the lease has ended', 'n2', true, ELECTION_TIMEOUT_MS],
    ['to another follower keeps its leader', 'n3', false, ELECTION_TIMEOUT_MS],
  ])('%s', (_, peer, leaseReads, waitMs) => {
    const bench = new Bench({ options: { leaseReads } });
    bench.step('n2', heartbeat(1));
    bench.core.peerConnectionLost(peer, 0);
    expect(bench.core.nextElectionMs).toBeLessThanOrEqual(waitMs);
    expect(measureWaitMs(bench)).toBe(waitMs);
  });
});

describe('a request to take over is ignored', () => {
  const asLearner = { voters: ['n2', 'n3'], outgoing: [], learners: ['n1'] };
  it.each<[string, string, number, (bench: Bench) => void]>([
    ['if it does not come from the leader', 'n3', 2, () => {}],
    ['if it is of an earlier term', 'n2', 1, () => {}],
    [
      'by a learner',
      'n2',
      2,
      (bench) => bench.step('n2', append(2, [0, 0], [configured(1, 2, asLearner)], 1)),
    ],
    ['while the disk hangs', 'n2', 2, (bench) => bench.core.setDiskHangs(true)],
    ['while a snapshot is restored', 'n2', 2, (bench) => bench.core.setRestoring(true)],
  ])('%s', (_, from, term, prepare) => {
    const bench = new Bench();
    bench.step('n2', heartbeat(2));
    prepare(bench);
    bench.step(from, { kind: 'timeout-now', term });
    expect(bench.core.status()).toMatchObject({ role: 'follower', term: 2 });
  });
});

describe('a member that would lead badly', () => {
  const LAGGING = { isLagging: () => true };
  const RESERVE = { isReserve: (id: string) => id === 'n1' };

  it.each<[string, Partial<LogCoreOptions>, boolean, number, number]>([
    ['lags', LAGGING, false, 150, 100],
    ['is a log replica', RESERVE, false, 300, 10],
    ['has no state, and logs may lose entries', { mayForget: true }, true, 1000, 100],
    ['has no state, and no log loses entries', {}, true, 100, 100],
  ])(
    'campaigns late if it %s, unless a candidate lacks its entries',
    (_, options, isMissing, lateMs, neededMs) => {
      const waitsMs = [1, 0].map((lastIndex) => {
        const bench = new Bench({ terms: [1], options });
        bench.core.setYieldsToOthers(isMissing);
        bench.step('n2', preVoteRequest(2, lastIndex, lastIndex));
        return measureWaitMs(bench);
      });
      expect(waitsMs).toEqual([lateMs, neededMs]);
    },
  );

  it('does not hurry for a candidate that lacks entries while it hears a leader', () => {
    const bench = new Bench({ terms: [1], options: RESERVE });
    bench.step('n2', heartbeat(1));
    bench.step('n3', preVoteRequest(2, 0, 0));
    expect(measureWaitMs(bench)).toBe(300);
  });

  it('supports no log replica while it has no state and logs may lose entries', () => {
    const bench = new Bench({ options: { mayForget: true, isReserve: (id) => id === 'n3' } });
    bench.core.setYieldsToOthers(true);
    expect(['n2', 'n3'].map((id) => bench.answer(id, preVoteRequest(1, 0, 0)))).toEqual([
      preVote(1),
      preVote(0, false),
    ]);
  });
});

describe('a member that may have lost entries in a power failure', () => {
  const recover = (voters = FIVE.slice(0, 3)) =>
    new Bench({ voters, terms: [1, 2, 2], options: { mayForget: true, recoveryTimeoutMs: 5000 } });

  it.each([
    ['are equal', { term: 2, index: 3 }, false],
    ['are longer in an older term', { term: 1, index: 9 }, false],
    ['are longer', { term: 2, index: 4 }, true],
    ['are shorter in a later term', { term: 3, index: 2 }, true],
  ])('recovers at once only if no other log is ahead: the others %s', (_, end, mayLackEntries) => {
    const { core } = recover();
    core.heardOfLog('n2', { term: 2, index: 3, mayLackEntries: false }, 0);
    expect(core.mayLackEntries).toBe(true);
    core.heardOfLog('n3', { ...end, mayLackEntries: false }, 0);
    expect(core.mayLackEntries).toBe(mayLackEntries);
  });

  it('recovers with an entry of a later term, and not with one of its own', () => {
    const bench = recover();
    bench.step('n2', append(3, [3, 2], [entry(4, 2)]));
    expect(bench.core.mayLackEntries).toBe(true);
    bench.step('n2', append(3, [4, 2], [entry(5, 3)]));
    expect(bench.core.mayLackEntries).toBe(false);
  });

  it('waits two election timeouts from the first report that a majority has lost power', () => {
    const bench = recover();
    const doubts = [0, 1, 2].map(() => {
      bench.core.heardOfLog('n2', { term: 2, index: 3, mayLackEntries: true }, bench.nowMs);
      const { mayLackEntries } = bench.core;
      bench.elapse(ELECTION_TIMEOUT_MS);
      return mayLackEntries;
    });
    expect(doubts).toEqual([true, true, false]);
  });
});
