import { describe, expect, onTestFinished, test } from 'vitest';
import { changeLimits } from '../../../sim/limits.js';
import { DecodeError } from '../../../src/base/encoding/bytes.js';
import { encodeGroupNote, groupNoteName } from '../../../src/replication/group-note.js';
import { Journal } from '../../../src/replication/quorum/journal.js';
import { openLog } from '../../../src/wal/write-ahead-log.js';
import { manualEnv } from '../../support/fakes/manual-env.js';

/** One disk; `open` is a process on it, which ends when the next one opens. */
class Machine {
  readonly env = manualEnv('journal');
  readonly heads: string[] = [];
  #log: ReturnType<typeof openLog> | undefined;
  note: Buffer | undefined;
  waitingBytes = 0;

  open(): Journal {
    void this.#log?.close();
    this.#log = openLog(this.env.disk, this.env.clock, '/log', { syncStrategy: 'blocking' });
    return new Journal({
      log: this.#log,
      note: (name) => (name === groupNoteName(0xffff) ? this.note : undefined),
      encodeMetadata: () => Buffer.from('head'),
      restoreMetadata: (head) => this.heads.push(head.toString()),
      waitingBytes: () => this.waitingBytes,
    });
  }

  sync(): void {
    this.#log!.commit(() => {});
    this.env.clock.run();
  }

  checkpoint(journal: Journal): void {
    const note = journal.note();
    this.note = encodeGroupNote(note);
    this.#log!.compact(journal.logNumber, journal.checkpointed(note));
  }
}

function replayed(journal: Journal): string[] {
  const found: string[] = [];
  journal.replay({
    mutations: (bytes) => found.push(`mutations ${bytes.toString()}`),
    hints: (bytes) => found.push(`hints ${bytes.toString()}`),
    removals: (bytes) => found.push(`removals ${bytes.toString()}`),
    renewal: (bytes) => found.push(`renewal ${bytes.toString()}`),
  });
  return found;
}

describe('the journal of eventual buckets', () => {
  test('replays its entries in order after a restart', () => {
    const machine = new Machine();
    const journal = machine.open();
    expect(replayed(journal)).toEqual([]);
    journal.appendMutations(Buffer.from('\x00a'));
    journal.appendHints(Buffer.from('b'));
    journal.appendMutations(Buffer.from('\x02c'));
    journal.appendRemovals(Buffer.from('d'));
    journal.appendRenewal(Buffer.from('e'));
    machine.sync();
    const again = machine.open();
    expect(replayed(again)).toEqual([
      'mutations \x00a',
      'hints b',
      'mutations \x02c',
      'removals d',
      'renewal e',
    ]);
    expect(again.lastIndex).toBe(5);
    again.appendHints(Buffer.from('d'));
    machine.sync();
    expect(replayed(machine.open())).toHaveLength(6);
  });

  test('replays from the last checkpoint, and restores its metadata', () => {
    const machine = new Machine();
    const journal = machine.open();
    journal.appendMutations(Buffer.from('\x00a'));
    machine.checkpoint(journal);
    journal.appendMutations(Buffer.from('\x00b'));
    machine.sync();
    expect(replayed(machine.open())).toEqual(['mutations \x00b']);
    expect(machine.heads).toEqual(['head']);
  });

  test('continues after a checkpoint whose last entries never reached the disk', () => {
    const machine = new Machine();
    const journal = machine.open();
    journal.appendMutations(Buffer.from('\x00a'));
    machine.sync();
    const { note } = machine;
    journal.appendMutations(Buffer.from('\x00b'));
    machine.note = encodeGroupNote({ ...journal.note(), appliedIndex: 5 });
    expect(note).toBeUndefined();
    const again = machine.open();
    expect(replayed(again)).toEqual([]);
    again.appendMutations(Buffer.from('\x00c'));
    expect(again.lastIndex).toBe(6);
    machine.sync();
    expect(replayed(machine.open())).toEqual(['mutations \x00c']);
  });

  test('fails with CHECKPOINT_DAMAGED if the checkpoint is older than its first entry', () => {
    const machine = new Machine();
    const journal = machine.open();
    for (const name of ['a', 'b']) {
      journal.appendMutations(Buffer.from(`\x00${name}`));
      machine.sync();
    }
    machine.checkpoint(journal);
    machine.sync();
    machine.note = undefined;
    expect(() => machine.open()).toThrow(expect.objectContaining({ code: 'CHECKPOINT_DAMAGED' }));
  });

  test('names the unreadable entry in LOG_DAMAGED', () => {
    const machine = new Machine();
    const journal = machine.open();
    journal.appendMutations(Buffer.from('\x00a'));
    journal.appendMutations(Buffer.from('\x00b'));
    machine.sync();
    const again = machine.open();
    const failing = () =>
      again.replay({
        mutations: (bytes) => {
          if (bytes.toString() === '\x00b') throw new DecodeError('no mutation');
        },
        hints: () => {},
        removals: () => {},
        renewal: () => {},
      });
    expect(failing).toThrow(
      expect.objectContaining({ code: 'LOG_DAMAGED', message: expect.stringContaining('entry 2') }),
    );
  });

  test('rejects a mutation batch that starts with the marker of hints', () => {
    const journal = new Machine().open();
    expect(() => journal.appendMutations(Buffer.from([0xff, 1]))).toThrow();
  });

  test('is due for a checkpoint after a minute, and sooner if it is long or much data is unwritten', () => {
    const machine = new Machine();
    const journal = machine.open();
    expect(journal.isDue(1000)).toBe(false);
    expect(journal.isDue(1000 + 60_000)).toBe(true);
    machine.checkpoint(journal);
    expect(journal.isDue(62_000)).toBe(false);
    journal.writeBackSoon();
    expect(journal.isDue(62_000)).toBe(true);
    machine.checkpoint(journal);
    machine.waitingBytes = 64 * 1024 * 1024;
    expect(journal.isDue(63_000)).toBe(true);
    machine.waitingBytes = 0;
    expect(journal.isDue(63_000)).toBe(false);
    expect(journal.isDue(62_000 + 60_000)).toBe(true);
  });

  test('counts replayed entries as unwritten, so that frequent restarts do not grow it without bound', () => {
    onTestFinished(changeLimits({ journalWriteBackBytes: 256 * 1024 }));
    const machine = new Machine();
    const journal = machine.open();
    for (let i = 0; i < 256; i++) journal.appendMutations(Buffer.alloc(1024, 1));
    machine.sync();
    const again = machine.open();
    again.replay({ mutations: () => {}, hints: () => {}, removals: () => {}, renewal: () => {} });
    expect(again.lastIndex).toBe(256);
    expect(again.isDue(1000)).toBe(true);
  });
});
