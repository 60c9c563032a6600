/** When the application's thread answers a read by itself. The node and the data file are scripted, and the clocks are set by hand. */
import { describe, expect, test } from 'vitest';
import { createRevisionMemory, RevisionReader, RevisionWriter } from '../../src/base/key-revisions.js';
import { hasReadId, toReadId } from '../../src/embed/local-reads/keepable-reads.js';
import { LocalReader } from '../../src/embed/local-reads/local-reads.js';
import { encodeLeasedReply, type LeaseOffer } from '../../src/embed/local-reads/read-lease.js';
import { type CallResult, READ_COLLECTION, READ_TO_KEEP } from '../../src/embed/packet.js';
import type { CallSender } from '../../src/embed/worker-transport.js';
import type { EngineRecord } from '../../src/engine/record.js';

const KEY = Buffer.from('key');
const LOG_TIME_MS = 1_000_000;
const MAX_KEPT_BYTES = 100_000;

class Directory {
  readonly memory = createRevisionMemory();
  readonly revisions: RevisionWriter;
  readonly reads: LocalReader;
  readonly deferred: (() => void)[] = [];
  readonly sent: string[] = [];
  monotonicMs = 0;
  wallLeadMs = 0;
  nextExpiryMs = 0;
  aheadMs = 0;
  isSuitable = true;
  stored: EngineRecord | undefined;
  /** These run while a call is in flight, and while the file is read. */
  onCall = (): void => {};
  onFileRead = (): void => {};

  constructor(lastRevision?: number) {
    this.revisions = new RevisionWriter(this.memory, lastRevision);
    const find = (): EngineRecord | undefined => {
      this.onFileRead();
      return this.stored;
    };
    this.reads = new LocalReader({
      revisions: new RevisionReader(this.memory),
      file: { find, close: () => {} },
      maxKeyBytes: 100,
      clock: { monotonicMs: () => this.monotonicMs, wallMs: () => this.monotonicMs + this.wallLeadMs },
      defer: (callback) => this.deferred.push(callback),
    });
  }

  readonly send: CallSender = (_bucket, command) => {
    this.sent.push(command);
    const { nextExpiryMs, aheadMs } = this;
    const offer: LeaseOffer = this.isSuitable
      ? {
          ...{ timeMs: LOG_TIME_MS + this.monotonicMs, nextExpiryMs, aheadMs },
          ...{ bucketId: 1, slot: 0, fileId: 1, counter: 0, maxKeptBytes: MAX_KEPT_BYTES },
        }
      : 'unsuitable';
    const reply = [Buffer.from('value'), 1, nextExpiryMs];
    this.onCall();
    return Promise.resolve(command === READ_TO_KEEP ? encodeLeasedReply(reply, offer) : reply);
  };

  endIteration(): void {
    for (const callback of this.deferred.splice(0)) callback();
  }

  get(key: string | Buffer = 'key'): Promise<CallResult> {
    return this.reads.get(this.send, 'default', key, (reply) => reply);
  }

  async isLocal(key?: string | Buffer): Promise<boolean> {
    const before = this.sent.length;
    this.endIteration();
    await this.get(key);
    return this.sent.length === before;
  }
}

describe('a kept reply', () => {
  test.each<[string, (directory: Directory) => unknown]>([
    ['its key is written', ({ revisions }) => revisions.noteKey(KEY)],
    ['the epoch ends', ({ revisions }) => revisions.endEpoch()],
    ['a second has passed, as for a suspended process', (directory) => (directory.monotonicMs += 1000)],
    ['the wall clock is stepped back', (directory) => (directory.wallLeadMs -= 100)],
    ['the wall clock alone shows a sleep', (directory) => (directory.wallLeadMs += 100)],
  ])('is fetched again once %s', async (_, change) => {
    const directory = new Directory();
    await directory.get();
    directory.revisions.noteKey(Buffer.from('other'));
    expect(await directory.isLocal()).toBe(true);
    change(directory);
    expect([await directory.isLocal(), await directory.isLocal()]).toEqual([false, true]);
  });

  test.each<[string, (directory: Directory) => unknown]>([
    ['its key is written', ({ revisions }) => revisions.noteKey(KEY)],
    ['the epoch ends', ({ revisions }) => revisions.endEpoch()],
    ['the wall clock is stepped', (directory) => (directory.wallLeadMs += 100)],
    ['a second passes', (directory) => (directory.monotonicMs += 1000)],
  ])('is not used if %s during its call', async (_, change) => {
    const directory = new Directory();
    directory.onCall = () => void change(directory);
    await directory.get();
    expect(await directory.isLocal()).toBe(false);
  });

  test('outlasts its lease if another read has renewed that', async () => {
    const directory = new Directory();
    await directory.get();
    directory.monotonicMs += 5000;
    expect([await directory.isLocal('other'), await directory.isLocal()]).toEqual([false, true]);
  });

  test('is dropped when a lease gives expiry by another wall clock', async () => {
    const directory = new Directory();
    await directory.get();
    directory.aheadMs = 500;
    await directory.get('other');
    expect([await directory.isLocal('other'), await directory.isLocal()]).toEqual([false, false]);
  });

  test('is left to the node shortly before it expires, counted from before its call', async () => {
    const directory = new Directory();
    directory.nextExpiryMs = LOG_TIME_MS + 500;
    directory.onCall = () => {
      directory.monotonicMs = 400;
    };
    await directory.get();
    expect(await directory.isLocal()).toBe(true);
    directory.monotonicMs = 490;
    expect(await directory.isLocal()).toBe(false);
  });

  test('is the same for a key as text and as bytes, and differs for keys that only look alike', async () => {
    const directory = new Directory();
    await directory.get('é');
    expect([await directory.isLocal(Buffer.from('é')), await directory.isLocal('Ã©')]).toEqual([true, false]);
  });

  test('of a collection is made only when the same request has come twice without a change', async () => {
    const directory = new Directory();
    await directory.get();
    const args = [Buffer.from('HGETALL'), KEY];
    const read = () => directory.reads.call(directory.send, 'default', READ_COLLECTION, args, undefined);
    await read();
    directory.revisions.noteKey(KEY);
    for (let count = 0; count < 3; count++) await read();
    expect(directory.sent.slice(1)).toEqual([READ_COLLECTION, READ_COLLECTION, READ_TO_KEEP]);
  });

  test('is hardly ever made for requests that do not come again', async () => {
    const directory = new Directory();
    await directory.get();
    for (let field = 0; field < 1000; field++) {
      const args = [Buffer.from('HGET'), KEY, Buffer.from(String(field))];
      await directory.reads.call(directory.send, 'default', READ_COLLECTION, args, undefined);
    }
    const kept = directory.sent.filter((command) => command === READ_TO_KEEP);
    expect(kept.length).toBeLessThan(directory.sent.length / 100);
  });

  test('is not used for another request with the same hash', () => {
    const toArgs = (...words: string[]) => words.map((word) => Buffer.from(word));
    const id = toReadId(READ_COLLECTION, toArgs('HGET', 'ab', 'c'));
    expect(hasReadId(id, READ_COLLECTION, toArgs('HGET', 'ab', 'c'))).toBe(true);
    for (const args of [toArgs('HGET', 'a', 'bc'), toArgs('HGET', 'ab'), toArgs('HGET', 'ab', 'c', '')])
      expect(hasReadId(id, READ_COLLECTION, args)).toBe(false);
    expect(hasReadId(id, 'exists', toArgs('HGET', 'ab', 'c'))).toBe(false);
  });

  test('stays while it is used, and all stay within their share of the memory budget', async () => {
    const directory = new Directory();
    await directory.get();
    for (let index = 0; index < 1000; index++) {
      await directory.get(`other ${index}`);
      await directory.get(`other ${index}`);
      expect(await directory.isLocal()).toBe(true);
    }
    expect(directory.revisions.keptBytes).toBeGreaterThan(MAX_KEPT_BYTES / 2);
    expect(directory.revisions.keptBytes).toBeLessThanOrEqual(MAX_KEPT_BYTES);
    expect(await directory.isLocal('other 0')).toBe(false);
    directory.reads.release();
    expect(directory.revisions.keptBytes).toBe(0);
  });
});

describe('the data file', () => {
  async function openWithRecord(lastRevision?: number): Promise<Directory> {
    const directory = new Directory(lastRevision);
    await directory.get('lease');
    directory.stored = { value: Buffer.from('stored'), version: 1, expiresAtMs: 0 };
    return directory;
  }

  test('answers for a written key only after a checkpoint that has begun since', async () => {
    const directory = await openWithRecord();
    const [first, second] = [Buffer.from('first'), Buffer.from('second')];
    directory.revisions.noteKey(first);
    const endCheckpoint = directory.revisions.beginCheckpoint();
    directory.revisions.noteKey(second);
    endCheckpoint();
    expect([await directory.isLocal(first), await directory.isLocal(second)]).toEqual([true, false]);
  });

  test('does not answer for a key that is written while it is read', async () => {
    const directory = await openWithRecord();
    directory.onFileRead = () => directory.revisions.noteKey(KEY);
    expect(await directory.isLocal()).toBe(false);
  });

  test('does not answer after the counter has wrapped, until a later checkpoint', async () => {
    const directory = await openWithRecord(3);
    for (let count = 0; count < 3; count++) directory.revisions.noteKey(KEY);
    const endEarlierCheckpoint = directory.revisions.beginCheckpoint();
    directory.revisions.noteKey(Buffer.from('other'));
    endEarlierCheckpoint();
    expect([await directory.isLocal('lease'), await directory.isLocal()]).toEqual([false, false]);
    directory.revisions.beginCheckpoint()();
    expect(await directory.isLocal('other')).toBe(true);
  });

  test('gives an expiry by the wall clock, and leaves an expired record to the node', async () => {
    const directory = await openWithRecord();
    directory.aheadMs = 700;
    directory.revisions.noteKey(Buffer.from('renewal'));
    await directory.get('renewal');
    await directory.get('renewal');
    directory.stored = { value: KEY, version: 2, expiresAtMs: LOG_TIME_MS + 900 };
    expect(await directory.get()).toEqual([KEY, 2, LOG_TIME_MS + 200]);
    directory.monotonicMs = 900;
    expect(await directory.isLocal()).toBe(false);
  });

  test('leaves a key above the limit to the node, which rejects it', async () => {
    expect(await (await openWithRecord()).isLocal('k'.repeat(101))).toBe(false);
  });
});

test('reads of an unsuitable bucket ask for no lease again', async () => {
  const directory = new Directory();
  directory.isSuitable = false;
  await directory.get();
  await directory.get();
  expect(directory.sent).toEqual([READ_TO_KEEP, 'quoin.get']);
});

test('after a millisecond of local reads all callers wait for the next iteration of the event loop', async () => {
  const directory = new Directory();
  await directory.get();
  await directory.get();
  directory.monotonicMs = 1;
  let resolved = 0;
  const late = [directory.get(), directory.get()].map((read) => read.then(() => resolved++));
  await new Promise((resolve) => setImmediate(resolve));
  expect(resolved).toBe(0);
  directory.endIteration();
  expect(await Promise.all(late)).toEqual([0, 1]);
});
