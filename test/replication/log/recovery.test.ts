import { describe, expect, test } from 'vitest';
import { SimulatedDiskContents, SimulatedDiskStore } from '../../../sim/env/disk-store.js';
import { EngineHost } from '../../../src/engine/engine-host.js';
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
  const engines = new EngineHost({
    openDiskStore: () => new SimulatedDiskStore(contents, { clock: env.clock }),
    clock: env.clock,
  });
  const reopened = openLog(env.disk, env.clock, '/log', { syncStrategy: 'blocking' });
  const heads: string[] = [];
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
    });
  return { recover, heads, log: reopened.group(1) };
}

const failure = (code: string) => expect.objectContaining({ code });

describe('what a replica starts from', () => {
  test('is nothing on a new node', () => {
    const { recover, heads } = found({});
    expect(recover()).toMatchObject({ appliedIndex: 0, stateMissing: false, isNewcomer: false });
    expect(heads).toEqual([]);
  });

  test('is a state that is still to come on a node that is no first member', () => {
    expect(found({}).recover('n4')).toMatchObject({
      configuration: { index: 0, configuration: EMPTY_CONFIGURATION },
      stateMissing: true,
      isNewcomer: true,
    });
  });

  test('says who belonged to the group, unless the version that wrote it could not change that', () => {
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

  test('is the log alone before the first checkpoint', () => {
    expect(found({ last: 5 }).recover()).toMatchObject({ appliedIndex: 0, stateMissing: false });
  });

  test('is the state of the last checkpoint, with the log behind it', () => {
    const { recover, heads, log } = found({
      last: 9,
      compacted: 4,
      note: { appliedIndex: 6, appliedTerm: 2 },
    });
    expect(recover()).toMatchObject({ appliedIndex: 6, stateMissing: false });
    expect(heads).toEqual(['head']);
    expect([log.firstIndex(), log.lastIndex()]).toEqual([5, 9]);
  });

  test('may be a checkpoint that reflects just what the log has dropped', () => {
    expect(
      found({ last: 6, compacted: 6, note: { appliedIndex: 6, appliedTerm: 2 } }).recover(),
    ).toMatchObject({ appliedIndex: 6 });
  });

  test('is a snapshot that became durable before the log was taken on from it', () => {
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

  test('is no state, but the whole log, when the state was being replaced', () => {
    const { recover, heads, log } = found({
      last: 9,
      compacted: 4,
      note: { appliedIndex: 6, appliedTerm: 2, stateMissing: true },
    });
    expect(recover()).toMatchObject({ appliedIndex: 4, stateMissing: true });
    expect(heads).toEqual([]);
    expect([log.firstIndex(), log.lastIndex()]).toEqual([5, 9]);
  });

  test('is a log that was repaired while the state was being replaced, which may begin behind it', () => {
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

  test('is the log alone where the store is from before the node was admitted', () => {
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

  test('is nothing where an only member has left the group and stopped before its log was gone', () => {
    const note = { stateMissing: true, configuration: EMPTY_CONFIGURATION };
    for (const compacted of [0, 4]) {
      const { recover, log } = found({ last: 9, compacted, note, members: ['n1'] });
      expect(recover()).toMatchObject({ appliedIndex: 0, stateMissing: true });
      expect([log.firstIndex(), log.lastIndex()]).toEqual([1, 0]);
    }
  });

  test('may be still to come after a repair of the log: a member votes meanwhile, whether or not others keep the log alone', () => {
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
    'is still to come where it does not reach the log: the node votes when it has it',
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
