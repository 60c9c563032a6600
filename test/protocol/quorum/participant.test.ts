import { describe, expect, it } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import type { MutationPurpose, QuorumMessage } from '../../../src/protocol/quorum/types.js';
import { composeVersion } from '../../../src/protocol/time/hybrid-clock.js';
import { quorumBucket, StoreMachine } from '../../store/quorum-support.js';
import { testCaughtBugs } from '../../support/caught-bugs.js';
import { BenchCore, batchOf, mutation, mutationsOf, replicaSet, TIMING } from './bench-core.js';

function mutate(
  id: number,
  batch: ReturnType<typeof batchOf>,
  options: { readonly durable?: boolean; readonly purpose?: MutationPurpose } = {},
): QuorumMessage {
  return {
    kind: 'mutate',
    id,
    purpose: options.purpose ?? 'write',
    durable: options.durable ?? false,
    batch,
  };
}

describe('mutations of another coordinator', () => {
  it('are merged, journaled as they travelled, and acknowledged', () => {
    const bench = new BenchCore();
    const batch = batchOf(mutation('a', '1', 5), mutation('b', '2', 6));
    bench.step('n2', mutate(77, batch));
    expect([bench.value('a'), bench.value('b')]).toEqual(['1', '2']);
    const { journal, messages, persistId } = bench.take();
    expect(journal).toEqual([batch]);
    expect(messages).toEqual([{ to: 'n2', message: { kind: 'mutated', id: 77, notes: [] } }]);
    expect(persistId).toBe(0);
  });

  it('that are durable are acknowledged after the journal, also when they were known', () => {
    const bench = new BenchCore();
    const batch = batchOf(mutation('a', '1', 5));
    for (const id of [1, 2]) {
      bench.step('n2', mutate(id, batch, { durable: true }));
      const { journal, messages, messagesAfterPersist } = bench.take();
      expect(journal).toHaveLength(id === 1 ? 1 : 0);
      expect(messages).toEqual([]);
      expect(messagesAfterPersist).toMatchObject([{ to: 'n2', message: { kind: 'mutated', id } }]);
    }
  });

  it('are told of newer, replaced, refused and too early ones by position', () => {
    const bench = new BenchCore();
    bench.holds('newer', 'x', 100);
    bench.holds('lived', 'x', 1);
    const tooEarly = composeVersion(bench.wallMs + TIMING.maxClockDriftMs + 1, 0, 0);
    const batch = batchOf(
      mutation('fresh', '1', 5),
      mutation('newer', '1', 6),
      mutation('lived', '1', 7),
      mutation('early', '1', tooEarly),
    );
    bench.step('n2', mutate(1, batch));
    expect(bench.take().messages[0]!.message).toMatchObject({
      notes: [
        { position: 1, what: 'newer', version: 100 },
        { position: 2, what: 'lived', version: 0 },
        { position: 3, what: 'ahead', version: 0 },
      ],
    });
    bench.store.full = true;
    bench.step('n2', mutate(2, batchOf(mutation('another', '1', 8))));
    expect(bench.take().messages[0]!.message).toMatchObject({
      notes: [{ position: 0, what: 'refused', version: 0 }],
    });
  });

  it('with the version of a different stored record get the note `newer`, whichever record wins', () => {
    const kept = ['x', 'y'].map((first) => {
      const bench = new BenchCore();
      bench.holds('k', first, 7);
      const batch = batchOf(mutation('k', first === 'x' ? 'y' : 'x', 7));
      bench.step('n2', mutate(1, batch));
      expect(bench.take().messages[0]!.message).toMatchObject({
        notes: [{ position: 0, what: 'newer', version: 7 }],
      });
      // A repair carries a record that other replicas hold, so it does not get a new version.
      bench.step('n2', mutate(2, batch, { purpose: 'repair' }));
      return bench.value('k');
    });
    expect(kept[0]).toBe(kept[1]);
  });

  it('below a purge get the note `newer` with the purged version', () => {
    const bench = new BenchCore();
    bench.store.purgedThrough = 50;
    bench.step('n2', mutate(1, batchOf(mutation('k', 'v', 20))));
    expect(bench.take().messages[0]!.message).toMatchObject({
      notes: [{ position: 0, what: 'newer', version: 50 }],
    });
  });

  it('too far ahead are not taken, do not move the clock and are not in the journal', () => {
    const bench = new BenchCore();
    const tooEarly = composeVersion(bench.wallMs + TIMING.maxClockDriftMs + 1, 0, 0);
    const early = mutation('early', '1', tooEarly);
    const fine = mutation('fine', '1', bench.version());
    bench.step('n2', mutate(1, batchOf(early, fine, early)));
    expect(bench.take().journal.flatMap(mutationsOf)).toEqual([fine]);
    expect(bench.value('early')).toBeUndefined();
    bench.write('k', 'v', { replicas: replicaSet('n1'), w: 1 });
    expect(bench.store.readVersion(1, Buffer.from('k'))).toBeLessThan(tooEarly);
  });

  it('of which none is new are not journaled', () => {
    const bench = new BenchCore();
    bench.holds('k', 'x', 100);
    bench.step('n2', mutate(1, batchOf(mutation('k', 'y', 50))));
    expect(bench.take().journal).toEqual([]);
  });

  it('advance the local clock past their versions', () => {
    const bench = new BenchCore();
    const ahead = bench.version(700);
    bench.step('n2', mutate(1, batchOf(mutation('k', 'v', ahead))));
    bench.write('other', 'v', { replicas: replicaSet('n1'), w: 1 });
    expect(bench.store.readVersion(1, Buffer.from('other'))).toBeGreaterThan(ahead);
  });

  it.each(['repair', 'hint', 'anti-entropy'] as const)(
    'of purpose %s never replace something newer',
    (purpose) => {
      const bench = new BenchCore();
      bench.holds('k', 'new', 100);
      bench.step('n2', mutate(1, batchOf(mutation('k', 'old', 50)), { purpose }));
      expect(bench.value('k')).toBe('new');
    },
  );
});

describe('requests of another coordinator', () => {
  it.each([
    ['nothing held here', 'absent', 0, { what: 'none' }],
    ['nothing held here, something there', 'absent', 4, { what: 'none' }],
    ['the version alone', 'k', -1, { what: 'version', version: 9 }],
    ['the same version', 'k', 9, { what: 'same' }],
    ['an older version there', 'k', 5, { what: 'record', record: { version: 9, value: Buffer.from('v') } }],
    ['a newer version there', 'k', 12, { what: 'version', version: 9 }],
    ['no version there', 'k', 0, { what: 'record', record: { version: 9 } }],
  ])('are answered for %s', (_name, key, knownVersion, answer) => {
    const bench = new BenchCore();
    bench.holds('k', 'v', 9);
    bench.step('n2', {
      kind: 'read',
      id: 3,
      queries: [{ bucketId: 1, key: Buffer.from(key), knownVersion }],
    });
    expect(bench.take().messages).toMatchObject([
      { to: 'n2', message: { kind: 'records', id: 3, responses: [answer] } },
    ]);
  });

  it('get versions instead of records once the answer is large', () => {
    const bench = new BenchCore();
    const large = 'x'.repeat(LIMITS.maxQuorumResponseBytes / 2 + 1);
    for (const key of ['a', 'b', 'c']) bench.holds(key, large, 9);
    const queries = ['a', 'b', 'c'].map((key) => ({ bucketId: 1, key: Buffer.from(key), knownVersion: 0 }));
    bench.step('n2', { kind: 'read', id: 3, queries });
    const { message } = bench.take().messages[0]!;
    expect(message.kind === 'records' && message.responses.map(({ what }) => what)).toEqual([
      'record',
      'record',
      'version',
    ]);
  });

  it('cut short that way are asked again', () => {
    const bench = new BenchCore();
    const ends = bench.read('k', { replicas: replicaSet('n2', 'n3'), r: 1 });
    bench.take();
    bench.answer('n2', bench.readTo('n2'), { what: 'version', version: 9, expiresAtMs: 0 });
    bench.take();
    bench.answer('n2', bench.readTo('n2'), {
      what: 'record',
      record: { value: Buffer.from('v'), version: 9, expiresAtMs: 0 },
    });
    expect(ends).toMatchObject([{ record: { version: 9 } }]);
  });
});

describe('a node that is being filled after the loss of its disk', () => {
  it('takes mutations and answers no reads, until it is filled', () => {
    let isFilling = true;
    const bench = new BenchCore({ filling: { isFilling: () => isFilling } });
    bench.step('n2', mutate(1, batchOf(mutation('a', '1', 5)), { durable: true }));
    expect(bench.take().messagesAfterPersist).toMatchObject([{ message: { kind: 'mutated' } }]);
    const queries = ['a', 'b'].map((key) => ({ bucketId: 1, key: Buffer.from(key), knownVersion: 5 }));
    bench.step('n2', { kind: 'read', id: 2, queries });
    expect(bench.take().messages).toEqual([
      {
        to: 'n2',
        message: { kind: 'records', id: 2, responses: [{ what: 'filling' }, { what: 'filling' }] },
      },
    ]);
    isFilling = false;
    bench.step('n2', { kind: 'read', id: 3, queries });
    expect(bench.take().messages).toEqual([
      { to: 'n2', message: { kind: 'records', id: 3, responses: [{ what: 'same' }, { what: 'none' }] } },
    ]);
  });
});

it.each(['hint', 'repair'] as const)('a %s does not replace a newer record of the real store', (purpose) => {
  const machine = new StoreMachine();
  machine.store.openBucket(quorumBucket(1));
  const bench = new BenchCore({ store: machine.store });
  const [older, newer] = [bench.version(), bench.version()];
  bench.step('n2', mutate(1, batchOf(mutation('k', 'newer', newer)), { purpose }));
  bench.step('n3', mutate(1, batchOf(mutation('k', 'older', older)), { purpose }));
  expect(machine.value(1, 'k')).toBe('newer');
});

testCaughtBugs({
  'replicas-acknowledge-unsynced': 'are acknowledged after the journal',
  'drift-is-not-refused': 'refused and too early ones',
  'hints-overwrite': 'a hint does not replace',
  'read-repair-with-the-older': 'a repair does not replace',
});
