/** A cluster forms with Redis's databases, and a restore keeps their numbers. */
import { expect, test } from 'vitest';
import { SeededRandom } from '../../../sim/env/random.js';
import type { JsonObject } from '../../../src/base/encoding/json-values.js';
import { RestoreTargets } from '../../../src/cli/backup/targets.js';
import { parseConfiguration, toConfigurationDocument } from '../../../src/config/index.js';
import { describeBucket, RestoreCluster } from './restore-cluster.js';

const parse = (text: string) => parseConfiguration(text, 'test');

test('databases replace the built-in buckets, and follow default unless they are described', () => {
  const configuration = parse(`
cluster: { databases: 3 }
buckets: [{ name: sessions }, { name: db2, ttl: 1s }, { name: default, engine: memory }]`);
  expect(configuration.buckets.map(({ name, engine, keys, ttlMs }) => [name, engine, keys, ttlMs])).toEqual([
    ['default', 'memory', 'together', 0],
    ['db1', 'memory', 'together', 0],
    ['db2', 'lmdb', 'together', 1000],
    ['sessions', 'lmdb', 'together', 0],
  ]);
  expect(parse(JSON.stringify(toConfigurationDocument(configuration)))).toEqual({
    ...configuration,
    listedBuckets: expect.any(Array),
  });
  expect(() => parse('cluster: { databases: 0 }')).toThrow('cluster.databases: must be a whole number');
  expect(() => parse('cluster: { databases: 16, topology: chord }')).toThrow('needs the topology managed');
});

/** Restores into a cluster whose buckets have the ids from 1 on, and returns their names in the order of the ids. */
async function restore(
  existing: readonly string[],
  withKeys: Readonly<Record<string, number>>,
  empty: Readonly<Record<string, number>> = {},
): Promise<{ names: string[]; warnings: string[] }> {
  const cluster = new RestoreCluster(new SeededRandom('1'));
  for (const name of existing) cluster.createBucket({ name });
  const request = async (method: string, path: string, body?: JsonObject): Promise<JsonObject> => ({
    ...(await cluster.request(method, path, body)),
    nextId: cluster.buckets.size + 1,
  });
  const toNamed = (ids: Readonly<Record<string, number>>) =>
    Object.entries(ids).map(([name, id]) => ({
      name,
      bucket: describeBucket(id, { name, keys: 'together' }),
    }));
  const warnings: string[] = [];
  const targets = new RestoreTargets(toNamed(withKeys), {
    order: 'file',
    client: { map: cluster.map, request },
    commands: cluster.commands,
    mark: 'backup',
    replaces: false,
    keys: undefined,
    readBackup: undefined,
    emptyDatabases: toNamed(empty),
    warn: (text) => warnings.push(text),
  });
  await targets.prepare();
  for (const id of Object.values(withKeys)) await targets.open(id);
  return { names: [...cluster.buckets.keys()], warnings };
}

test('a database gets its number back, before other buckets take it', async () => {
  expect(await restore(['raft', 'quorum'], { jobs: 16, db5: 5 }, { db1: 1, db6: 6 })).toEqual({
    names: ['raft', 'quorum', 'db3', 'db4', 'db5', 'db6', 'jobs'],
    warnings: [],
  });
});

test('other buckets of the backup keep the numbers before it', async () => {
  const { names } = await restore(['raft', 'quorum'], { a: 3, b: 4, db5: 5 });
  expect(names).toEqual(['raft', 'quorum', 'a', 'b', 'db5']);
});

test('a number that is taken causes a warning', async () => {
  const { names, warnings } = await restore(['raft', 'quorum'], { db1: 1, db4: 4 });
  expect(names).toEqual(['raft', 'quorum', 'db3', 'db4', 'db1']);
  expect(warnings).toEqual([expect.stringMatching(/'db1' was number 1 .* is number 5 .*--preset redis/)]);
  expect((await restore(['db1', 'db2'], { raft: 1, db2: 2 })).warnings).toEqual([
    "bucket 'raft' was number 1 for SELECT, and is number 3 in this cluster",
  ]);
});
