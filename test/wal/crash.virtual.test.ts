/**
 * Random operations and random crashes: after a crash, a log holds what it had reported as durable, plus at most the whole batch
 * that was being written. A log with deferred syncs keeps everything that required a sync, and a prefix of the rest.
 */
import { describe, expect, it } from 'vitest';
import { changeLimits } from '../../sim/limits.js';
import type { LogEntry } from '../../src/protocol/log-core.js';
import { type LogOptions, openLog } from '../../src/wal/write-ahead-log.js';
import { effort } from '../support/effort.js';
import { seededRandom } from '../support/seeded-random.js';
import { Crash } from './faulty-disk.js';
import { DIRECTORY, END_PATH, LogHarness } from './log-harness.js';
import { cloneModel, describeModel, emptyGroup, groupOf, type Model, readModel } from './model.js';

const GROUPS = [0, 1, 2, 77];
const SEEDS = effort(5);
const CRASHES = 8;

class CrashRun {
  readonly #chance: () => number;
  readonly #harness: LogHarness;
  #model: Model = new Map();
  /** The model as of each batch that was written since the last crash; the first is what recovery found. */
  #written: Model[] = [new Map()];
  /** The index of the last batch that was reported as durable. */
  #acknowledged = 0;
  #recovering = false;
  readonly #syncsLater: boolean;
  /** Batches that hold something that demands a sync. */
  #demanding: number[] = [];
  crashes = 0;
  segmentsDeleted = 0;
  tornBatches = 0;

  constructor(seed: number, options: LogOptions) {
    this.#chance = seededRandom(seed);
    this.#harness = new LogHarness({ endPath: END_PATH, ...options });
    this.#syncsLater = options.sync !== undefined && options.sync !== 'always';
    this.#harness.disk.onWrite = (_path, _position, bytes) => {
      if (this.#recovering || Buffer.from(bytes.subarray(0, 4)).toString('latin1') !== 'QnBt') return;
      // A batch is written only after the one before has been synced.
      if (!this.#syncsLater) this.#acknowledged = this.#written.length - 1;
      this.#written.push(cloneModel(this.#model));
    };
  }

  #below(bound: number): number {
    return Math.floor(this.#chance() * bound);
  }

  #payload(): Buffer {
    const size = this.#chance() < 0.1 ? this.#below(3000) : this.#below(60);
    return Buffer.alloc(size, this.#below(256));
  }

  /** Applies one random change to both the log and the model. */
  #change(): void {
    const { log } = this.#harness;
    const number = GROUPS[this.#below(GROUPS.length)]!;
    const group = groupOf(this.#model, number);
    const last = group.base + group.entries.length;
    const term = (group.entries.at(-1)?.term ?? group.baseTerm) + (this.#chance() < 0.1 ? 1 : 0);
    const kind = this.#chance();
    if ((kind >= 0.7 && kind < 0.8) || kind >= 0.95) this.#demanding.push(this.#written.length);
    if (kind < 0.7) {
      const cuts = group.entries.length > 0 && this.#chance() < 0.15;
      const first = cuts ? group.base + 1 + this.#below(group.entries.length) : last + 1;
      const count = 1 + this.#below(5);
      const added: LogEntry[] = Array.from({ length: count }, (_, i) => ({
        index: first + i,
        term: Math.max(1, term),
        payload: this.#payload(),
      }));
      group.entries = [...group.entries.slice(0, first - group.base - 1), ...added];
      log.append(number, added);
    } else if (kind < 0.8) {
      group.hardState = { term: this.#below(1000), votedFor: ['', 'n1', 'knöten-2'][this.#below(3)]! };
      log.saveHardState(number, group.hardState);
    } else if (kind < 0.95) {
      if (group.entries.length === 0) return;
      const drop = 1 + this.#below(group.entries.length);
      group.base += drop;
      group.baseTerm = group.entries[drop - 1]!.term;
      group.entries = group.entries.slice(drop);
      log.compact(number, group.base);
    } else if (kind < 0.98) {
      group.base = last + this.#below(50);
      group.baseTerm = Math.max(1, term);
      group.entries = [];
      log.resetTo(number, group.base, group.baseTerm);
    } else {
      this.#model.set(number, emptyGroup());
      log.removeGroup(number);
    }
  }

  #commit(): void {
    const ownBatch = this.#written.length;
    // A commit promises nothing about later changes, even if they are written before it is acknowledged.
    const demanding = [...this.#demanding];
    this.#harness.log.commit((error) => {
      // A crash during a write fails the log, which must not report that write as durable.
      if (error === undefined) {
        // Its own batch, or the one before when there was nothing new to write.
        const answered = Math.min(ownBatch, this.#written.length - 1);
        const durable = this.#syncsLater
          ? Math.max(0, ...demanding.filter((batch) => batch <= answered))
          : answered;
        this.#acknowledged = Math.max(this.#acknowledged, durable);
      } else expect(error.message).toContain('the power has failed');
    });
  }

  /** Works until the planned crash strikes, or `steps` are done. */
  work(steps: number): void {
    const { disk, clock } = this.#harness;
    const segmentsBefore = Number(disk.list(DIRECTORY)[0]?.slice(0, 10));
    disk.crashAfter(this.#below(60));
    try {
      for (let step = 0; step < steps; step++) {
        const what = this.#chance();
        if (what < 0.6) this.#change();
        else if (what < 0.8) this.#commit();
        else if (what < 0.9) {
          clock.turn();
          clock.elapse(20);
        } else for (let left = this.#below(20); left >= 0; left--) disk.completeSync();
        this.#checkReadable();
      }
    } catch (error) {
      if (!(error instanceof Crash)) throw error;
    }
    this.segmentsDeleted += Number(disk.list(DIRECTORY)[0]?.slice(0, 10)) - segmentsBefore;
  }

  #checkReadable(): void {
    if (this.#chance() > 0.2) return;
    const number = GROUPS[this.#below(GROUPS.length)]!;
    const group = groupOf(this.#model, number);
    if (group.entries.length === 0) return;
    const from = this.#below(group.entries.length);
    const maxBytes = this.#below(4000);
    const read = this.#harness.log
      .group(number)
      .entries(group.base + 1 + from, group.base + 1 + group.entries.length, maxBytes);
    const bytes = read.reduce((sum, one) => sum + one.payload.length, 0);
    // One `expect` for each entry would be too slow: there are hundreds of thousands.
    const isRight = read.every(({ index, term, payload }, i) => {
      const expected = group.entries[from + i]!;
      return index === expected.index && term === expected.term && payload.equals(expected.payload);
    });
    if (read.length > 0 && (read.length === 1 || bytes <= maxBytes) && isRight) return;
    expect(read).toEqual(group.entries.slice(from, from + Math.max(1, read.length)));
    expect(bytes).toBeLessThanOrEqual(maxBytes);
  }

  crash(): void {
    const { disk, clock } = this.#harness;
    if (this.#chance() < 0.7) disk.crash(this.#chance);
    else disk.kill();
    clock.clear();
    this.crashes++;
    this.#recovering = true;
    // The machine may fail again while the log is being repaired.
    for (let attempt = 0; attempt < 3; attempt++) {
      disk.crashAfter(this.#below(6));
      try {
        openLog(disk, clock, DIRECTORY, this.#harness.options);
      } catch (error) {
        if (!(error instanceof Crash)) throw error;
      }
      disk.crash(this.#chance);
      clock.clear();
    }
    const log = this.#harness.reopen();
    this.#recovering = false;
    const found = describeModel(readModel(log, GROUPS));
    const candidates = this.#written.slice(this.#acknowledged);
    if (!this.#syncsLater) expect(candidates.length).toBeLessThanOrEqual(2);
    const matching = candidates.find((candidate) => describeModel(candidate) === found);
    if (matching === undefined) expect(found).toBe(describeModel(candidates[0]!));
    if (matching === candidates[0] && candidates.length >= 2) this.tornBatches++;
    for (const number of log.groups()) expect(GROUPS).toContain(number);
    this.#model = cloneModel(matching!);
    this.#written = [cloneModel(matching!)];
    this.#demanding = [];
    this.#acknowledged = 0;
  }
}

const SETTINGS: readonly [string, LogOptions][] = [
  ['blocking', { syncStrategy: 'blocking', segmentBytes: 4096, fillBytes: 0, cacheBytes: 2048 }],
  ['background', { syncStrategy: 'background', segmentBytes: 2048, fillBytes: 1024, cacheBytes: 4096 }],
  ['chosen by measuring', { syncStrategy: 'auto', segmentBytes: 4096, fillBytes: 4096, cacheBytes: 512 }],
  [
    'background, with little copied forward',
    {
      syncStrategy: 'background',
      segmentBytes: 1024,
      fillBytes: 512,
      cacheBytes: 1024,
      relocationBytes: 100,
    },
  ],
];

describe('A log that crashes at any moment', () => {
  it.each(SETTINGS)('keeps exactly what it called durable (%s)', (_name, options) => {
    runMany(options);
  });

  it.each([
    ['interval', 1],
    ['never', 2],
  ] as const)('keeps what demanded a sync, and a first part of the rest (sync: %s)', (sync, setting) => {
    runMany({ ...SETTINGS[setting]![1], sync });
  });

  it('keeps exactly what it called durable (many payloads large enough to be written in the background)', () => {
    const restore = changeLimits({ maxEntryBytes: 40 });
    try {
      for (const [, options] of SETTINGS) runMany(options);
    } finally {
      restore();
    }
  });
});

function runMany(options: LogOptions): void {
  let crashes = 0;
  let deleted = 0;
  let torn = 0;
  for (let seed = 1; seed <= SEEDS; seed++) {
    const run = new CrashRun(seed, options);
    try {
      for (let round = 0; round < CRASHES; round++) {
        run.work(120);
        run.crash();
      }
    } catch (error) {
      throw new Error(`seed ${seed}: ${error instanceof Error ? error.message : String(error)}`, {
        cause: error,
      });
    }
    crashes += run.crashes;
    deleted += run.segmentsDeleted;
    torn += run.tornBatches;
  }
  // Checks that the runs have reached the difficult cases.
  expect(crashes).toBe(SEEDS * CRASHES);
  expect(deleted).toBeGreaterThan(SEEDS / 2);
  expect(torn).toBeGreaterThan(SEEDS / 4);
}
