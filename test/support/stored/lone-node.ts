/** A cluster's only node, as a directory has it. It frees its log when it stops, so its store alone has the keys. */
import { deepEqual, ok } from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { stringify } from 'yaml';
import type { Release } from '../../../bench/support/releases.js';
import type { Fleet } from '../processes/fleet.js';
import { readContent, readVersions, withRedis, writeKeys } from './keys.js';
import type { BucketPolicy, Content, Manifest, Phase } from './recording.js';
import { hasText, isEventual, listBucketNames, listBuckets } from './stored-cluster.js';

/** The first write of the bucket `default` has this value. */
const FIRST_VALUE = 'default 0';

export function configureLoneNode(fleet: Fleet, buckets: readonly BucketPolicy[]): void {
  const { configuration, configurationPath } = fleet.node('n1');
  writeFileSync(configurationPath, stringify({ ...configuration, buckets }));
}

export function assertFreedLog(fleet: Fleet): void {
  ok(hasText(fleet, 'n1', 'store', FIRST_VALUE), 'the store lacks the first write');
  ok(!hasText(fleet, 'n1', 'log', FIRST_VALUE), 'the log still has the first write');
}

/** Takes a fleet of one node that has never run, and leaves it stopped. */
export async function recordLoneNode(fleet: Fleet, { version, program }: Release): Promise<Manifest> {
  const cluster = { version, topology: 'managed', buckets: listBuckets(version, 'managed') } as const;
  const names = listBucketNames(cluster);
  const { resp, http } = fleet.node('n1');
  const writePhase = async (phase: Phase): Promise<Content> => {
    for (const bucket of names) {
      const target = { version, bucket, isEventual: isEventual(cluster, bucket) };
      await withRedis(resp, bucket, (redis) => writeKeys(redis, target, phase));
    }
    return await readContent([resp], names);
  };
  configureLoneNode(fleet, cluster.buckets);
  const node = fleet.startNode('n1', { program });
  await fleet.untilReady();
  const content = { early: await writePhase('early'), late: await writePhase('late') };
  const versions = await readVersions(
    http,
    names.map((name) => `${name}/late:text`),
  );
  node.signal('SIGTERM');
  deepEqual(await node.end(), { code: 0, signal: null }, node.stderr);
  assertFreedLog(fleet);
  return { ...cluster, content, versions, pending: [] };
}
