/** Changes of members, rule by rule (Raft section 6; thesis 4). What members do together is in `scripts/members-*.txt`. */
import { describe, expect, it } from 'vitest';
import { DecodeError } from '../../../src/base/encoding/bytes.js';
import { LIMITS } from '../../../src/base/limits.js';
import { encodeChange } from '../../../src/cluster/map-state.js';
import {
  decodeConfiguration,
  EMPTY_CONFIGURATION,
  encodeConfiguration,
  isConfigurationPayload,
} from '../../../src/protocol/configuration-codec.js';
import type { Configuration } from '../../../src/protocol/log-core.js';
import { ConfigurationHistory } from '../../../src/protocol/raft/configuration.js';
import { VoterSet } from '../../../src/protocol/raft/quorum.js';
import type { RaftMessage } from '../../../src/protocol/raft/types.js';
import { BatchBuilder } from '../../../src/store/machine/batch.js';
import {
  accepted,
  append,
  Bench,
  configured,
  entry,
  heartbeat,
  leadingBench,
  listSent,
  plain,
  preVoteRequest,
  voteRequest,
} from './bench.js';

const THREE = ['n1', 'n2', 'n3'];
const JOINT: Configuration = { voters: ['n1', 'n2', 'n4'], outgoing: THREE, learners: ['n5'] };

describe('a configuration in the log', () => {
  it('round-trips, and keeps its byte format', () => {
    expect(decodeConfiguration(encodeConfiguration(JOINT))).toEqual(JOINT);
    expect(encodeConfiguration({ voters: ['a', 'b#2'], outgoing: ['a'], learners: [] }).toString('hex')).toBe(
      'ff010201610362233201016100',
    );
  });

  it('is distinguishable from every data entry by its first byte', () => {
    const change = encodeChange('r', { change: 'drop-bucket', name: 'x' });
    for (const payload of [Buffer.alloc(0), new BatchBuilder().take(Date.UTC(2020, 1)), change])
      expect(isConfigurationPayload(payload)).toBe(false);
    expect(isConfigurationPayload(encodeConfiguration(EMPTY_CONFIGURATION))).toBe(true);
  });

  it('is rejected if it is damaged or has a newer version', () => {
    const whole = encodeConfiguration(JOINT);
    for (let end = 0; end < whole.length; end++)
      expect(() => decodeConfiguration(whole.subarray(0, end))).toThrow(DecodeError);
    const newer = Buffer.from(whole);
    newer[1] = 2;
    expect(() => decodeConfiguration(newer)).toThrow('version 2');
    expect(() => decodeConfiguration(encodeConfiguration(plain(['a', 'a'])))).toThrow('twice');
  });

  it('takes effect when it is appended, also on a follower, and is reverted by a truncation', () => {
    const bench = new Bench();
    bench.step('n2', append(1, [0, 0], [entry(1, 1), configured(2, 1, JOINT)]));
    expect(bench.core.status()).toMatchObject({
      configuration: JOINT,
      configurationIndex: 2,
      commitIndex: 0,
    });
    bench.step('n3', append(2, [1, 1], [entry(2, 2)]));
    expect(bench.core.status()).toMatchObject({ configuration: plain(THREE), configurationIndex: 0 });
  });

  it('is recovered after a restart', () => {
    const bench = new Bench();
    bench.step('n2', append(1, [0, 0], [entry(1, 1), configured(2, 1, JOINT), entry(3, 1)], 2));
    bench.restart();
    expect(bench.core.status()).toMatchObject({ configuration: JOINT, configurationIndex: 2 });
  });

  it('can be looked up for every index that a checkpoint can have', () => {
    const history = new ConfigurationHistory({ index: 3, configuration: plain(['a']) });
    for (const index of [5, 8, 9]) history.append(configured(index, 1, plain([`v${index}`])), 8);
    expect([8, 9, 100].map((index) => history.at(index).voters)).toEqual([['v8'], ['v9'], ['v9']]);
    history.cutFrom(9);
    expect(history.latest.voters).toEqual(['v8']);
  });

  it('is restored from a snapshot, and later configuration entries still apply', () => {
    const bench = new Bench({ terms: [1, 1, 1] });
    bench.step('n2', append(1, [3, 1], [configured(4, 1, JOINT)]));
    const carried = plain(['n1', 'n2', 'n9']);
    bench.core.restore(2, 1, carried);
    expect(bench.core.configurationAt(2)).toEqual(carried);
    expect(bench.core.status().configuration).toEqual(JOINT);
    bench.log.resetTo(9, 1);
    bench.core.restore(9, 1, carried);
    expect(bench.core.status()).toMatchObject({ configuration: carried, configurationIndex: 9 });
  });
});

describe('in joint consensus, both majorities', () => {
  const joint = new VoterSet(['a', 'b', 'c'], ['c', 'd', 'e']);
  const has = (ids: string) => (id: string) => ids.includes(id);

  it('are needed to win an election, and either can block it', () => {
    expect(['ab', 'de', 'abcd', 'bce', 'abde', 'acd'].filter((ids) => joint.hasMajority(has(ids)))).toEqual([
      'abcd',
      'bce',
      'abde',
      'acd',
    ]);
    expect(['a', 'ad', 'ab', 'de', 'ce'].filter((ids) => joint.canBlock(has(ids)))).toEqual([
      'ab',
      'de',
      'ce',
    ]);
  });

  it('are needed for an entry to be committed', () => {
    const reached = new Map([...'abcde'].map((id, i) => [id, 10 * (i + 1)]));
    expect(joint.committedIndex((id) => reached.get(id)!)).toBe(20);
    expect(new VoterSet(['c', 'd', 'e']).committedIndex((id) => reached.get(id)!)).toBe(40);
  });
});

describe('a membership change is rejected', () => {
  const change = (bench: Bench, voters: readonly string[], learners: readonly string[] = []) =>
    bench.core.changeMembers({ voters, learners }, bench.nowMs);
  const refused = (reason: string) => ({ accepted: false, reason });

  it('by a node that is not the leader', () => {
    expect(change(new Bench(), THREE)).toEqual(refused('not-leader'));
  });

  it('before the leader has committed an entry of its term', () => {
    const bench = new Bench();
    bench.lead();
    expect(change(bench, THREE, ['n4'])).toEqual(refused('term-not-committed'));
  });

  it('while another change is in progress', () => {
    const bench = leadingBench();
    expect(change(bench, THREE, ['n4'])).toEqual({ accepted: true, index: 2, term: 1 });
    expect(change(bench, THREE)).toEqual(refused('changing'));
    bench.take();
    bench.persist();
    bench.step('n2', accepted(1, 2));
    // Learners are in no majority: there is no joint phase.
    expect(change(bench, ['n1', 'n2'])).toEqual({ accepted: true, index: 3, term: 1 });
    bench.take();
    bench.persist();
    bench.step('n2', accepted(1, 3));
    expect(bench.core.status()).toMatchObject({ configuration: plain(['n1', 'n2']), configurationIndex: 4 });
    expect(change(bench, THREE)).toEqual(refused('changing'));
    bench.take();
    bench.persist();
    bench.step('n2', accepted(1, 4));
    expect(change(bench, ['n2', 'n1']).accepted).toBe(true);
  });

  it('during a leadership transfer', () => {
    const bench = leadingBench();
    bench.core.transferLeadership('n2', bench.nowMs);
    expect(change(bench, THREE, ['n4'])).toEqual(refused('transferring'));
  });

  it('if it has no voters, a duplicate member, or too many members', () => {
    const bench = leadingBench();
    expect(change(bench, [], THREE)).toEqual(refused('no-voters'));
    expect(change(bench, ['n1', 'n1'])).toEqual(refused('invalid-members'));
    expect(change(bench, THREE, ['n3'])).toEqual(refused('invalid-members'));
    expect(change(bench, THREE, [''])).toEqual(refused('invalid-members'));
    const many = Array.from({ length: LIMITS.maxReplicas + 1 }, (_, i) => `n${i + 1}`);
    expect(change(bench, many)).toEqual(refused('invalid-members'));
    expect(
      change(
        bench,
        THREE,
        many.map((id) => `${id}l`),
      ),
    ).toEqual(refused('invalid-members'));
  });

  it('if too few of the new voters are up to date to form a quorum', () => {
    const bench = leadingBench();
    expect(change(bench, ['n1', 'n4', 'n5'])).toEqual(refused('voters-behind'));
    expect(change(bench, ['n1', 'n2', 'n4']).accepted).toBe(true);
  });
});

describe('learners and non-members', () => {
  it('a learner does not campaign, but grants votes: it may be a voter by now (thesis 4.1)', () => {
    const bench = new Bench();
    const asLearner: Configuration = { voters: ['n2', 'n3'], outgoing: [], learners: ['n1'] };
    bench.step('n2', append(1, [0, 0], [configured(1, 1, asLearner)], 1));
    expect(bench.core.isMember).toBe(true);
    bench.elapse(500);
    expect(bench.core.status()).toMatchObject({ role: 'follower', term: 1 });
    expect(bench.core.isMember).toBe(false);
    expect(bench.answer('n3', voteRequest(2, 1, 1))).toMatchObject({ granted: true });
  });

  it('a node without a configuration follows the leader that adds it', () => {
    const bench = new Bench({ voters: [] });
    bench.elapse(500);
    expect(bench.core.status()).toMatchObject({ role: 'follower', term: 0 });
    const answer = bench.answer('n7', append(3, [0, 0], [configured(1, 3, plain(['n7', 'n1']))]));
    expect(answer).toMatchObject({ success: true, index: 1 });
    expect(bench.core.status()).toMatchObject({ leader: 'n7', configuration: plain(['n7', 'n1']) });
  });

  it('messages from a removed member are ignored, whatever their term', () => {
    const bench = leadingBench();
    const answers: RaftMessage[] = [
      { kind: 'append-response', term: 9, success: true, index: 1, hintIndex: 0, hintTerm: 0 },
      { kind: 'heartbeat-response', term: 9, readRound: 0 },
      { kind: 'pre-vote-response', term: 9, granted: false },
      { kind: 'read-index-request', term: 9, id: 1 },
      { kind: 'timeout-now', term: 9 },
      // It asks for votes while the leader is there.
      voteRequest(9, 100, 8),
    ];
    for (const message of answers) expect(bench.step('n9', message)).toEqual([]);
    expect(bench.core.status()).toMatchObject({ role: 'leader', term: 1 });
  });

  it('a leader reports the match index of each learner', () => {
    const bench = leadingBench();
    bench.core.changeMembers({ voters: THREE, learners: ['n4'] }, bench.nowMs);
    bench.take();
    expect(bench.core.status().matchIndexes.get('n4')).toBe(0);
    bench.step('n4', accepted(1, 2));
    expect(bench.core.status().matchIndexes.get('n4')).toBe(2);
  });

  it('leadership is not transferred to a member that is being removed', () => {
    const bench = leadingBench();
    bench.core.changeMembers({ voters: ['n1', 'n2'], learners: [] }, bench.nowMs);
    expect(bench.core.transferLeadership('n3', bench.nowMs)).toBe(false);
    expect(bench.core.transferLeadership('n2', bench.nowMs)).toBe(true);
  });
});

describe('a leader that leaves the group', () => {
  function leave(isReserve: (id: string) => boolean, responding: readonly string[]): string[] {
    const voters = ['n2', 'n3', 'n4'];
    const bench = leadingBench({ voters: ['n1', ...voters], options: { isReserve } });
    bench.core.changeMembers({ voters, learners: [] }, bench.nowMs);
    bench.take();
    bench.persist();
    for (const id of voters) if (!responding.includes(id)) bench.core.peerConnectionLost(id, bench.nowMs);
    const sent = responding.flatMap((id) => bench.step(id, accepted(1, 2)));
    return sent.filter(({ message }) => message.kind === 'timeout-now').map(({ to }) => to);
  }

  it('does not hand over to a log replica', () => {
    expect(leave((id) => id === 'n2', ['n2', 'n3'])).toEqual(['n3']);
  });

  it('ends the joint configuration itself if no member can take over', () => {
    const bench = leadingBench({ options: { isReserve: (id) => id !== 'n1' } });
    bench.core.changeMembers({ voters: ['n2', 'n3'], learners: [] }, bench.nowMs);
    bench.take();
    for (const id of ['n2', 'n3']) bench.step(id, accepted(1, 2));
    expect(bench.core.status().configuration).toEqual(plain(['n2', 'n3']));
  });
});

it('a new leader ends an inherited joint configuration only after it has committed an entry of its term', () => {
  const bench = new Bench();
  bench.step('n2', append(1, [0, 0], [configured(1, 1, JOINT)], 1));
  bench.lead();
  bench.elapse(10);
  expect(bench.core.status().configuration).toEqual(JOINT);
  bench.step('n2', accepted(2, 2));
  expect(bench.core.status().configuration.outgoing).toEqual([]);
});

it('a silent voter does not count as up to date for a membership change', () => {
  const bench = leadingBench();
  bench.nowMs += 100;
  bench.step('n2', accepted(1, 1));
  const outcome = bench.core.changeMembers({ voters: ['n1', 'n3'], learners: [] }, bench.nowMs);
  expect(outcome).toEqual({ accepted: false, reason: 'voters-behind' });
});

describe('a removed member', () => {
  it.each([
    [0, 'pre-vote-response'],
    [1, 'removed'],
  ])('is told of its removal only once that is committed (commit index %i)', (commitIndex, kind) => {
    const bench = new Bench();
    bench.step('n2', append(1, [0, 0], [configured(1, 1, plain(['n1', 'n2']))], commitIndex));
    expect(bench.answer('n3', preVoteRequest(2, 0, 0))?.kind).toBe(kind);
  });

  it('gets a pre-vote from a member that hears no leader, because its log may be needed', () => {
    expect(new Bench().answer('n9', preVoteRequest(1, 0, 0))).toMatchObject({ granted: true });
  });

  it('campaigns rarely, and is a member again when it hears a leader', () => {
    const bench = new Bench();
    bench.elapse(100);
    bench.step('n2', { kind: 'removed', term: 0 });
    expect([bench.core.isMember, listSent(bench.elapse(500), 'pre-vote-request')]).toEqual([false, []]);
    bench.step('n2', heartbeat(1));
    bench.step('n3', { kind: 'removed', term: 1 });
    expect([bench.core.isMember, bench.core.status().leader]).toEqual([true, 'n2']);
  });

  it.each([
    [0, 'pre-candidate'],
    [1, 'follower'],
  ])('campaigns only until its removal is committed (commit index %i)', (commitIndex, role) => {
    const bench = new Bench();
    bench.step('n2', append(1, [0, 0], [configured(1, 1, plain(['n2', 'n3']))], commitIndex));
    bench.elapse(100);
    expect(bench.core.status().role).toBe(role);
  });
});

describe('a member that has lost its state', () => {
  it('is told the members only by a log that has or has committed its first entry', () => {
    const bench = new Bench({ terms: [1, 1, 1], appliedIndex: 2 });
    const findIndex = (index: number, term: number) => bench.core.membersSince({ index, term })?.index;
    expect([findIndex(1, 1), findIndex(3, 1), findIndex(3, 2), findIndex(4, 1)]).toEqual([
      2,
      3,
      undefined,
      undefined,
    ]);
    bench.log.compact(2);
    expect(findIndex(1, 1)).toBe(2);
    expect(new Bench({ voters: [] }).core.membersSince({ index: 0, term: 0 })).toBeUndefined();
  });

  it('leaves the first election to others, and follows later changes in its log', () => {
    const bench = new Bench({ voters: [], terms: [1] });
    bench.elapse(500);
    bench.core.foundMembers({ index: 5, configuration: plain(THREE) });
    expect([bench.core.isVoter, listSent(bench.elapse(50), 'pre-vote-request')]).toEqual([true, []]);
    bench.step('n2', append(1, [1, 1], [configured(2, 1, JOINT)]));
    expect(bench.core.status().configuration).toEqual(JOINT);
  });
});

it('a checkpoint gets the configuration of its index, although two later ones are in the log', () => {
  const bench = new Bench();
  bench.step('n2', append(1, [0, 0], [configured(1, 1, JOINT), configured(2, 1, plain(JOINT.voters))]));
  expect([0, 1].map((index) => bench.core.configurationAt(index))).toEqual([plain(THREE), JOINT]);
});
