import { describe, expect, test } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import { SILENT_LOGGER } from '../../../src/base/logger.js';
import type { BucketDescription } from '../../../src/keyspace/types.js';
import { ChangeFeed } from '../../../src/store/feed/change-feed.js';
import { StoredHistories } from '../../../src/store/feed/stored-histories.js';
import { testCaughtBugs } from '../../support/caught-bugs.js';
import { ManualClock } from '../../support/fakes/manual-env.js';
import { FaultyDisk } from '../../wal/faulty-disk.js';

const BUCKET: BucketDescription = {
  id: 7,
  name: 'kept',
  replication: 'raft',
  engine: 'memory',
  ttlMs: 0,
  historyBytes: 4 * 1024 * 1024,
};
const DIRECTORY = '/data/history';

/** A replica whose bucket keeps its history on disk. */
class Replica {
  readonly disk = new FaultyDisk();
  readonly clock = new ManualClock();
  version = 100;
  feed!: ChangeFeed;

  constructor() {
    this.disk.mayWriteDuringSync = true;
    this.#open();
    this.feed.noteTerm(1);
    this.feed.store(BUCKET);
    this.settle();
  }

  #open(): void {
    const { disk, clock } = this;
    const histories = new StoredHistories({
      disk,
      clock,
      logger: SILENT_LOGGER,
      directory: DIRECTORY,
      owner: 'n1',
    });
    this.feed = new ChangeFeed(() => this.version, { histories, logNumber: 3 });
  }

  settle(): void {
    do {
      this.clock.run();
      this.disk.completeSync();
    } while (this.clock.deferred > 0 || this.disk.pendingSyncs > 0);
  }

  /** Stores the current state with this metadata. */
  store(head: string): void {
    this.feed.mark(Buffer.from(head));
    this.settle();
  }

  /** The process dies, and the next one has this state and version. */
  restart(head: string, version: number): void {
    this.settle();
    this.disk.kill();
    this.clock.clear();
    this.version = version;
    this.#open();
    this.feed.resume([BUCKET], Buffer.from(head));
    this.settle();
  }

  put(key: string, valueBytes = 1): void {
    this.feed.note(BUCKET.id, {
      ...{ type: 'put', keyHash: 0, key: Buffer.from(key), value: Buffer.alloc(valueBytes) },
      ...{ version: ++this.version, expiresAtMs: 0, commandId: 0 },
    });
  }

  after(version: number, term = 1): string {
    const read = this.feed.read(BUCKET.id, { term, version }, Number.POSITIVE_INFINITY);
    return typeof read === 'string' ? read : read.changes.map(({ key }) => key.toString()).join(' ');
  }
}

describe('a history on disk', () => {
  test('goes on behind the state with which a node starts again', () => {
    const replica = new Replica();
    replica.put('a');
    replica.put('b');
    replica.store('state');
    replica.put('c');
    replica.store('state that was never completed');
    replica.restart('state', 102);
    expect(replica.after(100)).toBe('a b');
    replica.put('c');
    replica.feed.noteTerm(2);
    replica.put('d');
    expect(replica.after(100)).toBe('a b c');
    expect(replica.after(103)).toBe('d');
    expect(replica.after(101, 2)).toBe('gone');
  });

  test('reports a gap if the read itself makes it drop the changes', () => {
    const replica = new Replica();
    replica.feed.store({ ...BUCKET, historyBytes: 4096 });
    replica.put('a', 1000);
    replica.store('state');
    for (const key of ['b', 'c', 'd', 'e']) replica.put(key, 900);
    expect(replica.after(100)).toBe('gone');
  });

  test('starts over when the node restarts with the state of another replica', () => {
    const replica = new Replica();
    replica.put('a');
    replica.store('state');
    replica.restart('state of another replica', 101);
    replica.feed.noteTerm(1);
    replica.put('b');
    expect(replica.after(100)).toBe('gone');
    expect(replica.after(101)).toBe('b');
  });

  test('begins again when the replica skips a command, also after a restart', () => {
    const replica = new Replica();
    replica.put('a');
    replica.feed.missed();
    replica.put('b');
    replica.store('state');
    expect(replica.after(100)).toBe('gone');
    replica.restart('state', 102);
    expect(replica.after(100)).toBe('gone');
    expect(replica.after(101)).toBe('b');
  });

  test('drops the oldest changes when it has grown too large, on the disk too', () => {
    const replica = new Replica();
    const valueBytes = 100_000;
    for (let i = 0; i < 200; i++) {
      replica.put(`${i}`, valueBytes);
      replica.settle();
    }
    expect(replica.after(100)).toBe('gone');
    expect(replica.after(270).split(' ')).toHaveLength(30);
    expect(replica.disk.usedBytes()).toBeLessThan(2 * BUCKET.historyBytes!);
  });

  test('loses what is damaged, and keeps what follows', () => {
    const replica = new Replica();
    for (const key of ['a', 'b', 'c']) {
      replica.put(key, LIMITS.maxChangesReadBytes);
      replica.settle();
    }
    replica.store('state');
    const [path] = replica.disk.list(DIRECTORY).filter((name) => name.endsWith('.log'));
    replica.disk.tamper(`${DIRECTORY}/${path}`, (bytes) => {
      bytes[1000]! ^= 1;
      return bytes;
    });
    expect(replica.after(100)).toBe('gone');
    expect(replica.after(102)).toBe('c');
  });

  test('begins again when its files cannot be read', () => {
    const replica = new Replica();
    replica.put('a');
    replica.store('state');
    for (const name of replica.disk.list(DIRECTORY))
      replica.disk.tamper(`${DIRECTORY}/${name}`, (bytes) => bytes.fill(7));
    replica.restart('state', 101);
    replica.feed.noteTerm(1);
    replica.put('b');
    expect(replica.after(100)).toBe('gone');
    expect(replica.after(101)).toBe('b');
  });

  test('frees its disk space when historyBytes is removed from the bucket', () => {
    const replica = new Replica();
    for (let i = 0; i < 30; i++) {
      replica.put(`${i}`, 100_000);
      replica.settle();
    }
    const usedBytes = replica.disk.usedBytes();
    const { historyBytes: _, ...without } = BUCKET;
    replica.feed.store(without);
    replica.settle();
    expect(replica.disk.usedBytes()).toBeLessThan(usedBytes / 2);
    expect(replica.feed.isKept).toBe(false);
  });
});

testCaughtBugs({ 'watch-ignores-gaps-in-stored-history': 'begins again when the replica skips a command' });
