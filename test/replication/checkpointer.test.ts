import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { SimulatedDiskContents, SimulatedDiskStore } from '../../sim/env/disk-store.js';
import { changeLimits } from '../../sim/limits.js';
import { getKeyMapping } from '../../src/base/key-mapping.js';
import { LIMITS } from '../../src/base/limits.js';
import { formatTableName } from '../../src/engine/disk/table-names.js';
import { EngineHost } from '../../src/engine/engine-host.js';
import { TreePages } from '../../src/engine/key-order/page-cache.js';
import type { DiskStore, WriteThrottle } from '../../src/engine/types.js';
import { Checkpointer } from '../../src/replication/checkpointer.js';
import {
  decodeGroupNote,
  encodeGroupNote,
  type GroupNote,
  groupNoteName,
} from '../../src/replication/group-note.js';
import type { WriteAheadLog } from '../../src/wal/types.js';
import { openLog } from '../../src/wal/write-ahead-log.js';
import { writeOf } from '../engine/support/disk-writes.js';
import { manualEnv } from '../support/fakes/manual-env.js';
import { bucketOf } from '../support/nodes/test-machine.js';
import { entry, LogHarness } from '../wal/log-harness.js';

const INTERVAL_MS = 1000;
const COMMIT_MS = 50;

/** A checkpointer over one replica of group 1, whose applied index a test moves on. */
class Fixture {
  readonly env = manualEnv('checkpoints');
  readonly contents = new SimulatedDiskContents();
  readonly store = new SimulatedDiskStore(this.contents, {
    clock: this.env.clock,
    commitLatencyMs: () => COMMIT_MS,
  });
  readonly engines = new EngineHost({ openDiskStore: () => this.store, clock: this.env.clock });
  readonly log: WriteAheadLog;
  readonly engine = this.engines.open(bucketOf(0));
  readonly merged = this.engines.open({ id: 1, name: 'merged', engine: 'memory', mergesRecords: true });
  mergedAreDue = true;
  appliedIndex = 0;
  compactTo = 0;
  readonly durable: number[] = [];
  timesLetIn = 0;
  done = 0;
  readonly failures: Error[] = [];
  readonly checkpointer: Checkpointer;

  constructor(phase = 0, log?: WriteAheadLog, mirror?: { limit: () => number }) {
    this.log = log ?? openLog(this.env.disk, this.env.clock, '/log', { syncStrategy: 'blocking' });
    this.checkpointer = new Checkpointer({
      clock: this.env.clock,
      engines: this.engines,
      log: this.log,
      intervalMs: INTERVAL_MS,
      phase,
      mirror: mirror && { ...mirror, requestCopy: (onEnded) => onEnded() },
      onFailure: (error) => this.failures.push(error),
    });
    this.checkpointer.include({
      checkpointed: () => [
        {
          logNumber: 1,
          note: (): GroupNote => ({
            appliedIndex: this.appliedIndex,
            appliedTerm: 1,
            stateMissing: false,
            metadata: Buffer.from('head'),
          }),
          checkpointed: (note) => {
            this.durable.push(note.appliedIndex);
            return this.compactTo;
          },
        },
        {
          logNumber: 2,
          isDue: () => this.mergedAreDue,
          note: (): GroupNote => ({
            appliedIndex: this.appliedIndex,
            appliedTerm: 1,
            stateMissing: false,
            metadata: Buffer.alloc(0),
          }),
          checkpointed: () => 0,
        },
      ],
      onMemoryFreed: () => {
        this.timesLetIn++;
      },
      checkpointDone: () => {
        this.done++;
      },
    });
  }

  pass(ms: number): void {
    for (let left = ms; left > 0; left -= 10) {
      this.env.clock.advance(Math.min(10, left));
      this.env.clock.run();
      this.checkpointer.tick(this.env.clock.nowMs);
    }
  }

  /** Begins the second checkpoint, with a write of this size; it does not end. */
  beginSecond(bytes: number): WriteThrottle | undefined {
    let pace: WriteThrottle | undefined;
    this.write(10);
    this.pass(INTERVAL_MS + COMMIT_MS);
    this.store.commit = (batch) => {
      pace = batch.throttle;
    };
    this.write(bytes);
    this.pass(INTERVAL_MS - COMMIT_MS);
    return pace;
  }

  write(bytes: number): void {
    this.engine.put(0, Buffer.from(`key-${this.appliedIndex}`), Buffer.alloc(bytes), ++this.appliedIndex, 0);
  }
}

describe('checkpoints', () => {
  test('run at the configured interval, and store the state as of their start', () => {
    const fixture = new Fixture();
    fixture.write(10);
    fixture.pass(INTERVAL_MS - 10);
    expect(fixture.durable).toEqual([]);
    fixture.pass(10);
    fixture.write(10);
    fixture.pass(COMMIT_MS);
    expect(fixture.durable).toEqual([1]);
    expect(decodeGroupNote(1, fixture.contents.notes.get(groupNoteName(1))!).appliedIndex).toBe(1);
    expect(fixture.contents.tables.get('0')?.find(0, Buffer.from('key-1'))).toBe(0);
    fixture.pass(INTERVAL_MS);
    expect(fixture.durable).toEqual([1, 2]);
    expect(fixture.done).toBe(2);
  });

  test('begin at different times on nodes that started together', () => {
    const fixtures = [0, 0.5].map((phase) => new Fixture(phase));
    for (const fixture of fixtures) fixture.pass(INTERVAL_MS - 20);
    expect(fixtures.map(({ checkpointer }) => checkpointer.isRunning)).toEqual([false, true]);
  });

  test('have no dirty pages of the key order left to write when they begin', () => {
    const fixture = new Fixture();
    const bucket = { id: 2, name: 'ordered', engine: 'lmdb', slot: 5 } as const;
    const engine = fixture.engines.open(bucket);
    for (let index = 0; index < 5000; index++) {
      const key = Buffer.from(`key-${index}`);
      engine.put(getKeyMapping(bucket).computeKeyHash(key), key, key, 1, 0);
    }
    const written = vi.spyOn(TreePages.prototype, 'writeRecord');
    try {
      fixture.pass(INTERVAL_MS / 2);
      expect(written).not.toHaveBeenCalled();
      fixture.pass(INTERVAL_MS / 2 - 10);
      expect(written.mock.calls.length).toBeGreaterThan(10);
      written.mockClear();
      fixture.pass(10);
      expect([fixture.checkpointer.isRunning, written.mock.calls]).toEqual([true, []]);
    } finally {
      written.mockRestore();
    }
  });

  test('skip the records and journal metadata of eventual buckets until these are due', () => {
    const fixture = new Fixture();
    const noted = (): number => {
      const bytes = fixture.contents.notes.get(groupNoteName(2));
      return bytes === undefined ? 0 : decodeGroupNote(2, bytes).appliedIndex;
    };
    const key = Buffer.from('key');
    const isOnDisk = (): boolean => (fixture.contents.tables.get('1')?.find(0, key) ?? 0) !== 0;
    const merge = (): void => {
      fixture.write(10);
      fixture.merged.merge(0, key, Buffer.from('value'), fixture.appliedIndex, 0);
    };
    merge();
    fixture.mergedAreDue = false;
    fixture.pass(INTERVAL_MS + COMMIT_MS);
    expect(fixture.durable).toEqual([1]);
    expect([noted(), isOnDisk()]).toEqual([0, false]);
    merge();
    fixture.mergedAreDue = true;
    fixture.pass(INTERVAL_MS + COMMIT_MS);
    expect(fixture.durable).toEqual([1, 2]);
    expect([noted(), isOnDisk()]).toEqual([2, true]);
  });

  test('start early when the unwritten data reaches maxLedgerBytes', () => {
    onTestFinished(changeLimits({ maxLedgerBytes: 4000 }));
    const fixture = new Fixture();
    expect(fixture.checkpointer.mayApply()).toBe(true);
    fixture.write(100_000);
    expect(fixture.checkpointer.mayApply()).toBe(false);
    fixture.pass(10 + COMMIT_MS);
    expect(fixture.durable).toEqual([1]);
  });

  test('start early when the log has grown by checkpointLogBytes', () => {
    onTestFinished(changeLimits({ checkpointLogBytes: 5000 }));
    const fixture = new Fixture();
    const append = (index: number): void => {
      fixture.log.append(1, [{ index, term: 1, payload: Buffer.alloc(4000) }]);
      fixture.log.commit(() => {});
      fixture.pass(10 + COMMIT_MS);
    };
    append(1);
    expect(fixture.durable).toEqual([]);
    append(2);
    expect(fixture.durable).toEqual([0]);
    append(3);
    expect(fixture.durable).toEqual([0]);
  });

  test('start early when applying entries has taken checkpointApplyMs', () => {
    const fixture = new Fixture();
    fixture.write(10);
    fixture.checkpointer.noteApplied(LIMITS.checkpointApplyMs - 1);
    fixture.pass(10 + COMMIT_MS);
    expect(fixture.durable).toEqual([]);
    fixture.checkpointer.noteApplied(1);
    fixture.pass(3 * COMMIT_MS);
    expect(fixture.durable).toEqual([1]);
  });

  test('start at a lower log size the first time only', () => {
    onTestFinished(changeLimits({ firstCheckpointLogBytes: 5000 }));
    const fixture = new Fixture();
    for (let index = 1; index <= 9; index++) {
      fixture.log.append(1, [{ index, term: 1, payload: Buffer.alloc(1000) }]);
      fixture.log.commit(() => {});
      fixture.pass(10 + COMMIT_MS);
      expect(fixture.durable).toEqual(index < 5 ? [] : [0]);
    }
  });

  test('are throttled to half the interval, until a caller waits for this or the next one', () => {
    const fixture = new Fixture();
    const shares: number[][] = [];
    const commit = fixture.store.commit.bind(fixture.store);
    fixture.store.commit = (batch, onDurable) => {
      const own: number[] = [];
      shares.push(own);
      const look = (): void => {
        own.push(batch.throttle?.dueShare() ?? Number.NaN);
        if (own.length < 3) fixture.env.clock.setTimer(INTERVAL_MS / 100, look);
      };
      look();
      commit(batch, onDurable);
    };
    fixture.write(10);
    fixture.pass(INTERVAL_MS + COMMIT_MS);
    fixture.write(10);
    fixture.pass(INTERVAL_MS - COMMIT_MS);
    fixture.pass(INTERVAL_MS / 100);
    fixture.checkpointer.request(() => {});
    fixture.pass(2 * COMMIT_MS);
    // The first one is small, and does not wait.
    expect(shares).toEqual([
      [1, 1, 1],
      [0, 0.02, 1],
      [1, 1, 1],
    ]);
  });

  test('speed up as new writes accumulate in memory or in the log', () => {
    const fixture = new Fixture();
    const pace = fixture.beginSecond(10);
    for (const [at, bound] of (['maxLedgerBytes', 'checkpointLogBytes'] as const).entries()) {
      expect(pace?.dueShare()).toBeLessThan(0.1);
      fixture.write(1000);
      fixture.log.append(1, [{ index: at + 1, term: 1, payload: Buffer.alloc(1000) }]);
      fixture.log.commit(() => {});
      fixture.env.clock.run();
      const restore = changeLimits({ [bound]: 1000 });
      expect(pace?.dueShare(), bound).toBeGreaterThan(1);
      restore();
    }
  });

  test('that are late admit writes at the rate at which they write back', () => {
    onTestFinished(changeLimits({ maxLedgerBytes: 400_000 }));
    const fixture = new Fixture();
    let pace: WriteThrottle | undefined;
    let end: (error: Error | undefined) => void = () => {};
    fixture.store.commit = (batch, onDurable) => {
      pace = batch.throttle;
      end = onDurable;
    };
    /** Writes of 10 kB until they have to wait. */
    const writeAll = (): number => {
      let writes = 0;
      for (; fixture.checkpointer.mayApplyNext(); writes++) fixture.write(10_000);
      return writes;
    };
    for (let writes = 0; writes < 10; writes++) fixture.write(10_000);
    fixture.checkpointer.request(() => {});
    pace?.dueShare(0.01);
    const letInFreely = writeAll();
    expect(letInFreely).toBeGreaterThan(5);
    fixture.pass(100);
    expect(fixture.timesLetIn).toBe(0);
    expect(fixture.checkpointer.stalledMs).toBeGreaterThan(0);
    pace?.dueShare(0.5);
    expect(fixture.checkpointer.stalledMs).toBe(0);
    fixture.pass(10);
    expect(fixture.timesLetIn).toBe(1);
    const letInMeanwhile = writeAll();
    expect(letInMeanwhile).toBeGreaterThan(0);
    expect(letInMeanwhile).toBeLessThan(letInFreely);
    end(undefined);
    expect([fixture.timesLetIn, fixture.checkpointer.mayApplyNext()]).toEqual([2, true]);
  });

  test('are not throttled while writes are blocked on them', () => {
    onTestFinished(changeLimits({ maxLedgerBytes: 400_000 }));
    const fixture = new Fixture();
    // One large write may go beyond the bound.
    const pace = fixture.beginSecond(500_000);
    expect(fixture.checkpointer.mayApplyNext()).toBe(false);
    expect(pace?.dueShare()).toBe(1);
  });

  test('do not block writes below maxLedgerBytes', () => {
    const fixture = new Fixture();
    fixture.write(1000);
    expect(fixture.engines.ledgerBytes()).toBeLessThan(LIMITS.maxLedgerBytes);
    expect(fixture.checkpointer.mayApply()).toBe(true);
  });

  test('start immediately on request, and call back once they are durable', () => {
    const fixture = new Fixture();
    fixture.write(10);
    let told = 0;
    fixture.checkpointer.request(() => told++);
    expect(told).toBe(0);
    fixture.pass(COMMIT_MS);
    expect([told, fixture.durable]).toEqual([1, [1]]);
  });

  test('that are requested during another one run after it, and include later entries', () => {
    const fixture = new Fixture();
    fixture.write(10);
    const told: string[] = [];
    fixture.checkpointer.request(() => told.push('first'));
    fixture.write(10);
    fixture.checkpointer.request(() => told.push(`second as of ${fixture.durable.at(-1)}`));
    fixture.pass(COMMIT_MS);
    expect(told).toEqual(['first']);
    fixture.pass(COMMIT_MS + 20);
    expect(told).toEqual(['first', 'second as of 2']);
  });

  test('wait for the sync of a log that acknowledges entries before they are durable', () => {
    const harness = new LogHarness({ sync: 'never' });
    const fixture = new Fixture(0, harness.log);
    harness.log.append(1, [entry(1, 1)]);
    harness.commit();
    fixture.write(10);
    fixture.pass(2 * INTERVAL_MS);
    expect(fixture.contents.notes.has(groupNoteName(1))).toBe(false);
    harness.settle();
    fixture.pass(COMMIT_MS);
    harness.disk.crash(() => 0);
    expect([fixture.durable, harness.reopen().group(1).lastIndex()]).toEqual([[1], 1]);
  });

  test('wait for a hold on the log that begins during its sync', () => {
    const harness = new LogHarness({ sync: 'never' });
    const fixture = new Fixture(0, harness.log);
    harness.log.append(1, [entry(1, 1)]);
    harness.commit();
    fixture.pass(INTERVAL_MS);
    harness.clock.run();
    const release = harness.log.hold();
    harness.settle();
    fixture.pass(COMMIT_MS);
    expect(fixture.durable).toEqual([]);
    release();
    harness.settle();
    fixture.pass(COMMIT_MS);
    expect(fixture.durable).toEqual([0]);
  });

  test('write nothing while the log is held', () => {
    const fixture = new Fixture();
    const release = fixture.log.hold();
    fixture.write(10);
    fixture.pass(2 * INTERVAL_MS);
    expect(fixture.contents.notes.has(groupNoteName(1))).toBe(false);
    release();
    fixture.pass(2 * COMMIT_MS);
    expect(fixture.durable).toEqual([1]);
  });

  test('compact the log up to the index that the replica allows, and no further', () => {
    const fixture = new Fixture();
    const group = fixture.log.group(1);
    fixture.log.append(
      1,
      [1, 2, 3, 4].map((index) => ({ index, term: 1, payload: Buffer.from('x') })),
    );
    fixture.log.commit(() => {});
    fixture.env.clock.run();
    fixture.appliedIndex = 4;
    fixture.pass(INTERVAL_MS + COMMIT_MS);
    expect(group.firstIndex()).toBe(1);
    fixture.compactTo = 3;
    fixture.pass(INTERVAL_MS + COMMIT_MS);
    expect(group.firstIndex()).toBe(4);
  });

  test('stop after a failure, which is reported once, and confirm nothing more', () => {
    const fixture = new Fixture();
    fixture.write(10);
    let told = 0;
    fixture.store.failNextCommit(new Error('no disk'));
    fixture.checkpointer.request(() => told++);
    fixture.pass(COMMIT_MS);
    fixture.checkpointer.request(() => told++);
    fixture.pass(INTERVAL_MS * 3);
    expect([told, fixture.durable, fixture.done]).toEqual([0, [], 0]);
    expect(fixture.failures.map(({ message }) => message)).toEqual(['no disk']);
  });

  test('neither call back nor compact the log after a stop, although the running one completes', () => {
    const fixture = new Fixture();
    fixture.log.append(1, [{ index: 1, term: 1, payload: Buffer.from('x') }]);
    fixture.write(10);
    fixture.compactTo = 1;
    let told = 0;
    fixture.checkpointer.request(() => told++);
    fixture.checkpointer.stop();
    void fixture.log.close();
    fixture.pass(COMMIT_MS);
    expect(fixture.contents.notes.size).toBe(2);
    fixture.checkpointer.request(() => told++);
    fixture.pass(INTERVAL_MS * 2);
    expect([told, fixture.durable, fixture.done]).toEqual([0, [], 0]);
  });
});

describe('the checkpoint at shutdown', () => {
  test.each([false, true])(
    'includes all applied entries and merged records (another is running: %s)',
    async (isUnderWay) => {
      const fixture = new Fixture();
      fixture.mergedAreDue = false;
      fixture.write(10);
      if (isUnderWay) fixture.checkpointer.request(() => {});
      fixture.write(10);
      const finished = fixture.checkpointer.finish(INTERVAL_MS);
      fixture.pass(2 * COMMIT_MS);
      expect(await finished).toBe(true);
      for (const log of [1, 2])
        expect(decodeGroupNote(log, fixture.contents.notes.get(groupNoteName(log))!).appliedIndex).toBe(2);
    },
  );

  test('is abandoned at its deadline, and does not start after it', async () => {
    const fixture = new Fixture();
    fixture.write(10);
    fixture.checkpointer.request(() => {});
    const finished = fixture.checkpointer.finish(COMMIT_MS / 2);
    fixture.pass(COMMIT_MS);
    expect(await finished).toBe(false);
    expect(fixture.engines.checkpointing).toBe(false);
  });

  test('does not fail the node when the disk fails', async () => {
    const fixture = new Fixture();
    fixture.store.failNextCommit(new Error('no disk'));
    const finished = fixture.checkpointer.finish(INTERVAL_MS);
    fixture.pass(COMMIT_MS);
    expect([await finished, fixture.failures]).toEqual([false, []]);
  });
});

describe('the checkpoint metadata of a group', () => {
  const NOTE: GroupNote = {
    appliedIndex: 300,
    appliedTerm: 7,
    stateMissing: true,
    metadata: Buffer.from('head'),
  };

  test('round-trips through its codec', () => {
    for (const stateMissing of [true, false])
      expect(decodeGroupNote(3, encodeGroupNote({ ...NOTE, stateMissing }))).toEqual({
        ...NOTE,
        stateMissing,
      });
  });

  const CONFIGURATION = { voters: ['n1', 'n4'], outgoing: ['n1'], learners: [] };

  test('keeps its byte format, and older formats are decoded', () => {
    const head = Buffer.from('head').toString('hex');
    expect(encodeGroupNote(NOTE).toString('hex')).toBe(`01ac02070104${head}`);
    const bytes = encodeGroupNote({ ...NOTE, configuration: CONFIGURATION });
    expect(bytes.toString('hex')).toBe(`02ac02070104${head}0eff0102026e31026e3401026e3100`);
    expect(decodeGroupNote(3, bytes)).toEqual({ ...NOTE, configuration: CONFIGURATION });
    const current = { ...NOTE, configuration: CONFIGURATION, snapshotIndex: 200 };
    expect(encodeGroupNote(current).toString('hex')).toBe(`03${bytes.toString('hex').slice(2)}c801`);
    expect(decodeGroupNote(3, encodeGroupNote(current))).toEqual(current);
    expect(groupNoteName(3)).toBe('group/3');
  });

  test('fails with CHECKPOINT_DAMAGED if it is truncated or has trailing bytes', () => {
    const damaged = expect.objectContaining({ code: 'CHECKPOINT_DAMAGED' });
    const configured = { ...NOTE, configuration: CONFIGURATION };
    for (const note of [NOTE, configured, { ...configured, snapshotIndex: 200 }]) {
      const whole = encodeGroupNote(note);
      for (let length = 0; length < whole.length; length++)
        expect(() => decodeGroupNote(3, whole.subarray(0, length))).toThrow(damaged);
      expect(() => decodeGroupNote(3, Buffer.concat([whole, Buffer.from([0])]))).toThrow(damaged);
    }
  });

  test('fails with LOG_TOO_NEW if its format is newer', () => {
    const newer = encodeGroupNote(NOTE);
    newer[0] = 5;
    expect(() => decodeGroupNote(3, newer)).toThrow(expect.objectContaining({ code: 'LOG_TOO_NEW' }));
  });
});

test('writes wait for a checkpoint when the disk has no space for their backlog, unless it is blocked', () => {
  const fixture = new Fixture();
  const { checkpointer, engines } = fixture;
  checkpointer.maxBacklogBytes = 10_000;
  fixture.beginSecond(20_000);
  expect(checkpointer.mayApplyNext()).toBe(true);
  fixture.write(200_000);
  expect(checkpointer.mayApplyNext()).toBe(false);
  vi.spyOn(engines, 'blockingError', 'get').mockReturnValue(new Error('full'));
  expect(checkpointer.mayApplyNext()).toBe(true);
});

test('writes that wait for memory are applied once the checkpoint waits for disk space, up to a limit', () => {
  const fixture = new Fixture();
  const { checkpointer, engines } = fixture;
  fixture.beginSecond(20_000);
  const ledgerBytes = vi.spyOn(engines, 'ledgerBytes').mockReturnValue(LIMITS.maxLedgerBytes);
  expect(checkpointer.mayApplyNext()).toBe(false);
  vi.spyOn(engines, 'blockingError', 'get').mockReturnValue(new Error('full'));
  expect(checkpointer.mayApplyNext()).toBe(true);
  ledgerBytes.mockReturnValue(2 * LIMITS.maxLedgerBytes);
  expect(checkpointer.mayApplyNext()).toBe(false);
});

test('the redo of an interrupted checkpoint does not count as backlog', async () => {
  const { env, log, store } = new Fixture();
  const tables = new Map([[formatTableName(bucketOf(0)), [writeOf('frozen', 'x'.repeat(200_000))]]]);
  const recover: DiskStore['recover'] = async (defer) => defer?.({ tables, complete: () => {} });
  const engines = new EngineHost({
    openDiskStore: () => Object.assign(store, { recover }),
    clock: env.clock,
  });
  await engines.recover({ mayDefer: true });
  const checkpointer = new Checkpointer({
    clock: env.clock,
    engines,
    log,
    intervalMs: INTERVAL_MS,
    onFailure: () => {},
  });
  checkpointer.maxBacklogBytes = 100_000;
  const engine = engines.open({ ...bucketOf(0), engine: 'lmdb' });
  expect(checkpointer.mayApplyNext()).toBe(true);
  engine.put(0, Buffer.from('new'), Buffer.alloc(200_000), 1, 0);
  expect(checkpointer.mayApplyNext()).toBe(false);
});

test('writes wait while the log is held, and continue with the next tick after it', () => {
  const fixture = new Fixture();
  const release = fixture.log.hold();
  expect(fixture.checkpointer.mayApplyNext()).toBe(false);
  fixture.pass(10);
  expect([fixture.timesLetIn, fixture.checkpointer.stalledMs]).toEqual([0, 0]);
  release();
  fixture.pass(10);
  expect(fixture.timesLetIn).toBe(1);
});

test('a pipeline waits before other writes do, and ends the throttling of the checkpoint', () => {
  const fixture = new Fixture();
  const throttle = fixture.beginSecond(100_000);
  onTestFinished(changeLimits({ maxLedgerBytes: fixture.engines.ledgerBytes() + 1 }));
  expect([fixture.checkpointer.mayApply(), fixture.checkpointer.mayApplyPipeline()]).toEqual([true, false]);
  expect(throttle?.dueShare()).toBe(1);
});

test('a stop ends the throttling of the running checkpoint', () => {
  const fixture = new Fixture();
  const throttle = fixture.beginSecond(10);
  fixture.checkpointer.stop();
  expect(throttle?.dueShare()).toBe(1);
});

test('damage that the store finds by itself fails the node once, and no checkpoint follows', () => {
  const fixture = new Fixture();
  const failure = new Error('a page is damaged');
  Object.assign(fixture.store, { failure });
  fixture.pass(2 * INTERVAL_MS);
  fixture.checkpointer.request(() => {});
  fixture.pass(COMMIT_MS);
  expect([fixture.failures, fixture.contents.notes.size]).toEqual([[failure], 0]);
});

test('a request for the journal is kept until its checkpoint begins, and counts for that one only', () => {
  const fixture = new Fixture();
  const readJournalIndex = () =>
    decodeGroupNote(2, fixture.contents.notes.get(groupNoteName(2))!).appliedIndex;
  fixture.mergedAreDue = false;
  fixture.write(10);
  for (const includesJournal of [false, true, false])
    fixture.checkpointer.request(() => {}, { includesJournal });
  fixture.pass(3 * COMMIT_MS);
  expect(readJournalIndex()).toBe(1);
  fixture.write(10);
  fixture.pass(2 * INTERVAL_MS);
  expect(readJournalIndex()).toBe(1);
});

test('a checkpoint keeps the entries that the copy of the store in the mirror needs', () => {
  const fixture = new Fixture(0, undefined, { limit: () => 0 });
  fixture.log.append(1, [entry(1, 1)]);
  fixture.write(10);
  fixture.compactTo = 1;
  fixture.pass(INTERVAL_MS + COMMIT_MS);
  expect([fixture.durable, fixture.log.group(1).firstIndex()]).toEqual([[1], 1]);
});

test('a checkpoint of an idle node frees the segments of its log', () => {
  const harness = new LogHarness({ segmentBytes: 512 });
  const fixture = new Fixture(0, harness.log);
  for (const index of [1, 2]) {
    harness.log.append(1, [entry(index, 1, Buffer.alloc(600))]);
    harness.commit();
    fixture.write(10);
  }
  fixture.compactTo = 2;
  fixture.pass(INTERVAL_MS + COMMIT_MS);
  harness.settle();
  expect(harness.log.statistics().segments).toBe(1);
});

describe('a checkpoint that waits for the sync of the log', () => {
  function prepare() {
    const harness = new LogHarness({ sync: 'never' });
    const fixture = new Fixture(0, harness.log);
    harness.log.append(1, [entry(1, 1)]);
    harness.commit();
    fixture.write(10);
    const endSync = (): void => {
      harness.settle();
      fixture.pass(COMMIT_MS);
    };
    return { harness, fixture, endSync };
  }

  test('writes nothing and fails the node if the sync fails', () => {
    const { harness, fixture, endSync } = prepare();
    fixture.checkpointer.request(() => {});
    harness.disk.failSyncs = true;
    endSync();
    expect([fixture.failures, fixture.contents.notes.size]).toMatchObject([[{ code: 'SYNC_FAILED' }], 0]);
  });

  test('writes nothing after a stop', () => {
    const { fixture, endSync } = prepare();
    fixture.checkpointer.request(() => {});
    fixture.checkpointer.stop();
    endSync();
    expect(fixture.contents.notes.size).toBe(0);
  });

  test.each([false, true])('ends a shutdown with the outcome of the sync (it fails: %s)', async (fails) => {
    const { harness, fixture, endSync } = prepare();
    const onEnd = vi.fn();
    void fixture.checkpointer.finish(INTERVAL_MS).then(onEnd);
    harness.disk.failSyncs = fails;
    endSync();
    await new Promise(setImmediate);
    expect([onEnd.mock.calls, fixture.contents.notes.size]).toEqual([[[!fails]], fails ? 0 : 2]);
    expect(fixture.env.clock.waitingMs).toEqual([]);
  });
});

test('a shutdown begins no checkpoint on a full disk', () => {
  const fixture = new Fixture();
  Object.assign(fixture.store, { blockingError: new Error('full') });
  void fixture.checkpointer.finish(INTERVAL_MS);
  expect(fixture.checkpointer.isRunning).toBe(false);
});

test('the checkpoint metadata of a group keeps the spool that completes its state', () => {
  const note: GroupNote = {
    appliedIndex: 3,
    appliedTerm: 2,
    stateMissing: true,
    metadata: Buffer.alloc(0),
    configuration: { voters: ['n1'], outgoing: [], learners: [] },
    snapshotIndex: 0,
    spool: { name: 'spool', entriesPosition: 5, sizeBytes: 9, lastIndex: 4 },
  };
  expect(decodeGroupNote(1, encodeGroupNote(note))).toEqual(note);
});
