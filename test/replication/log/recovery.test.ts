import { describe, expect, test } from 'vitest';
import { SimulatedDiskContents, SimulatedDiskStore } from '../../../sim/env/disk-store.js';
import { EngineHost } from '../../../src/engine/engine-host.js';
import { LOST_NOTES_NOTE } from '../../../src/engine/repair/note-loss.js';
import { EMPTY_CONFIGURATION } from '../../../src/protocol/configuration-codec.js';
import { encodeGroupNote, type GroupNote, groupNoteName } from '../../../src/replication/group-note.js';
import { recoverGroup } from '../../../src/replication/log/replica/recovery.js';
import { openLog } from '../../../src/wal/write-ahead-log.js';
import { manualEnv } from '../../support/fakes/manual-env.js';

const MEMBERS = ['n1', 'n2', 'n3'];

/** What a node finds: a log of entries 1 to `last` (of term 2), cut up to `compacted`, and a note or none. */
function found(options: {
  last?: number;
  compacted?: number;
  note?: Partial<GroupNote>;
  members?: readonly string[];
  loggers?: readonly string[] | undefined;
  hasLostNotes?: boolean;
}) {
  const env = manualEnv('recovery');
  const log = openLog(env.disk, env.clock, '/log', { syncStrategy: 'blocking' });
  const entries = Array.from({ length: options.last ?? 0 }, (_, position) => ({
    index: position + 1,
    term: 2,
    payload: Buffer.from('x'),
  }));
  log.append(1, entries);
  if (options.compacted !== undefined) log.compact(1, options.compacted);
  log.commit(() => {});
  env.clock.run();
  void log.close();
  const contents = new SimulatedDiskContents();
  if (options.note !== undefined) {
    const note = {
      appliedIndex: 0,
      appliedTerm: 0,
      stateMissing: false,
      metadata: Buffer.from('head'),
      ...options.note,
    };
    contents.notes.set(groupNoteName(1), encodeGroupNote(note));
  }
  if (options.hasLostNotes === true) contents.notes.set(LOST_NOTES_NOTE, Buffer.from('1'));
  const engines = new EngineHost({
    openDiskStore: () => new SimulatedDiskStore(contents, { clock: env.clock }),
    clock: env.clock,
  });
  const reopened = openLog(env.disk, env.clock, '/log', { syncStrategy: 'blocking' });
  const heads: string[] = [];
  const interrupted: string[] = [];
  const recover = (self = 'n1') =>
    recoverGroup({
      self,
      engines,
      log: reopened,
      group: 1,
      logNumber: 1,
      founders: options.members ?? MEMBERS,
      members: options.members ?? MEMBERS,
      wanted: [...(options.members ?? MEMBERS), ...(options.loggers ?? [])],
      restoreMetadata: (head) => heads.push(head.toString()),
      restoreInterrupted: (metadata) => interrupted.push(metadata.toString()),
    });
  return { recover, heads, interrupted, log: reopened.group(1) };
}

const failure = (code: string) => expect.objectContaining({ code });

describe('a starting replica', () => {
  test('is empty on a new node', () => {
    const { recover, heads } = found({});
    expect(recover()).toMatchObject({ appliedIndex: 0, stateMissing: false, isNewcomer: false });
    expect(heads).toEqual([]);
  });

  test('waits for a snapshot if it is not an initial member', () => {
    expect(found({}).recover('n4')).toMatchObject({
      configuration: { index: 0, configuration: EMPTY_CONFIGURATION },
      stateMissing: true,
      isNewcomer: true,
    });
  });

  test('recovers its configuration from the checkpoint, unless an old version wrote it', () => {
    const configuration = { voters: ['n1', 'n4'], outgoing: [], learners: ['n5'] };
    const note = { appliedIndex: 3, appliedTerm: 2, configuration };
    const recorded = { index: 3, configuration };
    expect(found({ last: 5, note }).recover()).toMatchObject({ appliedIndex: 3, configuration: recorded });
    expect(found({ last: 5, compacted: 1, note: { ...note, stateMissing: true } }).recover()).toMatchObject({
      appliedIndex: 1,
      configuration: recorded,
    });
    const { configuration: _, ...old } = note;
    expect(found({ last: 5, note: old }).recover().configuration).toBeUndefined();
  });

  test('replays only the log before its first checkpoint', () => {
    expect(found({ last: 5 }).recover()).toMatchObject({ appliedIndex: 0, stateMissing: false });
  });

  test('loads the last checkpoint, and keeps the log after it', () => {
    const { recover, heads, log } = found({
      last: 9,
      compacted: 4,
      note: { appliedIndex: 6, appliedTerm: 2 },
    });
    expect(recover()).toMatchObject({ appliedIndex: 6, stateMissing: false });
    expect(heads).toEqual(['head']);
    expect([log.firstIndex(), log.lastIndex()]).toEqual([5, 9]);
  });

  test('accepts a checkpoint at exactly the compacted index', () => {
    expect(
      found({ last: 6, compacted: 6, note: { appliedIndex: 6, appliedTerm: 2 } }).recover(),
    ).toMatchObject({ appliedIndex: 6 });
  });

  test('resets its log to a snapshot that became durable just before a crash', () => {
    for (const note of [
      { appliedIndex: 20, appliedTerm: 3 },
      { appliedIndex: 5, appliedTerm: 3 },
    ]) {
      const { recover, log } = found({ last: 9, compacted: 2, note });
      expect(recover()).toMatchObject({ appliedIndex: note.appliedIndex, stateMissing: false });
      expect([log.firstIndex(), log.lastIndex()]).toEqual([note.appliedIndex + 1, note.appliedIndex]);
      expect(log.term(note.appliedIndex)).toBe(3);
    }
  });

  test('has no state but keeps its log if it crashed while installing a snapshot', () => {
    const { recover, heads, log } = found({
      last: 9,
      compacted: 4,
      note: { appliedIndex: 6, appliedTerm: 2, stateMissing: true },
    });
    expect(recover()).toMatchObject({ appliedIndex: 4, stateMissing: true });
    expect(heads).toEqual([]);
    expect([log.firstIndex(), log.lastIndex()]).toEqual([5, 9]);
  });

  test('accepts a repaired log that starts after a state that was being replaced', () => {
    const configuration = { voters: MEMBERS, outgoing: [], learners: [] };
    const note = { appliedIndex: 3, appliedTerm: 2, stateMissing: true, configuration };
    const start = { appliedIndex: 4, stateMissing: true };
    expect(found({ last: 9, compacted: 4, note }).recover()).toMatchObject({
      ...start,
      configuration: { index: 4, configuration },
    });
    // Members may have changed in between.
    const changed = { ...note, configuration: { ...configuration, learners: ['n4'] } };
    expect(found({ last: 9, compacted: 4, note: changed }).recover()).toMatchObject({
      ...start,
      configuration: { index: 4, configuration: { voters: [], outgoing: [], learners: ['n1'] } },
    });
  });

  test('keeps only the log if its store predates its admission to the group', () => {
    const note = { stateMissing: true, configuration: EMPTY_CONFIGURATION };
    for (const compacted of [0, 4])
      for (const stored of [{}, { note }, { note: { ...note, snapshotIndex: 0 } }]) {
        const { recover, log } = found({ last: 9, compacted, ...stored });
        expect(recover('n4')).toMatchObject({
          appliedIndex: compacted,
          stateMissing: true,
          configuration: { configuration: { voters: [], learners: ['n4'] } },
        });
        expect([log.firstIndex(), log.lastIndex()]).toEqual([compacted + 1, 9]);
      }
  });

  test('is empty if it was the only member, left the group, and crashed before deleting its log', () => {
    const note = { stateMissing: true, configuration: EMPTY_CONFIGURATION };
    for (const compacted of [0, 4]) {
      const { recover, log } = found({ last: 9, compacted, note, members: ['n1'] });
      expect(recover()).toMatchObject({ appliedIndex: 0, stateMissing: true });
      expect([log.firstIndex(), log.lastIndex()]).toEqual([1, 0]);
    }
  });

  test('stays a voter while it waits for a snapshot after a log repair, with or without log replicas', () => {
    const voters = ['n1', 'n2', 'l1'];
    const configuration = { voters, outgoing: [], learners: [] };
    const note = { appliedIndex: 3, appliedTerm: 2, configuration };
    for (const [members, loggers] of [
      [voters, undefined],
      [['n1', 'n2'], ['l1']],
    ] as const)
      expect(found({ last: 9, compacted: 4, note, members, loggers }).recover()).toMatchObject({
        stateMissing: true,
        configuration: { index: 4, configuration },
      });
  });

  test.each([undefined, { appliedIndex: 3, appliedTerm: 2 }])(
    'is a learner until it gets a snapshot if its checkpoint is older than its log',
    (note) => {
      const damaged = { last: 9, compacted: 4, ...(note === undefined ? {} : { note }) };
      const { recover, log } = found(damaged);
      const configuration = { voters: [], outgoing: [], learners: ['n1'] };
      expect(recover()).toMatchObject({
        appliedIndex: 4,
        stateMissing: true,
        configuration: { index: 4, configuration },
      });
      expect([log.firstIndex(), log.lastIndex()]).toEqual([5, 9]);
      // No other member has it.
      expect(found({ ...damaged, members: ['n1'] }).recover).toThrow(failure('CHECKPOINT_DAMAGED'));
    },
  );
});

describe('a replica whose store is not whole', () => {
  const configuration = { voters: MEMBERS, outgoing: [], learners: [] };
  const note = { appliedIndex: 3, appliedTerm: 2, configuration };

  test('does not replay its log over the records of a store that has lost its notes', () => {
    expect(found({ last: 5, hasLostNotes: true }).recover()).toMatchObject({ stateMissing: true });
  });

  test.each([
    ['older than its log', {}, { index: 3, term: 2 }],
    ['being replaced', { stateMissing: true }, undefined],
  ])('keeps the metadata of a state that is %s, but does not serve it', (_, changes, oldState) => {
    const { recover, interrupted } = found({ last: 9, compacted: 4, note: { ...note, ...changes } });
    const start = recover();
    expect([start.stateMissing, start.oldState, interrupted]).toEqual([true, oldState, ['head']]);
  });

  test.each([[['n1', 'n2']], [['n1', 'n2', 'n4']]])(
    'does not vote if the voters %j of its old state differ from the map',
    (voters) => {
      const old = { ...note, configuration: { ...configuration, voters } };
      expect(
        found({ last: 9, compacted: 4, note: old }).recover().configuration?.configuration.voters,
      ).toEqual([]);
    },
  );

  test('fails if it is the only member and its state is older than its log', () => {
    const old = { ...note, configuration: { ...configuration, voters: ['n1'] } };
    expect(found({ last: 9, compacted: 4, note: old, members: ['n1'] }).recover).toThrow(
      failure('CHECKPOINT_DAMAGED'),
    );
  });

  test.each([
    ['continues the log', 6, 2, [5, 9], true],
    ['is at the start of the log', 4, 2, [5, 9], true],
    ['contradicts the log', 6, 3, [7, 6], true],
    ['is before a log of an earlier term', 3, 3, [4, 3], true],
    ['is before a log of its own term', 3, 2, [5, 9], false],
  ])('recovers a decided snapshot that %s', (_, appliedIndex, appliedTerm, range, isReplayed) => {
    const spool = { name: 'spool', entriesPosition: 0, sizeBytes: 0, lastIndex: appliedIndex };
    const decided = {
      snapshotIndex: appliedIndex,
      appliedIndex,
      appliedTerm,
      configuration,
      stateMissing: true,
      spool,
    };
    const { recover, heads, log } = found({ last: 9, compacted: 4, note: decided });
    const start = recover();
    expect([start.stateMissing, log.firstIndex(), log.lastIndex()]).toEqual([true, ...range]);
    expect([start.spool, start.appliedIndex, heads]).toEqual(
      isReplayed ? [spool, appliedIndex, ['head']] : [undefined, 4, []],
    );
  });
});

test('a replica serves a state that is exactly as new as the start of its log', () => {
  const note = { appliedIndex: 6, appliedTerm: 2 };
  const { recover, log } = found({ last: 9, compacted: 6, note });
  expect([recover().stateMissing, log.lastIndex()]).toEqual([false, 9]);
});
