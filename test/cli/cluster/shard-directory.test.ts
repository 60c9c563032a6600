import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { checkShardDirectory } from '../../../src/cli/start/shard-directory.js';
import { KnownMap } from '../../../src/cluster/known-map.js';
import { parseConfiguration } from '../../../src/config/index.js';
import { realEnv } from '../../../src/env/real/index.js';
import { openIdentity } from '../../../src/node/directory/identity.js';
import { firstShardMap } from '../../../src/topology/static/shard-map.js';
import { listShardNodes } from '../../../src/topology/static/shards.js';
import { describeNode } from '../../support/fakes/fake-node.js';

const [FIRST, SECOND] = ['127.0.0.1:8001', '127.0.0.1:8002'];

function configurePrimary(address: string, replica: string) {
  const text = `Shard:\n  Name: shard0\n  Index: 0\n  Address: ${address}\n  Replicas: [${replica}]\n`;
  return parseConfiguration(text, 'shards.yaml', [], { shard: 'shard0' });
}

test('a replica that the file now names as Address does not start empty beside its data directory', () => {
  const folder = mkdtempSync(join(tmpdir(), 'quoin-shard-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const env = realEnv();
  const original = configurePrimary(FIRST, SECOND);
  const shards = original.cluster.shards!;
  const nodes = listShardNodes(shards).map(({ id, http }) => ({ ...describeNode(id), http }));
  const directory = join(folder, '.quoin/shard0-replica1');
  openIdentity(env, directory, 'shard0-replica1', 'quoin');
  new KnownMap(env.disk, directory).storeFirst(
    firstShardMap('quoin', { name: 'shards.yaml', shards, buckets: original.buckets, users: [] }, nodes),
  );
  writeFileSync(join(folder, '.quoin/notes.txt'), '');

  const swapped = configurePrimary(SECOND, FIRST);
  expect(() => checkShardDirectory(swapped, folder)).toThrow(
    `${directory} has the data of the node at ${SECOND}`,
  );
  expect(() => checkShardDirectory(original, folder)).not.toThrow();
  renameSync(directory, `${directory}.old`);
  expect(() => checkShardDirectory(swapped, folder)).not.toThrow();
});
