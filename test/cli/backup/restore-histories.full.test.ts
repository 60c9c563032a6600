/** Random histories are backed up or archived, and restored at random moments into empty and used buckets. */

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { brotliDecompressSync } from 'node:zlib';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { SeededRandom } from '../../../sim/env/random.js';
import { changeLimits } from '../../../sim/limits.js';
import { bucketJson } from '../../../src/api/http/routes/buckets.js';
import type { JsonObject } from '../../../src/base/encoding/json-values.js';
import { QuoinError } from '../../../src/base/errors.js';
import { HIGHEST_LEVEL } from '../../../src/base/levels.js';
import { LIMITS } from '../../../src/base/limits.js';
import { RESTORE_FENCE_KEY, RESTORE_RUNS_LEVEL } from '../../../src/base/restore-mark.js';
import { findPolicyDifferences, toNewBucket } from '../../../src/cli/backup/policies.js';
import { TransferProgress } from '../../../src/cli/backup/progress.js';
import { type Restored, type RestoreOptions, restoreFile } from '../../../src/cli/backup/restoring.js';
import type { BucketDescription } from '../../../src/keyspace/types.js';
import { effort, variants } from '../../support/effort.js';
import { elementCount, loseElements, removeLeftOvers } from '../../support/elements.js';
import { plain, recordsOf, TestMachine } from '../../support/nodes/test-machine.js';
import { evalWords, TrialMachine } from '../../support/nodes/trial-machine.js';
import { type Run, readEverything, writeRandomly } from '../../support/random-history.js';
import { MemoryIo } from '../memory-io.js';
import { BackupWriter, describeBucket, RestoreCluster } from './restore-cluster.js';

let folder: string;
let restoreLimits: () => void;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quoin-restore-test-'));
  restoreLimits = changeLimits({
    maxWholeValueBytes: 64,
    valueChunkBytes: 48,
    maxUnsortedKeys: 3,
    sortedRunBytes: 400,
  });
});

afterEach(() => {
  vi.restoreAllMocks();
  restoreLimits();
  rmSync(folder, { recursive: true, force: true });
});

function startCluster(seed: string): RestoreCluster {
  const cluster = new RestoreCluster(new SeededRandom(seed));
  vi.spyOn(Date, 'now').mockImplementation(() => cluster.store.nowMs);
  return cluster;
}

function bindBucket(cluster: RestoreCluster, bucket: string): Run {
  return (name, ...words) => cluster.run(bucket, name, ...words);
}

async function restore(
  cluster: RestoreCluster,
  path: string,
  options: Partial<RestoreOptions> & { readonly isPiped?: boolean },
): Promise<Restored & { readonly warnings: string[] }> {
  const warnings: string[] = [];
  const isPiped = options.isPiped === true;
  const restored = await restoreFile(
    isPiped ? '-' : path,
    new MemoryIo({}, isPiped ? readFileSync(path) : undefined),
    {
      client: cluster,
      commands: cluster.commands,
      buckets: ['source=target'],
      replaces: false,
      isQuiet: true,
      monotonicMs: () => 0,
      atMs: undefined,
      takesNearest: false,
      warn: (text) => warnings.push(text),
      ...options,
    },
  );
  return { ...restored, warnings };
}

function pickPolicy(random: SeededRandom, name: string, replications: readonly string[]): JsonObject {
  const maybe = (properties: JsonObject): JsonObject => (random.integer(2) === 0 ? properties : {});
  const replication = random.pick(replications);
  const engine = random.pick(['memory', 'memory', 'lmdb', 'rocksdb']);
  const switches = ['readRepair', 'hintedHandoff', 'antiEntropy', 'firstFound', 'durable'];
  return {
    name,
    replication,
    engine,
    ...maybe({ ttl: random.pick(['20s', '90001ms', '2d']) }),
    ...(engine === 'memory' ? maybe({ maxIdle: '400d' }) : {}),
    ...(engine === 'memory'
      ? maybe({ maxMemory: '1000000001b', eviction: random.pick(['lru', 'lfu', 'noeviction']) })
      : {}),
    ...(replication === 'primary' ? maybe({ acks: random.pick([0, 1, 'all']) }) : {}),
    ...(replication === 'quorum'
      ? {
          ...maybe({ n: 2 + random.integer(2) }),
          ...maybe({ r: 1 + random.integer(2) }),
          ...maybe({ w: 1 + random.integer(2) }),
          ...Object.fromEntries(switches.map((each) => [each, random.integer(2) === 0])),
        }
      : { keys: 'spread', ...maybe({ keys: 'together' }), ...maybe({ history: '3mb' }) }),
  };
}

/** Returns the description without the fields that are unique to each bucket. */
function toPolicy(bucket: BucketDescription): object {
  return { ...bucket, id: 0, name: '', slot: bucket.slot !== undefined };
}

const LINEARIZABLE = ['raft', 'mencius', 'primary'];
const SEEDS = Array.from({ length: effort(12) }, (_, seed) => seed);

/** At level 1 no collection is inline. */
const HISTORIES = SEEDS.flatMap((seed) =>
  variants([0, 3].includes(seed % 4) ? [1, HIGHEST_LEVEL] : [HIGHEST_LEVEL, 1]).map(
    (level) => [level, seed] as const,
  ),
);

test.each(HISTORIES)('a restored bucket reads as its source did: level %i, seed %i', async (level, seed) => {
  const cluster = startCluster(`history ${seed}`);
  const { random, store } = cluster;
  store.level = level;
  const source = cluster.createBucket(pickPolicy(random, 'source', LINEARIZABLE));
  const live = (bucket: string, writes: number): void => {
    for (let left = writes; left > 0; left--) {
      writeRandomly(random, bindBucket(cluster, bucket));
      store.nowMs += random.integer(100);
      if (random.integer(40) === 0) removeLeftOvers(store);
    }
    store.nowMs++;
  };

  live('source', 120);
  const isArchive = seed % 2 === 0;
  const writer = new BackupWriter(store, source, isArchive);
  const moments = [{ atMs: store.nowMs, index: store.index }];
  for (let round = 0; round < 3; round++) {
    live('source', 40);
    if (!isArchive) continue;
    writer.markMoment();
    moments.push({ atMs: store.nowMs, index: store.index });
  }
  const path = writer.save(folder);
  const moment = random.pick(moments);
  store.nowMs += random.pick([0, 1000, 10_000]);

  const kind = (['new', 'used', 'emptied', 'source', 'emptied source', 'interrupted'] as const)[
    (seed >> 1) % 6
  ]!;
  const name = kind.endsWith('source') ? 'source' : 'target';
  if (kind === 'used' || kind === 'emptied') {
    cluster.createBucket(pickPolicy(random, name, LINEARIZABLE));
    live(name, 60);
  }
  const run = bindBucket(cluster, name);
  const deleteAll = (): void => {
    for (const key of run('keys', '*') as Buffer[]) run('del', key);
  };
  if (kind.startsWith('emptied')) deleteAll();
  const options = {
    buckets: [`source=${name}`],
    replaces: kind !== 'new' && kind !== 'interrupted',
    overwrites: kind === 'interrupted' && level < RESTORE_RUNS_LEVEL,
    atMs: isArchive ? moment.atMs : undefined,
    isPiped: !isArchive && random.integer(2) === 0,
  };
  if (kind === 'interrupted') {
    cluster.pipelinesLeft = 1 + random.integer(4);
    await restore(cluster, path, options).then(deleteAll, (error: unknown) =>
      expect(error).toMatchObject({ code: 'UNREACHABLE' }),
    );
    cluster.pipelinesLeft = Number.POSITIVE_INFINITY;
    removeLeftOvers(store);
  }
  const { warnings } = await restore(cluster, path, options);
  if (kind === 'new' || kind === 'interrupted') {
    expect(warnings).toEqual([]);
    expect(toPolicy(cluster.buckets.get(name)!)).toEqual(toPolicy(source));
  }

  // The source as it would be without any write since the moment.
  const expected = new TestMachine({ buckets: [] });
  for (const entry of store.log.slice(0, moment.index)) expected.apply(entry);
  expected.bucketId = source.id;
  for (const passedMs of [0, 5000, 100_000]) {
    store.nowMs += passedMs;
    expected.nowMs = store.nowMs;
    removeLeftOvers(store);
    removeLeftOvers(expected);
    expect(readEverything(run)).toEqual(readEverything((...words) => expected.run(...words)));
  }
  deleteAll();
  removeLeftOvers(store);
  expect(elementCount(store, cluster.buckets.get(name)!.id), 'elements without a key').toBe(0);
});

const FILL = `local key, count = KEYS[1], tonumber(ARGV[1])
  redis.call('SET', key, ('x'):rep(count), 'EX', 3600)
  for i = 1, count do
    redis.call('HSET', key .. ':hash', i, 'value ' .. i)
    redis.call('RPUSH', key .. ':list', i)
    redis.call('SADD', key .. ':set', i)
    redis.call('ZADD', key .. ':zset', -i, i)
    redis.call('XADD', key .. ':stream', '*', 'number', i)
  end
  redis.call('XGROUP', 'CREATE', key .. ':stream', 'group', 0)
  return redis.call('EXPIRE', key .. ':hash', 3600)`;
const CHANGE = `local key = KEYS[1]
  redis.call('DEL', key .. ':set')
  redis.call('RENAME', key .. ':zset', key .. ':renamed')
  redis.call('LPOP', key .. ':list', 2)
  return redis.call('HDEL', key .. ':hash', 1)`;

test.each(['a backup', 'an archive'])(
  '%s restores the keys and collections that scripts wrote',
  async (kind) => {
    const cluster = startCluster(kind);
    const source = describeBucket(0, { name: 'source', replication: 'raft', keys: 'together' });
    const store = new TrialMachine({ buckets: [source] });
    const evaluate = (...call: Parameters<typeof evalWords>): void => {
      const { logged } = store.try([store.queue(evalWords(...call))]);
      expect(store.apply(store.encode(logged))[1]).toBe(1);
    };
    evaluate(FILL, 'small', 3);
    evaluate(FILL, 'large', 300);
    const isArchive = kind === 'an archive';
    const before = readEverything((...words) => store.run(...words));
    const writer = new BackupWriter(store, source, isArchive);
    // A backup must leave these changes out, and an archive must have them.
    evaluate(CHANGE, 'small');
    evaluate(CHANGE, 'large');
    evaluate(FILL, 'later', 30);
    store.nowMs++;
    if (isArchive) writer.markMoment();
    await restore(cluster, writer.save(folder), { atMs: isArchive ? store.nowMs : undefined });
    const restored = readEverything(bindBucket(cluster, 'target'));
    expect(restored).toEqual(isArchive ? readEverything((...words) => store.run(...words)) : before);
    expect(cluster.run('target', 'dbsize')).toBe(isArchive ? 16 : 12);
  },
);

test('a new bucket gets every field of the policy, and an existing one is compared with it', () => {
  const random = new SeededRandom('policies');
  for (let round = 0; round < effort(100); round++) {
    const source = describeBucket(1, pickPolicy(random, 'source', [...LINEARIZABLE, 'quorum', 'quorum']));
    const target = describeBucket(2, toNewBucket(source, 'target', 3));
    expect(toPolicy(target)).toEqual(toPolicy(source));
    expect(findPolicyDifferences(source, bucketJson(target), 3)).toEqual([]);
  }
});

/** Returns a cluster, and a backup of its bucket `source` after `fill`. */
function backUp(fill: (run: Run, store: TestMachine) => void): { cluster: RestoreCluster; path: string } {
  const cluster = startCluster('example');
  const source = cluster.createBucket({
    name: 'source',
    replication: 'primary',
    acks: 'all',
    keys: 'together',
  });
  fill(bindBucket(cluster, 'source'), cluster.store);
  return { cluster, path: new BackupWriter(cluster.store, source, false).save(folder) };
}

/** The sizes lie on both sides of the one from which disk engines hash a key, and at the limit. */
function fillLongNames(run: Run): void {
  // With tiny chunks, the longest key would be logged once for each of them.
  restoreLimits();
  for (const length of [1879, 1880, 1887, 1888, 2500, LIMITS.maxKeyBytes])
    for (const name of [Buffer.alloc(length, 'm'), Buffer.alloc(length)]) {
      run('zadd', 'zset', length, name);
      run('sadd', 'set', name);
      run('hset', 'hash', name, length);
      run('set', name, length);
    }
}

test('long keys, members and fields are restored as they were', async () => {
  const { cluster, path } = backUp(fillLongNames);
  await restore(cluster, path, {});
  const [source, target] = ['source', 'target'].map((name) => readEverything(bindBucket(cluster, name)));
  expect(isDeepStrictEqual(target, source)).toBe(true);
});

// Quoin 0.4.0 has written these files after `fillLongNames`. The archive continues with the removal of one member.
test.each(['backup', 'archive'])(
  'the long names that Quoin 0.4 has padded in its %s are restored whole',
  async (kind) => {
    const { cluster } = backUp(fillLongNames);
    const isArchive = kind === 'archive';
    const golden = new URL(`golden/long-names-0.4.0-${kind}.br`, import.meta.url);
    const file = join(folder, `20231114T221320000Z${isArchive ? '.follow' : ''}.quoin`);
    writeFileSync(file, brotliDecompressSync(readFileSync(golden)));
    if (isArchive) cluster.run('source', 'srem', 'set', Buffer.alloc(2500, 'm'));
    await restore(cluster, isArchive ? folder : file, {});
    const [source, target] = ['source', 'target'].map((name) => readEverything(bindBucket(cluster, name)));
    expect(isDeepStrictEqual(target, source)).toBe(true);
  },
);

test('a padded name is rejected when the command line of Quoin 0.4 restores it', () => {
  const reply = new TestMachine().run('quoin.place', 'set', Buffer.alloc(2500 + 2 ** 17, 1), '', 0);
  expect(reply).toMatchObject({ code: 'KEY_TOO_LARGE' });
});

test('an element that an earlier restore has destroyed is left out with a warning', async () => {
  const { cluster, path } = backUp((run, store) => {
    // At level 1 the elements of small collections are records too.
    store.level = 1;
    run('hset', 'hash', 'kept', 1, 'lost', 2);
    const { bucketId, key, value, version } = recordsOf(
      store.machine,
      store.machine.buckets.get(store.bucketId)!.slot!,
    ).find((record) => record.key.includes('lost'))!;
    loseElements(store, (name) => name.equals(key));
    store.machine.transfers.installRecord(bucketId, Buffer.concat([key], 2500 + 2 ** 17), value, version, 0);
  });
  expect((await restore(cluster, path, {})).warnings).toEqual([
    expect.stringContaining('counts 2 elements, and the backup has 1'),
  ]);
  expect(plain(cluster.run('target', 'hkeys', 'hash'))).toEqual(['kept']);
});

function fillInline(run: Run): void {
  run('hset', 'hash', 'c', 1, 'a', 2, 'b', 3);
  run('pexpire', 'hash', 3_600_000);
  run('rpush', 'list', 'b', 'a', 'b');
  run('sadd', 'set', 'a', 'b');
  run('zadd', 'zset', '-0', 'b', 'inf', 'a');
}

test('a cluster at level 1 restores inline collections as records', async () => {
  const { cluster, path } = backUp(fillInline);
  cluster.store.level = 1;
  await restore(cluster, path, {});
  expect(elementCount(cluster.store, cluster.buckets.get('target')!.id)).toBe(3 + 3 + 2 + 2 * 2);
  const read = (run: Run): unknown[] => [
    run('hmget', 'hash', 'a', 'b', 'c'),
    run('pexpiretime', 'hash'),
    run('lrange', 'list', 0, -1),
    run('smembers', 'set'),
    run('zrange', 'zset', 0, -1, 'WITHSCORES'),
  ];
  expect(read(bindBucket(cluster, 'target'))).toEqual(read(bindBucket(cluster, 'source')));
});

test('inline collections are refused for an eventual bucket before anything is written', async () => {
  const { cluster, path } = backUp(fillInline);
  cluster.createBucket({ name: 'target', replication: 'quorum' });
  const { index } = cluster.store;
  await expect(restore(cluster, path, {})).rejects.toMatchObject({ code: 'NOT_SUPPORTED' });
  expect(cluster.store.index).toBe(index);
});

test('an existing bucket keeps its policy, with a warning', async () => {
  const { cluster, path } = backUp((run) => run('set', 'key', 'value'));
  cluster.createBucket({ name: 'target', replication: 'primary', keys: 'spread' });
  expect((await restore(cluster, path, {})).warnings).toEqual([
    "bucket 'target' keeps its policy, which 'quoin bucket update' changes: acks is 1, was all",
  ]);
});

test('a large collection is invisible until it is complete, and an interruption leaves none of its elements', async () => {
  const members = Array.from({ length: 4500 }, (_, number) => number);
  const { cluster, path } = backUp((run) => run('sadd', 'large', ...members));
  cluster.pipelinesLeft = 8;
  await expect(restore(cluster, path, {})).rejects.toMatchObject({ code: 'UNREACHABLE' });
  const { id } = cluster.buckets.get('target')!;
  expect([cluster.run('target', 'exists', 'large'), elementCount(cluster.store, id)]).toEqual([
    0,
    expect.toSatisfy((count: number) => count > 0),
  ]);
  cluster.pipelinesLeft = Number.POSITIVE_INFINITY;
  await restore(cluster, path, {});
  removeLeftOvers(cluster.store);
  expect([cluster.run('target', 'scard', 'large'), elementCount(cluster.store, id)]).toEqual([4500, 4500]);
});

test('a rerun leaves no former key, wherever a restore with --replace was interrupted', async () => {
  const { cluster, path } = backUp((run) => run('set', 'saved', 'value'));
  cluster.createBucket({ name: 'target', keys: 'together' });
  const run = bindBucket(cluster, 'target');
  const runCommand = cluster.run.bind(cluster);
  for (let step = 0, isInterrupted = true; isInterrupted; step++) {
    run('set', 'former', 'value');
    let left = step;
    const broken = vi.spyOn(cluster, 'run').mockImplementation((...words) => {
      if (left-- <= 0) throw new QuoinError('UNREACHABLE', 'the connection was closed');
      return runCommand(...words);
    });
    isInterrupted = await restore(cluster, path, { replaces: true }).then(
      () => false,
      () => true,
    );
    broken.mockRestore();
    expect(run('exists', 'former', 'saved', RESTORE_FENCE_KEY), 'an empty bucket has its fence').not.toBe(0);
    await restore(cluster, path, { replaces: true });
    expect(run('keys', '*')).toEqual([Buffer.from('saved')]);
  }
});

test('a restore fails if its bucket is flushed meanwhile', async () => {
  const { cluster, path } = backUp((run) => run('set', 'saved', 'value'));
  cluster.createBucket({ name: 'target', keys: 'together' });
  const runCommand = cluster.run.bind(cluster);
  vi.spyOn(cluster, 'run').mockImplementation((bucket, name, ...words) => {
    if (String(words[0]) === 'saved') runCommand(bucket, 'flushdb');
    return runCommand(bucket, name, ...words);
  });
  await expect(restore(cluster, path, {})).rejects.toThrow("bucket 'target' was flushed");
});

test('a pending entry becomes idle in a cluster whose time is behind that of the backup', async () => {
  const { cluster: source, path } = backUp((run) => {
    run('xadd', 'jobs', '1-1', 'id', 'a');
    run('xgroup', 'create', 'jobs', 'workers', '0');
    run('xreadgroup', 'group', 'workers', 'worker', 'streams', 'jobs', '>');
  });
  const cluster = startCluster('behind');
  cluster.store.nowMs = source.store.nowMs - 600_000;
  await restore(cluster, path, {});
  cluster.store.nowMs += 1000;
  expect(cluster.run('target', 'xclaim', 'jobs', 'workers', 'other', 1000, '1-1', 'JUSTID')).toHaveLength(1);
});

test('keys over the limit are left out with a warning, and the others are restored', async () => {
  restoreLimits();
  const { cluster, path } = backUp((run) => {
    run('set', 's'.repeat(70_000), 'value');
    run('sadd', 'c'.repeat(70_000), 'm'.repeat(LIMITS.maxInlineBytes));
    run('set', 'k'.repeat(65_536), 'value');
  });
  const { warnings, skipped, buckets } = await restore(cluster, path, {});
  expect([skipped, buckets]).toEqual([2, [{ name: 'target', keys: 1 }]]);
  expect(warnings).toEqual([
    expect.stringMatching(/^key "s+".* longer than the limit/),
    expect.stringMatching(/^key "c+"/),
  ]);
});

test('collections that had lost elements before the backup are restored with those that are left', async () => {
  const { cluster, path } = backUp((run, store) => {
    store.level = 1;
    run('rpush', 'list', 'lost');
    run('zadd', 'zset', 1, 'lost', 2, 'kept');
    loseElements(store, (key, value) => key.includes('lost') || value.includes('lost'));
  });
  const { warnings } = await restore(cluster, path, {});
  expect(warnings.sort()).toEqual([
    `key "list" of bucket 'source' counts 1 elements, and the backup has 0`,
    `key "zset" of bucket 'source' counts 2 elements, and the backup has 1`,
  ]);
  const run = bindBucket(cluster, 'target');
  expect(plain([run('keys', '*'), run('zcard', 'zset'), run('zrange', 'zset', 0, -1)])).toEqual([
    ['zset'],
    1,
    ['kept'],
  ]);
});

test('the progress rises steadily, also when all keys are in one slot', async () => {
  const { cluster, path } = backUp((run) => {
    for (let number = 0; number < 100; number++)
      run('hset', `hash:${number}`, 'field', 'v'.repeat(LIMITS.maxInlineHashBytes));
  });
  const show = vi.spyOn(TransferProgress.prototype, 'show');
  await restore(cluster, path, {});
  const shares = show.mock.calls.map(([share]) => Math.round(10 * share!));
  expect([...new Set(shares)]).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10]);
});
