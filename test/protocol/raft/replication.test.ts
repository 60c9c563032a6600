/** What a leader sends to a follower that is slow, behind or away, and what a follower acknowledges. */
import { describe, expect, it } from 'vitest';
import { RaftLogView } from '../../../src/protocol/raft/log-view.js';
import { NumberQueue } from '../../../src/protocol/raft/number-queue.js';
import type { RaftEffects } from '../../../src/protocol/raft/types.js';
import {
  accepted,
  append,
  Bench,
  configured,
  entry,
  heartbeat,
  heartbeatResponse,
  leadingBench,
  listSent,
  plain,
  rejected,
} from './bench.js';
import { MemoryLog } from './memory-log.js';

const THREE = plain(['n1', 'n2', 'n3']);

/** Returns the indexes of the entries that these effects send to n2. */
function listAppended(...effects: RaftEffects[]): number[] {
  return listSent(effects, 'append-request').flatMap((message) =>
    message.to === 'n2' && 'entries' in message ? message.entries.map(({ index }) => index) : [],
  );
}

describe('a leader', () => {
  it('counts no acknowledgement from one of its earlier terms', () => {
    const bench = leadingBench({ voters: ['n1', 'n2', 'n3', 'n4', 'n5'] });
    for (const text of ['a', 'b']) bench.propose(text);
    bench.step('n2', accepted(1, 3));
    bench.step('n3', append(2, [1, 1], [entry(2, 2)]));
    bench.lead();
    bench.step('n2', accepted(1, 3));
    bench.step('n3', accepted(3, 3));
    expect(bench.core.status()).toMatchObject({ term: 3, lastIndex: 3, commitIndex: 1 });
  });

  it('survives the loss of a connection to another node, and a response after it has stepped down', () => {
    const bench = leadingBench();
    bench.core.peerConnectionLost('n9', bench.nowMs);
    bench.propose('a');
    bench.elapse(100);
    bench.step('n2', accepted(1, 2));
    expect(bench.core.status()).toMatchObject({ role: 'follower', term: 1, commitIndex: 1 });
  });

  it('keeps its durable index when an earlier sync is reported late', () => {
    const bench = leadingBench();
    bench.propose('a');
    bench.persist();
    bench.core.persisted(1, 1);
    bench.core.step('n2', accepted(1, 2), bench.nowMs);
    expect(bench.core.status().commitIndex).toBe(2);
  });

  it('hears a follower that only acknowledges appends', () => {
    const bench = leadingBench();
    for (let index = 2; index < 8; index++) {
      bench.propose('a');
      bench.elapse(40);
      bench.step('n2', accepted(1, index));
    }
    expect(bench.core.status()).toMatchObject({ role: 'leader', activePeers: new Set(['n2']) });
  });

  it('counts exactly the uncommitted bytes of its current term', () => {
    const bench = new Bench({ terms: [1, 1] });
    bench.lead();
    for (const text of ['a', 'bb', 'cccc']) bench.propose(text);
    const counts = [4, 5].map((index) => {
      bench.persist();
      bench.step('n2', accepted(2, index));
      return bench.core.uncommittedBytes;
    });
    bench.step('n3', heartbeat(3));
    bench.lead();
    for (const text of ['d', 'ee']) bench.propose(text);
    bench.persist();
    bench.step('n2', accepted(4, 8));
    expect([...counts, bench.core.uncommittedBytes]).toEqual([6, 4, 2]);
  });

  it('sends nothing before its first entry is durable, if it has elected itself', () => {
    const configuration = { index: 0, configuration: { voters: ['n1'], outgoing: [], learners: ['n2'] } };
    const bench = new Bench({ options: { configuration } });
    expect(bench.elapse(90).flatMap(({ messages }) => messages)).toEqual([]);
    bench.persist();
    expect(listAppended(bench.take())).toEqual([1]);
  });

  it('ignores a rejection that a later acknowledgement has overtaken', () => {
    const bench = leadingBench();
    bench.propose('a');
    bench.step('n2', accepted(1, 2));
    for (const index of [1, 2, 3]) expect(bench.step('n2', rejected(1, index, 0, 0))).toEqual([]);
    expect(bench.core.status().matchIndexes.get('n2')).toBe(2);
  });

  it('has its whole window again for a follower whose appends were lost', () => {
    const bench = leadingBench({ options: { maxInflightAppendBytes: 4 } });
    for (const text of ['aaaa', 'b']) bench.propose(text);
    bench.core.peerConnectionLost('n2', bench.nowMs);
    bench.elapse(20);
    bench.core.step('n2', accepted(1, 1), bench.nowMs);
    expect(listAppended(bench.take())).toEqual([2, 3]);
    bench.step('n2', accepted(1, 3));
    expect(listAppended(...['cc', 'dd', 'ee'].map((text) => bench.propose(text)))).toEqual([4, 5]);
  });

  it('probes a follower whose append is overdue, although it keeps sending later ones', () => {
    const bench = leadingBench();
    const effects = ['a', 'b'].flatMap((text) => [bench.propose(text), ...bench.elapse(10)]);
    expect(listSent(effects, 'append-request')).toContainEqual(
      expect.objectContaining({ to: 'n2', entries: [] }),
    );
  });

  it('sends one entry beyond maxAppendBytes at a time, and continues without a tick', () => {
    const bench = leadingBench({ options: { maxAppendBytes: 2 } });
    for (const text of ['aaa', 'bbb']) bench.core.propose(Buffer.from(text), bench.nowMs);
    expect([listAppended(bench.take()), listAppended(bench.take())]).toEqual([[2], [3]]);
  });
});

describe('a leader whose log begins after that of a follower', () => {
  function findLaggard(): Bench {
    const bench = new Bench({ terms: [1, 1, 1], appliedIndex: 3, options: { silentMs: () => 0 } });
    bench.log.compact(3);
    bench.lead();
    bench.core.step('n2', rejected(2, 3, 1, 1), bench.nowMs);
    expect(bench.take().snapshotsNeeded).toEqual(['n2']);
    return bench;
  }

  function countSnapshots(bench: Bench, durationMs: number): number {
    return bench.elapse(durationMs).flatMap(({ snapshotsNeeded }) => snapshotsNeeded).length;
  }

  it('asks for one snapshot at a time, also after a late response or a lost connection', () => {
    const bench = findLaggard();
    bench.core.step('n2', accepted(2, 1), bench.nowMs);
    bench.core.step('n2', rejected(2, 1, 0, 0), bench.nowMs);
    bench.core.peerConnectionLost('n2', bench.nowMs);
    expect(countSnapshots(bench, 90)).toBe(0);
  });

  it('repeats a failed snapshot only when the follower responds again', () => {
    const bench = findLaggard();
    bench.core.snapshotFinished('n2', undefined);
    expect(countSnapshots(bench, 300)).toBe(0);
    bench.step('n2', heartbeatResponse(2));
    expect(countSnapshots(bench, 50)).toBe(1);
  });

  it('does not hand over to that follower', () => {
    const { core, nowMs } = findLaggard();
    expect(core.transferLeadership('n2', nowMs)).toBe(false);
  });

  it('asks for a snapshot when it has dropped the entry that a probe would name', () => {
    const bench = leadingBench();
    for (const text of ['a', 'b']) bench.propose(text);
    bench.core.peerConnectionLost('n2', bench.nowMs);
    bench.log.compact(3);
    expect(countSnapshots(bench, 20)).toBe(1);
  });

  it('continues after the snapshot, and counts it only once the follower has acknowledged it', () => {
    const bench = findLaggard();
    bench.core.snapshotFinished('n2', 3);
    expect([listAppended(bench.take()), bench.core.status().matchIndexes.get('n2')]).toEqual([[4], 0]);
  });

  it('continues when the follower acknowledges the snapshot first, whatever its sender reports later', () => {
    const bench = findLaggard();
    bench.core.step('n2', accepted(2, 3), bench.nowMs);
    expect(listAppended(bench.take())).toEqual([4]);
    bench.core.snapshotFinished('n2', undefined);
    expect(listAppended(bench.propose('a'))).toEqual([5]);
  });

  it('ignores the end of a snapshot after it has stepped down', () => {
    const bench = findLaggard();
    bench.step('n3', heartbeat(3));
    bench.core.snapshotFinished('n2', 3);
    expect(bench.take().messages).toEqual([]);
  });
});

describe('a follower', () => {
  it.each([
    ['all', [1, 1], [entry(2, 2, 'new')], ['', 'new']],
    ['some', [2, 1], [entry(3, 2, 'new')], ['', 'a', 'new']],
    ['more than all', [0, 0], [entry(1, 2, 'new')], ['new']],
  ] as const)(
    'writes the right log if a new leader replaces %s of the entries that it has yet to write',
    (_, previous, entries, texts) => {
      const bench = new Bench({ terms: [1] });
      bench.core.step('n2', append(1, [1, 1], [entry(2, 1, 'a'), entry(3, 1, 'b')]), 0);
      bench.step('n3', append(2, previous, entries));
      expect(bench.log.entries(1, 9, 100).map(({ payload }) => payload.toString())).toEqual(texts);
    },
  );

  it('acknowledges a repeated append only after the sync that covers the first copy', () => {
    const bench = new Bench();
    for (let copy = 0; copy < 2; copy++) {
      bench.core.step('n2', append(1, [0, 0], [entry(1, 1)]), 0);
      expect(bench.take()).toMatchObject({
        messages: [],
        messagesAfterPersist: [{ message: accepted(1, 1) }],
      });
    }
  });

  it('ignores the append of an earlier term, although it continues the log', () => {
    const bench = new Bench({ terms: [1], hardState: { term: 2, votedFor: '' } });
    expect(bench.step('n2', append(1, [1, 1], [entry(2, 1)], 2))).toHaveLength(1);
    expect(bench.core.status()).toMatchObject({ leader: undefined, lastIndex: 1, commitIndex: 0 });
  });
});

describe('a follower that restores a snapshot', () => {
  it('answers only heartbeats and does not campaign, until it acknowledges its committed entries', () => {
    const bench = new Bench({ terms: [1, 1, 1] });
    bench.elapse(100);
    bench.core.setRestoring(true);
    bench.elapse(500);
    expect(bench.core.status().role).toBe('follower');
    expect(bench.step('n2', append(2, [3, 1], [entry(4, 2)]))).toEqual([]);
    expect(bench.answer('n2', heartbeat(2))).toEqual(heartbeatResponse(2));
    bench.core.restore(2, 1, THREE);
    expect(bench.take().messagesAfterPersist).toEqual([]);
    bench.core.setRestoring(false);
    expect(bench.take()).toMatchObject({ messages: [], messagesAfterPersist: [{ message: accepted(2, 2) }] });
  });

  it('keeps the entries after it committed, and hands each out once', () => {
    const bench = new Bench({ terms: [1, 1, 1] });
    expect(bench.core.planRestore(2, 1)).toBe('keep-log');
    bench.step('n2', append(1, [3, 1], [], 3));
    bench.core.restore(2, 1, THREE);
    expect([bench.core.status().commitIndex, bench.take().committed]).toEqual([3, []]);
  });

  it('drops the entries and the configuration that it had yet to write', () => {
    const bench = new Bench();
    bench.core.step('n2', append(1, [0, 0], [entry(1, 1), entry(2, 1), configured(3, 1, plain(['n2']))]), 0);
    bench.log.resetTo(2, 2);
    bench.core.restore(2, 2, THREE);
    expect(bench.take().entries).toEqual([]);
    expect([bench.core.status().configuration, bench.core.isVoter]).toEqual([THREE, true]);
  });

  it('ends its campaign if the snapshot has removed it', () => {
    const bench = new Bench();
    bench.elapse(100);
    bench.log.resetTo(5, 1);
    bench.core.restore(5, 1, plain(['n2', 'n3']));
    expect([bench.core.status().role, bench.core.isVoter]).toEqual(['follower', false]);
  });

  it('ignores it if it has applied as much, or leads by now', () => {
    expect(new Bench({ terms: [1], appliedIndex: 1 }).core.planRestore(1, 1)).toBe('ignore');
    expect(leadingBench().core.planRestore(9, 1)).toBe('ignore');
  });
});

describe('a follower whose committed entries a majority may have lost', () => {
  const start = () => new Bench({ terms: [1, 1, 1], appliedIndex: 3, options: { mayForget: true } });

  it.each([
    ['the previous entry', 0, append(2, [3, 2], [])],
    ['a new entry', 0, append(2, [2, 1], [entry(3, 2)])],
    ['an entry that it has dropped', 3, append(2, [2, 2], [])],
  ])('neither acknowledges nor campaigns once the leader contradicts %s', (_, compacted, message) => {
    const bench = start();
    bench.log.compact(compacted);
    expect([...bench.step('n2', message), ...bench.step('n2', append(2, [0, 0], []))]).toEqual([]);
    bench.elapse(500);
    expect([bench.core.isContradicted, bench.core.status().role]).toEqual([true, 'follower']);
  });

  it('is not contradicted by an append that begins among the entries that it has dropped', () => {
    const bench = start();
    bench.log.compact(3);
    expect(bench.answer('n2', append(2, [1, 1], [entry(2, 1)]))).toEqual(accepted(2, 2));
  });

  it.each([1, 2])('acknowledges in term %i only what the leader of that term has verified', (term) => {
    expect(start().answer('n2', append(term, [1, 1], []))).toEqual(accepted(term, 1));
  });

  it('gives them up for a snapshot that contradicts them', () => {
    const bench = new Bench({ terms: [1, 1, 1], options: { mayForget: true } });
    bench.step('n2', append(1, [3, 1], [], 3));
    bench.step('n3', heartbeat(2));
    bench.log.resetTo(2, 2);
    bench.core.restore(2, 2, THREE);
    bench.step('n3', append(2, [2, 2], [entry(3, 2, 'new')], 3));
    expect(bench.take().committed).toEqual([entry(3, 2, 'new')]);
  });
});

describe('the view of a log', () => {
  function view(): RaftLogView {
    const stable = new MemoryLog();
    stable.append([entry(1, 1, 'aaa'), entry(2, 1, 'bbb')]);
    const log = new RaftLogView(stable);
    for (const index of [3, 4]) log.append(entry(index, 1, 'c'));
    return log;
  }

  it('returns consecutive entries up to the limit of bytes, and at least one', () => {
    const log = view();
    const ranges = [
      [1, 5, 8],
      [1, 5, 7],
      [1, 5, 5],
      [1, 4, 9],
      [3, 5, 9],
      [3, 5, 1],
      [4, 5, 1],
      [3, 4, 9],
      [3, 5, 9],
      [3, 5, 0],
    ] as const;
    const found = ranges.map(([from, to, maxBytes]) =>
      log
        .entries(from, to, maxBytes)
        .map(({ index }) => index)
        .join(''),
    );
    expect(found).toEqual(['1234', '123', '1', '123', '34', '3', '4', '3', '34', '3']);
  });

  it.each([2, 4])('never returns the entry %i once it is replaced', (index) => {
    const log = view();
    log.entries(index, index + 1, 9);
    log.replaceFrom([entry(index, 2)], 0);
    expect([log.term(index), log.entries(index, index + 1, 9)]).toEqual([2, [entry(index, 2)]]);
    expect(log.entries(1, index + 1, 99).at(-1)).toEqual(entry(index, 2));
  });
});

it('a queue of numbers keeps its order when it compacts', () => {
  const queue = new NumberQueue();
  const numbers = Array.from({ length: 600 }, (_, number) => number);
  expect(queue.shift()).toBeUndefined();
  for (const number of numbers) queue.push(number);
  expect([numbers.map(() => queue.shift()), queue.size]).toEqual([numbers, 0]);
});
