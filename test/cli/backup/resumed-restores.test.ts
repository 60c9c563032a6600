/** A restore replaces only what it has written itself: when it is resumed, and when it wakes after another run. */
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { SeededRandom } from '../../../sim/env/random.js';
import { changeLimits } from '../../../sim/limits.js';
import { type ErrorCode, QuoinError } from '../../../src/base/errors.js';
import { LIMITS } from '../../../src/base/limits.js';
import { describeRestoring, RESTORE_MARK_KEY } from '../../../src/base/restore-mark.js';
import { abandonRestore } from '../../../src/cli/backup/abandon.js';
import { type RestoreOptions, restoreFile } from '../../../src/cli/backup/restoring.js';
import { ErrorReply } from '../../../src/keyspace/reply.js';
import { RestoreRuns } from '../../../src/store/machine/restore-runs.js';
import { elementCount, removeLeftOvers } from '../../support/elements.js';
import { plain, TestMachine, type Word } from '../../support/nodes/test-machine.js';
import { type Run, readEverything } from '../../support/random-history.js';
import { createTestDirectory } from '../../support/test-directory.js';
import { MemoryIo } from '../memory-io.js';
import { BackupWriter, RestoreCluster } from './restore-cluster.js';

type Command = readonly [string, ...Word[]];

const LONG = 'x'.repeat(LIMITS.maxInlineBytes + LIMITS.maxInlineHashBytes);
const SAVED: readonly Command[] = [
  ['set', 'string', 'saved'],
  ['set', 'chunked', 'c'.repeat(300)],
  ['hset', 'hash', 'b', 1, 'a', 2],
  ['sadd', 'set', 'b', 'a'],
  ['zadd', 'zset', 1, 'b', 2, 'a'],
  ['rpush', 'list', 'b', 'a'],
  ['hset', 'large', 'long', LONG, 'expiring', 'saved'],
  ['hexpire', 'large', 3600, 'FIELDS', 1, 'expiring'],
  ['xadd', 'stream', '1-1', 'a', 1],
];

let cluster: RestoreCluster;
let file: string;
let restoreLimits: () => void;
const source: Run = (name, ...words) => cluster.run('source', name, ...words);
const target: Run = (name, ...words) => cluster.run('target', name, ...words);

beforeEach(() => {
  restoreLimits = changeLimits({ maxWholeValueBytes: 256, valueChunkBytes: 128 });
  cluster = new RestoreCluster(new SeededRandom('resumed'));
  vi.spyOn(Date, 'now').mockImplementation(() => cluster.store.nowMs);
  const bucket = cluster.createBucket({ name: 'source', keys: 'together' });
  for (const command of SAVED) source(...command);
  file = new BackupWriter(cluster.store, bucket, false).save(createTestDirectory());
});

afterEach(() => {
  vi.restoreAllMocks();
  restoreLimits();
});

function restore(options: Partial<RestoreOptions> = {}): Promise<unknown> {
  return restoreFile(file, new MemoryIo(), {
    client: cluster,
    commands: cluster.commands,
    buckets: ['source=target'],
    replaces: false,
    isQuiet: true,
    monotonicMs: () => 0,
    atMs: undefined,
    takesNearest: false,
    warn: () => undefined,
    ...options,
  });
}

function isEnd([name, ...words]: Command): boolean {
  return name === 'DEL' ? String(words[0]) === RESTORE_MARK_KEY : String(words.at(-1)) === 'END';
}

/** Runs a restore that fails at the first command that `stopsAt` selects. Returns the commands that it has sent. */
async function interrupt(stopsAt = isEnd, options: Partial<RestoreOptions> = {}): Promise<Command[]> {
  const sent: Command[] = [];
  const run = cluster.run.bind(cluster);
  const spy = vi.spyOn(cluster, 'run').mockImplementation((bucket, ...command) => {
    sent.push(command);
    if (sent.some(stopsAt)) throw new QuoinError('UNREACHABLE', 'the connection was closed');
    return run(bucket, ...command);
  });
  await expect(restore(options)).rejects.toMatchObject({ code: 'UNREACHABLE' });
  spy.mockRestore();
  return sent;
}

/** Rejects the first element of a restore, as a full bucket or a failover does, while the rest of its pipeline is executed. */
function rejectFirstElement(code: ErrorCode): void {
  const run = cluster.run.bind(cluster);
  const spy = vi.spyOn(cluster, 'run').mockImplementation((bucket, name, ...words) => {
    if (name !== 'QUOIN.PLACE' && String(words[4]) !== 'ELEMENT') return run(bucket, name, ...words);
    spy.mockRestore();
    return ErrorReply.of(code, 'the element was not written');
  });
}

/** Fails if the target has elements that no key owns. */
function expectNoLeftOvers(): void {
  for (const key of target('keys', '*') as Buffer[]) target('del', key);
  cluster.store.nowMs++;
  removeLeftOvers(cluster.store);
  expect(elementCount(cluster.store, cluster.buckets.get('target')!.id)).toBe(0);
}

describe.each(['together', 'spread'])('with keys %s', (keys) => {
  beforeEach(() => void cluster.createBucket({ name: 'target', keys }));

  test.each([5, 6])('a restore that was interrupted at level %i resumes without an option', async (level) => {
    cluster.store.level = level;
    await interrupt();
    cluster.store.level = 6;
    await restore();
    expect(readEverything(target)).toEqual(readEverything(source));
    expectNoLeftOvers();
  });

  test.each<[key: string, ...Command[]]>([
    ['string', ['set', 'string', 'newer']],
    ['string', ['del', 'string'], ['rpush', 'string', 'saved']],
    ['chunked', ['setrange', 'chunked', 299, 'n']],
    ['hash', ['hset', 'hash', 'a', 3]],
    ['set', ['sadd', 'set', 'c']],
    ['zset', ['zincrby', 'zset', 1, 'a']],
    ['list', ['lmove', 'list', 'list', 'left', 'right']],
    ['large', ['set', 'large', 'newer']],
    ['stream', ['del', 'stream'], ['xadd', 'stream', '1-1', 'a', 2]],
  ])('a resume stops at the changed key %s until it may overwrite: %j', async (key, ...writes) => {
    await interrupt();
    for (const write of [...writes, ['set', 'added', 'newer'] as const]) target(...write);
    const newer = target('dump', key);
    await expect(restore()).rejects.toMatchObject({
      code: 'BUCKET_NOT_EMPTY',
      message: expect.stringContaining(`key '${key}' of bucket 'target'`) as string,
      remedy: expect.stringContaining('--overwrite') as string,
    });
    expect(target('dump', key)).toEqual(newer);
    await restore({ overwrites: true });
    expect(target('del', 'added')).toBe(1);
    expect(readEverything(target)).toEqual(readEverything(source));
    expectNoLeftOvers();
  });

  test('a collection is complete although one of its elements had to be sent again', async () => {
    rejectFirstElement('OVERLOADED');
    await restore();
    expect(readEverything(target)).toEqual(readEverything(source));
  });

  test('a resume goes on when the end of a collection that it has restored before is sent again', async () => {
    await interrupt();
    const run = cluster.run.bind(cluster);
    vi.spyOn(cluster, 'run').mockImplementation((bucket, name, ...words) => {
      const reply = run(bucket, name, ...words);
      if (String(words[4]) !== 'COLLECTION') return reply;
      cluster.store.nowMs++;
      removeLeftOvers(cluster.store);
      return run(bucket, name, ...words);
    });
    await restore();
    expect(readEverything(target)).toEqual(readEverything(source));
  });

  test('a resume completes a collection whose element has found no space', async () => {
    rejectFirstElement('OUT_OF_MEMORY');
    await expect(restore()).rejects.toMatchObject({ code: 'OUT_OF_MEMORY' });
    await restore();
    expect(readEverything(target)).toEqual(readEverything(source));
  });

  test('a resume stops at a collection that a restore at level 5 has left incomplete', async () => {
    cluster.store.level = 5;
    rejectFirstElement('OUT_OF_MEMORY');
    await expect(restore()).rejects.toMatchObject({ code: 'OUT_OF_MEMORY' });
    cluster.store.level = 6;
    await expect(restore()).rejects.toMatchObject({ code: 'BUCKET_NOT_EMPTY' });
    await restore({ overwrites: true });
    expect(readEverything(target)).toEqual(readEverything(source));
  });

  test('a resume keeps later expiry times, and later writes to a large collection that it has restored', async () => {
    await interrupt();
    target('expire', 'string', 3600);
    target('hset', 'large', 'expiring', 'newer');
    await restore();
    expect(target('ttl', 'string')).toBeGreaterThan(0);
    expect(
      plain([target('hget', 'large', 'expiring'), target('httl', 'large', 'FIELDS', 1, 'expiring')]),
    ).toEqual(['newer', [-1]]);
  });

  /** Interrupts the restore of many keys at its end. Returns the first that it has written of each kind, and one of a table. */
  async function interruptLongRestore(): Promise<string[]> {
    for (let index = 0; index < 40; index++) {
      source('set', `plain:${index}`, 'saved');
      source('set', `table:users:row:${index}`, 'saved');
      source('xadd', `stream:${index}`, '1-1', 'a', 1);
      source('hset', `large:${index}`, 'long', LONG, 'expiring', 'saved');
      source('hexpire', `large:${index}`, 3600, 'FIELDS', 1, 'expiring');
    }
    file = new BackupWriter(cluster.store, cluster.buckets.get('source')!, false).save(createTestDirectory());
    const isFieldTtl = (command: Command): boolean => String(command[5]) === 'FIELD';
    // Batches that seem slow stay small.
    let nowMs = 0;
    const sent = (await interrupt(isFieldTtl, { monotonicMs: () => (nowMs += 10_000) })).map(([, key]) =>
      String(key),
    );
    return ['plain:', 'stream:', 'table:'].map((prefix) => sent.find((key) => key.startsWith(prefix))!);
  }

  test('a resume completes tables, TTLs of fields and spread keys, and brings back no other deleted key', async () => {
    const [string, stream, row] = (await interruptLongRestore()) as [string, string, string];
    expect(target('del', string, stream, row)).toBe(3);
    await restore();
    if (keys === 'together') source('del', string, stream);
    expect(readEverything(target)).toEqual(readEverything(source));
  });

  test.each([false, true])(
    'a resume removes the fields that have expired since the interruption (overwrites: %s)',
    async (overwrites) => {
      source('hset', 'sessions', 'only', LONG);
      source('hexpire', 'sessions', 3600, 'FIELDS', 1, 'only');
      await interruptLongRestore();
      cluster.store.nowMs += 3_600_001;
      await restore({ overwrites });
      for (const key of ['large', 'large:0', 'large:39'])
        expect(plain(target('hkeys', key))).toEqual(['long']);
      expect(target('exists', 'sessions')).toBe(0);
    },
  );

  test.each([0, 3_600_001])(
    'a resume after %i ms keeps the fields that were written since with the values of the backup',
    async (pauseMs) => {
      await interruptLongRestore();
      cluster.store.nowMs += pauseMs;
      target('hset', 'large:0', 'expiring', 'saved');
      target('hdel', 'large:1', 'expiring');
      target('hset', 'large:1', 'expiring', 'saved');
      target('hset', 'large:2', 'other', 'newer');
      await restore();
      const readTtl = (key: string) => plain(target('httl', key, 'FIELDS', 1, 'expiring'));
      expect(['large:0', 'large:1'].map(readTtl)).toEqual([[-1], [-1]]);
      expect(readTtl('large:2')).not.toEqual([-1]);
    },
  );

  test("a resume leaves an application's hash alone if all fields of the backup's have expired", async () => {
    source('hset', 'online', 'ada', 1);
    source('hexpire', 'online', 60, 'FIELDS', 1, 'ada');
    file = new BackupWriter(cluster.store, cluster.buckets.get('source')!, false).save(createTestDirectory());
    cluster.store.nowMs += 60_001;
    await interrupt();
    target('hset', 'online', 'ada', 1);
    await restore();
    expect(target('hexists', 'online', 'ada')).toBe(1);
  });

  test('a resume with --overwrite brings back deleted keys', async () => {
    expect(target('del', ...(await interruptLongRestore()))).toBe(3);
    await restore({ overwrites: true });
    expect(target('dbsize')).toBe(source('dbsize'));
  });

  test.each(['finished', 'abandoned'])(
    'no late command of a run changes a bucket that was %s',
    async (end) => {
      target('set', 'former', 'value');
      const late = await interrupt(isEnd, { replaces: true });
      expect(late.map(([name]) => name)).toContain('FLUSHDB');
      if (end === 'finished') await restore({ replaces: true });
      else await abandonRestore(cluster.commands.in('target'), 'target', { keeps: true, acceptsLoss: false });
      target('set', 'string', 'newer');
      target('del', 'large', 'hash', 'chunked');
      const expected = readEverything(target);
      for (const command of late) target(...command);
      expect(readEverything(target)).toEqual(expected);
      expectNoLeftOvers();
    },
  );

  test('a late copy of a write does not change the bucket that its own run has finished', async () => {
    const run = vi.spyOn(cluster, 'run');
    await restore();
    const late = run.mock.calls.slice();
    target('flushdb');
    for (const command of late) cluster.run(...command);
    expect(target('dbsize')).toBe(0);
  });

  test('below level 6 a resume needs --overwrite, and writes nothing without it', async () => {
    cluster.store.level = 5;
    await interrupt();
    target('set', 'string', 'newer');
    const { index } = cluster.store;
    await expect(restore()).rejects.toThrow('below level 6');
    expect(cluster.store.index).toBe(index);
    await restore({ overwrites: true });
    expect(readEverything(target)).toEqual(readEverything(source));
    expectNoLeftOvers();
  });

  test('the former keys of an interrupted --overwrite are not taken for its own, and not abandoned', async () => {
    target('set', 'former', 'value');
    await interrupt(isEnd, { overwrites: true });
    await expect(restore()).rejects.toThrow('already holds keys');
    const options = { keeps: false, acceptsLoss: true };
    expect(await abandonRestore(cluster.commands.in('target'), 'target', options)).toBe('kept');
    await interrupt(isEnd, { overwrites: true });
    await restore({ replaces: true });
    expect(readEverything(target)).toEqual(readEverything(source));
  });
});

test('a restore into a bucket that evicts goes on without a key for which there is no space', async () => {
  cluster.createBucket({ name: 'target', engine: 'memory', maxMemory: '1mb', eviction: 'lru' });
  const run = cluster.run.bind(cluster);
  vi.spyOn(cluster, 'run').mockImplementation((bucket, name, ...words) =>
    name === 'QUOIN.RESTORESET' && String(words[0]) === 'string'
      ? ErrorReply.of('OUT_OF_MEMORY', 'no space')
      : run(bucket, name, ...words),
  );
  const warnings: string[] = [];
  await restore({ warn: (text) => warnings.push(text) });
  expect(warnings).toContainEqual(expect.stringMatching(/string.* counts as evicted/));
  source('del', 'string');
  expect(readEverything(target)).toEqual(readEverything(source));
  target('set', 'string', 'former');
  await expect(restore({ overwrites: true })).rejects.toMatchObject({ code: 'OUT_OF_MEMORY' });
});

test('the advice for a forgotten restore names --overwrite only where a resume needs it', () => {
  expect(describeRestoring('target', true)).toContain('again without --replace or --overwrite');
  expect(describeRestoring('target', false)).toContain('again with --overwrite');
});

test('a checkpoint keeps the run, so a restarted replica rejects the writes of an earlier one', () => {
  const store = new TestMachine();
  const run = Number(store.run('quoin.restorerun'));
  store.run('quoin.restorerun', run);
  const restarted = new TestMachine({ buckets: [] });
  restarted.machine.restoreMetadata(store.machine.encodeMetadata(true));
  const write = (id: number) => plain(restarted.control('quoin.restoreset', 'key', 'value', id, 'KEEP', 0));
  expect([write(run - 1), write(run)]).toEqual([expect.stringContaining('taken over'), '+OK']);
});

test('a deferred write is judged by the run at its own place in the log', () => {
  const runs = new RestoreRuns();
  runs.begin(1, { id: 5, version: 10 });
  runs.begin(1, { id: 7, version: 20 });
  runs.begin(1, { id: 6, version: 30 });
  expect([9, 15, 35].map((version) => runs.findId(1, version))).toEqual([0, 5, 7]);
});
