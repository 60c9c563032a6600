import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import { MEMORY_GUARD } from '../../../src/base/memory/guard.js';
import { ID_BYTES, toChunksId } from '../../../src/keyspace/element-keys.js';
import { ChangeFeed } from '../../../src/store/feed/change-feed.js';
import { encodeChunksMetadata } from '../../../src/types/collections/stored-value.js';
import { testCaughtBugs } from '../../support/caught-bugs.js';
import { FakeMemory } from '../../support/fakes/fake-memory.js';

const BUCKET = 7;

/** A feed whose log has reached `version`. */
class Log {
  version = 100;
  readonly feed = new ChangeFeed(() => this.version);

  constructor(term = 1) {
    this.feed.noteTerm(term);
    this.feed.keep(BUCKET, 0);
  }

  put(key: string, valueBytes = 1): void {
    const value = Buffer.alloc(valueBytes);
    const change = {
      type: 'put',
      keyHash: 0,
      key: Buffer.from(key),
      value,
      expiresAtMs: 0,
      commandId: 2,
    } as const;
    this.feed.note(BUCKET, { ...change, version: ++this.version });
  }

  after(term: number, version: number, maxBytes = 1_000_000): unknown {
    const read = this.feed.read(BUCKET, { term, version }, maxBytes);
    return typeof read === 'string' ? read : read.changes.map(({ key }) => key.toString()).join(' ');
  }
}

describe('a feed of changes', () => {
  test('gives what follows a position, as much as fits', () => {
    const log = new Log();
    for (const key of ['a', 'b', 'c']) log.put(key);
    expect(log.after(1, 100)).toBe('a b c');
    expect(log.after(1, 102)).toBe('c');
    expect(log.after(1, 103)).toBe('');
    expect(log.after(1, 100, 1)).toBe('a');
  });

  test.each([
    [0, 1],
    [200, 0],
  ])('with %i MiB in use joins the chunks of the largest value %i times', (usedMib, times) => {
    onTestFinished(MEMORY_GUARD.attach(new FakeMemory(usedMib * 2 ** 20)));
    const id = toChunksId(Buffer.alloc(ID_BYTES));
    const value = encodeChunksMetadata({
      id,
      length: LIMITS.maxValueBytes,
      chunkBytes: LIMITS.valueChunkBytes,
    });
    const join = vi.fn(() => Buffer.alloc(1));
    const change = {
      type: 'put',
      keyHash: 0,
      key: id,
      value,
      expiresAtMs: 0,
      commandId: 2,
      version: 101,
    } as const;
    new Log().feed.note(BUCKET, change, join);
    expect(join).toHaveBeenCalledTimes(times);
  });

  test('has no changes from before it was asked for', () => {
    expect(new Log().after(1, 99)).toBe('gone');
  });

  test('waits for entries that this replica has not applied', () => {
    const log = new Log();
    expect(log.after(1, 101)).toBe('behind');
    expect(log.after(2, 90)).toBe('behind');
  });

  test('refuses a position at the lost end of the log of another primary', () => {
    const log = new Log();
    log.put('kept');
    log.feed.noteTerm(2);
    log.version = 200;
    log.put('new');
    expect(log.after(1, 101)).toBe('new');
    expect(log.after(1, 102)).toBe('gone');
  });

  test('begins again when this replica skips a command', () => {
    const log = new Log();
    log.put('a');
    log.feed.missed();
    log.put('b');
    expect(log.after(1, 100)).toBe('gone');
    expect(log.after(1, 101)).toBe('b');
  });

  test('drops the oldest values when they have grown too large', () => {
    const log = new Log();
    for (let i = 0; i < 20; i++) log.put(`${i}`, LIMITS.maxChangeHistoryBytes / 10);
    const read = log.feed.read(BUCKET, { term: 1, version: 100 }, Number.POSITIVE_INFINITY);
    const omitted = typeof read === 'string' ? [] : read.changes.map((one) => one.isValueOmitted === true);
    expect([omitted.length, omitted[0], omitted.slice(12).includes(true)]).toEqual([20, true, false]);
  });
});

testCaughtBugs({
  'watch-loses-changes-at-failover': 'at the lost end of the log',
  'watch-ignores-terms': 'at the lost end of the log',
});
